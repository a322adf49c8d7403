"""The brokers and the load programs that the rows stack-* of scripts/benchmark share."""

import contextlib
import itertools
import json
import os
import subprocess
import threading
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

import registry_clients
from benchmark_broker import Bench, BenchmarkError
from benchmark_fleet import CLIENT, WAITING, Endpoint, Topic, run_fleet
from benchmark_kafka import KAFKA_LOGIN, System, create_topic, create_varve_topic, running_kafka, warm_up_seconds
from benchmark_turns import KAFKA, builds
from varve_harness import ADMIN_PASSWORD, SOURCE, Cluster, clean_environment

LIBVARVE, LIBRDKAFKA, AMQP = (f"tests/bench/stack_{name}_load" for name in ("varve", "kafka", "amqp"))
PYTHON_REQUIREMENTS = SOURCE / "tests/python_client/requirements.txt"
SIZES = {"100 B": 100, "1 KiB": 1024}
PARTITIONS = 12
OUT = Topic("out", PARTITIONS)  # It takes all records that no row reads.
# By default, librdkafka stops fetching for a second whenever its queue is full, and sends small batches.
TUNED_CONSUMER: Mapping[str, object] = {"fetch.queue.backoff.ms": 10}
TUNED_PRODUCER: Mapping[str, object] = {"linger.ms": 100, "queue.buffering.max.kbytes": 65536,
                                        "queue.buffering.max.messages": 1_000_000}
_LOAD_TIMEOUT_SECONDS = 300
_serial = itertools.count()


def new_name() -> str:
    """For a group, a topic or a queue."""
    return f"load-{next(_serial)}"


def long_round_ms(bench: Bench) -> int:
    """The length of a load that is compared with Kafka."""
    return bench.size("MILLISECONDS", 3000, 150)


def round_ms(bench: Bench) -> int:
    """The length of any other load."""
    return max(long_round_ms(bench) * 2 // 3, 1)


def records_for(bench: Bench, size: int, share: float = 1) -> int:
    """The length of a backlog. Small records count as 200 bytes, because each also costs time."""
    return max(int(share * (bench.size("MIB", 512, 2) << 20)) // max(size, 200), 10)


def backlog(size: int) -> str:
    return f"backlog-{size}"


@contextlib.contextmanager
def current_librdkafka(bench: Bench) -> Iterator[Path]:
    """A directory with the library of confluent-kafka's wheel. Debian 12's lacks the setting of TUNED_CONSUMER."""
    environment = registry_clients.python(PYTHON_REQUIREMENTS).parents[1]
    directory = bench.directory / "librdkafka"
    directory.mkdir(exist_ok=True)
    link = directory / "librdkafka.so.1"
    link.symlink_to(next(environment.glob("lib/*/site-packages/confluent_kafka.libs/librdkafka*")))
    try:
        yield directory
    finally:
        link.unlink()


@dataclass(frozen=True)
class Load:
    """What a load has done. The brokers' CPU time is the sum of all three."""

    records: int
    seconds: float
    client_seconds: float = 0
    broker_seconds: float = 0

    @property
    def rate(self) -> float:
        """In thousands of records a second."""
        return self.records / self.seconds / 1000

    @property
    def cpu_microseconds(self) -> float:
        """Of the brokers and the client together, for each record."""
        return 1e6 * (self.client_seconds + self.broker_seconds) / self.records


@dataclass(frozen=True)
class Stack:
    """Three brokers, and their own client library: the libvarve of `build`, or librdkafka for Kafka."""

    build: Bench
    endpoint: Endpoint
    varve: Cluster | None = None

    @property
    def cluster(self) -> Cluster:
        assert self.varve, "only varve has this feature"
        return self.varve

    def load(self, mode: str, program: str | None = None, **arguments: object) -> Load:
        """Runs a load program, and then syncs, so that no system pays for the dirty pages of another."""
        endpoint, program = self.endpoint, program or (LIBVARVE if self.varve else LIBRDKAFKA)
        defaults: dict[str, object] = {"to": endpoint.address, "ca": endpoint.ca or "", "group": new_name(),
                                       "user": endpoint.login[0], "password": endpoint.login[1]}
        if program == LIBRDKAFKA:
            defaults["to"] = endpoint.brokers.bootstrap
            defaults |= TUNED_PRODUCER if mode == "produce" else TUNED_CONSUMER
        elif program == AMQP:
            defaults["to"] = self.cluster[1].amqp
        builder = self.build if program == LIBVARVE else self.build.measured
        load = self._run([str(builder.built(program)), mode,
                          *(f"{name}={value}" for name, value in (defaults | arguments).items())])
        os.sync()
        return load

    def _run(self, command: list[str]) -> Load:
        brokers = self.endpoint.brokers
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                              env=clean_environment() | self.endpoint.variables()) as process:
            timer = threading.Timer(_LOAD_TIMEOUT_SECONDS, process.kill)
            try:
                timer.start()
                assert process.stdout and process.stderr
                process.stdout.readline()
                before = brokers.cpu_seconds()
                line = process.stdout.readline()
                cpu = brokers.cpu_seconds() - before
                if not line:
                    raise BenchmarkError(f"{brokers.name}: {Path(command[0]).name} {command[1]} has failed: "
                                         f"{process.stderr.read() or 'it did not end in time'}")
            finally:
                timer.cancel()
                process.kill()
        report = json.loads(line)
        return Load(report["records"], report["seconds"], report["cpu_seconds"], cpu)

    def command(self, *arguments: object, records: int = 1, stdin: Path | None = None) -> Load:
        """Times the command line, with its start. Its output is dropped."""
        cli = self.cluster.cli
        with open(stdin or os.devnull, "rb") as source:
            began = time.monotonic()
            done = subprocess.run([cli.program, *map(str, arguments)], env=cli.environment, stdin=source,
                                  stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, check=False)
            seconds = time.monotonic() - began
        if done.returncode != 0:
            raise BenchmarkError(f"{self.endpoint.brokers.name}: varve {arguments[0]} has failed: {done.stderr}")
        return Load(records, seconds)


def _find_programs(bench: Bench) -> None:
    """A tarball's load programs are compiled here, on all cores, and a missing one is noticed before any warm-up."""
    wanted = [*itertools.product(builds(bench).values(), (LIBVARVE, CLIENT)), (bench, LIBRDKAFKA), (bench, AMQP)]
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        for found in [pool.submit(build.built, program) for build, program in wanted]:
            found.result()


def _start_varve(bench: Bench, cleanup: contextlib.ExitStack, secure: bool) -> dict[str, Stack]:
    _find_programs(bench)
    stacks, libraries = {}, bench.keep(current_librdkafka)
    for name, build in builds(bench).items():
        cluster = cleanup.enter_context(build.cluster(tls=secure, login=secure))
        endpoint = Endpoint(System(name, cluster.bootstrap, [broker.pid for broker in cluster]), "grpc",
                            cluster.servers, ("admin", ADMIN_PASSWORD) if secure else ("", ""),
                            cluster.authority.cert if secure else None, libraries=libraries)
        stacks[name] = Stack(build, endpoint, cluster)
        for topic in OUT.name, *map(backlog, SIZES.values()):
            create_varve_topic(cluster, topic, PARTITIONS)
        _write_backlogs(bench, stacks[name], 0.5 if secure else 1)
    return stacks


def _write_backlogs(bench: Bench, stack: Stack, share: float) -> None:
    """This also makes varve's journal files, which it then reuses."""
    for size in SIZES.values():
        stack.load("produce", topic=backlog(size), size=size, records=records_for(bench, size, share))
    stack.load("produce", topic=OUT.name, records=10_000)


@contextlib.contextmanager
def plain_varve(bench: Bench) -> Iterator[dict[str, Stack]]:
    """Each build without TLS and logins. The brokers idle during the turns of the others."""
    with contextlib.ExitStack() as cleanup:
        yield _start_varve(bench, cleanup, secure=False)


@contextlib.contextmanager
def secure_varve(bench: Bench) -> Iterator[dict[str, Stack]]:
    """Each build with logins, and with TLS on all ports. Its backlogs are half as long."""
    with contextlib.ExitStack() as cleanup:
        yield _start_varve(bench, cleanup, secure=True)


def _with_tls(kafka: Stack) -> Stack:
    brokers = kafka.endpoint.brokers
    return replace(kafka, endpoint=replace(kafka.endpoint, address=brokers.listeners["SASL_SSL"], ca=brokers.ca,
                                           login=KAFKA_LOGIN, mechanism="PLAIN"))


@contextlib.contextmanager
def warmed_kafka(bench: Bench) -> Iterator[Stack]:
    """Kafka gets each load that it is measured with, because a cold JVM takes a third of what a warm one does."""
    brokers = bench.shared.keep(running_kafka)
    kafka = Stack(bench, Endpoint(brokers, "kafka", brokers.bootstrap, ("", ""), None,
                                  libraries=bench.keep(current_librdkafka)))
    for topic in OUT.name, *map(backlog, SIZES.values()):
        create_topic(brokers, topic, PARTITIONS)
    end = time.monotonic() + warm_up_seconds(bench)
    _write_backlogs(bench, kafka, 1)
    for size in itertools.cycle(SIZES.values()):
        limits = {"records": records_for(bench, size), "ms": long_round_ms(bench)}
        kafka.load("produce", topic=OUT.name, size=size, ms=long_round_ms(bench))
        kafka.load("poll", None, topic=backlog(size), **limits)
        kafka.load("copy", None, topic=backlog(size), out=OUT.name, **limits)
        run_fleet(bench, _with_tls(kafka).endpoint, WAITING, 4 * long_round_ms(bench) / 1000, OUT)
        if time.monotonic() >= end:
            break
    yield kafka


def with_kafka(bench: Bench, secure: bool = False) -> dict[str, Stack]:
    """The builds, and Kafka unless it is left out. Kafka replicates in plaintext also if `secure`."""
    stacks = bench.keep(secure_varve if secure else plain_varve)
    if not bench.with_kafka:
        return stacks
    kafka = bench.keep(warmed_kafka)
    return stacks | {KAFKA: _with_tls(kafka) if secure else kafka}
