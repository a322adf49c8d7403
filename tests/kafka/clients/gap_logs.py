"""Logs with every shape of gap, and a model of what readers must find in them.

A shape has three phases, separated by "|". The broker restarts after the first, so the second has another Raft term.
The log is compacted after the second. These are the steps of a phase:

    abA                one batch with these keys; a capital letter is a tombstone, which expires at once
    ab.gz              the same with compression
    ab@1               a batch in transaction 1
    commit@1, abort@1  the end of that transaction
    trim@3             the removal of the offsets below 3

The topic has one partition for each offset of each shape, so that one consumer can start at all of them.
To write the sample again after a change of the shapes, run this file with VARVED and VARVE of release 0.1.0.
"""
import pathlib
import tarfile
import time
from dataclasses import dataclass

from kafka.record.default_records import DefaultRecordBatchBuilder
from varve_harness import Cluster, wait_for

TOPIC = "events"
VALUE = "value"
SAMPLE = pathlib.Path(__file__).resolve().parents[1] / "golden/compacted_by_0.1.0.tar.xz"
SHAPES = {
    "removed start": "aa a ab | |",
    "removed batches": "a bb b b | |",
    "thinned batch": "xaxbx x | |",
    "thinned compressed batch": "xaxbx.gz x | |",
    "gap across terms": "a b | bb b |",
    "gap before new records": "a b B | | c",
    "log start in a gap": "a bbb b | | trim@2",
    "removed tombstone at the end": "a b B | |",
    "only removed tombstones": "a A | |",
    "removed markers": "a@1 commit@1 b@1 abort@1 c | |",
    "removed commit at the end": "ab@1 commit@1 | |",
    "removed abort at the end": "a bb@1 abort@1 | |",
    "removed commit and abort at the end": "a.gz@1 commit@1 b@1 abort@1 | |",
    "removed commit after a plain record": "a@1 b commit@1 | |",
    "removed term at the end": "a | b@1 abort@1 |",
    "only a removed abort": "aa@1 abort@1 | |",
    "gap before an open transaction": "a b@1 abort@1 | | c@1 d",
    "gap before an abort": "a@1 commit@1 | | b@1 abort@1",
    "aborts at both ends": "| | aa@1 abort@1 b c@1 abort@1",
    "interleaved transactions": "| | a@1 b@2 c@1 abort@1 d@2 commit@2",
    "aborted batch before an open transaction": "| | a@1 b@2 abort@1",
    "log start in an aborted transaction": "| | aa@1 b@1 abort@1 c trim@1",
}


@dataclass
class Record:
    offset: int
    key: str
    state: str  # "commit", "abort", or the number of its open transaction


class Shape:
    """`records`, `start` and `end` describe the log after all phases."""

    def __init__(self, name: str, text: str, first_partition: int) -> None:
        self.name, self.transactional = name, "@1" in text
        self.phases = [[step.partition("@")[::2] for step in phase.split()] for phase in text.split("|")]
        self.records: list[Record] = []
        self.start = self.end = 0
        self._apply(self.phases[0] + self.phases[1])
        newest = {record.key.lower(): record for record in self.records if record.state == "commit"}
        self.records = [record for record in self.records if newest.get(record.key) is record]
        self.compacted, self.compacted_end = [record.offset for record in self.records], self.end
        self._apply(self.phases[2])
        self.stable_end = min((record.offset for record in self.records if record.state.isdigit()), default=self.end)
        self.starts = dict(enumerate(range(self.start, self.end + 1), first_partition))  # by partition

    def _apply(self, steps: list[tuple[str, str]]) -> None:
        for word, number in steps:
            if word == "trim":
                self.start = int(number)
            elif word in ("commit", "abort"):
                for record in self.records:
                    record.state = word if record.state == number else record.state
                self.end += 1
            else:
                for key in word.removesuffix(".gz"):
                    self.records.append(Record(self.end, key, number or "commit"))
                    self.end += 1

    def visible(self, committed: bool) -> list[int]:
        """The offsets that a reader gets once the open transaction has committed."""
        return [record.offset for record in self.records if not committed or record.state != "abort"]


def _shapes() -> list[Shape]:
    shapes: list[Shape] = []
    for name, text in SHAPES.items():
        shapes.append(Shape(name, text, sum(len(shape.starts) for shape in shapes)))
    return shapes


LOGS = _shapes()
STARTS = [(shape, start) for shape in LOGS for start in shape.starts.values()]  # by partition


class Writer:
    """Writes each step to all partitions of its shape."""

    def __init__(self) -> None:
        self._open: dict[str, tuple[tuple[int, int], int]] = {}  # the producer and its next sequence number

    def write_phase(self, cluster: Cluster, phase: int) -> None:
        await_leaders(cluster)
        for shape in LOGS:
            for word, number in shape.phases[phase]:
                transaction = number and f"{shape.name} {number}"
                if word == "trim":
                    cluster.api.call("DeleteRecords", items=[
                        {"topic": TOPIC, "partition": each, "offset": int(number)} for each in shape.starts])
                elif word in ("commit", "abort"):
                    end = cluster.api.offset(TOPIC, "end", min(shape.starts), isolation="ISOLATION_READ_UNCOMMITTED")
                    cluster.api.end_transaction(transaction, self._open.pop(transaction)[0], word == "commit")
                    _await_end(cluster, shape, end + 1)
                else:
                    self._write_batch(cluster, shape, word, transaction)

    def extend_logs(self, cluster: Cluster) -> None:
        """Adds one record to every partition, and then commits the open transactions."""
        for shape in LOGS:
            self._write_batch(cluster, shape, "z", "")
        for transaction, (producer, _) in self._open.items():
            cluster.api.end_transaction(transaction, producer, commit=True)

    def _write_batch(self, cluster: Cluster, shape: Shape, word: str, transaction: str) -> None:
        keys, producer, sequence = word.removesuffix(".gz"), (-1, -1), -1
        if transaction:
            producer, sequence = self._open.get(transaction) or (
                cluster.api.init_producer(transaction, transaction_timeout_ms=900_000), 0)
            self._open[transaction] = producer, sequence + len(keys)
        builder = DefaultRecordBatchBuilder(2, int(keys != word), bool(transaction), *producer, sequence, 1 << 20)
        for delta, key in enumerate(keys):  # The builder compresses only what gets smaller, hence the long keys.
            builder.append(delta, int(time.time() * 1000), key.lower().encode() * 100,
                           VALUE.encode() if key.islower() else None, [])
        batch = bytes(builder.build())
        reply = cluster.api.call("Produce", topic=TOPIC, transactional_id=transaction,
                                 items=[{"partition": each, "batch": batch} for each in shape.starts])
        assert not any(result.error.code for result in reply.results), reply


def _await_end(cluster: Cluster, shape: Shape, end: int) -> None:
    wait_for(lambda: all(cluster.api.offset(TOPIC, "end", each, isolation="ISOLATION_READ_UNCOMMITTED") == end
                         for each in shape.starts), f"offset {end} of '{shape.name}'")


def await_leaders(cluster: Cluster) -> None:
    items = [{"topic": TOPIC, "partition": each, "position": {"end": True}} for each in range(len(STARTS))]
    wait_for(lambda: not any(result.error.code for result in cluster.api.call("ListOffsets", items=items).results),
             "all leaders", pause=0.2)


def write_and_compact(cluster: Cluster) -> None:
    """Runs the first two phases, and keeps later records from being compacted."""
    def is_compacted() -> bool:
        cluster.varve("topic", "compact", TOPIC)
        return all(cluster.api.read(TOPIC, partition, isolation="ISOLATION_READ_UNCOMMITTED")
                   == [(offset, VALUE) for offset in shape.compacted] for partition, (shape, _) in enumerate(STARTS))

    cluster.create_topic(TOPIC, len(STARTS), settings={"cleanup.policy": "compact", "delete.retention.ms": 0})
    Writer().write_phase(cluster, 0)
    cluster[1].restart()
    Writer().write_phase(cluster, 1)
    cluster.varve("topic", "compact", TOPIC)
    logs = sum(shape.compacted_end > 0 for shape, _ in STARTS)
    wait_for(lambda: cluster[1].metric("varve_compactions_total") >= logs, "the first pass", 180, pause=0.5)
    cluster[1].restart()  # A tombstone expires only when the log has a later entry, such as that of a new term.
    await_leaders(cluster)
    wait_for(is_compacted, "compaction", 180, pause=2)
    cluster.varve("topic", "alter", TOPIC, "--set", "min.compaction.lag.ms=86400000")


if __name__ == "__main__":
    with Cluster() as released:
        write_and_compact(released)
        released[1].stop()
        with tarfile.open(SAMPLE, "w:xz") as archive:
            archive.add(released[1].data_dir, ".")
