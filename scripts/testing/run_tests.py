"""The options of scripts/test, and the order of its stages. See docs/development/testing.md."""

import argparse
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import deep_stages
import given_programs
import test_report
import tiers
from passed_stages import FILE, PassedStages
from runner import BUILD, FIXED_SEED, ROOT, Run

DEEP_STAGES = {
    "asan": deep_stages.asan,
    "mutate": deep_stages.mutate,
    "tsan": deep_stages.tsan,
    "tsan-unit": deep_stages.tsan_unit,
    "seeds": deep_stages.seeds,
    "clients": deep_stages.clients,
    "differential": deep_stages.differential,
    "containers": deep_stages.containers,
    "kubernetes": deep_stages.kubernetes,
    "large": deep_stages.large,
    "benchmarks": deep_stages.benchmarks,
    "upgrade": deep_stages.upgrade,
}
# These are too long for the deep run: the first three need another build of nearly everything.
SLOW_STAGES = {
    "asan-unit": deep_stages.asan_unit,
    "gcc": deep_stages.gcc,
    "arm64": deep_stages.arm64,
    "soak": deep_stages.soak,
}
TIERS = ("core", "rest", "all", "changed", "failed")
STAGES: dict[str, Callable[[Run], None]] = {
    **dict.fromkeys(TIERS, tiers.run_tier), "smoke": given_programs.smoke, "programs": given_programs.process_tests,
    **DEEP_STAGES, **SLOW_STAGES}


def option_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="scripts/test", formatter_class=argparse.RawDescriptionHelpFormatter,
        description="Installs what is missing, builds, runs the core tests, and prints the counts.",
        epilog=f"stages of --deep: {', '.join(DEEP_STAGES)}\nstages of --slow alone: {', '.join(SLOW_STAGES)}\n"
        "Exit code 0: nothing failed, something ran, and no skip that this machine refutes.")
    tier = parser.add_mutually_exclusive_group()
    for name, text in {"all": "run every default test and check, which decides a landing",
                       "rest": "run what --all adds to the core",
                       "failed": "repeat the tests that an earlier run has chosen, and that have not passed since",
                       "smoke": "run a few process tests against programs that exist, without compiling"}.items():
        tier.add_argument(f"--{name}", dest="tier", action="store_const", const=name, help=text)
    tier.add_argument("--changed", nargs="?", const="HEAD", metavar="COMMIT",
                      help="check, build and run what the changes since COMMIT touch (default: HEAD)")
    tier.add_argument("--deep", action="store_true",
                      help="search for new faults with sanitizers, fuzzers and a fresh seed")
    tier.add_argument("--clients", action="store_true",
                      help="test Kafka and AMQP clients from the language registries")
    parser.add_argument("--stage", nargs="+", default=[], metavar="NAME", action="extend",
                        choices=[*DEEP_STAGES, *SLOW_STAGES], help="run only these stages of --deep or --slow")
    parser.add_argument("--slow", action="store_true", help="run the long forms of the tests, which take hours")
    parser.add_argument("--programs", dest="folder", type=Path, metavar="DIR",
                        help="run the process tests against the varved and varve in DIR, without compiling "
                             "(default of --smoke: build/quick, or else the PATH)")
    parser.add_argument("--only", default="", metavar="REGEX",
                        help="run only the tests whose names match; without another option, of all default tests")
    parser.add_argument("--keep-going", action="store_true", help="build and test even if a fast check fails")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), metavar="N",
                        help="how many cores to use (default: all)")
    return parser


def chosen_stages(options: argparse.Namespace) -> list[str]:
    """Raises ValueError for options that contradict each other."""
    tier = "changed" if options.changed else options.tier
    if options.stage and (tier or options.clients):
        raise ValueError("--stage names stages of --deep or --slow, and cannot be combined with another tier")
    if options.folder and (tier not in (None, "smoke") or options.deep or options.clients or options.stage):
        raise ValueError("--programs can be combined only with --smoke, because the other tiers build their programs")
    if options.slow and (options.folder or tier == "smoke"):
        raise ValueError("--slow cannot be combined with --smoke or --programs")
    if options.stage or options.deep:
        return [name for name in STAGES if name in (options.stage or DEEP_STAGES)]
    if options.clients or tier or options.folder:
        return ["clients" if options.clients else tier or "programs"]
    if options.slow:
        return ["all", "mutate", "tsan-unit", "upgrade", *SLOW_STAGES] if not options.only else ["all"]
    return ["all" if options.only else "core"]


def parse_options(arguments: list[str]) -> argparse.Namespace:
    parser = option_parser()
    options = parser.parse_args(arguments)
    if "" in arguments:
        parser.error("an argument is empty; a variable may be unset")
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    if not os.environ.get("VARVE_SEED", "1").isdecimal():
        parser.error("VARVE_SEED must be a whole number")
    if options.changed and subprocess.run(["git", "rev-parse", "--quiet", "--verify", f"{options.changed}^{{commit}}"],
                                          cwd=ROOT, capture_output=True, check=False).returncode:
        parser.error(f"--changed needs a commit of this repository, which '{options.changed}' is not")
    try:
        re.compile(options.only)
    except re.error as error:
        parser.error(f"--only needs a regular expression: {error}")
    try:
        options.stages = chosen_stages(options)
        options.tier = options.stages[0]
        if options.tier in ("smoke", "programs"):
            options.programs = given_programs.find_programs(options.folder)
    except ValueError as error:
        parser.error(str(error))
    return options


def install(run: Run) -> None:
    tier = run.options.tier
    if tier == "smoke" and not shutil.which("dpkg-query"):
        print("This machine has no dpkg. The tests need the equivalents of these packages:", flush=True)
        run.call(["scripts/install-packages", "--list", "smoke"])
    elif not run.call(["scripts/install-packages", *([tier] if tier in ("smoke", "core") else [])]):
        sys.exit("scripts/test: packages are missing; see above")


def run_stage(run: Run, stage: str, fresh_seed: int) -> None:
    """Records the pass of a whole stage, if the tree held one commit from its start to its end."""
    report, options, passes = run.report, run.options, PassedStages(ROOT)
    run.seed = int(os.environ.get("VARVE_SEED", fresh_seed if stage in DEEP_STAGES else FIXED_SEED))
    failures, passed, skips = len(report.failures), report.passed, len(report.skips)
    recorded = not options.only and (stage in ("all", "rest") or stage in DEEP_STAGES | SLOW_STAGES)
    commit = passes.clean_commit() if recorded else None
    STAGES[stage](run)
    if len(report.failures) > failures:
        again = f"VARVE_SEED={run.seed} " * (run.seed != FIXED_SEED) + "scripts/test" + " --slow" * options.slow
        if stage in TIERS:
            report.notes.append(("to repeat what failed or did not run", f"{again} --failed"))
        elif stage in DEEP_STAGES | SLOW_STAGES:
            report.notes.append((f"to repeat {stage}", f"{again} --stage {stage}"))
    elif recorded and report.passed > passed:
        # Later checks leave out all files of a recorded commit, so every check must have covered them.
        skipped_a_check = any(name.startswith("check") for name, _ in report.skips[skips:])
        if stage in TIERS and (skipped_a_check or "CHECK_SINCE" in os.environ):
            return
        name = "check" if stage in TIERS else stage
        if commit and commit == passes.clean_commit():
            passes.record(name, commit)
            report.notes.append((name, f"{FILE} has this pass; commit that file"))
        else:
            report.notes.append((name, "the pass is not recorded, because the tree had uncommitted changes"))


def print_report(report: test_report.Report, seconds: float) -> None:
    """Skips and failures by name; the counts are the last line, alone."""
    times = os.times()
    print(f"\nThis took {seconds / 60:.1f} minutes, and {(times.children_user + times.children_system) / 60:.1f} "
          "minutes of CPU time.")
    for name, text in report.notes:
        print(f"{name}: {text}")
    for name, reason in report.skips:
        print(f"SKIPPED {name}: {reason}")
    for name, reason in report.failures:
        print(f"FAILED {name}: {reason}")
    print(report.summary(), flush=True)


def main(arguments: list[str]) -> int:
    options = parse_options(arguments)
    if not os.access(BUILD if BUILD.exists() else BUILD.parent, os.W_OK):
        sys.exit(f"scripts/test: this user cannot write to {BUILD}; run the tests in a copy of the source tree")
    BUILD.mkdir(exist_ok=True)
    for number in signal.SIGTERM, signal.SIGHUP:
        if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            signal.signal(number, signal.default_int_handler)
    start, run, fresh_seed = time.monotonic(), Run(options, FIXED_SEED), random.randrange(2, 2**31)
    report = run.report
    try:
        install(run)
        for stage in options.stages:
            run_stage(run, stage, fresh_seed)
    except KeyboardInterrupt:
        report.failures.append(("scripts/test", "was interrupted"))
    if report.total() == 0:
        report.failures.append(("scripts/test", "nothing ran"))
    if options.tier in ("core", "changed", "failed"):
        report.notes.append(("not a whole run", "scripts/test --all runs every default test and check"))
    print_report(report, time.monotonic() - start)
    return 1 if report.failures else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
