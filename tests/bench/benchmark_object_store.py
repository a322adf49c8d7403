"""The rows of scripts/benchmark that use an object store, which is a directory below BENCHMARK_STORE=/dev/shm."""

import collections
import contextlib
import os
import pathlib
import shutil
import statistics
import tempfile
import time
from collections.abc import Iterator

from benchmark_broker import SPREAD, Bench, BenchmarkError, Figures, Row, latency_seconds, perf
from benchmark_kafka import CLIENT, System, load
from varve_harness import Cluster, run, wait_for

LIMIT_MIB = 512


@contextlib.contextmanager
def store_directory(bench: Bench) -> Iterator[pathlib.Path]:
    parent = pathlib.Path(os.environ.get("BENCHMARK_STORE", "/dev/shm"))
    if not parent.is_dir() or parent.stat().st_dev == bench.directory.stat().st_dev:
        raise BenchmarkError(f"set BENCHMARK_STORE to a directory on another file system than {bench.directory}")
    with tempfile.TemporaryDirectory(prefix="varve-store-", dir=parent) as directory:
        yield pathlib.Path(directory)


def fill(cluster: Cluster, records: int, *options: object) -> None:
    """Writes records of 1 KiB to the topic t."""
    perf(cluster.cli, "produce", "--topic", "t", "--size", "1KiB", "--records", records, "--warmup", "0s", *options)


def read_all(cluster: Cluster, records: int) -> float:
    """The MB/s of reading the topic t from its start."""
    report = perf(cluster.cli, "consume", "--topic", "t")
    if report["records"] != records:
        raise BenchmarkError(f"the topic has {report['records']} records instead of {records}")
    return float(report["bytes_per_second"]) / 1e6


def read_with_kafka(bench: Bench, cluster: Cluster, records: int) -> Figures:
    """As read_all with librdkafka, which takes 8 MiB in each fetch."""
    system = System("varve", cluster.bootstrap, [cluster[1].pid])
    report = load(bench, system, "read", 0, topic="t", settings=(f"max.partition.fetch.bytes={8 << 20}",))
    if report["count"] != records:
        raise BenchmarkError(f"the topic has {report['count']} records instead of {records}")
    return report


def partitions_of(cluster: Cluster) -> list[dict[str, int]]:
    return list(cluster.cli.json("topic", "describe", "t")[0]["partitions"])


def bytes_in(directory: pathlib.Path) -> int:
    return sum(path.stat().st_size for path in directory.rglob("*") if path.is_file())


def copy_rates(bench: Bench, store: pathlib.Path) -> tuple[float, float]:
    """The MB/s of copying the store to the brokers' disk with cp, before and after the copy is synced."""
    target = bench.directory / "copy"
    os.sync()
    started = time.monotonic()
    run(["cp", "--recursive", store, target])
    copied = time.monotonic()
    run(["sync", "--file-system", target])
    synced = time.monotonic()
    megabytes = bytes_in(target) / 1e6
    shutil.rmtree(target)
    os.sync()
    return megabytes / (copied - started), megabytes / (synced - started)


def backup_latency(bench: Bench) -> Figures:
    """Runs without, with, with and without a backup, so that a drift of the machine affects both alike."""
    latencies: dict[bool, list[dict[str, float]]] = {False: [], True: []}
    seconds, points = latency_seconds(bench, 2), 0
    for backup in (False, True, True, False):
        with store_directory(bench) as store:
            settings = {"object_store.url": f"file://{store}", "backup.interval": "1s"} if backup else {}
            with bench.cluster(3, settings) as cluster:
                cluster.create_topic("t", 3)
                cluster.await_healthy()
                bench.rest()
                before = len(list(store.glob("backup/*/points/*")))
                report = perf(cluster.cli, "produce", "--topic", "t", "--size", "1KiB", "--rate", 500, "--linger", "0s",
                              "--warmup", "1s", "--duration", f"{seconds}s", *SPREAD)
                latencies[backup].append(report["latency_us"])
                points += len(list(store.glob("backup/*/points/*"))) - before
    if points < seconds:
        raise BenchmarkError(f"only {points} restore points were made in {2 * seconds} s")
    figures = {f"{'with' if backup else 'without'} backup {name} ms":
               statistics.mean(each[name] for each in latencies[backup]) / 1e3
               for name in ("p50", "p99", "p99.9") for backup in latencies}
    return figures | {"points": points, "p99 ratio": figures["with backup p99 ms"] / figures["without backup p99 ms"]}


def restore(bench: Bench) -> Figures:
    """The time runs from the start of the process until the broker is ready."""
    records = bench.size("MIB", 2048, 4) * 1024
    with store_directory(bench) as store:
        with bench.cluster(1, {"object_store.url": f"file://{store}", "backup.interval": "0s"}) as cluster:
            cluster.create_topic("t", 8)
            fill(cluster, records)
            cluster.varve("backup", "now")
        before = copy_rates(bench, store)[1]
        with bench.cluster(1, {"restore": f"file://{store}", "restore.offset_gap": 0}, start=False) as cluster:
            started = time.monotonic()
            cluster.start()
            seconds = time.monotonic() - started
            resident = cluster[1].memory_mib("VmHWM")
            read_all(cluster, records)
        copy = (before + copy_rates(bench, store)[1]) / 2
        rate = bytes_in(store) / 1e6 / seconds
    return {"restore MB/s": rate, "synced copy MB/s": copy, "ratio": rate / copy, "peak resident MiB": resident}


def time_until_clients_work(bench: Bench, store: pathlib.Path, point: str, without: str | None) -> float:
    """From the start of three brokers until a client has written a record and read the oldest ones."""
    with store_directory(bench) as own, bench.cluster(3, {
            "restore": f"file://{store}", "restore.offset_gap": 0, "restore.point": point,
            "restore.without_topics": without,
            "object_store.url": f"file://{own}"}, start=False) as cluster:
        started = time.monotonic()
        cluster.start()
        cluster.api.produce("t", ["first"])
        for topic in ("t",) if without else ("t", "history"):
            if not cluster.api.fetch(topic, 0).next_offset:
                raise BenchmarkError(f"the restored topic {topic} has no records")
        return time.monotonic() - started


def restore_history(bench: Bench) -> Figures:
    """Restores one point without, with, with and without its tiered topic."""
    records = bench.size("MIB", 256, 1) * 1024
    with store_directory(bench) as store:
        with bench.cluster(1, {"object_store.url": f"file://{store}", "backup.interval": "0s"}) as cluster:
            cluster.create_topic("t", 6)
            fill(cluster, records, *SPREAD)
            cluster.create_topic("history", settings={"remote.storage.enable": "true", "segment.ms": 2000,
                                                      "segment.bytes": 8 << 20, "local.retention.ms": 1000})
            perf(cluster.cli, "produce", "--topic", "history", "--size", "1KiB", "--records", 10 * records,
                 "--warmup", "0s")
            wait_for(lambda: cluster.cli.json("topic", "describe", "history")[0]["partitions"][0].get("local_start")
                     == 10 * records, "the eviction", 600, pause=0.5)
            point = cluster.cli.json("backup", "now")["point"]
        seconds: dict[str | None, list[float]] = {"history": [], None: []}
        for without in ("history", None, None, "history"):
            seconds[without].append(time_until_clients_work(bench, store, point, without))
        history = bytes_in(store / "archive") / bytes_in(store / "backup")
    return {"with history s": statistics.mean(seconds[None]), "without history s": statistics.mean(seconds["history"]),
            "ratio": sum(seconds[None]) / sum(seconds["history"]), "history / local bytes": history}


def remote_read(bench: Bench) -> Figures:
    """One consumer reads one partition. It stores nothing, so the baseline is a copy that is not synced."""
    bench.built(CLIENT)
    records = bench.size("MIB", 2048, 4) * 1024
    with store_directory(bench) as store, bench.cluster(
            1, {"object_store.url": f"file://{store}", "backup.interval": "0s"}) as cluster:
        cluster.create_topic("t", settings={"remote.storage.enable": "true", "segment.ms": 3000})
        fill(cluster, records)
        wait_for(lambda: partitions_of(cluster)[0]["remote_bytes"] >= records * 1024, "the upload", 300, pause=0.5)
        local = read_all(cluster, records)
        cluster.varve("topic", "alter", "t", "--set", "local.retention.ms=1000")
        wait_for(lambda: partitions_of(cluster)[0]["local_start"] == records, "the eviction", 300, pause=0.5)
        before = copy_rates(bench, store)
        grpc = read_all(cluster, records)
        downloaded = cluster[1].metric("varve_archive_downloaded_bytes_total") or 0
        kafka = read_with_kafka(bench, cluster, records)
        copy = (before[0] + copy_rates(bench, store)[0]) / 2
        return {"Kafka: remote MB/s": kafka["MB/s"], "Kafka: broker CPU s/GB": kafka["CPU s/GB"],
                "gRPC: remote MB/s": grpc, "gRPC: local MB/s": local, "copy MB/s": copy,
                "Kafka: ratio": kafka["MB/s"] / copy, "gRPC: ratio": grpc / copy,
                "downloaded / stored bytes": downloaded / bytes_in(store)}


def count_requests(bench: Bench, partitions: int) -> "collections.Counter[str]":
    """Three brokers take the records in five parts, and make a restore point after each."""
    from varve_harness.s3_server import KEY_VARIABLES, S3Server  # It needs botocore, which other rows do not.
    with S3Server() as s3, bench.cluster(3, {"object_store.url": "s3://bucket/varve", "backup.interval": "0s",
                                             "object_store.endpoint": s3.endpoint}, start=False) as cluster:
        for broker in cluster:
            broker.environment.update(KEY_VARIABLES, AWS_EC2_METADATA_DISABLED="true")
        cluster.start()
        cluster.create_topic("t", partitions, settings={"remote.storage.enable": "true"})
        cluster.await_healthy(120)
        for _ in range(5):
            fill(cluster, bench.size("MIB", 250, 1) * 1024 // 5, *SPREAD)
            cluster.varve("backup", "now")
        return collections.Counter(request.method for request in s3.requests)


def store_requests(bench: Bench) -> Figures:
    few, many = (1, 10) if bench.tiny else (100, 1000)
    counts = {partitions: count_requests(bench, partitions) for partitions in (few, many)}
    figures: Figures = {"ratio": counts[many].total() / counts[few].total()}
    for partitions, count in counts.items():
        figures |= {f"{partitions:,} partitions: requests": count.total(),
                    f"{partitions:,} partitions: PUTs": count["PUT"]}
    return figures


def remote_segments(bench: Bench) -> Figures:
    """Each partition closes a small segment every second, and all are read back. The broker's directory is on the
    store's file system, because a disk is slow to sync that many files."""
    wanted, partitions = bench.size("SEGMENTS", 100_000, 8), bench.size("PARTITIONS", 1000, 4)
    with store_directory(bench) as store, bench.cluster(
            1, {"object_store.url": f"file://{store}", "backup.interval": "10s", "memory.limit": f"{LIMIT_MIB}MiB"},
            parent=store.parent) as cluster:
        def all_evicted() -> bool:
            return sum(each["local_start"] for each in partitions_of(cluster)) == records

        cluster.create_topic("t", partitions, settings={"remote.storage.enable": "true", "local.retention.ms": 1000})
        started, records, segments = time.monotonic(), 0, 0
        while segments < wanted:
            seconds = min((wanted - segments) // partitions + 2, 25)
            fill(cluster, 3 * partitions * seconds, "--rate", 3 * partitions, *SPREAD)
            records += 3 * partitions * seconds
            wait_for(all_evicted, "the upload and the eviction", 120, pause=1)
            segments = sum(name.endswith(".index") for _, _, names in os.walk(store / "archive") for name in names)
        filled = time.monotonic()
        read_all(cluster, records)
        figures = {"remote segments": segments, "fill s": filled - started, "read s": time.monotonic() - filled,
                   "peak resident MiB": cluster[1].memory_mib("VmHWM")}
        cluster[1].restart()
        wait_for(lambda: all(each.get("remote_bytes") for each in partitions_of(cluster)), "the lists", pause=1)
        return figures | {"peak resident MiB after a restart": cluster[1].memory_mib("VmHWM")}


ROWS = [
    Row("backup-latency", "p99 with a restore point every second at most 1.2 x that without a backup", backup_latency,
        lambda figures: figures["p99 ratio"] <= 1.2),
    Row("restore", "at least 0.7 x a synced copy from the store", restore, lambda figures: figures["ratio"] >= 0.7),
    Row("restore-history", "with ten times the local data as history, clients work within 1.5 x the time without",
        restore_history, lambda figures: figures["ratio"] <= 1.5),
    Row("remote-read", "at least 0.7 x a copy from the store", remote_read,
        lambda figures: min(figures["Kafka: ratio"], figures["gRPC: ratio"]) >= 0.7),
    Row("store-requests", "at most 1.2 x as many requests for 1,000 partitions as for 100", store_requests,
        lambda figures: figures["ratio"] <= 1.2),
    Row("remote-segments", f"at most {LIMIT_MIB} MiB resident", remote_segments,
        lambda figures: all(value <= LIMIT_MIB for name, value in figures.items() if "resident" in name)),
]
