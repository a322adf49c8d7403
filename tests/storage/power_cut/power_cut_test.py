"""Power cuts on a real file system.

    power_cut_test.py POWER_CUT_WRITER DIRECTORY

A writer appends to a data directory on a loop-mounted ext4 image and prints what is acknowledged.
At a random moment it is stopped, and the image, as the device has it, is cloned: what the kernel
still held in memory is lost in the clone, as in a power cut. The clone is mounted and recovered
and must hold every acknowledged entry and nothing but what was written. Now and then the writer is
killed and begins again, so that recoveries of recoveries are cut as well. 4 cuts, 200 with
VARVE_SLOW=1; then writers with planted defects, which must be found.
"""

import os
import random
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "support"))

import power_cut  # noqa: E402

IMAGE_BYTES = 192 << 20
CUTS_PER_IMAGE = 10
CUTS_TO_FIND_DEFECT = 10


class Writer:
    def __init__(self, program, mode, data):
        self.process = subprocess.Popen([program, mode, str(data)], stdout=subprocess.PIPE)
        os.set_blocking(self.process.stdout.fileno(), False)
        self.rest = b""

    def take(self, acknowledged):
        """Reads what was printed so far."""
        while True:
            try:
                block = os.read(self.process.stdout.fileno(), 1 << 16)
            except BlockingIOError:
                return
            if not block:
                return
            *lines, self.rest = (self.rest + block).split(b"\n")
            for line in lines:
                group, index = map(int, line.split())
                acknowledged[group] = max(acknowledged.get(group, 0), index)

    def kill(self):
        self.process.kill()
        self.process.wait()
        self.process.stdout.close()


def judge(program, copy, mount, acknowledged):
    """What is wrong with the clone; empty when nothing is."""
    with power_cut.mounted(copy, mount):
        checked = power_cut.run(program, "check", str(mount / "data"))
    if checked.returncode != 0:
        return f"recovery: {checked.stderr.strip()}"
    found = dict(map(int, line.split()) for line in checked.stdout.splitlines())
    for group, index in acknowledged.items():
        if found.get(group, 0) < index:
            return f"group {group} ends at {found.get(group)}, acknowledged was {index}"
    return ""


def cuts(program, mode, count, directory, draw):
    """Yields for each cut what is wrong, and how much was acknowledged before it."""
    for begin in range(0, count, CUTS_PER_IMAGE):
        power_cut.make_image(directory / "image", IMAGE_BYTES)
        with power_cut.mounted(directory / "image", directory / "mount") as mount:
            yield from cuts_of_image(program, mode, min(CUTS_PER_IMAGE, count - begin), directory, mount, draw)


def cuts_of_image(program, mode, count, directory, mount, draw):
    acknowledged = {}
    writer = Writer(program, mode, mount / "data")
    try:
        for _ in range(count):
            time.sleep(draw.uniform(0.02, 0.4))
            if draw.random() < 0.3:
                writer.take(acknowledged)
                writer.kill()
                writer = Writer(program, mode, mount / "data")
                time.sleep(draw.uniform(0, 0.2))
            power_cut.stop(writer.process)
            writer.take(acknowledged)
            power_cut.clone(directory / "image", directory / "copy")
            writer.process.send_signal(signal.SIGCONT)
            wrong = judge(program, directory / "copy", directory / "copy_mount", acknowledged)
            yield wrong, sum(acknowledged.values())
    finally:
        writer.kill()


def main():
    program, directory = sys.argv[1], Path(sys.argv[2]).resolve()
    power_cut.prepare(directory)
    seed = int(os.environ.get("VARVE_SEED", "1"))
    draw = random.Random(seed)
    count = 200 if os.environ.get("VARVE_SLOW") else 4
    passed = failed = 0
    most = 0
    for wrong, entries in cuts(program, "write", count, directory, draw):
        most = max(most, entries)
        if wrong:
            failed += 1
            print(f"FAIL: cut {passed + failed}: {wrong} (VARVE_SEED={seed})")
        else:
            passed += 1
    print(f"{passed} of {count} cuts lost nothing; up to {most} entries acknowledged before one")
    if most == 0:
        failed += 1
        print("FAIL: acknowledgements: there were none")
    for mode in ("write-unsynced", "write-unsynced-references"):
        if any(wrong for wrong, _ in cuts(program, mode, CUTS_TO_FIND_DEFECT, directory, draw)):
            passed += 1
        else:
            failed += 1
            print(f"FAIL: {mode}: {CUTS_TO_FIND_DEFECT} cuts do not show acknowledgements without a sync")
    shutil.rmtree(directory)
    print(f"{passed} passed, {failed} failed, 0 skipped")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
