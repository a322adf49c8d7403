"""The rows of scripts/benchmark in which one librdkafka program loads three brokers of varve or of Kafka."""

import contextlib
import json
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, TypeVar

import java_programs
import registry_clients
from benchmark_broker import RECORD_BYTES, Bench, BenchmarkError, Figures, Row, latency_seconds, load_seconds
from benchmark_machine import MACHINE_FIGURES, MachineProbe
from benchmark_stalls import Recorder, Watched
from varve_harness import Authority, Cluster, reserved_address

TMPFS = Path(os.environ.get("BENCHMARK_TMPFS", "/dev/shm"))
# The same for both systems. Retention bounds the space of eight partitions at about 5 GB.
TOPIC_SETTINGS = ("retention.bytes=134217728", "segment.bytes=67108864", "min.insync.replicas=2")
CLIENT = "tests/bench/kafka_load"
CLIENT_GAVE_UP = 3  # its exit code
MODERATE_RATE = 15_000_000 // RECORD_BYTES
MEMORY_BUDGET = "192 MiB resident"
RATE_BUDGET = 1.1  # varve's rate as a multiple of Kafka's
KAFKA_LOGIN = ("bench", "bench-password")
SASL_LISTENERS = ("SASL_PLAINTEXT", "SASL_SSL")
Item = TypeVar("Item")


class OverloadError(BenchmarkError):
    """The client fell further behind its rate than its setting give_up_ms allows."""


@dataclass(frozen=True)
class System:
    """Three running brokers of either kind."""

    name: str
    bootstrap: str
    pids: list[int]
    metrics_urls: tuple[str | None, ...] = (None, None, None)
    listeners: dict[str, str] = field(default_factory=dict)  # Kafka's bootstrap addresses, by listener name
    ca: Path | None = None  # of its listener SASL_SSL

    def cpu_seconds(self) -> float:
        return sum(process_cpu_seconds(pid) for pid in self.pids)

    def peak_resident_mib(self) -> float:
        """Of the largest broker, since its start."""
        return max(int(Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0])
                   for pid in self.pids) / 1024


def rounds(bench: Bench) -> range:
    return range(bench.size("ROUNDS", 3, 1))


def alternating(items: list[Item], round_number: int) -> list[Item]:
    """Reverses the order in every other round, so that no item always comes first."""
    return items[::-1] if round_number % 2 else items


def warm_up_seconds(bench: Bench) -> int:
    return bench.size("WARM_UP_SECONDS", 180, 1)


def process_cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def kafka_login_settings(authority: Authority) -> dict[str, object]:
    """The mechanism is PLAIN, because Kafka 4 rejects the SCRAM of librdkafka before 2.6.1. No row times a login."""
    user, password = KAFKA_LOGIN
    pair = authority.broker()
    keystore = pair.cert.with_suffix(".pem")
    keystore.write_text(pair.key.read_text() + pair.cert.read_text())
    module = f'org.apache.kafka.common.security.plain.PlainLoginModule required user_{user}="{password}";'
    return {"ssl.keystore.type": "PEM", "ssl.keystore.location": keystore, "sasl.enabled.mechanisms": "PLAIN",
            "listener.security.protocol.map":
                "CONTROLLER:PLAINTEXT," + ",".join(f"{name}:{name}" for name in ("PLAINTEXT", *SASL_LISTENERS)),
            **{f"listener.name.{name.lower()}.plain.sasl.jaas.config": module for name in SASL_LISTENERS}}


def kafka_settings(directory: Path, node: int, addresses: dict[str, list[str]], authority: Authority | None) -> Path:
    """Kafka's defaults, which never sync a write, with prompt retention and no delay of a group's first join."""
    return java_programs.write_properties(directory / f"{node}.properties", {
        "process.roles": "broker,controller", "node.id": node + 1, "log.dirs": directory / str(node),
        "controller.quorum.voters": ",".join(f"{voter + 1}@{addresses['CONTROLLER'][voter]}" for voter in range(3)),
        "listeners": ",".join(f"{name}://{nodes[node]}" for name, nodes in addresses.items()),
        "controller.listener.names": "CONTROLLER", "log.retention.check.interval.ms": 5000,
        "log.initial.task.delay.ms": 5000, "log.segment.delete.delay.ms": 1000, "group.initial.rebalance.delay.ms": 0,
        **(kafka_login_settings(authority) if authority else {})})


def await_brokers(bootstrap: str) -> None:
    for _ in range(120):
        listing = subprocess.run(["kcat", "-L", "-m", "1", "-b", bootstrap], capture_output=True, text=True,
                                 check=False)
        if " 3 brokers:" in listing.stdout:
            return
        time.sleep(0.5)
    raise BenchmarkError("the three Kafka brokers did not start")


@contextlib.contextmanager
def kafka_cluster(bench: Bench, logins: bool = False) -> Iterator[System]:
    """`logins` adds the SASL_LISTENERS, which accept KAFKA_LOGIN. Replication stays in plaintext."""
    directory, variables = bench.directory / "kafka", os.environ | bench.disk_variables(bench.disk_delay_ms)
    classpath = registry_clients.java_classpath()
    directory.mkdir()
    addresses = {name: [reserved_address() for _ in range(3)]
                 for name in ("PLAINTEXT", "CONTROLLER", *(SASL_LISTENERS if logins else ()))}
    authority = Authority(directory, "authority") if logins else None
    processes: list[subprocess.Popen[bytes]] = []
    try:
        for node in range(3):
            settings = kafka_settings(directory, node, addresses, authority)
            subprocess.run(java_programs.java("kafka.tools.StorageTool", "format", "--config", settings,
                                              "--cluster-id", "A" * 20 + "BA"), check=True, capture_output=True)
            with (directory / f"{node}.log").open("w") as log:
                processes.append(subprocess.Popen(
                    ["java", "-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
                     "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", classpath, "kafka.Kafka", settings],
                    stdout=log, stderr=log, env=variables))
        listeners = {name: ",".join(nodes) for name, nodes in addresses.items()}
        await_brokers(listeners["PLAINTEXT"])
        yield System("Kafka", listeners["PLAINTEXT"], [process.pid for process in processes], listeners=listeners,
                     ca=authority.cert if authority else None)
    finally:
        for process in processes:
            process.kill()
            process.wait()
        shutil.rmtree(directory)


def create_varve_topic(cluster: Cluster, name: str, partitions: int, *settings: str) -> None:
    cluster.varve("topic", "create", name, "-p", str(partitions), "-r", "3", "--timeout", "60s",
                  *(f"--config={setting}" for setting in (*TOPIC_SETTINGS, *settings)))


def varve_system(bench: Bench, cluster: Cluster) -> System:
    """Creates the topic, and writes until the brokers have made their journal files, which they then reuse."""
    create_varve_topic(cluster, "load", 8)
    varve = System("varve", cluster.bootstrap, [broker.pid for broker in cluster],
                   tuple(f"http://{broker.http}/metrics" for broker in cluster))
    load(bench, varve, "produce", 20_000, 1 if bench.tiny else 12)
    return varve


def create_topic(system: System, name: str = "load", partitions: int = 8) -> None:
    java_programs.tool(system.bootstrap, "topics", "--create", "--if-not-exists", "--topic", name,
                       "--partitions", str(partitions), "--replication-factor", "3",
                       *(f"--config={setting}" for setting in TOPIC_SETTINGS))


def load(bench: Bench, system: System, mode: str, number: int, seconds: int = 0, topic: str = "load",
         settings: tuple[str, ...] = ()) -> dict[str, Any]:
    """Runs tests/bench/kafka_load, and then syncs, so that no system pays for the other's dirty pages."""
    seconds = seconds or load_seconds(bench)
    cpu, written = system.cpu_seconds(), bench.written_bytes()
    done = subprocess.run([bench.built(CLIENT), system.bootstrap, topic, str(seconds), mode,
                           str(number), *settings], capture_output=True, text=True, timeout=seconds + 120, check=False)
    cpu = system.cpu_seconds() - cpu
    if done.returncode != 0:
        kind = OverloadError if done.returncode == CLIENT_GAVE_UP else BenchmarkError
        raise kind(f"{system.name}: {done.stderr.strip()}")
    os.sync()
    report: dict[str, Any] = json.loads(done.stdout)
    total = (report["count"] + report["warm_up"]) * RECORD_BYTES
    return report | {"MB/s": report["count"] * RECORD_BYTES / report["seconds"] / 1e6, "CPU s/GB": cpu / total * 1e9,
                     "device bytes per byte and replica": (bench.written_bytes() - written) / total / 3}


def named(prefix: str, figures: Figures, *names: str) -> Figures:
    return {prefix + name: figures[name] for name in names or figures}


def deliver(bench: Bench, system: System, rate: int, topic: str = "load", seconds: int = 0) -> Figures:
    """The latency from producer to consumer, and what a MachineProbe measures meanwhile.

    Each second with a stall is added to `bench.stalls`, after a typical second to compare it with.
    """
    brokers = [Watched(pid, url) for pid, url in zip(system.pids, system.metrics_urls, strict=True)]
    with MachineProbe(bench.directory) as machine, Recorder(brokers, machine) as recorder:
        report = load(bench, system, "deliver", rate, seconds or latency_seconds(bench), topic)
    start, slowest = report["start"], report["slowest"]
    threshold = bench.size("STALL_MS", 50, 1)
    typical = sorted(slowest, key=lambda record: record[1])[len(slowest) // 2]
    for kind, (due, ms) in [("typical", typical), *(("stall", each) for each in slowest if each[1] >= threshold)]:
        bench.stalls.append({"round": f"{system.name}, {topic}, {rate} records/s", "kind": kind,
                             "at s": round(due - start, 1), **recorder.describe(due, ms)})
    return {"p50 ms": report["p50_ms"], "p99 ms": report["p99_ms"], "CPU s/GB": report["CPU s/GB"],
            **machine.figures(start, start + report["seconds"])}


def read_backlog(bench: Bench, system: System) -> Figures:
    bench.rest()
    figures: Figures = {}
    for name in ("first read ", "second read ", "third read "):
        figures |= named(name, load(bench, system, "read", 0), "MB/s", "CPU s/GB")
    return figures


def measure(bench: Bench, system: System) -> Figures:
    """One round. Light loads come first, and a rest follows the heavy one, whose retention stalls the disk."""
    figures = named("100 records/s ", deliver(bench, system, 100), "p50 ms", "p99 ms", *MACHINE_FIGURES)
    figures |= named("15 MB/s ", deliver(bench, system, MODERATE_RATE))
    report = load(bench, system, "transactions", 1, max(load_seconds(bench) // 2, 1))
    figures["transactions/s"] = report["count"] / report["seconds"]
    figures |= named("", load(bench, system, "produce", 0), "MB/s", "CPU s/GB", "device bytes per byte and replica")
    figures |= read_backlog(bench, system)
    return named(f"{system.name}: ", figures | {"peak resident MiB": system.peak_resident_mib()})


def with_ratios(figures: Figures, subject: str = "varve", baseline: str = "Kafka") -> Figures:
    prefix = f"{baseline}: "
    names = [name.removeprefix(prefix) for name, value in figures.items() if name.startswith(prefix) and value]
    return figures | {f"{subject} / {prefix}{name}": figures[f"{subject}: {name}"] / figures[prefix + name]
                      for name in names if not name.endswith(MACHINE_FIGURES)}


@contextlib.contextmanager
def running_kafka(bench: Bench) -> Iterator[System]:
    with kafka_cluster(bench, logins=True) as kafka:
        yield kafka


@contextlib.contextmanager
def warm_kafka(bench: Bench) -> Iterator[System]:
    """Kafka is warmed with every kind of load, because a cold JVM takes a third of what a warm one does."""
    bench.built(CLIENT)
    kafka, warm_up = bench.keep(running_kafka), warm_up_seconds(bench)
    create_topic(kafka)
    for mode, number, tenths in (("transactions", 1, 1), ("produce", 0, 5), ("read", 0, 0), ("deliver", 10_000, 4)):
        load(bench, kafka, mode, number, max(warm_up * tenths // 10, 1))
        if mode == "produce":
            bench.rest()  # Retention must not delete what the reader is about to read.
    yield kafka


@contextlib.contextmanager
def both_systems(bench: Bench) -> Iterator[tuple[System, System]]:
    kafka = bench.shared.keep(warm_kafka)
    with bench.cluster() as cluster:
        yield kafka, varve_system(bench, cluster)


def versus_kafka(bench: Bench) -> list[Figures]:
    kafka, varve = bench.keep(both_systems)
    return [with_ratios(measure(bench, kafka) | measure(bench, varve)
                        | {"bare synced stream MB/s": bench.bare_stream()}) for _ in rounds(bench)]


def versus_kafka_on_tmpfs(on_disk: Bench) -> list[Figures]:
    """A sync costs nothing there, so this shows the software's own limit. It needs about 16 GB of memory."""
    with tempfile.TemporaryDirectory(dir=TMPFS) as directory:
        bench = Bench(on_disk.built, Path(directory), on_disk.tiny)

        def saturate(system: System) -> Figures:
            report = load(bench, system, "produce", 0)
            bench.rest()
            return named(f"{system.name}: on tmpfs ", report, "MB/s", "CPU s/GB")

        try:
            kafka, varve = bench.keep(both_systems)
            return [with_ratios(saturate(kafka) | saturate(varve)) for _ in rounds(bench)]
        finally:
            bench.release()


def kafka_partitions(bench: Bench) -> Figures:
    """varve alone, at full load over 100 partitions. The row many-partitions measures the latency."""
    bench.built(CLIENT)
    with bench.cluster() as cluster:
        varve = varve_system(bench, cluster)
        create_varve_topic(cluster, "hundred", 4 if bench.tiny else 100)
        # The client's queue is too small to fill a batch for each partition.
        report = load(bench, varve, "produce", 0, topic="hundred", settings=("linger.ms=100",))
        figures = named("100 partitions: ", report, "MB/s", "CPU s/GB")
        return figures | {"peak resident MiB": varve.peak_resident_mib(),
                          "bare synced stream MB/s": bench.bare_stream()}


def memory_met(figures: Figures) -> bool:
    return figures["varve: peak resident MiB"] <= 192


def own_budgets_met(figures: Figures) -> bool:
    return (figures["varve: 15 MB/s CPU s/GB"] <= 3 * figures["varve: CPU s/GB"]
            and 3 * figures["varve: MB/s"] >= 0.9 * figures["bare synced stream MB/s"]
            and memory_met(figures))


def versus_kafka_met(figures: Figures) -> bool:
    return (own_budgets_met(figures) and figures["varve / Kafka: 15 MB/s p99 ms"] <= 0.5
            and figures["varve / Kafka: first read MB/s"] >= RATE_BUDGET
            and figures["varve / Kafka: first read CPU s/GB"] <= 0.8)


def partitions_met(figures: Figures) -> bool:
    return (3 * figures["100 partitions: MB/s"] >= 0.9 * figures["bare synced stream MB/s"]
            and figures["peak resident MiB"] <= 192)


DISK_BUDGETS = f"three replicas at 0.9 x a bare synced stream; {MEMORY_BUDGET}"
OWN_BUDGETS = f"at 15 MB/s, 3 x the CPU per GB of saturation; {DISK_BUDGETS}"
ROWS = [Row("versus-kafka-tmpfs", f"{RATE_BUDGET} x Kafka's throughput, both on tmpfs", versus_kafka_on_tmpfs,
            lambda figures: figures["varve / Kafka: on tmpfs MB/s"] >= RATE_BUDGET),
        Row("kafka-partitions", f"over 100 partitions, {DISK_BUDGETS}", kafka_partitions, partitions_met),
        Row("versus-kafka",
            f"against Kafka: 0.5 x the p99 at 15 MB/s, reads at {RATE_BUDGET} x with 0.8 x the CPU; {OWN_BUDGETS}",
            versus_kafka, versus_kafka_met, warm_kafka=True)]
