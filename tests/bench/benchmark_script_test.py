"""How scripts/benchmark compares two builds. The rows and the programs are stand-ins, so nothing is timed."""

import contextlib
import importlib.machinery
import json
import signal
import sys
import types
from pathlib import Path

import pytest

SCRIPT = Path(__file__).resolve().parents[2] / "scripts/benchmark"


def write_programs(directory, *names):
    for name in names:
        program = directory / name
        program.parent.mkdir(parents=True, exist_ok=True)
        program.write_text(f"#!/bin/sh\necho {directory.name}\n")
        program.chmod(0o755)


def version(bench):
    return bench.context()["varve"]


@pytest.fixture
def benchmark(tmp_path, monkeypatch, capsys):
    """Runs the script on the build `new` with one row, and returns the exit code, the JSON and the table."""
    script = types.ModuleType("benchmark")
    script.__file__ = str(SCRIPT)
    importlib.machinery.SourceFileLoader("benchmark", str(SCRIPT)).exec_module(script)
    monkeypatch.setattr(script.Bench, "rest", lambda _: None)
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    monkeypatch.chdir(tmp_path)
    for name in "new", "old":
        write_programs(tmp_path / name, "server/varved", "client/cli/varve")

    def run(measure, *arguments):
        script.ROWS = [script.benchmark_kafka.Row("row", "a rate of 20", measure, lambda each: each["rate"] >= 20)]
        monkeypatch.setattr(sys, "argv", ["benchmark", "--build", "new", "-o", "json", *arguments])
        code = script.main()
        output = capsys.readouterr()
        return code, json.loads(output.out), output.err

    return run


def row_with_brokers(events, failing=None):
    @contextlib.contextmanager
    def brokers(bench):
        events.append(f"start {version(bench)}")
        yield
        events.append(f"stop {version(bench)}")

    def measure(bench):
        bench.keep(brokers)
        if version(bench) == failing:
            raise RuntimeError("the load failed")
        return {"rate": 30 if version(bench) == "new" else 10, "errors": 0}

    return measure


def test_the_builds_alternate_and_never_run_together(benchmark):
    events = []
    benchmark(row_with_brokers(events), "--baseline-build", "old", "--runs", "2")
    assert events == [f"{step} {build}" for build in ("new", "old", "old", "new") for step in ("start", "stop")]


def test_each_build_has_its_own_figures_and_only_the_measured_one_must_meet_the_budget(benchmark):
    code, result, table = benchmark(row_with_brokers([]), "--baseline-build", "old")
    [row] = result["figures"]
    assert (code, row["met"], row["baseline"]["met"]) == (0, True, False)
    assert (row["runs"]["rate"], row["baseline"]["runs"]["rate"]) == ([30] * 3, [10] * 3)
    assert result["context"]["baseline"] == "old"
    assert "runs: 10  10  10  ratio: 3.00" in table


def test_one_build_keeps_its_brokers_between_runs(benchmark):
    events = []
    code, result, table = benchmark(row_with_brokers(events))
    assert (code, events) == (0, ["start new", "stop new"])
    assert "baseline" not in json.dumps(result) + table


def test_a_failure_of_the_baseline_fails_the_row_and_stops_its_brokers(benchmark):
    events = []
    code, result, _ = benchmark(row_with_brokers(events, failing="old"), "--baseline-build", "old")
    assert (code, result["figures"], list(result["failed"])) == (1, [], ["row"])
    assert events[-1] == "stop old"


def test_a_baseline_tarball_takes_no_program_from_the_measured_build(benchmark, tmp_path):
    write_programs(tmp_path / "tarball", "bin/varved", "bin/varve", "lib/libvarve.so")
    write_programs(tmp_path / "new", "tests/bench/event_cost")
    code, result, _ = benchmark(lambda bench: {"rate": bench.built("tests/bench/event_cost").stat().st_size},
                                "--baseline-programs", "tarball")
    assert code == 1
    assert "has no event_cost; pass --baseline-build" in result["failed"]["row"]
