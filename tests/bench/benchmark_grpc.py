"""The row grpc of scripts/benchmark: the C++ client over gRPC beside librdkafka, on the same three brokers."""

from typing import Any

from benchmark_broker import RECORD_BYTES, Bench, Figures, Row, load_seconds, perf
from benchmark_kafka import CLIENT, System, load, rounds, varve_system
from varve_harness import Cluster

RECORDS = ("--size", RECORD_BYTES, "--keys", 1_000_000, "--warmup", "0s")


def over_grpc(cluster: Cluster, brokers: System, *arguments: object) -> Figures:
    cpu = brokers.cpu_seconds()
    report: dict[str, Any] = perf(cluster.cli, *arguments)
    return {"MB/s": report["records_per_second"] * RECORD_BYTES / 1e6,
            "CPU s/GB": (brokers.cpu_seconds() - cpu) / (report["records"] * RECORD_BYTES / 1e9)}


def beside(action: str, grpc: Figures, librdkafka: Figures) -> Figures:
    figures: Figures = {}
    for name, label in ("MB/s", f"{action} MB/s"), ("CPU s/GB", f"{action} broker CPU s/GB"):
        figures |= {f"gRPC: {label}": grpc[name], f"librdkafka: {label}": librdkafka[name],
                    f"gRPC / librdkafka: {label}": grpc[name] / max(librdkafka[name], 1e-9)}
    return figures


def consume(bench: Bench, cluster: Cluster, brokers: System) -> Figures:
    """Both clients read the whole backlog. Only the time of the gRPC client includes the wait for its first record."""
    return beside("consume", over_grpc(cluster, brokers, "consume", "--topic", "backlog"),
                  load(bench, brokers, "read", 0, topic="backlog"))


def produce(bench: Bench, cluster: Cluster, brokers: System) -> Figures:
    bench.rest()
    grpc = over_grpc(cluster, brokers, "produce", "--topic", "load", "--duration", f"{load_seconds(bench)}s", *RECORDS)
    bench.rest()
    return beside("produce", grpc, load(bench, brokers, "produce", 0))


def grpc_row(bench: Bench) -> list[Figures]:
    """Keyed records of 1 KiB in eight partitions with three replicas. The backlog is read from the page cache."""
    bench.built(CLIENT)
    with bench.cluster() as cluster:
        brokers = varve_system(bench, cluster)
        cluster.create_topic("backlog", partitions=8, replicas=3)
        records = (bench.size("MIB", 1024, 4) << 20) // RECORD_BYTES
        perf(cluster.cli, "produce", "--topic", "backlog", "--records", records, *RECORDS)
        bench.rest()
        for _ in range(2):  # These reads fill the page cache.
            consume(bench, cluster, brokers)
        reads = [consume(bench, cluster, brokers) for _ in rounds(bench)]
        return [read | produce(bench, cluster, brokers) for read in reads]


ROWS = [Row("grpc", "none; it shows the C++ client beside librdkafka", grpc_row, None)]
