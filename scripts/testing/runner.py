"""Builds presets and runs tests for scripts/test, and counts the results."""

import argparse
import contextlib
import os
import re
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import test_report
from entries import CTEST, Entry, read_entries
from test_report import Report

ROOT = Path(__file__).resolve().parents[2]
BUILD = ROOT / "build"

FIXED_SEED = 1
CTEST_OUTPUT_LIMITS = ["--test-output-size-passed", "1000000", "--test-output-size-failed", "1000000"]
# varve_set_test_cost gives each test its load in these units.
SLOTS_FOR_EACH_CORE = 10

Command = Sequence[str | Path]


class Run:
    """One run of scripts/test: its options, and what it has counted."""

    def __init__(self, options: argparse.Namespace, seed: int) -> None:
        self.options = options
        self.seed = seed
        self.report = Report()

    def headline(self, text: str) -> None:
        print(f"\n=== {text}", flush=True)

    def call(self, command: Command, **keywords: Any) -> bool:
        """Runs a program with its output on the terminal; True when it succeeded."""
        print("+ " + " ".join(str(word) for word in command), flush=True)
        return subprocess.run(command, cwd=ROOT, **keywords).returncode == 0

    def fail(self, name: str, reason: str) -> None:
        print(f"FAILED: {name}: {reason}", flush=True)
        self.report.failures.append((name, reason))

    def wants(self, test: str) -> bool:
        return re.search(self.options.only, test) is not None

    def configure(self, preset: str) -> bool:
        """Only the slow run builds the benchmarks, and fuzzers that trace comparisons."""
        option = {"ci": "VARVE_BENCH", "asan": "VARVE_FUZZ_COMPARISONS"}.get(preset)
        options = [f"-D{option}={'ON' if self.options.slow else 'OFF'}"] if option else []
        if self.call(["scripts/configure", preset, *options], stdout=subprocess.DEVNULL):
            return True
        self.fail(f"build-{preset}", "CMake could not configure the build; its message is above")
        return False

    def compile(self, preset: str, targets: Sequence[str]) -> bool:
        """Builds some targets of a configured preset, or all. A failure counts as one failed test."""
        self.headline(f"build {preset}")
        environment = dict(os.environ, NINJA_STATUS=f"[{preset} %f/%t %es] ")
        command: Command = ["ninja", "-C", BUILD / preset, "-j", str(self.options.jobs), "-k", "0", *targets]
        if self.call(command, env=environment):
            return True
        self.fail(f"build-{preset}", "the build failed; the compiler's message is above")
        return False

    def build(self, preset: str, targets: Sequence[str] = ()) -> bool:
        return self.configure(preset) and self.compile(preset, targets)

    def ctest(self, preset: str, labels: list[str], names: list[str] | None = None, alone: bool = False,
              variables: dict[str, str] | None = None, verbose: bool = False) -> None:
        """Runs the entries that have one of the labels, or the named ones among them."""
        known = {each.name: each for each in read_entries(BUILD / preset)
                 if each.labels & set(labels) and (self.options.slow or "slow" not in each.labels)}
        for name in set(names or []) - set(known):
            self.fail(name, f"the preset {preset} has no such test")
        if not known:
            self.fail(f"{labels[0]}-tests", f"the preset {preset} has no test with this label")
        chosen = [known[name] for name in names or known if name in known and self.wants(name)]
        if chosen:
            self.run_entries(BUILD / preset, chosen, alone, variables, verbose)

    def run_entries(self, directory: Path, chosen: list[Entry], alone: bool = False,
                    variables: dict[str, str] | None = None, verbose: bool = False) -> set[str]:
        """Lets CTest run the entries, and adds up their cases. Returns the names of those that did not fail."""
        self.headline(f"{len(chosen)} test files of {directory.name}; VARVE_SEED={self.seed}")
        reports = directory / "reports"
        reports.mkdir(exist_ok=True)
        junit = reports / "ctest.junit"
        # A report of an earlier run must never stand in for a test that crashed in this one.
        for path in junit, *(reports / f"{each.name}.xml" for each in chosen):
            path.unlink(missing_ok=True)
        slots = 1 if alone else SLOTS_FOR_EACH_CORE * self.options.jobs
        numbers = ",".join(str(each.number) for each in chosen)
        self._call_in_own_group(
            [*CTEST, "--test-dir", directory, "--tests-information", f"0,0,0,{numbers}", "--parallel", str(slots),
             "--verbose" if verbose else "--output-on-failure", "--no-label-summary", "--output-junit", junit,
             *CTEST_OUTPUT_LIMITS], self.test_environment() | (variables or {}))
        prefix = "" if directory.name == "ci" else f"{directory.name}/"
        results = test_report.read_ctest(junit, reports, prefix) if junit.exists() else {}
        for each in chosen:
            result = results.setdefault(each.name, Report(failures=[(each.name, "ctest reported no result")]))
            test_report.fail_forbidden_skips(result)
            self.report.add(result)
        return {name for name, result in results.items() if not result.failures}

    def _call_in_own_group(self, command: Command, environment: dict[str, str]) -> None:
        """CTest does not pass a signal on to its tests, so an interrupted run ends the whole process group."""
        with subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, start_new_session=True) as process:
            try:
                process.wait()
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGTERM)

    def test_environment(self) -> dict[str, str]:
        environment = dict(os.environ, VARVE_SEED=str(self.seed), PYTHONHASHSEED="0")
        environment.setdefault("RC_PARAMS", f"seed={self.seed}")  # RapidCheck
        if self.options.slow:
            environment["VARVE_SLOW"] = "1"
        if self.options.changed:
            environment["CHECK_SINCE"] = self.options.changed
        return environment

    def run_counted(self, name: str, command: Command) -> bool:
        """Runs a program that may print its own counts, and shows its output as it comes. True when it succeeded."""
        print("+ " + " ".join(str(word) for word in command), flush=True)
        process = subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True,
                                   stderr=subprocess.STDOUT, env=self.test_environment())
        lines = []
        for line in process.stdout or ():
            print(line, end="", flush=True)
            lines.append(line)
        code = process.wait()
        result = test_report.read_program("".join(lines), code == 0, code == 77, name)
        test_report.fail_forbidden_skips(result)
        self.report.add(result)
        return not result.failures
