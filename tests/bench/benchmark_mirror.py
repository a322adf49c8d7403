"""The row of scripts/benchmark in which a mirror and MirrorMaker 2 each copy a topic from Kafka into varve."""

import contextlib
import os
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import java_programs
import registry_clients
from benchmark_broker import RECORD_BYTES, Bench, BenchmarkError, Figures, Row, latency_seconds
from benchmark_kafka import CLIENT, System, kafka_cluster, load, named, process_cpu_seconds, rounds
from confluent_kafka import OFFSET_END, Consumer, KafkaException, TopicPartition
from varve_harness import Cluster, wait_for

PARTITIONS = 8
FILL_RATE = 50_000  # records per second
LIVE_RATE = 15_000_000 // RECORD_BYTES
# Starts copying a topic into a cluster, and yields the ids of its own processes.
Copying = contextlib.AbstractContextManager[list[int]]  # check-allow(vocabulary): a name of the standard library
Copier = Callable[[Cluster, System, str], Copying]


@contextlib.contextmanager
def mirror(cluster: Cluster, kafka: System, topic: str) -> Iterator[list[int]]:
    cluster.varve("mirror", "create", "bench", "--from", kafka.bootstrap, "--topics", topic, "--timeout", "60s")
    yield []


@contextlib.contextmanager
def mirror_maker(cluster: Cluster, kafka: System, topic: str) -> Iterator[list[int]]:
    """One task for each core, with the large batches that its users choose for throughput."""
    settings = java_programs.write_properties(cluster.directory / "mirror.properties", {
        "clusters": "kafka,varve", "kafka.bootstrap.servers": kafka.bootstrap,
        "varve.bootstrap.servers": cluster.bootstrap, "kafka->varve.enabled": "true", "kafka->varve.topics": topic,
        "replication.policy.class": "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
        "replication.factor": 3, "offset-syncs.topic.location": "target", "emit.heartbeats.enabled": "false",
        "plugin.discovery": "service_load", "tasks.max": os.cpu_count(),
        "varve.producer.batch.size": 512 << 10, "varve.producer.linger.ms": 20})
    with (cluster.directory / "mirror-maker.log").open("w") as log:
        process = subprocess.Popen(
            ["java", "-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp",
             registry_clients.connect_classpath(), "org.apache.kafka.connect.mirror.MirrorMaker", settings,
             "--clusters", "varve"], stdout=log, stderr=log)
    try:
        yield [process.pid]
    finally:
        process.kill()
        process.wait()


@contextlib.contextmanager
def record_count(bootstrap: str, topic: str) -> Iterator[Callable[[], int]]:
    """Yields a function that returns the sum of the topic's end offsets."""
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "benchmark", "log_level": 0})

    def ends() -> list[TopicPartition]:
        """Is empty while a partition has no leader, or after its leader has moved."""
        with contextlib.suppress(KafkaException):
            asked = [TopicPartition(topic, each, OFFSET_END) for each in range(PARTITIONS)]
            found = list(consumer.offsets_for_times(asked, 60))
            # librdkafka raises nothing for a partition without a leader, and leaves its offset at -1.
            if all(each.error is None and each.offset >= 0 for each in found):
                return found
        # A consumer without an assignment keeps what it knows of the leaders until its metadata is read again.
        with contextlib.suppress(KafkaException):
            consumer.list_topics(timeout=10)
        return []

    def count() -> int:
        return sum(int(each.offset) for each in wait_for(ends, f"the end offsets of {topic}", 120))

    def exists() -> bool:
        with contextlib.suppress(KafkaException):
            return topic in consumer.list_topics(timeout=10).topics
        return False

    try:
        wait_for(exists, f"the topic {topic}", 300, 0.05)
        yield count
    finally:
        consumer.close()


def first_copy(copied: Callable[[], int], total: int, pids: list[int]) -> Figures:
    """Counts from the first record on, so the start of a JVM and the search for topics cost nothing."""
    def sample() -> tuple[int, float, float]:
        return copied(), time.monotonic(), sum(map(process_cpu_seconds, pids))

    # A small backlog may arrive between two samples, so the measurement begins at the last one without records.
    first = last = sample()
    deadline = time.monotonic() + 900
    while last[0] < total:
        if last[1] > deadline:
            raise BenchmarkError(f"only {last[0]} of {total} records were copied")
        time.sleep(0.05)
        first, last = last if last[0] == 0 else first, sample()
    size = max(last[0] - first[0], 1) * RECORD_BYTES
    return {"first copy MB/s": size / max(last[1] - first[1], 1e-3) / 1e6,
            "first copy CPU s/GB": (last[2] - first[2]) / size * 1e9}


def lag_under_load(bench: Bench, kafka: System, topic: str, written: Callable[[], int],
                   copied: Callable[[], int]) -> Figures:
    """At a constant rate, the missing records give the lag. Asking the source last can only overstate it."""
    lags = []
    with ThreadPoolExecutor() as pool:
        writing = pool.submit(load, bench, kafka, "produce", LIVE_RATE, latency_seconds(bench, 2), topic)
        while not writing.done():
            here = copied()
            lags.append(max(written() - here, 0) / LIVE_RATE)
            time.sleep(0.1)
        writing.result()
    return {"median lag at 15 MB/s, s": statistics.median(lags), "highest lag at 15 MB/s, s": max(lags)}


def copy_once(bench: Bench, kafka: System, copier: Copier, topic: str) -> Figures:
    """The CPU is that of the target's three brokers and of the copier's own process."""
    java_programs.tool(kafka.bootstrap, "topics", "--create", "--topic", topic, "--partitions", str(PARTITIONS),
                       "--replication-factor", "1")
    records = (bench.size("MIB", 2048, 20) << 20) // RECORD_BYTES
    load(bench, kafka, "produce", min(records, FILL_RATE), max(records // FILL_RATE, 1), topic)
    bench.rest()
    with (record_count(kafka.bootstrap, topic) as written, bench.cluster() as cluster,
          copier(cluster, kafka, topic) as pids, record_count(cluster.bootstrap, topic) as copied):
        figures = first_copy(copied, written(), [*pids, *(broker.pid for broker in cluster)])
        bench.rest()
        figures |= lag_under_load(bench, kafka, topic, written, copied)
    java_programs.tool(kafka.bootstrap, "topics", "--delete", "--topic", topic)
    return figures


def versus_mirror_maker(bench: Bench) -> list[Figures]:
    bench.built(CLIENT)
    results = []
    with kafka_cluster(bench) as kafka:
        for number in rounds(bench):
            theirs = copy_once(bench, kafka, mirror_maker, f"theirs-{number}")
            ours = copy_once(bench, kafka, mirror, f"ours-{number}")
            results.append(named("MirrorMaker 2: ", theirs) | named("mirror: ", ours) | {
                f"mirror / MirrorMaker 2: {name}": ours[name] / max(theirs[name], 1e-9)
                for name in ours if name.startswith("first copy")})
    return results


def mirror_met(figures: Figures) -> bool:
    return (figures["mirror / MirrorMaker 2: first copy MB/s"] >= 2
            and figures["mirror / MirrorMaker 2: first copy CPU s/GB"] <= 1 / 3
            and figures["mirror: highest lag at 15 MB/s, s"] < 1)


ROWS = [Row("versus-mirror-maker",
            "against MirrorMaker 2: the first copy at 2 x the rate with a third of the CPU; a lag below 1 s at 15 MB/s",
            versus_mirror_maker, mirror_met)]
