"""The rows of scripts/benchmark for one broker with memory to spare, on a disk that answers each request late."""

import os
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from benchmark_broker import RECORD_BYTES, Bench, Figures, Row, perf
from benchmark_kafka import MODERATE_RATE, System, load
from varve_harness import Cluster

SYNC_DELAY_MS, STREAM_DELAY_MS = 3, 16  # unless --disk-delay gives another
CLIENTS = 8
PARTITIONS = (8, 24)
WRITES_PER_BYTE = "device bytes per byte at full load"


def one_broker(bench: Bench, delay_ms: float, settings: dict[str, object]) -> Cluster:
    cluster = bench.cluster(1, {"memory.limit": "8GiB"} | settings)
    cluster[1].environment |= bench.disk_variables(bench.disk_delay_ms or delay_ms)
    return cluster


def latencies(bench: Bench, settings: dict[str, object]) -> Figures:
    seconds, rate = bench.size("SECONDS", 10, 1), 1000 if bench.tiny else MODERATE_RATE
    figures: Figures = {}
    with one_broker(bench, SYNC_DELAY_MS, settings) as cluster:
        broker = System("varve", cluster.bootstrap, [cluster[1].pid])
        for partitions in PARTITIONS:
            cluster.varve("topic", "create", f"p{partitions}", "-p", str(partitions))
            load(bench, broker, "produce", rate, 1 if bench.tiny else 4, f"p{partitions}")  # This creates the files.
        for partitions in PARTITIONS:
            report = load(bench, broker, "deliver", rate, seconds, f"p{partitions}")
            figures |= {f"{partitions} partitions: p{rank} ms": report[f"p{rank}_ms"] for rank in (50, 99)}
        report = load(bench, broker, "produce", 0, max(seconds // 2, 1), "p8")
        figures |= {"MB/s at full load": report["MB/s"],
                    WRITES_PER_BYTE: 3 * report["device bytes per byte and replica"]}
    bench.rest()
    return figures


def network_disk_latency(bench: Bench) -> Figures:
    """The defaults against a broker that sends everything through the journal, which takes only one sync."""
    default, journal = latencies(bench, {}), latencies(bench, {"storage.reference_bytes": 0})
    return (default | {f"journal only: {name}": value for name, value in journal.items()}
            | {f"ratio: {name}": default[name] / value for name, value in journal.items() if value})


def device_bytes_read(cluster: Cluster) -> int:
    return int(Path(f"/proc/{cluster[1].pid}/io").read_text().split("read_bytes:")[1].split()[0])


def evicted_bytes() -> int:
    """What the kernel has dropped from the page cache. Some virtual machines do that although memory is free."""
    counts = dict(line.split() for line in Path("/proc/vmstat").read_text().splitlines())
    return int(counts.get("pgsteal_file", 0)) * os.sysconf("SC_PAGESIZE")


def forget_cached_pages(cluster: Cluster) -> None:
    cluster[1].stop()
    os.sync()
    for path in cluster.directory.rglob("*.log"):
        with path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    cluster.start()


def network_disk_streams(bench: Bench) -> Figures:
    """Each client has a topic of one partition to itself."""
    records = (bench.size("MIB", 96, 1) << 20) // RECORD_BYTES
    write = ("produce", "--records", records, "--size", RECORD_BYTES, "--warmup", "0s")
    one, many = ["one"], [f"many-{number}" for number in range(CLIENTS)]
    with one_broker(bench, STREAM_DELAY_MS, {}) as cluster:
        def at_once(topics: list[str], *arguments: object) -> tuple[float, float]:
            """Returns the MB/s of all clients, and the part of their bytes that the broker read from the device."""
            start, before, total = time.monotonic(), device_bytes_read(cluster), len(topics) * records * RECORD_BYTES
            with ThreadPoolExecutor(len(topics)) as pool:
                list(pool.map(lambda topic: perf(cluster.cli, *arguments, "--topic", topic), topics))
            return total / 1e6 / (time.monotonic() - start), (device_bytes_read(cluster) - before) / total

        for topic in one + many:
            cluster.varve("topic", "create", topic, "-p", "1")
        figures = {"bare synced stream MB/s": bench.bare_stream()}
        evicted = evicted_bytes()
        figures |= {"one writer MB/s": at_once(one, *write)[0], "eight writers MB/s": at_once(many, *write)[0]}
        for turn in ("first", "second"):
            figures[f"{turn} reader: part from the device"] = at_once(many, "consume")[1]
        figures["MB that the kernel evicted meanwhile"] = (evicted_bytes() - evicted) / 1e6
        forget_cached_pages(cluster)
        figures |= {"one reader MB/s": at_once(one, "consume")[0], "eight readers MB/s": at_once(many, "consume")[0]}
    bench.rest()
    return figures | {f"eight {kind}s / one": figures[f"eight {kind}s MB/s"] / figures[f"one {kind} MB/s"]
                      for kind in ("writer", "reader")}


def latency_met(figures: Figures) -> bool:
    return (all(figures[f"ratio: {partitions} partitions: p50 ms"] <= 1.3 for partitions in PARTITIONS)
            and figures[WRITES_PER_BYTE] <= 1.2)


def streams_met(figures: Figures) -> bool:
    return (all(figures[f"eight {kind}s / one"] >= 4 for kind in ("writer", "reader"))
            and all(figures[f"{turn} reader: part from the device"] < 0.1 for turn in ("first", "second")))


ROWS = [
    Row("network-disk-latency", "a p50 of 1.3 x that through the journal alone; 1.2 writes for each byte at full load",
        network_disk_latency, latency_met),
    Row("network-disk-streams", "eight clients get 4 x as much as one; a tenth of new records is read from the device",
        network_disk_streams, streams_met),
]
