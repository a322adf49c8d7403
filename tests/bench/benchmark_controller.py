"""The rows controller-scale and controller-balance: the real controller with 100 simulated brokers."""

import json
import subprocess
from typing import Any

from benchmark_broker import Bench, BenchmarkError, Figures, Row

SMALL, LARGE = 10_000, 100_000
SCENARIOS = ("create", "restart", "add", "lose_rack")
# Ten times the partitions may cost this much more than ten times the time: trees deepen and caches miss.
ALLOWANCE = 1.5
# Each is judged by itself, because the rolling restart would hide the others in a sum.
GROWING = (*(f"{scenario}: cpu_seconds" for scenario in SCENARIOS), "heap MB")
# A rack's loss has the longest tasks. No scenario of the large cluster may exceed the small one's by more than this.
TASK_ALLOWANCE = 3
RACK_TASK = "lose_rack: longest_task_seconds"
LOADED_SCENARIOS = ("fill", "restart", "add", "lose_rack", "steady")
# The most traffic of one partition, in percent of a broker's mean; 0 is no limit.
BUSIEST = (50, 0)


def report_of(bench: Bench, partitions: int, *options: str) -> dict[str, Any]:
    program = bench.built("tests/sim/scale/varve-scale-sim")
    sizes = ["--partitions", str(partitions)]
    if bench.tiny:
        sizes = ["--partitions", str(partitions // 10), "--brokers", "20", "--restart", "2"]
    done = subprocess.run([program, *options, *sizes], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise BenchmarkError(done.stderr.strip())
    report: dict[str, Any] = json.loads(done.stdout)
    return report


def simulate(bench: Bench, partitions: int) -> Figures:
    report = report_of(bench, partitions)
    figures = {f"{partitions}: {scenario}: {name}": float(value)
               for scenario in SCENARIOS for name, value in report[scenario].items()}
    return figures | {f"{partitions}: heap MB": report["heap_bytes"] / 1e6,
                      f"{partitions}: peak resident MiB": report["peak_resident_kib"] / 1024}


def controller_scale(bench: Bench) -> Figures:
    figures = simulate(bench, SMALL) | simulate(bench, LARGE)
    return figures | {f"{name}: large / small": figures[f"{LARGE}: {name}"] / figures[f"{SMALL}: {name}"]
                      for name in (*GROWING, RACK_TASK)}


def met(figures: Figures) -> bool:
    few_moves = all(figures[f"{size}: {scenario}: replica_moves"]
                    <= 1.05 * figures[f"{size}: {scenario}: least_replica_moves"]
                    for size in (SMALL, LARGE) for scenario in SCENARIOS[1:])
    growth = max(figures[f"{name}: large / small"] for name in GROWING)
    longest = max(figures[f"{LARGE}: {scenario}: longest_task_seconds"] for scenario in SCENARIOS)
    short_tasks = longest <= TASK_ALLOWANCE * figures[f"{SMALL}: {RACK_TASK}"]
    return few_moves and short_tasks and growth <= ALLOWANCE * LARGE / SMALL


def controller_balance(bench: Bench) -> Figures:
    figures: Figures = {}
    for busiest in BUSIEST:
        report = report_of(bench, SMALL, "--load", str(busiest), "--restart", "3")
        for scenario in LOADED_SCENARIOS:
            result = report[scenario]
            result["bytes / least"] = result["moved_bytes"] / max(result["least_moved_bytes"], 1)
            for name in ("fullest_disk", "busiest_leader", "bytes / least", "replica_moves", "leader_moves"):
                figures[f"{busiest}: {scenario}: {name}"] = float(result[name])
    return figures


def balanced(figures: Figures) -> bool:
    most = {"fullest_disk": 10, "busiest_leader": 1.2, "bytes / least": 1.5, "steady: replica_moves": 0,
            "steady: leader_moves": 0}
    return all(value <= limit for name, value in figures.items() for end, limit in most.items() if name.endswith(end))


ROWS = [Row("controller-scale",
            "at most 5 % more moves than needed; time and memory grow like the partitions, the longest task 3 times",
            controller_scale, met),
        Row("controller-balance",
            "disks within 10 points, leaders within 1.2 times, 1.5 times the least bytes, then rest",
            controller_balance, balanced)]
