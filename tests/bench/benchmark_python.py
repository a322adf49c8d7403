"""The row python of scripts/benchmark: the package beside two Kafka clients."""

import json

from benchmark_broker import Bench, Figures, Row
from benchmark_kafka import rounds
from registry_clients import python
from varve_harness import SOURCE, Cluster, clean_environment, run

TARGETS = {"kafka-python": 1.5, "confluent-kafka": 0.5}
ACTIONS = ("write", "read")


def run_python(program: str, *arguments: object) -> str:
    command = [python(SOURCE / "tests/python_client/requirements.txt"), "-B", SOURCE / "tests/bench" / program]
    environment = clean_environment() | {"PYTHONPATH": str(SOURCE / "client/python/src")}
    return run([*command, *arguments], environment=environment)


def measure(cluster: Cluster, client: str, topic: str, count: int) -> Figures:
    """The client writes a topic of eight partitions with three replicas, and reads it back."""
    address = cluster[1].grpc if client == "varve" else cluster.bootstrap
    cluster.create_topic(topic, partitions=8, replicas=3)
    cluster.await_healthy()
    figures: Figures = {}
    for action in ACTIONS:
        before = sum(broker.cpu_seconds() for broker in cluster)
        seconds, cpu = json.loads(run_python("python_load.py", client, action, address, topic, count))
        brokers = sum(broker.cpu_seconds() for broker in cluster) - before
        figures |= {f"{action}: {client} k records/s": count / seconds / 1000,
                    f"{action}: {client} client CPU us/record": 1e6 * cpu / count,
                    f"{action}: {client} broker CPU us/record": 1e6 * brokers / count}
    return figures


def one_round(bench: Bench) -> Figures:
    count = bench.size("RECORDS", 500_000, 500)
    figures: Figures = {}
    with bench.cluster() as cluster:
        for client in "varve", *TARGETS:
            # kafka-python gets fewer records, so that it takes about as long as the others.
            figures |= measure(cluster, client, client, max(count // 10, 1) if client == "kafka-python" else count)
    for action in ACTIONS:
        for other in TARGETS:
            ours, theirs = (figures[f"{action}: {client} k records/s"] for client in ("varve", other))
            figures[f"{action}: varve / {other}"] = ours / theirs
    return dict(sorted(figures.items()))


ROWS = [Row("python", "the Python package writes and reads at 1.5 x the rate of kafka-python and 0.5 x confluent-kafka",
            lambda bench: [one_round(bench) for _ in rounds(bench)],
            lambda figures: all(figures[f"{action}: varve / {other}"] >= target
                                for action in ACTIONS for other, target in TARGETS.items()))]
