"""The row thread-shares of scripts/benchmark: which threads of a broker with eight shards use the CPU."""

import collections
import functools
from collections.abc import Callable

import benchmark_queues
from benchmark_broker import RECORD_BYTES, SPREAD, Bench, Figures, Row, load_seconds, perf
from benchmark_kafka import CLIENT, MODERATE_RATE, System, create_varve_topic, load, varve_system
from benchmark_threads import between, read_threads
from varve_harness import Cluster

SHARDS = 8
SERIAL_THREADS = ("metadata", "requests")
SERIAL_SHARE = "% of metadata and requests"


def shares(brokers: System, work: Callable[[], object]) -> Figures:
    """Each thread's part of the CPU time of the busiest broker, from 1 % on. Threads of one name are numbered."""
    before = [read_threads(pid) for pid in brokers.pids]
    work()
    threads = max((between(old, read_threads(pid)) for old, pid in zip(before, brokers.pids, strict=True)),
                  key=lambda each: sum(thread.running for thread in each))
    total = sum(thread.running for thread in threads)
    figures = {"CPU s": total,
               SERIAL_SHARE: 100 * sum(thread.running for thread in threads if thread.name in SERIAL_THREADS) / total}
    seen: collections.Counter[str] = collections.Counter()
    for thread in sorted(threads, key=lambda thread: -thread.running):
        seen[thread.name] += 1
        if thread.running >= total / 100:
            number = f" ({seen[thread.name]})" if seen[thread.name] > 1 else ""
            figures[f"% of {thread.name}{number}"] = 100 * thread.running / total
    return figures


def through_queue(bench: Bench, cluster: Cluster) -> None:
    benchmark_queues.fill(bench, cluster, bench.size("MESSAGES", 500_000, 1000))
    benchmark_queues.drain(bench, cluster)


def loads(bench: Bench, cluster: Cluster, brokers: System) -> dict[str, Callable[[], object]]:
    """The readers read what the load before them has written."""
    kafka = functools.partial(load, bench, brokers)
    grpc = functools.partial(perf, cluster.cli)
    timed = ("--duration", f"{load_seconds(bench)}s", "--warmup", "0s")
    return {
        "Kafka, 15 MB/s end to end": lambda: kafka("deliver", 1000 if bench.tiny else MODERATE_RATE, topic="keyed"),
        "Kafka, 1,000 partitions": lambda: kafka("deliver", 2000, topic="thousand"),
        "Kafka, writing": lambda: kafka("produce", 0),
        "Kafka, reading": lambda: kafka("read", 0),
        "gRPC, writing": lambda: grpc("produce", "--topic", "grpc", "--size", RECORD_BYTES, *SPREAD, *timed),
        "gRPC, reading": lambda: grpc("consume", "--topic", "grpc"),
        "transactions": lambda: grpc("transactions", "--topic", "grpc", "--producers", 2 if bench.tiny else 16, *timed),
        "offset commits": lambda: grpc("commits", "--groups", 2 if bench.tiny else 32, *timed),
        "one queue": lambda: through_queue(bench, cluster),
    }


def thread_shares(bench: Bench) -> Figures:
    bench.built(CLIENT)
    figures: Figures = {}
    with bench.cluster(settings={"shards": SHARDS}) as cluster:
        brokers = varve_system(bench, cluster)
        for topic, partitions in ("keyed", 24), ("grpc", 24), ("thousand", 12 if bench.tiny else 1000):
            create_varve_topic(cluster, topic, partitions)
            load(bench, brokers, "produce", 2000, 1 if bench.tiny else 5, topic)  # This creates the files.
        cluster.varve("queue", "create", benchmark_queues.QUEUE)
        for first_use in ("commits", "transactions"):  # It creates the coordinators, which must not be measured.
            cluster.cli.await_success("perf", first_use, "--duration", "100ms", "--warmup", "0s", seconds=120)
        for name, work in loads(bench, cluster, brokers).items():
            bench.rest()
            figures |= {f"{name}: {label}": value for label, value in shares(brokers, work).items()}
    return figures


ROWS = [Row("thread-shares", "the threads metadata and requests use at most 5 % of a broker's CPU under each load",
            thread_shares,
            lambda figures: all(value <= 5 for name, value in figures.items() if name.endswith(SERIAL_SHARE)))]
