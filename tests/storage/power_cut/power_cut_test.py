"""Power cuts on a real file system.

A writer appends to a data directory on a loop-mounted ext4 image and prints what is acknowledged.
At a random moment it is stopped, and the image, as the device has it, is cloned: what the kernel
still held in memory is lost in the clone, as in a power cut. The clone is mounted and recovered
and must hold every acknowledged entry and nothing but what was written. Now and then the writer is
killed and begins again, so that recoveries of recoveries are cut as well. 4 cuts, 200 with
VARVE_SLOW=1; then writers with planted defects, which must be found.
"""

import contextlib
import os
import random
import signal
import subprocess
import time

import power_cut
import pytest
from varve_harness import program

SEED = int(os.environ.get("VARVE_SEED", "1"))
IMAGE_BYTES = 192 << 20
CUTS_PER_IMAGE = 10
CUTS_TO_FIND_DEFECT = 10


class Writer:
    def __init__(self, mode, data):
        self.process = subprocess.Popen([program("POWER_CUT_WRITER"), mode, str(data)], stdout=subprocess.PIPE)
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


def judge(copy, mount, acknowledged):
    """What is wrong with the clone; empty when nothing is."""
    with power_cut.mounted(copy, mount):
        checked = power_cut.run(program("POWER_CUT_WRITER"), "check", str(mount / "data"))
    if checked.returncode != 0:
        return f"recovery: {checked.stderr.strip()}"
    found = dict(map(int, line.split()) for line in checked.stdout.splitlines())
    for group, index in acknowledged.items():
        if found.get(group, 0) < index:
            return f"group {group} ends at {found.get(group)}, acknowledged was {index}"
    return ""


def cuts(mode, count, directory, draw):
    """Yields for each cut what is wrong, and how much was acknowledged before it."""
    for begin in range(0, count, CUTS_PER_IMAGE):
        power_cut.make_image(directory / "image", IMAGE_BYTES)
        with power_cut.mounted(directory / "image", directory / "mount") as mount:
            yield from cuts_of_image(mode, min(CUTS_PER_IMAGE, count - begin), directory, mount, draw)


def cuts_of_image(mode, count, directory, mount, draw):
    acknowledged = {}
    writer = Writer(mode, mount / "data")
    try:
        for _ in range(count):
            time.sleep(draw.uniform(0.02, 0.4))
            if draw.random() < 0.3:
                writer.take(acknowledged)
                writer.kill()
                writer = Writer(mode, mount / "data")
                time.sleep(draw.uniform(0, 0.2))
            power_cut.stop(writer.process)
            writer.take(acknowledged)
            power_cut.clone(directory / "image", directory / "copy")
            writer.process.send_signal(signal.SIGCONT)
            wrong = judge(directory / "copy", directory / "copy_mount", acknowledged)
            yield wrong, sum(acknowledged.values())
    finally:
        writer.kill()


def test_no_cut_loses_an_acknowledged_entry(work):
    power_cut.prepare(work)
    results = list(cuts("write", 200 if os.environ.get("VARVE_SLOW") else 4, work, random.Random(SEED)))
    assert [wrong for wrong, _ in results if wrong] == [], f"VARVE_SEED={SEED}"
    assert any(entries for _, entries in results), "nothing was acknowledged"


@pytest.mark.parametrize("mode", ["write-unsynced", "write-unsynced-references"])
def test_acknowledgements_without_a_sync_are_found(work, mode):
    power_cut.prepare(work)
    with contextlib.closing(cuts(mode, CUTS_TO_FIND_DEFECT, work, random.Random(SEED))) as results:
        assert any(wrong for wrong, _ in results)
