"""The stages of scripts/test: what is built, what runs, how long each may take. See docs/development/testing.md."""

import argparse
import os
import random
import re
import subprocess
import sys
import time
import xml.etree.ElementTree as ET
from pathlib import Path

import deep_stages
import test_report
from test_report import Report

ROOT = Path(__file__).resolve().parent.parent
BUILD = ROOT / "build"

FIXED_SEED = 1


class Run:
    """One run of scripts/test: its options, what it counted, and where the time went."""

    def __init__(self, options):
        self.options = options
        self.report = Report()
        self.minutes = {}
        self.failed_builds = set()
        self.durations = {}
        self.seed = FIXED_SEED

    # --- pieces that stages are made of

    def headline(self, text):
        print(f"\n=== {text}", flush=True)

    def call(self, command, **keywords):
        """Runs a program with its output on the terminal; True when it succeeded."""
        print("+ " + " ".join(str(word) for word in command), flush=True)
        return subprocess.run(command, cwd=ROOT, **keywords).returncode == 0

    def fail(self, name, reason):
        print(f"FAILED: {name}: {reason}", flush=True)
        self.report.failures.append((name, reason))

    def wants(self, test):
        return re.search(self.options.only, test) is not None

    def build(self, preset, targets=()):
        """Configures and builds one preset, and says whether that worked. A failure counts as one failed test."""
        self.headline(f"build {preset}: {' '.join(targets) or 'everything'}")
        environment = dict(os.environ, NINJA_STATUS=f"[{preset} %f/%t %es] ")
        command = ["ninja", "-C", BUILD / preset, "-j", str(self.options.jobs), "-k", "0", *targets]
        if self.configure(preset) and self.call(command, env=environment):
            self.failed_builds.discard(preset)
            return True
        self.failed_builds.add(preset)
        self.fail(f"build-{preset}", "the build failed; the compiler's message is above")
        return False

    def configure(self, preset):
        """Only the slow run builds the benchmarks, and fuzzers that trace comparisons."""
        option = {"ci": "VARVE_BENCH", "asan": "VARVE_FUZZ_COMPARISONS"}.get(preset)
        options = [f"-D{option}={'ON' if self.options.slow else 'OFF'}"] if option else []
        done = subprocess.run(["cmake", "--preset", preset, "--log-level=NOTICE", *options], cwd=ROOT, text=True,
                              stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
        print(done.stderr, end="", flush=True)
        # When the compiler changes, CMake starts again without the preset's other variables.
        if "require your cache to be deleted" in done.stderr:
            return self.call(["cmake", "--fresh", "--preset", preset, *options], stdout=subprocess.DEVNULL)
        return done.returncode == 0

    def built(self, preset):
        if preset in self.failed_builds:
            print(f"not run: the build of {preset} failed")
            return False
        if not (BUILD / preset / "CTestTestfile.cmake").exists():
            self.fail(f"build-{preset}", "was never built; run the stage that builds it first")
            return False
        return True

    def ctest(self, preset, labels, names=None, jobs=None, variables=None):
        """Runs the ctest entries of some labels, or the named ones among them, and adds up their cases."""
        if not self.built(preset):
            return
        directory = BUILD / preset
        reports = directory / "reports"
        junit = directory / f"ctest-{'-'.join(labels)}.xml"
        select = ["--label-regex", f"^({'|'.join(labels)})$"]
        select += [] if self.options.slow else ["--label-exclude", "^slow$"]
        known = self.entries(directory, select)
        for name in set(names or []) - set(known):
            self.fail(name, f"the preset {preset} has no such test")
        if not known:
            self.fail(f"{labels[0]}-tests", f"the preset {preset} has no test with this label")
        chosen = [name for name in names or known if self.wants(name)]
        if not chosen:
            return
        if chosen != known:
            select += ["--tests-regex", f"^({'|'.join(map(re.escape, chosen))})$"]
        # A report of an earlier run must never stand in for a test that crashed in this one.
        junit.unlink(missing_ok=True)
        for name in chosen:
            (reports / f"{name}.xml").unlink(missing_ok=True)
        self.call(["ctest", "--test-dir", directory, *select, "--parallel", str(jobs or self.options.jobs),
                   "--output-on-failure", "--output-junit", junit, "--test-output-size-passed", "1000000",
                   "--test-output-size-failed", "1000000"], env=self.test_environment() | (variables or {}))
        if not junit.exists():
            self.fail(f"{labels[0]}-tests", "ctest wrote no report")
            return
        ran = test_report.read_ctest(junit, reports, "" if preset == "ci" else f"{preset}/")
        print(f"{preset}, {' and '.join(labels)}: {ran.summary()}", flush=True)
        self.report.add(ran)
        if preset == "ci" and not self.options.only:
            self.record_durations(junit)

    def record_durations(self, junit):
        """Writes the times of this run in the format of tests/durations.txt."""
        self.durations |= {case.get("name"): float(case.get("time")) for case in ET.parse(junit).iter("testcase")}
        lines = (ROOT / "tests/durations.txt").read_text().splitlines()[:1]
        lines += [f"{name} {seconds:.0f}" for name, seconds in sorted(self.durations.items()) if seconds >= 10]
        (BUILD / "ci/durations.txt").write_text("\n".join(lines) + "\n")

    def entries(self, directory, select):
        listing = subprocess.run(["ctest", "--test-dir", directory, *select, "--show-only"],
                                 capture_output=True, text=True).stdout
        return re.findall(r"^\s*Test\s+#\d+: (\S+)", listing, re.MULTILINE)

    def test_environment(self):
        environment = dict(os.environ, VARVE_SEED=str(self.seed), PYTHONHASHSEED="0")
        environment.setdefault("RC_PARAMS", f"seed={self.seed}")  # RapidCheck
        if self.options.slow:
            environment["VARVE_SLOW"] = "1"
        return environment

    def run_counted(self, name, command):
        """A program that may print its own counts; everything it prints is shown as it comes."""
        print("+ " + " ".join(str(word) for word in command), flush=True)
        process = subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True,
                                   stderr=subprocess.STDOUT, env=self.test_environment())
        lines = []
        for line in process.stdout:
            print(line, end="", flush=True)
            lines.append(line)
        code = process.wait()
        self.report.add(test_report.read_program("".join(lines), code == 0, code == 77, name))

    # --- stages

    def install(self):
        if not self.call(["scripts/install-packages"]):
            sys.exit("scripts/test: packages are missing; see above")

    def processes(self):
        """These tests mostly wait, so three of them share two cores."""
        self.ctest("ci", ["process"], jobs=1 if self.options.slow else min(4, self.options.jobs * 3 // 2))

    def check(self):
        self.run_counted("check", ["scripts/check", *(["--full"] if self.options.slow else ["--without", "headers"])])


# Stage -> (budget, what it does). A budget is in minutes on two cores, without a compiler cache.
DEFAULT_STAGES = {
    "install": (2, Run.install),
    "build-ci": (15, lambda run: run.build("ci")),
    "unit": (5, lambda run: run.ctest("ci", ["unit", "compile"])),
    "sim": (3, lambda run: run.ctest("ci", ["sim"])),
    "fuzz": (1, lambda run: run.ctest("ci", ["fuzz"])),
    "process": (12, Run.processes),
    "check": (8, Run.check),
}
BUILD_STAGES = {
    "build-asan": (35, lambda run: run.build("asan")),
    "build-tsan": (7, deep_stages.build_tsan),
}
DEEP_STAGES = {
    "asan": (18, deep_stages.asan),
    "mutate": (6, deep_stages.mutate),
    "tsan": (6, deep_stages.tsan),
    "tsan-unit": (3, deep_stages.tsan_unit),
    "seeds": (5, deep_stages.seeds),
    "clients": (12, deep_stages.clients),
    "differential": (8, deep_stages.differential),
    "upgrade": (12, deep_stages.upgrade),
}
# Each needs another build of nearly everything, which does not fit into the deep run's hour.
SLOW_STAGES = {
    "asan-unit": (20, deep_stages.asan_unit),
    "gcc": (10, deep_stages.gcc),
}
STAGES = DEFAULT_STAGES | BUILD_STAGES | DEEP_STAGES | SLOW_STAGES


def chosen_stages(options):
    if options.stage:
        chosen = list(options.stage)
    elif options.deep:
        chosen = ["install", *DEEP_STAGES]
    elif options.clients:
        chosen = ["install"]
    else:
        chosen = [*DEFAULT_STAGES, *(["mutate", "tsan-unit", "upgrade", *SLOW_STAGES] if options.slow else [])]
    if options.clients:
        chosen.append("clients")
    if "build" in chosen:
        chosen += ["build-ci", *(BUILD_STAGES if options.slow or options.deep else [])]
    if "fuzz" in chosen and (options.slow or options.deep):
        chosen.append("mutate")
    return [name for name in STAGES if name in chosen]


def parse_options(arguments):
    parser = argparse.ArgumentParser(
        prog="scripts/test", formatter_class=argparse.RawDescriptionHelpFormatter,
        description="Installs what is missing, builds, runs every default test, prints the counts.",
        epilog=f"default stages: {', '.join(DEFAULT_STAGES)}\nstages of --deep: {', '.join(DEEP_STAGES)}\n"
        f"stages of --slow alone: {', '.join(SLOW_STAGES)}\n"
        f"'build' means build-ci, and with --deep or --slow also {' and '.join(BUILD_STAGES)}.\n"
        "Exit code 0: nothing failed, something ran, and no skip that this machine refutes.")
    parser.add_argument("--deep", action="store_true",
                        help="search for new faults with sanitizers, fuzzers and a fresh seed instead")
    parser.add_argument("--slow", action="store_true", help="the long tests too")
    parser.add_argument("--clients", action="store_true",
                        help="test Kafka and AMQP clients from the language registries instead of the default tests")
    parser.add_argument("--stage", nargs="+", default=[], metavar="NAME", action="extend",
                        choices=[*STAGES, "build"], help="only these stages")
    parser.add_argument("--only", default="", metavar="REGEX", help="only the tests and fuzzers whose names match")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), metavar="N",
                        help="how many cores to use (default: all)")
    options = parser.parse_args(arguments)
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    if not os.environ.get("VARVE_SEED", "1").isdecimal():
        parser.error("VARVE_SEED must be a whole number")
    try:
        re.compile(options.only)
    except re.error as error:
        parser.error(f"--only needs a regular expression: {error}")
    options.stages = chosen_stages(options)
    return options


def print_times(minutes, slow):
    print(f"\n{'stage':<22}{'minutes':>8}{'budget':>8}")
    for name, taken in minutes.items():
        budget = STAGES[name][0]
        # The slow tests have no budget.
        print(f"{name:<22}{taken:>8.1f}{budget:>8}{'  OVERRUN' if taken > budget and not slow else ''}")
    print(f"{'total':<22}{sum(minutes.values()):>8.1f}{sum(STAGES[name][0] for name in minutes):>8}", flush=True)


def print_report(report, expects_tests):
    """Skips and failures by name; the counts are the last line, alone."""
    offered = test_report.capabilities() if report.skips else {}
    for name, text in report.notes:
        print(f"{name}: {text}")
    for name, reason in report.skips:
        print(f"SKIPPED {name}: {reason}")
    for name, reason in test_report.forbidden_skips(report.skips, offered):
        report.skips = [skip for skip in report.skips if skip[0] != name]
        report.failures.append((name, reason))
    if expects_tests and report.total() == 0:
        report.failures.append(("scripts/test", "nothing ran"))
    for name, reason in report.failures:
        print(f"FAILED {name}: {reason}")
    print(report.summary(), flush=True)


def main():
    run = Run(parse_options(sys.argv[1:]))
    fresh_seed = random.randrange(2, 2**31)
    for name in run.options.stages:
        searches = run.options.deep or name in DEEP_STAGES
        run.seed = int(os.environ.get("VARVE_SEED", fresh_seed if searches else FIXED_SEED))
        run.headline(f"stage {name}, VARVE_SEED={run.seed}")
        start, failures = time.monotonic(), len(run.report.failures)
        STAGES[name][1](run)
        run.minutes[name] = (time.monotonic() - start) / 60
        if len(run.report.failures) > failures:
            again = f"VARVE_SEED={run.seed} scripts/test{' --slow' * run.options.slow} --stage {name}"
            run.report.notes.append((f"stage {name} failed; repeat it with", again))
    print_times(run.minutes, run.options.slow)
    print_report(run.report, any(not name.startswith(("install", "build-")) for name in run.options.stages))
    return 1 if run.report.failures else 0


if __name__ == "__main__":
    sys.exit(main())
