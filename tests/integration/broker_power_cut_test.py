"""Power cuts of a broker under load.

    broker_power_cut_test.py VARVED VARVE VARVE_HISTORY_RECORD WITHOUT_SYNC DIRECTORY

A varved has its data on a loop-mounted ext4 image; clients load it and write down outside of it what was acknowledged. The
broker is stopped, the image is cloned without what the kernel still held in memory, and a second varved starts on the
clone. There every acknowledged record must have its offset and its bytes, and each producer's records must follow
each other without a gap or a copy. Before every second cut the broker is killed with SIGKILL, started again, and has
acknowledged more. 3 cuts, 200 with VARVE_SLOW=1. Then a broker whose syncs do nothing, which must be found.
"""

import itertools
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))

import power_cut  # noqa: E402
from recorded_load import RecordedLoad  # noqa: E402
from reserved_ports import reserved_ports  # noqa: E402

VARVED, VARVE, RECORDER, WITHOUT_SYNC = sys.argv[1:5]
DIRECTORY = Path(sys.argv[5]).resolve()
IMAGE_BYTES = 320 << 20  # room for minutes of the load, when the machine is slow
CUTS_PER_IMAGE = 10
CUTS_TO_FIND_DEFECT = 5
READY_SECONDS = 30
PARTITIONS = 4
RECORD_BYTES = 200
# Small enough that files are rolled, synced and used again between two cuts, and that a batch of two or more
# records gets a reference while a single record goes through the journal.
SETTINGS = ("--journal.file_bytes=4MiB", "--storage.sync_interval=300ms", "--storage.reserve_bytes=1MiB",
            "--storage.dirty_budget_bytes=32MiB", "--storage.reference_bytes=500")


class Broker:
    """A varved that is ready."""

    def __init__(self, name, data, address="127.0.0.1:0", preload=None):
        ready = DIRECTORY / f"{name}.ready"
        ready.unlink(missing_ok=True)
        environment = dict(os.environ, **({"LD_PRELOAD": preload} if preload else {}))
        self.log = DIRECTORY / f"{name}.log"
        with open(self.log, "a", encoding="utf-8") as log:
            self.process = subprocess.Popen(
                [VARVED, f"--data_dir={data}", f"--ready-file={ready}", f"--grpc.address={address}",
                 "--http.address=127.0.0.1:0", *SETTINGS], stderr=log, env=environment)
        deadline = time.monotonic() + READY_SECONDS
        while not ready.exists():  # a real process tells by its file alone
            if self.process.poll() is not None or time.monotonic() > deadline:
                self.kill()
                raise RuntimeError(f"{name} does not get ready: {self.log.read_text()[-1000:]}")
            time.sleep(0.01)
        self.address = ready.read_text().split("grpc=", 1)[1].split()[0]

    def varve(self, *arguments):
        return power_cut.must(VARVE, *arguments, "-q", "--server", self.address)

    def kill(self):
        self.process.kill()
        self.process.wait()


class Acknowledgements:
    """What the clients were told so far: the value by partition and offset."""

    def __init__(self, path):
        self.history = open(path, encoding="utf-8")  # pylint: disable=consider-using-with
        self.values = {}

    def take(self):
        while True:
            begin = self.history.tell()
            line = self.history.readline()
            if not line.endswith("\n"):  # the rest is still being written
                self.history.seek(begin)
                return self.values
            if not line.startswith('{"op":"produce"'):
                continue
            produce = json.loads(line)
            if produce["outcome"] == "ok":
                partition = int(produce["key"].rsplit("/", 1)[1])
                self.values[partition, produce["offset"]] = produce["value"]


def read(broker):
    """The topic as [partition, offset, value]; a value that the load did not write is an error."""
    records = []
    for line in broker.varve("consume", "t", "-e", "-f", "%p %o %v\\n").splitlines():
        partition, offset, value = line.split(" ", 2)
        if value != value.strip().ljust(RECORD_BYTES) or not value.strip().isdigit():
            raise RuntimeError(f"partition {partition} offset {offset} holds what nobody sent: {value!r}")
        records.append((int(partition), int(offset), int(value)))
    return records


def difference(records, acknowledged):
    """What is wrong with a topic; empty when nothing is."""
    found = {(partition, offset): value for partition, offset, value in records}
    for (partition, offset), value in acknowledged.items():
        if found.get((partition, offset)) != value:
            return (f"partition {partition} offset {offset}: {value} was acknowledged, there is "
                    f"{found.get((partition, offset), 'nothing')}")
    # One producer writes each partition, and counts in the lower half of its values.
    for partition, its in itertools.groupby(sorted(records), lambda record: record[0]):
        for position, (_, offset, value) in enumerate(its):
            if offset != position or value & 0xffffffff != position:
                return f"partition {partition}: record {position} has offset {offset} and value {value}"
    return ""


def judge(copy, acknowledged):
    """Starts a broker on the clone; what is wrong with it and what it holds."""
    with power_cut.mounted(copy, DIRECTORY / "copy_mount") as mount:
        try:
            broker = Broker("clone", mount / "data")
        except RuntimeError as error:
            return str(error), []
        try:
            records = read(broker)
            broker.varve("produce", "t", "goes on")
            return difference(records, acknowledged), records
        except RuntimeError as error:
            return str(error), []
        finally:
            broker.kill()


class Run:
    """A loaded broker on an image of its own."""

    def __init__(self, mount, preload=None):
        self.data = mount / "data"
        self.preload = preload
        self.address = f"127.0.0.1:{reserved_ports(1)[0]}"
        self.broker = self.load = None

    def begin(self, mount):
        self.start()
        self.broker.varve("topic", "create", "t", "--partitions", str(PARTITIONS))
        power_cut.must("sync", "-f", str(mount))  # also without syncs there is a topic
        history = DIRECTORY / "history"
        history.unlink(missing_ok=True)
        self.load = RecordedLoad(RECORDER, self.address, str(history), partitions=PARTITIONS, options=(
            "--writers", "1", "--readers", "0", "--rate", "2000", "--size", str(RECORD_BYTES)))
        self.load.await_progress()
        self.acknowledged = Acknowledgements(history)

    def start(self):
        self.broker = Broker("broker", self.data, self.address, self.preload)

    def cut(self, after_kill):
        """Clones the image; what was acknowledged by then."""
        if after_kill:
            self.broker.kill()
            self.start()
            self.load.await_progress()
        power_cut.stop(self.broker.process)
        power_cut.clone(DIRECTORY / "image", DIRECTORY / "copy")
        self.load.await_written()
        acknowledged = dict(self.acknowledged.take())
        self.broker.process.send_signal(signal.SIGCONT)
        return acknowledged

    def end(self):
        for program in (self.load, self.broker):
            if program:
                program.kill()


def cuts(count, draw, preload=None):
    """Yields for each cut what is wrong, and how much was acknowledged before it."""
    for begin in range(0, count, CUTS_PER_IMAGE):
        power_cut.make_image(DIRECTORY / "image", IMAGE_BYTES)
        with power_cut.mounted(DIRECTORY / "image", DIRECTORY / "mount") as mount:
            run = Run(mount, preload)
            try:
                run.begin(mount)
                for number in range(begin, min(begin + CUTS_PER_IMAGE, count)):
                    time.sleep(draw.uniform(0, 0.3))
                    acknowledged = run.cut(after_kill=number % 2 == 1)
                    wrong, records = judge(DIRECTORY / "copy", acknowledged)
                    yield wrong, len(acknowledged)
                if not preload:
                    # The comparison itself: the clone cannot have what was acknowledged after the cut.
                    run.load.await_progress()
                    assert difference(records, run.acknowledged.take()), "later acknowledgements are not missed"
            finally:
                run.end()


def main():
    power_cut.prepare(DIRECTORY)
    seed = int(os.environ.get("VARVE_SEED", "1"))
    draw = random.Random(seed)
    count = 200 if os.environ.get("VARVE_SLOW") else 3
    passed = failed = most = 0
    for wrong, records in cuts(count, draw):
        most = max(most, records)
        if wrong:
            failed += 1
            print(f"FAIL: cut {passed + failed}: {wrong} (VARVE_SEED={seed})")
        else:
            passed += 1
    print(f"{passed} of {count} cuts lost nothing; up to {most} records acknowledged before one")
    found = next((wrong for wrong, _ in cuts(CUTS_TO_FIND_DEFECT, draw, WITHOUT_SYNC) if wrong), None)
    if found:
        passed += 1
        print(f"without syncs: {found}")
    else:
        failed += 1
        print(f"FAIL: without syncs: {CUTS_TO_FIND_DEFECT} cuts lost nothing")
    if not failed:
        shutil.rmtree(DIRECTORY)
    print(f"{passed} passed, {failed} failed, 0 skipped")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
