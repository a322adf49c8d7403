"""The rows of scripts/benchmark for a long history. Small or sparse segments stand in for terabytes."""

import ctypes
import os
import statistics
import time
from pathlib import Path

from benchmark_broker import Bench, BenchmarkError, Figures, Row
from varve_harness import Cluster, wait_for

PARTITIONS = 16
KIB, MIB = 1 << 10, 1 << 20
READ_DELAY_MS = 4
PUNCH_HOLE_AND_KEEP_SIZE = 3


class History:
    """A topic with one batch for each index row. Its old segments get holes, so that they take little space."""

    def __init__(self, cluster: Cluster, partitions: int, segment_bytes: int) -> None:
        self.cluster, self.partitions, self.segment_bytes = cluster, partitions, segment_bytes
        self.punched: set[Path] = set()
        cluster.create_topic("history", partitions, settings={"segment.bytes": segment_bytes})

    def append(self, batches: int) -> None:
        items = [{"partition": partition, "records": {"records": [{"value": bytes(64 * KIB)}]}}
                 for partition in range(self.partitions)]
        for done in range(0, batches, self.partitions):
            self.cluster[1].call("Produce", _timeout=120, topic="history", items=items)
            if done % 8192 == 0:
                self.punch()

    def punch(self) -> None:
        margin = max(8 * KIB, self.segment_bytes // 128)
        kept = 3 + 20 * MIB // self.segment_bytes  # The first write after a start replays up to 16 MiB.
        fallocate = ctypes.CDLL(None, use_errno=True).fallocate
        for replica in self.cluster.directory.glob("*/groups/*"):
            for path in set(sorted(replica.glob("*.log"))[:-kept]) - self.punched:
                with path.open("r+b") as file:
                    if fallocate(file.fileno(), PUNCH_HOLE_AND_KEEP_SIZE, ctypes.c_int64(margin),
                                 ctypes.c_int64(self.segment_bytes - 2 * margin)):
                        raise BenchmarkError(f"cannot punch a hole into {path}: {os.strerror(ctypes.get_errno())}")
                self.punched.add(path)


def unscrubbed_broker(bench: Bench) -> Cluster:
    """The scrubber would find the holes."""
    return bench.cluster(1, {"storage.scrub_period": "0s", "memory.limit": "512MiB"})


def start_seconds(cluster: Cluster) -> float:
    begun = time.time()
    cluster[1].launch()
    cluster[1].await_ready(1800)
    return cluster[1].ready_file.stat().st_mtime - begun


def idle_heap_kib(bench: Bench, cluster: Cluster) -> float:
    """The median of three starts, with an allocator that returns free pages at once."""
    broker, samples = cluster[1], []
    broker.environment["MALLOC_CONF"] = "dirty_decay_ms:0,muzzy_decay_ms:0,thp:never"
    for _ in range(1 if bench.tiny else 3):
        broker.stop()
        start_seconds(cluster)
        time.sleep(0 if bench.tiny else 2)
        samples.append(int(Path(f"/proc/{broker.pid}/smaps_rollup").read_text().split("Anonymous:")[1].split()[0]))
    del broker.environment["MALLOC_CONF"]
    broker.stop()
    start_seconds(cluster)
    return statistics.median(samples)


def history_bytes(bench: Bench) -> Figures:
    """What full segments add. Noise hides less than about 50 MiB per TiB; history-segments resolves that."""
    mib = bench.size("MIB", 8192, 1)
    with unscrubbed_broker(bench) as cluster:
        history = History(cluster, 1, 128 * MIB)
        history.append(16 if bench.tiny else 4096)
        before = idle_heap_kib(bench, cluster)
        history.append(mib * 16)
        return {"heap MiB per TiB": (idle_heap_kib(bench, cluster) - before) * KIB / mib}


def restarts(bench: Bench, history: History) -> Figures:
    """Each kill leaves the same amount in the journal, because replaying it does not depend on the history."""
    cluster, clean, killed = history.cluster, [], []
    heap = idle_heap_kib(bench, cluster)
    for _ in range(1 if bench.tiny else 5):
        cluster[1].stop()
        clean.append(start_seconds(cluster))
        history.append(4 * PARTITIONS)
        cluster[1].kill()
        killed.append(start_seconds(cluster))
    return {"start s": statistics.median(clean), "start after a kill s": statistics.median(killed), "heap KiB": heap,
            "segments": sum(1 for _ in cluster.directory.glob("*/groups/*/*.log"))}


def history_segments(bench: Bench) -> Figures:
    count = bench.size("SEGMENTS", 80_000, 160)
    with unscrubbed_broker(bench) as cluster:
        history = History(cluster, PARTITIONS, 64 * KIB)
        history.append(count // 10)
        few = restarts(bench, history)
        history.append(count - count // 10)
        many = restarts(bench, history)
    kib_each = (many["heap KiB"] - few["heap KiB"]) / (many["segments"] - few["segments"])
    return ({f"a tenth: {name}": value for name, value in few.items()} | many
            | {"ratio": many["start s"] / few["start s"],
               "ratio after a kill": many["start after a kill s"] / few["start after a kill s"],
               "heap MiB per TiB": kib_each * 8192 / KIB})


def history_cold_start(bench: Bench) -> Figures:
    with unscrubbed_broker(bench) as cluster:
        History(cluster, PARTITIONS, 64 * KIB).append(96 if bench.tiny else 2000)
        cluster[1].stop()
        for path in cluster.directory.glob("*/groups/*/*"):
            with path.open("rb") as file:
                os.fdatasync(file.fileno())
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        cluster[1].environment |= bench.disk_variables(bench.disk_delay_ms or READ_DELAY_MS)
        return {"start s": start_seconds(cluster)}


def compaction_cpu_seconds(bench: Bench, keys: int) -> float:
    """Compacts a partition that has each key twice."""
    with bench.cluster(1, {"memory.limit": "2GiB"}) as cluster:
        cluster.create_topic("keys", settings={"segment.bytes": 16 * MIB})
        lines = "".join(f"{key:016}:{key:032}\n" for key in range(keys))
        for _ in range(2):
            cluster.kcat("-P", "-t", "keys", "-K", ":", stdin=lines)
        before = cluster[1].cpu_seconds()
        cluster.varve("topic", "alter", "keys", "--set", "cleanup.policy=compact", "--yes")
        cluster.varve("topic", "compact", "keys")
        wait_for(lambda: (cluster[1].metric("varve_compacted_records_total") or 0) >= keys, "compaction", 900, 0.5)
        return max(cluster[1].cpu_seconds() - before, 0.01)


def compaction_keys(bench: Bench) -> Figures:
    keys = bench.size("KEYS", 4_000_000, 1000)
    few, many = compaction_cpu_seconds(bench, keys // 5), compaction_cpu_seconds(bench, keys)
    return {"a fifth: CPU s": few, "CPU s": many, "ratio": many / few}


ROWS = [
    Row("history-bytes", "full segments add at most 64 MiB of heap for each TiB, which is the noise", history_bytes,
        lambda figures: figures["heap MiB per TiB"] <= 64),
    Row("history-segments", "at most 16 MiB of heap for the 8,192 segments of a TiB; ten times the segments take at "
        "most three times as long to start, also after a kill", history_segments,
        lambda got: got["heap MiB per TiB"] <= 16 and max(got["ratio"], got["ratio after a kill"]) <= 3),
    Row("history-cold-start", f"2,000 segments start within 2.8 s at {READ_DELAY_MS} ms for each read",
        history_cold_start, lambda figures: figures["start s"] <= 2.8),
    Row("compaction-keys", "five times the keys take at most six times the CPU", compaction_keys,
        lambda figures: figures["ratio"] <= 6),
]
