"""The row of scripts/benchmark in which eight workers of a share group drain one partition of varve or of Kafka."""

import itertools
import json
import subprocess
import time
from pathlib import Path

import java_programs
import registry_clients
from benchmark_broker import Bench, BenchmarkError, Figures, Row, load_seconds
from benchmark_kafka import System, kafka_cluster, named, rounds, with_ratios

FULL_FETCH = 500  # The default of Kafka's Java consumer.
SMALL_FETCH = 10


class Backlog:
    """A topic with one partition of 100-byte records on three replicas. Each measurement reads it in a new group."""

    def __init__(self, bench: Bench, client: Path, system: System) -> None:
        self._client, self._system = client, system
        self._records, self._seconds = bench.size("RECORDS", 4_000_000, 20_000), load_seconds(bench)
        self._groups = (f"workers-{number}" for number in itertools.count())
        java_programs.tool(system.bootstrap, "topics", "--create", "--topic", "jobs", "--partitions", "1",
                           "--replication-factor", "3", "--config", "min.insync.replicas=2")
        self._run("fill")

    def _run(self, step: str, *arguments: object) -> str:
        command = [self._client, self._system.bootstrap, step, self._records, *arguments]
        done = subprocess.run([str(word) for word in command], capture_output=True, text=True,
                              timeout=self._seconds + 600, check=False)
        if done.returncode != 0:
            raise BenchmarkError(f"{self._system.name}: {done.stderr.strip()}")
        return done.stdout

    def drain(self, per_fetch: int) -> Figures:
        """Each worker waits for the confirmation of one fetch before it starts the next."""
        group = next(self._groups)
        java_programs.tool(self._system.bootstrap, "configs", "--alter", "--entity-type", "groups",
                           "--entity-name", group, "--add-config", "share.auto.offset.reset=earliest")
        cpu = self._system.cpu_seconds()
        report = json.loads(self._run("work", group, self._seconds, per_fetch))
        if not report["count"]:
            raise BenchmarkError(f"{self._system.name}: no record was acknowledged; raise BENCHMARK_RECORDS")
        return {"acknowledged/s": report["count"] / report["seconds"],
                "CPU s per million": (self._system.cpu_seconds() - cpu) / report["count"] * 1e6}

    def measure(self) -> Figures:
        small = named(f"{SMALL_FETCH} per fetch, ", self.drain(SMALL_FETCH), "acknowledged/s")
        return named(f"{self._system.name}: ", self.drain(FULL_FETCH) | small)


def share_groups(bench: Bench) -> list[Figures]:
    client = registry_clients.go_program("shareload", bench.directory)
    with kafka_cluster(bench) as kafka, bench.cluster() as cluster:
        cluster.await_healthy()
        theirs = Backlog(bench, client, kafka)
        ours = Backlog(bench, client, System("varve", cluster.bootstrap, [broker.pid for broker in cluster]))
        bench.rest()
        if not bench.tiny:
            warm = time.monotonic() + bench.size("WARM_UP_SECONDS", 120, 1)
            while time.monotonic() < warm:
                theirs.measure()
            ours.drain(FULL_FETCH)  # Kafka's backlog is in the page cache by now.
        return [with_ratios(theirs.measure() | ours.measure()) for _ in rounds(bench)]


ROWS = [Row("share-groups", "2 x Kafka's acknowledged records per second, with eight workers on one partition",
            share_groups, lambda figures: figures["varve / Kafka: acknowledged/s"] >= 2)]
