"""The row controller-scale of scripts/benchmark: the real controller with 100 simulated brokers."""

import json
import subprocess

from benchmark_broker import Bench, BenchmarkError, Figures, Row

SMALL, LARGE = 10_000, 100_000
SCENARIOS = ("create", "restart", "add", "lose_rack")
# Ten times the partitions may cost this much more than ten times the time: trees deepen and caches miss.
ALLOWANCE = 1.5
# Each is judged by itself, because the rolling restart would hide the others in a sum.
GROWING = (*(f"{scenario}: cpu_seconds" for scenario in SCENARIOS), "heap MB")


def simulate(bench: Bench, partitions: int) -> Figures:
    program = bench.built("tests/sim/scale/varve-scale-sim")
    sizes = ["--partitions", str(partitions)]
    if bench.tiny:
        sizes = ["--partitions", str(partitions // 10), "--brokers", "20", "--restart", "2"]
    done = subprocess.run([program, *sizes], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise BenchmarkError(done.stderr.strip())
    report = json.loads(done.stdout)
    figures = {f"{partitions}: {scenario}: {name}": float(value)
               for scenario in SCENARIOS for name, value in report[scenario].items()}
    return figures | {f"{partitions}: heap MB": report["heap_bytes"] / 1e6,
                      f"{partitions}: peak resident MiB": report["peak_resident_kib"] / 1024}


def controller_scale(bench: Bench) -> Figures:
    figures = simulate(bench, SMALL) | simulate(bench, LARGE)
    return figures | {f"{name}: large / small": figures[f"{LARGE}: {name}"] / figures[f"{SMALL}: {name}"]
                      for name in GROWING}


def met(figures: Figures) -> bool:
    few_moves = all(figures[f"{size}: {scenario}: replica_moves"]
                    <= 1.05 * figures[f"{size}: {scenario}: least_replica_moves"]
                    for size in (SMALL, LARGE) for scenario in SCENARIOS[1:])
    growth = max(figures[f"{name}: large / small"] for name in GROWING)
    return few_moves and growth <= ALLOWANCE * LARGE / SMALL


ROWS = [Row("controller-scale", "at most 5 % more moves than needed; time and memory grow like the partitions",
            controller_scale, met)]
