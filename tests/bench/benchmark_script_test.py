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
    """Runs rows, or a row's function, on the build `new`, and returns the exit code, the JSON and the table."""
    script = types.ModuleType("benchmark")
    script.__file__ = str(SCRIPT)
    importlib.machinery.SourceFileLoader("benchmark", str(SCRIPT)).exec_module(script)
    monkeypatch.setattr(script.Bench, "rest", lambda _: None)
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    monkeypatch.chdir(tmp_path)
    for name in "new", "old":
        write_programs(tmp_path / name, "server/varved", "client/cli/varve")

    def run(measure, *arguments):
        script.ROWS = measure if isinstance(measure, list) else [
            script.benchmark_kafka.Row("row", "a rate of 20", measure, lambda each: each["rate"] >= 20)
            if callable(measure) else measure]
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


def test_both_builds_share_one_kafka(benchmark):
    events = []

    @contextlib.contextmanager
    def kafka(_):
        events.append("start")
        yield
        events.append("stop")

    def measure(bench):
        bench.shared.keep(kafka)
        events.append(version(bench))
        return {"rate": 30}

    benchmark(measure, "--baseline-build", "old", "--runs", "2")
    assert events == ["start", "new", "old", "old", "new", "stop"]


def row_in_turns(turns):
    """The measured build has 1.5 times the rate of the baseline, which is enough, and 0.5 times Kafka's."""
    import benchmark_turns as module  # The script has put its directory on the path.

    def measure(name):
        turns.append(name)
        return {"rate": {"new": 30, "old": 20, "Kafka": 60}[name]}

    def run(bench):
        subjects = {name: version(build) for name, build in module.builds(bench).items()}
        return module.take_turns(bench, subjects | ({"Kafka": "Kafka"} if bench.with_kafka else {}), measure)

    return module.row_in_turns("speed-row", run, module.Target(module.TO_BASELINE, "rate", least=1.5),
                               module.Target(module.TO_KAFKA, "rate", least=1))


def test_three_systems_take_turns_in_each_round_and_share_a_table(benchmark):
    turns = []
    code, result, table = benchmark(row_in_turns(turns), "--baseline-build", "old", "--runs", "1", "speed")
    assert turns == ["new", "old", "Kafka", "Kafka", "old", "new", "new", "old", "Kafka"]
    assert (code, result["figures"][0]["met"]) == (1, False)
    header, _, rates = ([cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines()[-3:])
    assert dict(zip(header, rates, strict=True)) == {
        "": "rate", "varve": "30 (30-30)", "baseline": "20 (20-20)", "Kafka": "60 (60-60)",
        "varve / baseline": "1.5 (1.5-1.5)", "varve / Kafka": "0.5 (0.5-0.5)",
        "baseline / Kafka": "0.333 (0.333-0.333)"}


def test_the_stack_rows_keep_their_brokers_through_a_failure_and_end_with_one_table(benchmark):
    import benchmark_turns as module
    events = []

    @contextlib.contextmanager
    def brokers(_):
        events.append("start")
        yield
        events.append("stop")

    def row(name, divisor):
        def run(bench):
            bench.keep(brokers)
            return module.take_turns(bench, module.builds(bench), lambda _: {f"{name}: k/s": 6 / divisor})

        return module.row_in_turns(f"stack-{name}", run)

    code, result, table = benchmark([row("first", 1), row("broken", 0), row("last", 2)], "--runs", "1", "stack")
    assert (code, events, list(result["failed"])) == (1, ["start", "stop"], ["stack-broken"])
    assert table.split("stack:\n")[1].splitlines()[2:] == ["| first: k/s | 6 (6-6) |", "| last: k/s  | 3 (3-3) |"]


def test_without_kafka_only_the_other_budgets_are_judged(benchmark):
    turns = []
    code, _, _ = benchmark(row_in_turns(turns), "--baseline-build", "old", "--without-kafka", "speed-row")
    assert (code, set(turns)) == (0, {"new", "old"})


def test_without_kafka_is_refused_for_other_rows(benchmark, capsys):
    with pytest.raises(SystemExit):
        benchmark(row_with_brokers([]), "--without-kafka")
    assert "--without-kafka applies only to the rows stack-* and speed-*" in capsys.readouterr().err


def test_both_builds_take_their_load_programs_from_the_directory_of_loads(benchmark, tmp_path):
    write_programs(tmp_path / "loads", "tests/bench/kafka_load")
    programs = set()

    def measure(bench):
        programs.update((bench.built("tests/bench/kafka_load"), bench.varved))
        return {"rate": 30}

    benchmark(measure, "--baseline-build", "old", "--loads", "loads")
    assert programs == {tmp_path / name for name in ("loads/tests/bench/kafka_load", "new/server/varved",
                                                     "old/server/varved")}


def test_the_threads_of_a_pool_count_together_and_none_of_them_is_single(benchmark):
    from benchmark_threads import ThreadTimes, seconds_by_name, single_threads
    threads = [ThreadTimes(name, seconds, 0) for name, seconds in
               (("journal", 2), ("shard-0", 3), ("shard-11", 4), ("syncer", 1), ("syncer", 5), ("kafka-0", 1))]
    assert list(seconds_by_name(threads).items()) == [("shard", 7), ("syncer", 6), ("journal", 2), ("kafka", 1)]
    assert [thread.name for thread in single_threads(threads)] == ["journal", "kafka-0"]
