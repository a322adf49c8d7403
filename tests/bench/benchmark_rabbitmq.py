"""The row versus-rabbitmq of scripts/benchmark: RabbitMQ's perf-test against three nodes of RabbitMQ and of varve."""

import contextlib
import csv
import os
import re
import shutil
import signal
import statistics
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import registry_clients
from benchmark_broker import Bench, BenchmarkError, Figures, Row, latency_seconds
from benchmark_kafka import named, with_ratios
from benchmark_machine import MachineProbe
from varve_harness import reserved_ports

PACKAGES = Path(__file__).resolve().parents[2] / "tests/differential/rabbitmq_packages.txt"
START_SECONDS = 180
REPORT = "perf-test.csv"
# Three publishers and three consumers on one queue; perf-test spreads them over the nodes.
HEAVY_LOAD = ("--producers", "3", "--consumers", "3", "--confirm", "500", "--qos", "500", "--multi-ack-every", "100")
# A publisher and a consumer for each of 100 queues.
WIDE_LOAD = ("--producers", "100", "--consumers", "100", "--confirm", "50", "--qos", "100", "--multi-ack-every", "25",
             "--queue-pattern-from", "1", "--queue-pattern-to", "100")
LIGHT_LOAD = ("--producers", "1", "--consumers", "1", "--confirm", "100", "--qos", "100", "--rate", "100")


@dataclass(frozen=True)
class System:
    """Three running nodes of either kind."""

    name: str
    addresses: list[str]


def perf_test_classpath() -> Path:
    manifest = Path(__file__).with_suffix(".pom.xml")
    registry_clients.need("java", "mvn")
    return registry_clients.install("Maven Central", [manifest], [
        "mvn", "--batch-mode", "--quiet", "--file", manifest.name, registry_clients.COPY_DEPENDENCIES,
        "-DoutputDirectory=lib"]) / "lib/*"


def rabbitmq_prefix() -> Path:
    """RabbitMQ 4, as in the differential test."""
    registry_clients.need("micromamba")
    return registry_clients.install("conda-forge", [PACKAGES], [
        "micromamba", "create", "--yes", "--quiet", "--prefix", "./env", "--override-channels",
        "--channel", "conda-forge", "--file", PACKAGES.name]) / "env"


def rabbitmq_environment(directory: Path, node: int, ports: list[int]) -> dict[str, str]:
    """RabbitMQ's defaults without plugins, on loopback, and with all its files in `directory`."""
    members = "".join(f"cluster_formation.classic_config.nodes.{each + 1} = rabbit{each}@localhost\n"
                      for each in range(3))
    settings = directory / f"{node}.conf"
    settings.write_text(f"listeners.tcp.1 = 127.0.0.1:{ports[node]}\nlog.console = true\nlog.file = false\n"
                        "distribution.listener.interface = 127.0.0.1\n"
                        f"cluster_formation.peer_discovery_backend = classic_config\n{members}")
    return {"PATH": f"{rabbitmq_prefix()}/bin:{os.environ['PATH']}", "HOME": str(directory), "LANG": "C.UTF-8",
            "ERL_FLAGS": "-kernel inet_dist_use_interface {127,0,0,1}", "ERL_EPMD_PORT": str(ports[6]),
            "RABBITMQ_NODENAME": f"rabbit{node}@localhost", "RABBITMQ_DIST_PORT": str(ports[3 + node]),
            "RABBITMQ_CONFIG_FILE": str(settings), "RABBITMQ_CONF_ENV_FILE": str(directory / "none"),
            "RABBITMQ_MNESIA_BASE": str(directory / "data"), "RABBITMQ_LOG_BASE": str(directory),
            "RABBITMQ_ENABLED_PLUGINS_FILE": str(directory / "plugins"),
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "-start_epmd false"}


def await_rabbitmq(process: subprocess.Popen[bytes], log: Path) -> None:
    deadline = time.monotonic() + START_SECONDS
    while "Server startup complete" not in log.read_text(errors="replace"):
        if process.poll() is not None or time.monotonic() > deadline:
            raise BenchmarkError(f"RabbitMQ did not start:\n{log.read_text(errors='replace')[-2000:]}")
        time.sleep(0.2)


@contextlib.contextmanager
def rabbitmq_cluster(bench: Bench) -> Iterator[System]:
    directory, disk = bench.directory / "rabbitmq", bench.disk_variables(bench.disk_delay_ms)
    epmd, server = rabbitmq_prefix() / "bin/epmd", rabbitmq_prefix() / "lib/rabbitmq/sbin/rabbitmq-server"
    directory.mkdir()
    ports = reserved_ports(7)
    processes = [subprocess.Popen([epmd, "-address", "127.0.0.1", "-port", str(ports[6])], start_new_session=True)]
    try:
        for node in range(3):  # One after another, so that the later ones join the first.
            log = directory / f"{node}.log"
            with log.open("w") as output:
                processes.append(subprocess.Popen([server], env=rabbitmq_environment(directory, node, ports) | disk,
                                                  stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                                                  cwd=directory, start_new_session=True))
            await_rabbitmq(processes[-1], log)
            if node > 0 and "rabbit on node rabbit0@localhost up" not in log.read_text(errors="replace"):
                raise BenchmarkError("a RabbitMQ node did not join the others")
        yield System("RabbitMQ", [f"127.0.0.1:{port}" for port in ports[:3]])
    finally:
        for process in processes:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        shutil.rmtree(directory, ignore_errors=True)


def perf_test(system: System, queue: str, seconds: int, *arguments: str) -> str:
    """Returns what perf-test prints. It sends persistent messages of 1 KiB through quorum queues."""
    uris = ",".join(f"amqp://guest:guest@{address}" for address in system.addresses)
    done = subprocess.run(["java", "-Xmx512m", "-cp", perf_test_classpath(), "com.rabbitmq.perf.PerfTest",
                           "--uris", uris, "--quorum-queue", "--queue-pattern" if "%d" in queue else "--queue", queue,
                           "--size", "1024", "--time", str(seconds), *arguments],
                          capture_output=True, encoding="utf-8", errors="replace", timeout=seconds + 180, check=False)
    if done.returncode != 0 or "consumer latency" not in done.stdout:
        raise BenchmarkError(f"perf-test failed against {system.name}: {done.stdout[-1000:]}{done.stderr[-1000:]}")
    os.sync()
    return done.stdout


def run_warm(bench: Bench, system: System, queue: str, seconds: int,
             load: tuple[str, ...]) -> tuple[str, list[dict[str, str]]]:
    """Returns what perf-test prints, and its row for each second after the first third, in which the JVM is cold."""
    report = bench.directory / REPORT
    report.unlink(missing_ok=True)
    summary = perf_test(system, queue, seconds, *load, "--output-file", str(report))
    with report.open(encoding="utf-8", errors="replace") as file:
        rows = list(csv.DictReader(file))
    return summary, rows[len(rows) // 3:]


def mean_ms(rows: list[dict[str, str]], column: str) -> float:
    """The heading of a latency ends with a unit whose spelling depends on the locale."""
    heading = next(name for name in rows[0] if name.startswith(column))
    return statistics.mean(float(row[heading]) for row in rows) / 1e3


def measure(bench: Bench, system: System, number: int, seconds: int) -> Figures:
    """One round. The light load comes first, because the heavy one keeps the disk busy for a while.

    perf-test has percentiles only for each second and for the whole run. The warm ones are means over the seconds,
    so a stall in any second raises them.
    """
    with MachineProbe(bench.directory) as machine:
        summary, warm = run_warm(bench, system, f"light-{number}", latency_seconds(bench, 4), LIGHT_LOAD)
    end = time.monotonic() - (time.time() - (bench.directory / REPORT).stat().st_mtime)  # when it wrote its last row
    figures = named("100/s ", machine.figures(end - len(warm), end))
    for kind, name in (("consumer", "delivery"), ("confirm", "confirm")):
        figures[f"100/s {name} p50 ms"] = mean_ms(warm, f"median {kind} latency")
        figures[f"100/s {name} p99 ms"] = mean_ms(warm, f"99th p. {kind} latency")
        labels, values = re.findall(rf"{kind} latency (min/\S+) (\S+) \S*s", summary)[-1]
        microseconds = dict(zip(labels.split("/"), values.split("/"), strict=True))
        figures[f"100/s {name} p99 with the cold start ms"] = float(microseconds["99th"]) / 1e3
    for name, queue, load in (("messages/s", "heavy", HEAVY_LOAD),
                              ("messages/s over 100 queues", "wide-%d", WIDE_LOAD)):
        _, warm = run_warm(bench, system, queue, seconds, load)
        # A system that confirms faster than it delivers only builds a backlog.
        figures[name] = min(statistics.mean(float(row[f"{column} (msg/s)"]) for row in warm)
                            for column in ("confirmed", "received"))
    return {f"{system.name}: {name}": value for name, value in figures.items()}


def versus_rabbitmq(bench: Bench) -> list[Figures]:
    """Returns rounds in which the systems take turns."""
    seconds = bench.size("SECONDS", 30, 4)
    count = bench.size("ROUNDS", 3, 1)
    perf_test_classpath()
    with rabbitmq_cluster(bench) as rabbitmq, bench.cluster() as cluster:
        varve = System("varve", [broker.amqp for broker in cluster])
        return [with_ratios(measure(bench, rabbitmq, number, seconds) | measure(bench, varve, number, seconds),
                            baseline="RabbitMQ") for number in range(count)]


def versus_rabbitmq_met(figures: Figures) -> bool:
    return all(figures[f"varve: {name}"] >= 4 * figures[f"RabbitMQ: {name}"]
               for name in ("messages/s", "messages/s over 100 queues"))


ROWS = [Row("versus-rabbitmq", "4 x the messages/s of quorum queues, with 1 and with 100 queues",
            versus_rabbitmq, versus_rabbitmq_met)]
