"""The row consumer-run of scripts/benchmark: the loop that both libraries run, with a handler that waits 20 ms."""

import collections
import itertools
import random
from pathlib import Path

from benchmark_broker import Bench, Figures, Row
from registry_clients import python
from varve_harness import SOURCE, Cluster, clean_environment, run

KINDS = ("C++", "threads", "tasks")  # The last two are Python's.
HANDLERS, KEYS, PARTITIONS, BAD_EVERY, RECORD_BYTES = 32, 1000, 256, 100, 300
RATE_OF_ONE = 50


def run_python(program: str, *arguments: object, source: Path | None = None) -> str:
    """Runs a program of this folder with the package of the checkout `source`, by default of this one."""
    command = [python(SOURCE / "tests/python_client/requirements.txt"), "-B", SOURCE / "tests/bench" / program]
    environment = clean_environment() | {"PYTHONPATH": str((source or SOURCE) / "client/python/src")}
    return run([*command, *arguments], environment=environment)


def fill(cluster: Cluster, topic: str, partitions: int, count: int) -> None:
    cluster.create_topic(topic, partitions)
    records = collections.defaultdict(list)
    for key in random.Random(1).choices(range(KEYS), k=count):
        records[key % partitions].append({"key": b"%d" % key, "value": bytes(RECORD_BYTES)})
    for partition, each in records.items():
        for first in range(0, len(each), 1000):
            batch = {"records": each[first:first + 1000]}
            cluster.api.call("Produce", topic=topic, items=[{"partition": partition, "records": batch}])


class Loads:
    """Each load is a new process and a new group."""

    def __init__(self, bench: Bench, cluster: Cluster) -> None:
        self._bench, self._address, self._groups = bench, cluster[1].grpc, itertools.count()

    def measure(self, kind: str, topic: str, handlers: int, records: int, seconds: float = 100,
                bad_every: int = 0) -> tuple[float, float]:
        """Returns the successes per second, and the CPU microseconds for each."""
        arguments = (self._address, topic, f"load-{next(self._groups)}", handlers, bad_every, records, seconds)
        output = (run([self._bench.built("tests/bench/run_load"), *arguments]) if kind == "C++"
                  else run_python("python_run_load.py", kind, *arguments))
        successes, elapsed, cpu = map(float, output.split())
        return successes / elapsed, 1e6 * cpu / successes


def consumer_run(bench: Bench) -> Figures:
    each, seconds = bench.size("RECORDS_PER_HANDLER", 250, 3), bench.size("FAILING_SECONDS", 25, 1)
    count = HANDLERS * each
    # The backlog must last although some of its keys wait for their retries.
    backlog = 2 * HANDLERS * RATE_OF_ONE * seconds
    figures: Figures = {}
    with bench.cluster(1) as cluster:
        cluster.create_topic("failed")
        fill(cluster, "narrow", 1, count)
        fill(cluster, "wide", PARTITIONS, count)
        fill(cluster, "long", 1, backlog)
        loads = Loads(bench, cluster)
        for kind in KINDS:
            one, _ = loads.measure(kind, "narrow", 1, each)
            many, cpu = loads.measure(kind, "narrow", HANDLERS, count)
            failing, _ = loads.measure(kind, "long", HANDLERS, backlog, seconds, BAD_EVERY)
            _, wide_cpu = loads.measure(kind, "wide", HANDLERS, count)
            figures |= {f"{kind}: {name}": value for name, value in {
                "records/s of 1": one, "records/s of 32": many, "32 / 1": many / one,
                "records/s with bad records": failing, "share kept with bad records": failing / many,
                "CPU us/record, 1 partition": cpu, "CPU us/record, 256 partitions": wide_cpu,
                "CPU, 256 / 1": wide_cpu / cpu}.items()}
    return figures


def met(figures: Figures) -> bool:
    scales = all(figures[f"{kind}: 32 / 1"] >= (28 if kind == "C++" else 25) for kind in KINDS)
    bears_failures = all(figures[f"{kind}: share kept with bad records"] >= 0.8 for kind in KINDS)
    return scales and bears_failures and all(figures[f"{kind}: CPU, 256 / 1"] <= 1.5 for kind in KINDS[1:])


ROWS = [Row("consumer-run", "32 handlers that wait 20 ms reach 28 x the rate of one in C++ and 25 x in Python, and "
            "keep 0.8 of it with 1 bad record in 100; with 256 partitions, Python needs 1.5 x the CPU at most",
            consumer_run, met)]
