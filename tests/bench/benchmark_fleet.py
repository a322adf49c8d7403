"""The rows of scripts/benchmark in which many small clients, each with a login, use librdkafka or libvarve."""

import contextlib
import json
import os
import subprocess
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from benchmark_broker import RECORD_BYTES, SPREAD, Bench, BenchmarkError, Figures, Row, perf
from benchmark_kafka import System, alternating, create_varve_topic, named, rounds, with_ratios
from benchmark_machine import MACHINE_FIGURES, MachineProbe
from benchmark_threads import read_wake_ups
from varve_harness import ADMIN_PASSWORD, clean_environment

CLIENT = "tests/bench/fleet_load"
BROKER_CPU, CLIENT_CPU, WAKE_UPS = "broker CPU µs/record", "client CPU µs/record", "broker wake-ups/record"


@dataclass(frozen=True)
class Fleet:
    """Producers with a rate of 0 wait for each acknowledgement. Every reader reads every record."""

    producers: int
    rate: int
    readers: int
    value_bytes: int = 300
    warm_up_seconds: float = 1


@dataclass(frozen=True)
class Topic:
    name: str
    partitions: int


TOPIC = Topic("fleet", 12)
WAITING, PACED, FAN_OUT = Fleet(32, 0, 0), Fleet(50, 10, 1), Fleet(1, 50, 30)


@dataclass(frozen=True)
class Endpoint:
    """How clients reach the brokers. The protocol kafka means librdkafka, grpc means libvarve, and a `ca` means TLS."""

    brokers: System
    protocol: str
    address: str
    login: tuple[str, str]
    ca: Path | None
    mechanism: str = "SCRAM-SHA-256"
    idempotent: bool = True  # applies to librdkafka
    libraries: Path | None = None  # a directory with another librdkafka than the system's

    def variables(self) -> dict[str, str]:
        """What a load program needs in its environment."""
        paths = [str(path) for path in (self.libraries, os.environ.get("LD_LIBRARY_PATH")) if path]
        return {"LD_LIBRARY_PATH": ":".join(paths)} if paths else {}

    def over_kafka(self) -> "Endpoint":
        return replace(self, protocol="kafka", address=self.brokers.bootstrap)


def run_clients(bench: Bench, endpoint: Endpoint, topic: Topic, *arguments: object, warm_up: float = 0) -> Figures:
    """The report of tests/bench/fleet_load, and the costs between its lines "begin" and "end"."""
    brokers = endpoint.brokers
    command = [bench.built(CLIENT), endpoint.protocol, endpoint.address, topic.name, topic.partitions, *arguments]
    variables = {"FLEET_CA": str(endpoint.ca or ""), "FLEET_USER": endpoint.login[0],
                 "FLEET_PASSWORD": endpoint.login[1], "FLEET_MECHANISM": endpoint.mechanism,
                 "FLEET_IDEMPOTENCE": str(endpoint.idempotent).lower(), "FLEET_WARM_UP": str(warm_up)}
    report: Figures = {}
    times, cpu, wake_ups = [], [], []
    with (MachineProbe(bench.directory) as machine,
          subprocess.Popen([str(word) for word in command], stdout=subprocess.PIPE, text=True,
                           env=clean_environment() | variables | endpoint.variables()) as process):
        for line in process.stdout or ():
            if line in ("begin\n", "end\n"):
                times.append(time.monotonic())
                cpu.append(brokers.cpu_seconds())
                wake_ups.append(read_wake_ups(brokers.pids))
            else:
                report = json.loads(line)
    if process.returncode != 0:
        raise BenchmarkError(f"{brokers.name}: fleet_load {endpoint.protocol} exited with {process.returncode}")
    os.sync()  # The next system must not pay for these dirty pages.
    woken = sum(count - wake_ups[0].get(thread, 0) for thread, count in wake_ups[1].items())
    records = report["records"]
    return report | {BROKER_CPU: (cpu[1] - cpu[0]) * 1e6 / records, CLIENT_CPU: report["cpu_seconds"] * 1e6 / records,
                     WAKE_UPS: woken / records, **machine.figures(*times)}


def run_fleet(bench: Bench, endpoint: Endpoint, fleet: Fleet, seconds: float = 0, topic: Topic = TOPIC) -> Figures:
    """The costs are for each record that was produced, however many readers it had."""
    if bench.tiny:
        fleet = replace(fleet, producers=min(fleet.producers, 3), readers=min(fleet.readers, 3), warm_up_seconds=0)
    report = run_clients(bench, endpoint, topic, fleet.producers, fleet.rate, fleet.readers,
                         seconds or bench.size("SECONDS", 5, 1), fleet.value_bytes, warm_up=fleet.warm_up_seconds)
    return {"records/s": report["per_s"], "p50 ms": report["p50"], "p99 ms": report["p99"],
            **named("", report, BROKER_CPU, CLIENT_CPU, WAKE_UPS, *MACHINE_FIGURES)}


@contextlib.contextmanager
def varve_endpoint(bench: Bench, tls_mode: str | None) -> Iterator[Endpoint]:
    """Three brokers that have made their journal files, which they then reuse."""
    with bench.cluster(settings={"tls.mode": tls_mode}, tls=bool(tls_mode), login=True) as cluster:
        create_varve_topic(cluster, TOPIC.name, TOPIC.partitions)
        perf(cluster.cli, "produce", "--topic", TOPIC.name, "--records", 1000 if bench.tiny else 240_000,
             "--size", RECORD_BYTES, "--warmup", "0s", *SPREAD)
        yield Endpoint(System("varve", cluster.bootstrap, [broker.pid for broker in cluster]), "grpc", cluster.servers,
                       ("admin", ADMIN_PASSWORD), cluster.authority.cert if tls_mode else None)


def compare(bench: Bench, title: str, endpoints: dict[str, Endpoint],
            measure: Callable[[Endpoint], Figures]) -> list[Figures]:
    """Rounds in alternating order, with the ratios of each endpoint's figures to those of the last one."""
    *others, baseline = endpoints
    results = []
    for number in rounds(bench):
        figures: Figures = {}
        for name in alternating(list(endpoints), number):
            figures |= named(f"{name}: ", measure(endpoints[name]))
        for name in others:
            figures = with_ratios(figures, name, baseline)
        results.append(named(f"{title}, ", figures))
    return results


def by_round(*comparisons: list[Figures]) -> list[Figures]:
    return [{name: value for figures in parts for name, value in figures.items()}
            for parts in zip(*comparisons, strict=True)]


def small_clients(bench: Bench) -> list[Figures]:
    def libraries(endpoint: Endpoint) -> dict[str, Endpoint]:
        return {"libvarve": endpoint, "librdkafka": endpoint.over_kafka()}

    bench.built(CLIENT)
    with varve_endpoint(bench, None) as plaintext, varve_endpoint(bench, "required") as tls:
        bench.rest()
        return by_round(
            compare(bench, "30 readers", libraries(tls), lambda each: run_fleet(bench, each, FAN_OUT)),
            compare(bench, "50 paced", {"TLS": tls, "plaintext": plaintext},
                    lambda each: run_fleet(bench, each, PACED)),
            compare(bench, "32 waiting", libraries(tls), lambda each: run_fleet(bench, each, WAITING)))


ROWS = [
    Row("small-clients", "with 50 producers of 10 records/s, TLS has 1.3 x the p50 of plaintext", small_clients,
        lambda figures: figures["50 paced, TLS / plaintext: p50 ms"] <= 1.3),
]
