"""The row versus-kafka of scripts/benchmark: one librdkafka program against three nodes of Kafka and of varve."""

import contextlib
import json
import os
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from benchmark_broker import Bench, BenchmarkError, Cluster
from benchmark_cluster import RECORD_BYTES, produce
from benchmark_rows import Row
from reserved_ports import reserved_ports

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests/kafka/clients"))
import java_programs  # noqa: E402
import registry_clients  # noqa: E402

WARM_UP_SECONDS = 180  # A cold JVM takes a third of what a warm one does.
ROUNDS = 3
SECONDS = 8
# The same for both systems. Retention bounds the disk space at about 10 GB.
TOPIC_SETTINGS = ("retention.bytes=134217728", "segment.bytes=67108864", "min.insync.replicas=2")
Figures = dict[str, float]


@dataclass(frozen=True)
class System:
    """Three running brokers of either kind."""

    name: str
    bootstrap: str
    cpu_seconds: Callable[[], float]


def process_cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def kafka_settings(directory: Path, node: int, ports: list[int]) -> Path:
    """Kafka's defaults, which never sync a write, with prompt retention."""
    return java_programs.write_properties(directory / f"{node}.properties", {
        "process.roles": "broker,controller", "node.id": node + 1, "log.dirs": directory / str(node),
        "controller.quorum.voters": ",".join(f"{voter + 1}@127.0.0.1:{ports[3 + voter]}" for voter in range(3)),
        "listeners": f"PLAINTEXT://127.0.0.1:{ports[node]},CONTROLLER://127.0.0.1:{ports[3 + node]}",
        "controller.listener.names": "CONTROLLER", "log.retention.check.interval.ms": 5000,
        "log.initial.task.delay.ms": 5000, "log.segment.delete.delay.ms": 1000})


def await_brokers(bootstrap: str) -> None:
    for _ in range(120):
        listing = subprocess.run(["kcat", "-L", "-m", "1", "-b", bootstrap], capture_output=True, text=True,
                                 check=False)
        if " 3 brokers:" in listing.stdout:
            return
        time.sleep(0.5)
    raise BenchmarkError("the three Kafka brokers did not start")


@contextlib.contextmanager
def kafka_cluster(directory: Path) -> Iterator[System]:
    try:
        classpath = registry_clients.java_classpath()
    except registry_clients.Skip as reason:
        raise BenchmarkError(f"Kafka is not available: it {reason}") from reason
    directory.mkdir()
    ports = reserved_ports(6)
    processes: list[subprocess.Popen[bytes]] = []
    try:
        for node in range(3):
            settings = kafka_settings(directory, node, ports)
            subprocess.run(java_programs.java("kafka.tools.StorageTool", "format", "--config", settings,
                                              "--cluster-id", "A" * 20 + "BA"), check=True, capture_output=True)
            with (directory / f"{node}.log").open("w") as log:
                processes.append(subprocess.Popen(
                    ["java", "-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
                     "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", classpath, "kafka.Kafka", settings],
                    stdout=log, stderr=log))
        bootstrap = ",".join(f"127.0.0.1:{port}" for port in ports[:3])
        await_brokers(bootstrap)
        yield System("Kafka", bootstrap, lambda: sum(process_cpu_seconds(process.pid) for process in processes))
    finally:
        for process in processes:
            process.kill()
            process.wait()
        shutil.rmtree(directory)


def create_topic(system: System) -> None:
    java_programs.tool(system.bootstrap, "topics", "--create", "--topic", "load", "--partitions", "8",
                       "--replication-factor", "3", *(f"--config={setting}" for setting in TOPIC_SETTINGS))


def load(bench: Bench, system: System, mode: str, number: int, seconds: int = SECONDS) -> Figures:
    """Runs tests/bench/kafka_load, and then syncs, so that no system pays for the other's dirty pages."""
    done = subprocess.run([bench.build / "tests/bench/kafka_load", system.bootstrap, "load", str(seconds), mode,
                           str(number)], capture_output=True, text=True, timeout=seconds + 120, check=False)
    if done.returncode != 0:
        raise BenchmarkError(f"{system.name}: {done.stderr.strip()}")
    os.sync()
    return json.loads(done.stdout)


def measure(bench: Bench, system: System) -> Figures:
    """One round. Light loads come first, because a heavy one keeps the disk busy for a while."""
    figures: Figures = {}
    for name, rate in (("100 records/s", 100), ("15 MB/s", 15_000_000 // RECORD_BYTES)):
        report = load(bench, system, "produce", rate)
        figures |= {f"{name} p50 ms": report["p50_ms"], f"{name} p99 ms": report["p99_ms"]}
    report = load(bench, system, "transactions", 1, SECONDS // 2)
    figures["transactions/s"] = report["count"] / report["seconds"]
    cpu, written = system.cpu_seconds(), bench.written_bytes()
    report = load(bench, system, "produce", 0)
    total = (report["count"] + report["warm_up"]) * RECORD_BYTES
    figures["MB/s"] = report["count"] * RECORD_BYTES / report["seconds"] / 1e6
    figures["CPU s/GB"] = (system.cpu_seconds() - cpu) / (total / 1e9)
    figures["device bytes per byte and replica"] = (bench.written_bytes() - written) / total / 3
    return {f"{system.name}: {name}": value for name, value in figures.items()}


def one_round(bench: Bench, kafka: System, varve: System, cluster: Cluster) -> Figures:
    figures = measure(bench, kafka) | measure(bench, varve)
    report = produce(bench, cluster, "--topic", "load", seconds=SECONDS)
    os.sync()
    return figures | {"varve over gRPC: MB/s": report["bytes_per_second"] / 1e6,
                      "varve over gRPC: CPU s/GB": report["broker_cpu_per_gb"],
                      "bare synced stream MB/s": bench.bare_stream()}


def versus_kafka(bench: Bench) -> Figures:
    """Warms Kafka up, and returns the medians of rounds in which the systems take turns."""
    if not (bench.build / "tests/bench/kafka_load").exists():
        raise BenchmarkError(f"the client is missing: cmake --build {bench.build} --target kafka_load")
    with kafka_cluster(bench.directory / "kafka") as kafka, bench.cluster() as cluster:
        varve = System("varve", ",".join(broker.kafka for broker in cluster.brokers.values()), cluster.cpu_seconds)
        for system in (kafka, varve):
            create_topic(system)
        load(bench, kafka, "transactions", 1, WARM_UP_SECONDS // 10)
        load(bench, kafka, "produce", 0, WARM_UP_SECONDS)
        rounds = [one_round(bench, kafka, varve, cluster) for _ in range(ROUNDS)]
        resident = cluster.peak_resident_kib() / 1024
    medians = {name: statistics.median(figures[name] for figures in rounds) for name in rounds[0]}
    return medians | {"varve: peak resident MiB": resident}


def versus_kafka_met(figures: Figures) -> bool:
    return (figures["varve: MB/s"] >= 0.9 * figures["varve over gRPC: MB/s"]
            and figures["varve: CPU s/GB"] <= 1.2 * figures["varve over gRPC: CPU s/GB"]
            and figures["varve: transactions/s"] >= 5 * figures["Kafka: transactions/s"])


ROWS = [Row("versus-kafka", "90 % of gRPC's throughput at 1.2 x its CPU; 5 x Kafka's transactions", versus_kafka,
            versus_kafka_met)]
