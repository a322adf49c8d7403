"""The row small-records of scripts/benchmark: what single records cost three brokers, beside an earlier build."""

import copy
import os
import time
from pathlib import Path

from benchmark_broker import Bench, BenchmarkError
from benchmark_cluster import produce
from benchmark_rows import SPREAD, Row

RATE = 2000
SECONDS = int(os.environ.get("BENCHMARK_SECONDS", "10"))
Figures = dict[str, float]


def measure(bench: Bench) -> Figures:
    """Sends each record as a batch of its own, to a cluster that has done nothing else."""
    figures: Figures = {}
    for partitions in (8, 1000):
        with bench.cluster() as cluster:
            cluster.varve("topic", "create", "t", "-p", str(partitions), "--timeout", "60s")
            load = ("--topic", "t", "--rate", str(RATE), "--linger", "0s", *SPREAD)
            produce(bench, cluster, *load, seconds=2)  # Creates the segments.
            bench.rest()
            cpu, switches, started = cluster.cpu_seconds(), cluster.context_switches(), time.monotonic()
            report = produce(bench, cluster, *load, seconds=SECONDS)
            seconds = time.monotonic() - started
            row = {"broker cores": (cluster.cpu_seconds() - cpu) / seconds,
                   "context switches/s": (cluster.context_switches() - switches) / seconds,
                   "p50 ms": report["latency_us"]["p50"] / 1e3, "p99 ms": report["latency_us"]["p99"] / 1e3,
                   "peak resident MiB": cluster.peak_resident_kib() / 1024}
        figures |= {f"{partitions:,} partitions: {name}": value for name, value in row.items()}
    return figures


def small_records(bench: Bench) -> Figures:
    """BENCHMARK_BASELINE names the build directory of other brokers, which get the same client."""
    baseline = copy.copy(bench)
    if directory := os.environ.get("BENCHMARK_BASELINE"):
        baseline.varved = Path(directory).resolve() / "server" / "varved"
        if not baseline.varved.exists():
            raise BenchmarkError(f"BENCHMARK_BASELINE must name a build directory, and {baseline.varved} is missing")
    figures = measure(bench)
    if directory:
        bench.rest()
        before = measure(baseline)
        cores = "1,000 partitions: broker cores"
        figures |= {f"baseline, {name}": value for name, value in before.items()}
        figures["CPU / baseline"] = figures[cores] / before[cores]
    return figures | {"bare synced stream MB/s": bench.bare_stream()}


ROWS = [Row("small-records", "192 MiB resident; with a baseline, 0.4 x its CPU over 1,000 partitions", small_records,
            lambda figures: figures["1,000 partitions: peak resident MiB"] <= 192
            and figures.get("CPU / baseline", 0) <= 0.4)]
