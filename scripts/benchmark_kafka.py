"""The rows versus-kafka and kafka-quick of scripts/benchmark: one librdkafka program against three brokers."""

import contextlib
import json
import os
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from benchmark_broker import Bench, BenchmarkError, Cluster, context_switches, status_field
from benchmark_cluster import RECORD_BYTES, produce
from benchmark_rows import Row
from reserved_ports import reserved_ports

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests/kafka/clients"))
import java_programs  # noqa: E402
import registry_clients  # noqa: E402

# A cold JVM takes a third of what a warm one does.
WARM_UP_SECONDS = int(os.environ.get("BENCHMARK_WARM_UP_SECONDS", "180"))
ROUNDS = int(os.environ.get("BENCHMARK_ROUNDS", "3"))
SECONDS = int(os.environ.get("BENCHMARK_SECONDS", "8"))
# The same for both systems. Retention bounds the disk space at about 10 GB.
TOPIC_SETTINGS = ("retention.bytes=134217728", "segment.bytes=67108864", "min.insync.replicas=2")
# The ratios of varve's figures to Kafka's must be at least, and at most, these.
LEAST_RATIOS = {"MB/s": 1.6, "transactions/s": 5.0}
MOST_RATIOS = {"CPU s/GB": 0.7, "15 MB/s p99 ms": 0.5, "100 records/s p50 ms": 1.0}
Figures = dict[str, float]


@dataclass(frozen=True)
class System:
    """Three running brokers of either kind."""

    name: str
    bootstrap: str
    pids: list[int]

    def cpu_seconds(self) -> float:
        return sum(process_cpu_seconds(pid) for pid in self.pids)

    def context_switches(self) -> int:
        return sum(context_switches(pid) for pid in self.pids)

    def peak_resident_mib(self) -> float:
        """Of the largest broker, since its start."""
        return max(status_field(Path(f"/proc/{pid}/status"), "VmHWM") for pid in self.pids) / 1024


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
        yield System("Kafka", bootstrap, [process.pid for process in processes])
    finally:
        for process in processes:
            process.kill()
            process.wait()
        shutil.rmtree(directory)


def varve_system(cluster: Cluster) -> System:
    """Creates the topic as well."""
    cluster.varve("topic", "create", "load", "-p", "8", "-r", "3",
                  *(f"--config={setting}" for setting in TOPIC_SETTINGS))
    brokers = cluster.brokers.values()
    return System("varve", ",".join(broker.kafka for broker in brokers), [broker.process.pid for broker in brokers])


def require_client(bench: Bench) -> None:
    if not (bench.build / "tests/bench/kafka_load").exists():
        raise BenchmarkError(f"the client is missing: cmake --build {bench.build} --target kafka_load")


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
        cpu, switches = system.cpu_seconds(), system.context_switches()
        report = load(bench, system, "produce", rate)
        seconds = (report["count"] + report["warm_up"]) / rate
        figures |= {f"{name} p50 ms": report["p50_ms"], f"{name} p99 ms": report["p99_ms"],
                    f"{name} broker cores": (system.cpu_seconds() - cpu) / seconds,
                    f"{name} context switches/s": (system.context_switches() - switches) / seconds}
    report = load(bench, system, "transactions", 1, max(SECONDS // 2, 1))
    figures["transactions/s"] = report["count"] / report["seconds"]
    cpu, written = system.cpu_seconds(), bench.written_bytes()
    report = load(bench, system, "produce", 0)
    total = (report["count"] + report["warm_up"]) * RECORD_BYTES
    figures["MB/s"] = report["count"] * RECORD_BYTES / report["seconds"] / 1e6
    figures["CPU s/GB"] = (system.cpu_seconds() - cpu) / (total / 1e9)
    figures["device bytes per byte and replica"] = (bench.written_bytes() - written) / total / 3
    return {f"{system.name}: {name}": value for name, value in figures.items()}


def one_round(bench: Bench, kafka: System, varve: System, cluster: Cluster) -> Figures:
    """Rests after each heavy load: retention then deletes its segments, which stalls the disk for everybody."""
    figures: Figures = {}
    for system in (kafka, varve):
        figures |= measure(bench, system)
        bench.rest()
    report = produce(bench, cluster, "--topic", "load", seconds=SECONDS)
    bench.rest()
    return figures | {"varve over gRPC: MB/s": report["bytes_per_second"] / 1e6,
                      "varve over gRPC: CPU s/GB": report["broker_cpu_per_gb"],
                      "bare synced stream MB/s": bench.bare_stream()}


def versus_kafka(bench: Bench) -> Figures:
    """Warms Kafka up, and returns the medians of rounds in which the systems take turns."""
    require_client(bench)
    with kafka_cluster(bench.directory / "kafka") as kafka, bench.cluster() as cluster:
        varve = varve_system(cluster)
        create_topic(kafka)
        load(bench, kafka, "transactions", 1, max(WARM_UP_SECONDS // 10, 1))
        load(bench, kafka, "produce", 0, WARM_UP_SECONDS)
        bench.rest()
        rounds = [one_round(bench, kafka, varve, cluster) for _ in range(ROUNDS)]
        resident = {f"{system.name}: peak resident MiB": system.peak_resident_mib() for system in (kafka, varve)}
    medians = {name: statistics.median(figures[name] for figures in rounds) for name in rounds[0]}
    return medians | resident | {f"varve / Kafka: {name}": medians[f"varve: {name}"] / medians[f"Kafka: {name}"]
                                 for name in LEAST_RATIOS | MOST_RATIOS}


def kafka_quick(bench: Bench) -> Figures:
    """One round of varve alone, for tuning. It needs no Java."""
    require_client(bench)
    with bench.cluster() as cluster:
        varve = varve_system(cluster)
        figures = measure(bench, varve) | {"varve: peak resident MiB": varve.peak_resident_mib()}
    return figures | {"bare synced stream MB/s": bench.bare_stream()}


def own_budgets_met(figures: Figures) -> bool:
    return figures["varve: device bytes per byte and replica"] <= 1.2 and figures["varve: peak resident MiB"] <= 192


def versus_kafka_met(figures: Figures) -> bool:
    return (own_budgets_met(figures)
            and all(figures[f"varve / Kafka: {name}"] >= least for name, least in LEAST_RATIOS.items())
            and all(figures[f"varve / Kafka: {name}"] <= most for name, most in MOST_RATIOS.items())
            and figures["varve: MB/s"] >= 0.9 * figures["varve over gRPC: MB/s"]
            and figures["varve: CPU s/GB"] <= 1.2 * figures["varve over gRPC: CPU s/GB"])


OWN_BUDGETS = "1.2 device bytes per byte and replica; 192 MiB resident"
ROWS = [Row("versus-kafka", "against Kafka: 1.6 x the throughput, 0.7 x the CPU, 0.5 x the p99 at 15 MB/s, 1 x the p50 "
            f"at 100/s, 5 x the transactions; 90 % of gRPC's throughput at 1.2 x its CPU; {OWN_BUDGETS}", versus_kafka,
            versus_kafka_met),
        Row("kafka-quick", OWN_BUDGETS, kafka_quick, own_budgets_met)]
