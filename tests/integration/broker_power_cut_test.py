"""Power cuts of a broker under load.

A varved has its data on a loop-mounted ext4 image; clients load it and write down outside of it what was acknowledged. The
broker is stopped, the image is cloned without what the kernel still held in memory, and a second varved starts on the
clone. There every acknowledged record must have its offset and its bytes, and each producer's records must follow
each other without a gap or a copy. Before every second cut the broker is killed with SIGKILL, started again, and has
acknowledged more. 3 cuts, 200 with VARVE_SLOW=1. Then a broker whose syncs do nothing, which must be found.
"""

import contextlib
import itertools
import json
import random
import time

import power_cut
from observed_cluster import SEED, SLOW
from recorded_load import RecordedLoad
from varve_harness import Cluster, program

IMAGE_BYTES = 320 << 20  # room for minutes of the load, when the machine is slow
CUTS_PER_IMAGE = 10
CUTS_TO_FIND_DEFECT = 5
PARTITIONS = 4
RECORD_BYTES = 200
# Small enough that files are rolled, synced and used again between two cuts, and that a batch of two or more
# records gets a reference while a single record goes through the journal.
SETTINGS = {"journal.file_bytes": "4MiB", "storage.sync_interval": "300ms", "storage.reserve_bytes": "1MiB",
            "storage.dirty_budget_bytes": "32MiB", "storage.reference_bytes": 500}


def broker_on(mount, preload=None):
    cluster = Cluster(1, SETTINGS | {"data_dir": mount / "data"}, small=False)
    cluster[1].environment = {"LD_PRELOAD": preload} if preload else {}
    return cluster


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


def read(cluster):
    """The topic as [partition, offset, value]; a value that the load did not write is an error."""
    records = []
    for line in cluster.varve("consume", "t", "-e", "-q", "-f", "%p %o %v\\n").splitlines():
        partition, offset, value = line.split(" ", 2)
        assert value == value.strip().ljust(RECORD_BYTES) and value.strip().isdigit(), (
            f"partition {partition} offset {offset} holds what nobody sent: {value!r}")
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


def judge(work, acknowledged):
    """Starts a broker on the clone; what is wrong with it and what it holds."""
    with power_cut.mounted(work / "copy", work / "copy_mount") as mount:
        try:
            with broker_on(mount) as clone:
                records = read(clone)
                clone.varve("produce", "t", "goes on")
                return difference(records, acknowledged), records
        except AssertionError as error:
            return str(error), []


def cuts(work, count, draw, preload=None):
    """Yields for each cut what is wrong."""
    for begin in range(0, count, CUTS_PER_IMAGE):
        power_cut.make_image(work / "image", IMAGE_BYTES)
        with power_cut.mounted(work / "image", work / "mount") as mount, broker_on(mount, preload) as cluster:
            cluster.varve("topic", "create", "t", "--partitions", PARTITIONS)
            power_cut.must("sync", "-f", str(mount))  # also without syncs there is a topic
            load = RecordedLoad(cluster, partitions=PARTITIONS,
                                options=("--writers", "1", "--readers", "0", "--rate", "2000", "--size", RECORD_BYTES))
            load.await_progress()
            acknowledgements = Acknowledgements(load.path)
            for number in range(begin, min(begin + CUTS_PER_IMAGE, count)):
                time.sleep(draw.uniform(0, 0.3))
                if number % 2 == 1:
                    cluster[1].restart()
                    load.await_progress()
                power_cut.stop(cluster[1].process)
                power_cut.clone(work / "image", work / "copy")
                load.await_written()
                acknowledged = dict(acknowledgements.take())
                cluster[1].thaw()
                wrong, records = judge(work, acknowledged)
                yield wrong
            if not preload:
                # The comparison itself: the clone cannot have what was acknowledged after the cut.
                load.await_progress()
                assert difference(records, acknowledgements.take()), "later acknowledgements are not missed"


def test_no_cut_loses_an_acknowledged_record(work):
    power_cut.prepare(work)
    assert list(filter(None, cuts(work, 200 if SLOW else 3, random.Random(SEED)))) == [], f"VARVE_SEED={SEED}"


def test_a_broker_without_syncs_is_found(work):
    power_cut.prepare(work)
    with contextlib.closing(cuts(work, CUTS_TO_FIND_DEFECT, random.Random(SEED), program("WITHOUT_SYNC"))) as results:
        assert any(results)
