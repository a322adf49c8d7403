"""The stages of scripts/test: what is built, what runs, how long each may take. See docs/development/testing.md."""

import argparse
import os
import random
import re
import sys
import time

import deep_stages
import estimate
import test_report
from runner import FIXED_SEED, Run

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
    "build-tsan": (12, deep_stages.build_tsan),
}
DEEP_STAGES = {
    "asan": (18, deep_stages.asan),
    "mutate": (6, deep_stages.mutate),
    "tsan": (9, deep_stages.tsan),
    "tsan-unit": (3, deep_stages.tsan_unit),
    "seeds": (5, deep_stages.seeds),
    "clients": (12, deep_stages.clients),
    "differential": (8, deep_stages.differential),
    "large": (3, deep_stages.large),
    "benchmarks": (8, deep_stages.benchmarks),
    "upgrade": (12, deep_stages.upgrade),
}
# None fits into the deep run's hour: the first two need another build of nearly everything.
SLOW_STAGES = {
    "asan-unit": (20, deep_stages.asan_unit),
    "gcc": (10, deep_stages.gcc),
    "soak": (95, deep_stages.soak),
}
STAGES = DEFAULT_STAGES | BUILD_STAGES | DEEP_STAGES | SLOW_STAGES


def chosen_stages(options: argparse.Namespace) -> list[str]:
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


def parse_options(arguments: list[str]) -> argparse.Namespace:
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


def print_times(minutes: dict[str, float], slow: bool) -> None:
    print(f"\n{'stage':<22}{'minutes':>8}{'budget':>8}")
    for name, taken in minutes.items():
        budget = STAGES[name][0]
        # The slow tests have no budget.
        print(f"{name:<22}{taken:>8.1f}{budget:>8}{'  OVERRUN' if taken > budget and not slow else ''}")
    print(f"{'total':<22}{sum(minutes.values()):>8.1f}{sum(STAGES[name][0] for name in minutes):>8}", flush=True)


def print_report(report: test_report.Report, expects_tests: bool) -> None:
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


def main() -> int:
    run = Run(parse_options(sys.argv[1:]))
    fresh_seed = random.randrange(2, 2**31)
    stages = run.options.stages
    if run.options.slow:
        print("The slow tests take hours.", flush=True)
    elif not run.options.only:
        cores = min(run.options.jobs, len(os.sched_getaffinity(0)))
        print(estimate.announcement({name: STAGES[name][0] for name in stages}, cores), flush=True)
    for position, name in enumerate(stages, 1):
        searches = run.options.deep or name in DEEP_STAGES
        run.seed = int(os.environ.get("VARVE_SEED", fresh_seed if searches else FIXED_SEED))
        run.headline(f"stage {position} of {len(stages)}: {name}, VARVE_SEED={run.seed}")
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
