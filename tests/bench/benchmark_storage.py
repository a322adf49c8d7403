"""What scripts/benchmark measures of one broker's disk: commits beside bulk, starts, and reads that no cache helps."""

import contextlib
import os
import shutil
import subprocess
import threading
import time

from benchmark_broker import Bench, Broker, BenchmarkError
from benchmark_rows import Row, settle

RECORD_BYTES = 1024
# 1,000 partitions and 10 GB: many that are small, and some that are worth reading.
STOCK = {"wide": (992, 4_000_000_000), "deep": (8, 6_000_000_000)}
LARGE_FILE_BYTES = 100_000_000  # only partitions of "deep" have such files
FULL_JOURNAL = 8  # live files: journal.max_live_files
FILL_SECONDS = 30


def stocked(bench):
    """The directory of a broker that stopped cleanly. It is written once for all runs; `discard` removes it."""
    directory = bench.directory / "stock"
    if not directory.exists():
        broker = Broker(bench, directory)
        for topic, (partitions, size) in STOCK.items():
            broker.varve("topic", "create", topic, "-p", str(partitions), "--timeout", "60s")
            bench.perf(broker, "produce", "--topic", topic, "--size", str(RECORD_BYTES), "--records",
                       str(size // RECORD_BYTES), "--warmup", "0s")
        broker.stop()
    return directory


def files_below(directory):
    return [os.path.join(parent, name) for parent, _, names in os.walk(directory) for name in names]


def forget_pages(paths):
    """Takes the files out of the page cache, which needs no privileges; the disk of a virtual machine may have a cache
    of its own."""
    for path in paths:
        with contextlib.suppress(FileNotFoundError):  # segments come and go
            file = os.open(path, os.O_RDONLY)
            os.fdatasync(file)  # only clean pages go
            os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
            os.close(file)


def read_files(paths):
    """Seconds and bytes of reading files one after another, each from its start to its end."""
    size = 0
    buffer = bytearray(1 << 20)
    started = time.monotonic()
    for path in paths:
        with open(path, "rb", buffering=0) as file:
            while count := file.readinto(buffer):
                size += count
    return time.monotonic() - started, size


def probe(bench, broker, topic, seconds=10):
    """Latencies of 100 records/s on one partition, one at a time."""
    return bench.perf(broker, "produce", "--topic", topic, "--size", str(RECORD_BYTES), "--rate", "100", "--linger",
                      "0s", "--duration", f"{seconds}s")["latency_us"]


def beside(alone, busy):
    """Latencies of a probe by itself and beside something."""
    return {"alone p50 ms": alone["p50"] / 1e3, "alone p99 ms": alone["p99"] / 1e3,
            "beside it p50 ms": busy["p50"] / 1e3, "beside it p99 ms": busy["p99"] / 1e3,
            "p50 ratio": busy["p50"] / alone["p50"], "p99 ratio": busy["p99"] / alone["p99"]}


def half_load(bench):
    """One partition beside 1,000 others that take half of what they can."""
    with bench.broker() as broker:
        broker.varve("topic", "create", "many", "-p", "1000", "--timeout", "60s")
        broker.varve("topic", "create", "one", "-p", "1")
        bulk = ("produce", "--topic", "many", "--size", str(RECORD_BYTES))
        most = bench.perf(broker, *bulk, "--duration", "5s")
        settle(broker)
        alone = probe(bench, broker, "one")
        reports = []
        load = threading.Thread(target=lambda: reports.append(bench.perf(
            broker, *bulk, "--duration", "12s", "--rate", str(int(most["records_per_second"] / 2)))))
        load.start()
        time.sleep(1)
        busy = probe(bench, broker, "one")
        load.join()
    if not reports:
        raise BenchmarkError("the load beside the probe failed; its error is above")
    return {"1,000 partitions MB/s": most["bytes_per_second"] / 1e6, "load MB/s": reports[0]["bytes_per_second"] / 1e6,
            **beside(alone, busy)}


def crash_with_full_journal(bench, broker):
    """Kills a broker under load as soon as its journal can grow no more. Live files and bytes of the journal."""
    load = subprocess.Popen([bench.program, "perf", "produce", "--topic", "wide", "--size", str(RECORD_BYTES),
                             "--duration", f"{FILL_SECONDS}s", "-q", "-s", broker.address],
                            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    deadline = time.monotonic() + FILL_SECONDS
    live = 0
    while live < FULL_JOURNAL and time.monotonic() < deadline:
        live = broker.metric("varve_journal_live_files")
    broker.process.kill()
    broker.process.wait()
    load.kill()
    load.wait()
    return live


def restart(bench):
    """Starts with 1,000 partitions and 10 GB, none of it in the page cache."""
    directory = stocked(bench)
    forget_pages(files_below(directory))
    clean = Broker(bench, directory)
    live = crash_with_full_journal(bench, clean)
    forget_pages(files_below(directory))
    read_seconds, journal = read_files(files_below(directory / "journal"))
    forget_pages(files_below(directory))
    crashed = Broker(bench, directory)
    crashed.stop()
    return {"after a clean stop s": clean.ready_seconds, "after a crash s": crashed.ready_seconds,
            "live journal files": live, "journal MB": journal / 1e6, "bare read of the journal s": read_seconds,
            "crash / bare read": crashed.ready_seconds / read_seconds}


class ColdReader:
    """Reads a topic, whose files these are, from its start to its end, again and again, each time from the disk."""

    def __init__(self, bench, broker, files):
        self.bench, self.broker, self.files = bench, broker, files
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.run)

    def read(self):
        forget_pages(self.files)
        return self.bench.perf(self.broker, "consume", "--topic", "deep")["bytes_per_second"] / 1e6

    def run(self):
        while not self.stopped.is_set():
            self.read()

    def __enter__(self):
        self.thread.start()
        time.sleep(1)

    def __exit__(self, *_):
        self.stopped.set()
        self.thread.join()


def cold(bench):
    """6 GB are read from the disk, between a bare read of their files and what such reads do to writes."""
    directory = stocked(bench)
    forget_pages(files_below(directory))
    deep = [path for path in files_below(directory / "groups") if os.path.getsize(path) > LARGE_FILE_BYTES]
    seconds, size = read_files(deep)
    broker = Broker(bench, directory)
    try:
        reader = ColdReader(bench, broker, deep)
        read = broker.disk_read_bytes()
        rate = reader.read()
        read = broker.disk_read_bytes() - read
        broker.varve("topic", "create", "probe", "-p", "1")
        bench.rest()
        alone = probe(bench, broker, "probe")
        with reader:
            busy = probe(bench, broker, "probe")
        broker.varve("topic", "delete", "probe", "--yes")
        resident = broker.status_kib("VmHWM")
    finally:
        broker.stop()
    return {"cold read MB/s": rate, "bare read MB/s": size / seconds / 1e6, "ratio": rate / (size / seconds / 1e6),
            "from disk": read / STOCK["deep"][1], **beside(alone, busy), "peak resident MiB": resident / 1024,
            "bare synced stream MB/s": bench.bare_stream()}


def retention(bench: Bench) -> dict[str, float]:
    """15 MB/s to one partition: while all segments stay, and while retention deletes one every nine seconds."""
    figures = {}
    with bench.broker() as broker:
        for topic, limit in (("kept", "-1"), ("deleted", "128MiB")):
            broker.varve("topic", "create", topic, "-p", "1", "--config", f"retention.bytes={limit}")
            load = ("produce", "--topic", topic, "--size", str(RECORD_BYTES))
            bench.perf(broker, *load, "--records", "250000", "--warmup", "0s")
            bench.rest()
            latency = bench.perf(broker, *load, "--rate", "15000", "--duration", "30s")["latency_us"]
            figures[f"{topic} p99 ms"] = latency["p99"] / 1e3
    return {**figures, "p99 ratio": figures["deleted p99 ms"] / figures["kept p99 ms"]}


def discard(bench):
    """Removes what the rows share."""
    shutil.rmtree(bench.directory / "stock", ignore_errors=True)


ROWS = [
    Row("half-load", "none", half_load, lambda figures: True),
    Row("restart", "at most 2 s after a clean stop, 10 s after a crash with a full journal", restart,
        lambda figures: figures["after a clean stop s"] <= 2 and figures["after a crash s"] <= 10),
    Row("cold", "a writer's p99 beside the reader at most 5 x that alone; 192 MiB resident", cold,
        lambda figures: figures["p99 ratio"] <= 5 and figures["peak resident MiB"] <= 192),
    Row("retention", "a writer's p99 at most 2 x that without deletion", retention,
        lambda figures: figures["p99 ratio"] <= 2),
]
