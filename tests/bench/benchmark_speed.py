"""The rows speed-* of scripts/benchmark: what ordinary loads cost, beside a baseline build and beside Kafka.

The budgets against the baseline assume that it is 0.6.0."""

import contextlib
import functools
import resource
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from typing import Any

import benchmark_fleet
from benchmark_broker import RECORD_BYTES, SPREAD, Bench, Figures, perf
from benchmark_fleet import BROKER_CPU, WAITING, Endpoint, Topic, run_fleet
from benchmark_java_producer import BUSIEST_SINGLE, java_producer
from benchmark_kafka import (System, create_topic, create_varve_topic, deliver, load, named, running_kafka,
                             warm_up_seconds)
from benchmark_memory import limited_broker, p99_ms
from benchmark_sustained import PARTITIONS, TOPIC, moderate_load
from benchmark_turns import KAFKA, TO_BASELINE, TO_KAFKA, VARVE, Target, builds, row_in_turns, take_turns
from varve_harness import Cluster

LIGHT, KEYED, JAVA, WIDE = Topic("light", 8), Topic(TOPIC, PARTITIONS), Topic("java", 12), Topic("wide", 48)
TOPICS = (LIGHT, KEYED, JAVA, benchmark_fleet.TOPIC)
JAVA_RECORDS = {"100 bytes": 100, "1 KiB": 1024}
NO_LOGIN = ("", "")
SEGMENT_SYNC_MS = 40


def seconds(bench: Bench) -> int:
    return bench.size("SECONDS", 5, 1)


def prepared(bench: Bench, name: str, cluster: Cluster, *topics: Topic) -> Endpoint:
    """Writes small batches until the brokers have made the files of each partition, and their journal files."""
    for topic in topics:
        create_varve_topic(cluster, topic.name, topic.partitions)
        perf(cluster.cli, "produce", "--topic", topic.name, "--records", 1000 if bench.tiny else 240_000 // len(topics),
             "--batch-bytes", "32KiB", "--batch-max-bytes", "32KiB", "--warmup", "0s", *SPREAD)
    brokers = System(name, cluster.bootstrap, [broker.pid for broker in cluster],
                     tuple(f"http://{broker.http}/metrics" for broker in cluster))
    return Endpoint(brokers, "grpc", cluster.servers, NO_LOGIN, None)


def java_bytes(bench: Bench) -> int:
    return bench.size("JAVA_MIB", 200, 1) << 20


def warmed_kafka(bench: Bench) -> Endpoint:
    """Kafka gets each load that it is measured with, because a cold JVM takes a third of what a warm one does."""
    kafka, quarter = bench.shared.keep(running_kafka), max(warm_up_seconds(bench) // 4, 1)
    endpoint = Endpoint(kafka, "kafka", kafka.bootstrap, NO_LOGIN, None)
    for topic in TOPICS:
        create_topic(kafka, topic.name, topic.partitions)
    for record_bytes in JAVA_RECORDS.values():
        end = time.monotonic() + quarter * 2 / 3
        while time.monotonic() < end:
            bench.keep(java_producer).measure(kafka, JAVA.name, java_bytes(bench), record_bytes)
    load(bench, kafka, "deliver", 1000 if bench.tiny else 10_000, quarter, KEYED.name)
    load(bench, kafka, "deliver", 1000, max(quarter * 2 // 3, 1), LIGHT.name)
    run_fleet(bench, endpoint, WAITING, quarter)
    return endpoint


@contextlib.contextmanager
def all_systems(bench: Bench) -> Iterator[dict[str, Endpoint]]:
    """Three brokers of each system, without TLS and logins. They idle during the turns of the others."""
    with contextlib.ExitStack() as cleanup:
        systems = {name: prepared(build, name, cleanup.enter_context(build.cluster()), *TOPICS)
                   for name, build in builds(bench).items()}
        if bench.with_kafka:
            systems[KAFKA] = warmed_kafka(bench)
            bench.rest()
        yield systems


def waiting(bench: Bench, topic: Topic, endpoint: Endpoint) -> Figures:
    """The producers use the libvarve of the build that they load, and librdkafka on Kafka."""
    return run_fleet(builds(bench).get(endpoint.brokers.name, bench), endpoint, WAITING, topic=topic)


def waiting_producers(bench: Bench) -> list[Figures]:
    return take_turns(bench, bench.keep(all_systems), functools.partial(waiting, bench, benchmark_fleet.TOPIC))


def many_shards(bench: Bench) -> list[Figures]:
    with contextlib.ExitStack() as cleanup:
        systems = {name: prepared(build, name, cleanup.enter_context(build.cluster(settings={"shards": 16})), WIDE)
                   for name, build in builds(bench).items()}
        results = take_turns(bench, systems, functools.partial(waiting, bench, WIDE))
    return results


def latency_rounds(bench: Bench, measure: Callable[[System, int], Figures]) -> list[Figures]:
    length = bench.size("LATENCY_SECONDS", seconds(bench), seconds(bench))
    return take_turns(bench, bench.keep(all_systems), lambda endpoint: measure(endpoint.brokers, length))


def light_latency(bench: Bench) -> list[Figures]:
    return latency_rounds(bench, lambda system, length: deliver(bench, system, 100, LIGHT.name, length))


def moderate_latency(bench: Bench) -> list[Figures]:
    return latency_rounds(bench, functools.partial(moderate_load, bench))


def java_rates(bench: Bench) -> list[Figures]:
    def measure(endpoint: Endpoint) -> Figures:
        figures: Figures = {}
        for name, record_bytes in JAVA_RECORDS.items():
            figures |= named(f"{name}, ", producer.measure(endpoint.brokers, JAVA.name, total, record_bytes))
        return figures

    systems, producer, total = bench.keep(all_systems), bench.keep(java_producer), java_bytes(bench)
    if not bench.with_kafka:  # Otherwise Kafka's warm-up has warmed the client too.
        for endpoint in systems.values():
            producer.measure(endpoint.brokers, JAVA.name, total // 2, min(JAVA_RECORDS.values()))
    return take_turns(bench, systems, measure)


def large_batches(cluster: Cluster, duration: str, beside_small: bool) -> float:
    """Returns the MB/s. The warm-up fills the client's buffer once, which outlasts the effects of the load before."""
    with ThreadPoolExecutor(1) as pool:
        report = pool.submit(perf, cluster.cli, "produce", "--topic", "large", "--duration", duration,
                             "--warmup", "0s" if beside_small else "100ms")
        while beside_small and not report.done():
            due = time.monotonic() + 0.1
            cluster.api.produce("small", ["x"])
            wait([report], max(due - time.monotonic(), 0))
        return float(report.result()["bytes_per_second"]) / 1e6


def mixed_load(bench: Bench) -> list[Figures]:
    """A few cores cannot fill a fast disk, so the syncs of segments are slowed, while the journal's stay fast.
    The ratio shows how much of the disk's parallelism ten small appends a second take away."""
    def measure(cluster: Cluster) -> Figures:
        alone, mixed = (large_batches(cluster, f"{seconds(bench) * 400}ms", beside) for beside in (False, True))
        return {"MB/s alone": alone, "MB/s beside small appends": mixed, "share of the rate alone": mixed / alone}

    with contextlib.ExitStack() as cleanup:
        clusters = {name: build.cluster(1) for name, build in builds(bench).items()}
        for cluster in clusters.values():
            cluster[1].environment |= {"LD_PRELOAD": str(bench.built("tests/bench/libvarve_network_disk.so")),
                                       "SEGMENT_SYNC_MICROSECONDS": str(100 if bench.tiny else SEGMENT_SYNC_MS * 1000)}
            cleanup.enter_context(cluster)
            cluster.create_topic("large", 8)
            cluster.create_topic("small")
        results = take_turns(bench, clusters, measure)
    return results


def beside_a_flood(bench: Bench) -> list[Figures]:
    from varve_harness import fairness  # It needs grpcio, which most rows do not.

    def measure(stage: fairness.Stage) -> Figures:
        figures = {}
        for listener in ("grpc", "kafka"):
            with contextlib.ExitStack() as connections:
                round_trip = fairness.LISTENERS[listener].polite(stage.cluster, connections)
                round_trip(fairness.SMALL_BYTES)
                with stage.crowd([(listener, "flooding")]):
                    p99_ms(round_trip, fairness.SMALL_BYTES, 0.5)  # The flood needs a moment to reach its rate.
                    figures[f"{listener}, p99 ms"] = p99_ms(round_trip, fairness.SMALL_BYTES, seconds(bench))
        return figures

    with contextlib.ExitStack() as cleanup:
        results = take_turns(bench, {name: fairness.Stage(cleanup.enter_context(limited_broker(build)))
                                     for name, build in builds(bench).items()}, measure)
    return results


def client_costs(build: Bench, cluster: Cluster, *arguments: object) -> Figures:
    """The page faults include those of starting the program."""
    faults = resource.getrusage(resource.RUSAGE_CHILDREN).ru_minflt
    report: dict[str, Any] = perf(build.cli, *arguments, "--server", cluster.servers)
    faults = resource.getrusage(resource.RUSAGE_CHILDREN).ru_minflt - faults
    return {"MB/s": report["bytes_per_second"] / 1e6, "page faults/MB": faults * 1e6 / report["bytes"],
            "client CPU s/GB": report["cpu"]["client_seconds"] * 1e9 / report["bytes"]}


def bulk_client(bench: Bench) -> list[Figures]:
    """`varve perf` of each build writes and reads keyed records of 1 KiB, on three brokers of the measured build."""
    records = ("--topic", "bulk", "--records", (bench.size("MIB", 512, 4) << 20) // RECORD_BYTES)

    def measure(build: Bench) -> Figures:
        writing = client_costs(build, cluster, "produce", *records, "--size", RECORD_BYTES, "--warmup", "0s", *SPREAD)
        return named("writing, ", writing) | named("reading, ", client_costs(build, cluster, "consume", *records))

    with bench.cluster() as cluster:
        cluster.create_topic("bulk", 8, 3)
        measure(bench)  # This fills the page cache.
        return take_turns(bench, builds(bench), measure)


# The rows without Kafka come first, so that its warm-up lets the disk recover from the deletion of their files.
ROWS = [
    row_in_turns("speed-flood", beside_a_flood,
                 *(Target(TO_BASELINE, f"{listener}, p99 ms", most=1.5) for listener in ("grpc", "kafka"))),
    row_in_turns("speed-16-shards", many_shards, Target(TO_BASELINE, BROKER_CPU, most=0.7)),
    row_in_turns("speed-mixed", mixed_load, Target(VARVE, "share of the rate alone", least=0.8)),
    row_in_turns("speed-libvarve", bulk_client,
                 *(Target(TO_BASELINE, f"{action}, client CPU s/GB", most=0.8) for action in ("writing", "reading"))),
    # The latency must not rise. The margin is for the spread between rounds.
    row_in_turns("speed-light", light_latency, Target(TO_BASELINE, "p50 ms", most=1.05)),
    row_in_turns("speed-waiting", waiting_producers, Target(TO_BASELINE, BROKER_CPU, most=0.7),
                 Target(TO_KAFKA, "records/s", least=1)),
    row_in_turns("speed-moderate", moderate_latency, Target(TO_BASELINE, "CPU s/GB", most=0.7),
                 Target(VARVE, "p99 / bare sync p99", most=2)),
    row_in_turns("speed-java", java_rates, Target(TO_KAFKA, "100 bytes, MB/s", least=1),
                 Target(TO_KAFKA, "1 KiB, MB/s", least=1.4),
                 *(Target(TO_BASELINE, f"{name}, {BUSIEST_SINGLE}", most=0.5) for name in JAVA_RECORDS)),
]
