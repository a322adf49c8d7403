"""Benchmark rows for how long writes wait during faults. Each runs a process test in its long form."""

import json
import os
import subprocess
import sys
from pathlib import Path

from benchmark_broker import Bench, BenchmarkError
from benchmark_rows import Row

TESTS = Path(__file__).resolve().parents[2] / "tests" / "integration"
PROGRAMS = ("server/varved", "client/cli/varve", "tests/integration/varve-history-record",
            "tests/history/varve-history-check")
STORM_BUDGETS = {"kill": 1.0, "stop": 3.0, "cut": 3.0, "blip": 1.0}  # seconds, at p99

Figures = dict[str, float]


def figures_of(test: str, bench: Bench) -> Figures:
    """Runs the test and returns the object on its line `FIGURES: {...}`."""
    programs = [bench.build / name for name in PROGRAMS]
    for program in programs:
        if not program.exists():
            raise BenchmarkError(f"{program} is missing; build the target {program.name}")
    done = subprocess.run([sys.executable, "-B", TESTS / test, *programs, bench.directory / "faults"],
                          env=dict(os.environ, VARVE_SLOW="1"), capture_output=True, text=True, check=False)
    if done.returncode:
        raise BenchmarkError(f"{test} failed: {done.stderr.strip()[-1000:]}")
    figures: Figures = json.loads(done.stdout.rsplit("FIGURES: ", 1)[1].splitlines()[0])
    return figures


def rolling_restart_met(figures: Figures) -> bool:
    return figures["p99 ms"] <= 50 + figures["bare fdatasync max ms"]


def storm_met(figures: Figures) -> bool:
    stall = figures["bare fdatasync max s"]
    return all(figures[f"{kind} p99 s"] <= budget + stall for kind, budget in STORM_BUDGETS.items())


ROWS = [
    Row("rolling-restart", "a partition's longest wait in a restart: p99 at most 50 ms above a bare fdatasync's",
        lambda bench: figures_of("rolling_restart_test.py", bench), rolling_restart_met),
    Row("storm", "writes resume within 1 s of a kill and 3 s of a freeze or a cut, at p99",
        lambda bench: figures_of("storm_test.py", bench), storm_met),
]
