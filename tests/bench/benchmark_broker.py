"""What the rows of scripts/benchmark share: the programs under test, their brokers, and baselines of the disk."""

import contextlib
import os
import platform
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar, cast

from varve_harness import SOURCE, Cluster, CommandLine

RECORD_BYTES = 1024
# Records without a key stay in one partition until they fill a batch, so a light load would reach few of them.
SPREAD = ("--keys", "1000000")
Figures = dict[str, float]
Stall = dict[str, float | str]
Kept = TypeVar("Kept")


class BenchmarkError(Exception):
    """What went wrong and what to do."""


class Bench:
    """The programs under test and a scratch directory. `tiny` makes every row too small to measure anything.
    `built` returns the program that has the given path in a build directory.
    `disk_delay_ms` is added to each sync of a broker, and to each of its reads that needs the device."""

    def __init__(self, built: Callable[[str], Path], directory: Path, tiny: bool, disk_delay_ms: float = 0) -> None:
        self.built, self.directory, self.tiny = built, directory.resolve(), tiny
        self.disk_delay_ms = disk_delay_ms
        self.varved, self.program = self.built("server/varved"), self.built("client/cli/varve")
        self.cli = CommandLine(str(self.program), {})
        self.stalls: list[Stall] = []  # of the row that is running
        self.baseline: Bench | None = None  # the build to compare this one with
        self.measured = self  # supplies the load programs that have nothing of varve
        self.source: Path | None = SOURCE  # the checkout with this build's Python package, if there is one
        self.shared = self  # keeps what both builds use, which is Kafka
        self.with_kafka = True
        self._kept: dict[object, object] = {}
        self._cleanup = contextlib.ExitStack()

    def keep(self, start: "Callable[[Bench], contextlib.AbstractContextManager[Kept]]") -> Kept:
        """Enters `start` once, and leaves it at the next `release`."""
        if start not in self._kept:
            self._kept[start] = self._cleanup.enter_context(start(self))
        return cast(Kept, self._kept[start])

    def release(self) -> None:
        self._kept.clear()
        self._cleanup.close()

    def size(self, name: str, default: int, tiny: int) -> int:
        """The variable BENCHMARK_NAME overrides both the default and the tiny size."""
        text = os.environ.get(f"BENCHMARK_{name}", str(tiny if self.tiny else default))
        if not text.isdecimal() or int(text) < 1:
            raise BenchmarkError(f"BENCHMARK_{name} must be a whole number from 1 on, not {text!r}")
        return int(text)

    def cluster(self, count: int = 3, settings: Mapping[str, object] | None = None, **options: Any) -> Cluster:
        """Brokers with their default sizes. `options` are those of Cluster."""
        cluster = Cluster(count, settings, small=False, varved=str(self.varved), varve=str(self.program),
                          **({"parent": self.directory} | options))
        for broker in cluster:
            broker.environment |= self.disk_variables(self.disk_delay_ms)
        return cluster

    def disk_variables(self, delay_ms: float) -> dict[str, str]:
        """The environment of a process whose disk is so much further away."""
        if not delay_ms:
            return {}
        return {"LD_PRELOAD": str(self.built("tests/bench/libvarve_network_disk.so")),
                "NETWORK_DISK_MICROSECONDS": str(round(delay_ms * 1000))}

    def rest(self) -> None:
        """Waits until the blocks of deleted files are freed, which stalls the disk of a virtual machine."""
        if not self.tiny:
            os.sync()
            time.sleep(10)

    def bare_stream(self) -> float:
        """The MB/s of appending 8 MiB to one file and syncing it, repeatedly."""
        report = perf(self.cli, "fsync", "--loop", "--size", "8MiB", "--dir", self.directory,
                      "--duration", "200ms" if self.tiny else "4s")
        return float(report["bytes_per_second"]) / 1e6

    def written_bytes(self) -> int:
        """What all programs have written to the directory's device; 0 if it keeps no count."""
        device = self.directory.stat().st_dev
        counts = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
        return 512 * int(counts.read_text().split()[6]) if counts.exists() else 0

    def context(self) -> dict[str, object]:
        processor = next((line.split(":", 1)[1].strip() for line in Path("/proc/cpuinfo").read_text().splitlines()
                          if line.startswith("model name")), "unknown")
        return {"processor": processor, "cores": os.cpu_count(), "kernel": platform.release(),
                "varve": self.cli.run("--version").strip(), "disk delay in ms": self.disk_delay_ms}


@dataclass(frozen=True)
class Row:
    """`run` returns the figures of one run, or a list of its own rounds. `met` judges their medians, or with
    `every_round` each round. Consecutive rows with `warm_kafka` use the same brokers, so Kafka is warmed once.
    A row with `in_turns` measures `Bench.baseline` itself, within each of its rounds."""

    name: str
    budget: str
    run: Callable[[Bench], Figures | list[Figures]]
    met: Callable[[Figures], bool] | None  # None if the row has no budget
    every_round: bool = False
    warm_kafka: bool = False
    in_turns: bool = False


def load_seconds(bench: Bench) -> int:
    """The length of a throughput round."""
    return bench.size("SECONDS", 20, 1)


def latency_seconds(bench: Bench, tiny: int = 1) -> int:
    """The length of a latency round. A shorter one meets a stall only by chance, so its p99 does not repeat."""
    seconds = bench.size("SECONDS", 60, tiny)
    return bench.size("LATENCY_SECONDS", seconds, seconds)


def perf(cli: CommandLine, *arguments: object) -> Any:
    """The report of a `varve perf` command."""
    report = cli.json("perf", *arguments, "-q")
    if report["failed"]:
        raise BenchmarkError(f"{report['command']}: {report['failed']} failed")
    return report
