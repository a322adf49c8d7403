"""The stages of scripts/test --deep. Each one builds what it needs, so it can run alone."""

import os
import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from runner import BUILD, ROOT, Run
from sanitizer_reports import SUPPRESSIONS, TSAN_RAW_REPORTS, read_reports

PROGRAMS = ["varved", "varve", "varve-history-check"]
# The stage seeds runs these with its seed and in their full form, as it does the simulators.
CAMPAIGNS = ["exactly_once_test", "server.partition.wrong_clock_test", "storage.fault_campaign.fault_campaign_test",
             "storage.recovery.power_loss_test"]
SECONDS_PER_FUZZER = 20
SECONDS_PER_FUZZER_SLOW = 160
FEWEST_MUTATIONS = 200
# Long allocation stacks and a large quarantine cost more time than the checks themselves.
ASAN_OPTIONS = "malloc_context_size=12:quarantine_size_mb=64"


def listed_tests(section: str) -> list[str]:
    """Returns the ctest entries in one section of sanitized_tests.txt."""
    text = re.sub(r"#.*", "", (ROOT / "scripts/testing/sanitized_tests.txt").read_text())
    return text.split(f"[{section}]")[1].split("[")[0].split()


def _sanitizer_variables(shared: str = "") -> dict[str, str]:
    options = {"ASAN_OPTIONS": ASAN_OPTIONS, "UBSAN_OPTIONS": "print_stacktrace=1",
               "TSAN_OPTIONS": f"history_size=4:suppressions='{SUPPRESSIONS}'"}
    return {name: ":".join(filter(None, (value, os.environ.get(name), shared))) for name, value in options.items()}


def _collect_reports(directory: Path) -> dict[str, str]:
    """Returns variables that send all reports to files, because a test may not notice that one broker has died."""
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()
    variables = _sanitizer_variables(f"log_path='{directory}/report':log_exe_name=1:handle_abort=1")
    variables["TSAN_OPTIONS"] += f":{TSAN_RAW_REPORTS}"  # read_reports decides which of them count.
    return variables


def _run_sanitized_brokers(run: Run, preset: str) -> None:
    directory = BUILD / preset / "sanitizer-reports"
    run.ctest(preset, ["process", "unit"], listed_tests(preset), variables=_collect_reports(directory))
    for path, report in read_reports(directory):
        print(report[:8000], flush=True)
        summary = re.search(r"SUMMARY: .*", report)
        run.fail(str(path.relative_to(ROOT)), summary[0][:300] if summary else "a sanitizer began this report")


def _probe_tsan(run: Run) -> None:
    """A planted race in a gRPC callback must be reported, and the same program must pass without it."""
    directory = BUILD / "tsan/probe-reports"
    for races in (True, False):
        command = [str(BUILD / "tsan/tsan_probe"), *(["race"] if races else [])]
        if run.call(command, env=os.environ | _collect_reports(directory)) and bool(read_reports(directory)) == races:
            run.report.passed += 1
        else:
            return run.fail("tsan_probe", f"the reports in {directory} are wrong for {' '.join(command)}")


def asan(run: Run) -> None:
    if run.build("asan", [*PROGRAMS, "varve_loop_member"]):
        _run_sanitized_brokers(run, "asan")


def asan_unit(run: Run) -> None:
    slow = run.options.slow
    if run.build("asan", [] if slow else ["varve_unit_tests", "error_docs"]):
        run.ctest("asan", ["unit", "sim"] if slow else ["unit"], variables=_sanitizer_variables())


def _tsan_programs() -> list[str]:
    """In this preset, each C++ test is a program with the name of its entry."""
    sources = {name: ROOT / "tests" / f"{name.replace('.', '/')}.cc" for name in listed_tests("tsan")}
    return ["varved", "varve", "tsan_probe", "varve_loop_member",
            *(name for name, source in sources.items() if source.exists())]


def tsan(run: Run) -> None:
    if run.build("tsan", _tsan_programs()):
        _probe_tsan(run)
        _run_sanitized_brokers(run, "tsan")


def tsan_unit(run: Run) -> None:
    tests = listed_tests("tsan-unit")
    if run.build("tsan", tests):
        run.ctest("tsan", ["unit"], tests)


def _mutate_one(name: str, limit: str, seed: int) -> str | None:
    """Runs one fuzzer, and returns why it failed. New inputs stay in the build directory for the next run."""
    found, crashes = BUILD / "asan/corpus" / name, BUILD / "asan/crashes"
    found.mkdir(parents=True, exist_ok=True)
    crashes.mkdir(exist_ok=True)
    done = subprocess.run(
        [BUILD / "asan/fuzzers" / name, limit, f"-seed={seed}", "-timeout=60",
         "-rss_limit_mb=2048", "-max_len=65536", "-print_funcs=0", f"-artifact_prefix={crashes}/{name}-",
         found, ROOT / "tests/fuzz/corpus" / name],
        env={**os.environ, **_sanitizer_variables(), "TMPDIR": str(BUILD / "asan/tmp")},
        capture_output=True, text=True, errors="replace", check=False)
    if done.returncode:
        print(re.sub(r"(?m)^(#\d+\t|\[libprotobuf ).*\n", "", done.stderr)[:8000], flush=True)
        return f"found a defect; commit the input from {crashes} to tests/fuzz/corpus/{name} with the fix"
    counts = [int(count) for count in re.findall(r"(?m)^#(\d+)\s+(?:INITED|DONE)", done.stderr)]
    if len(counts) < 2:
        return "did not report how many inputs it ran"
    if counts[1] - counts[0] < FEWEST_MUTATIONS and not limit.startswith("-runs"):
        # Reading the corpus counts against the time limit, and can use it up.
        return _mutate_one(name, f"-runs={counts[1] + FEWEST_MUTATIONS}", seed)
    print(f"{name}: {counts[1] - counts[0]} mutated inputs\n", end="", flush=True)  # One write keeps the line whole.
    return None


def mutate(run: Run) -> None:
    if not run.build("asan", ["varve_fuzzers"]):
        return
    names = sorted(path.stem for path in ROOT.glob("tests/fuzz/*_fuzz.cc") if run.wants(path.stem))
    seconds = SECONDS_PER_FUZZER_SLOW if run.options.slow else SECONDS_PER_FUZZER
    with ThreadPoolExecutor(run.options.jobs) as pool:
        failures = list(pool.map(lambda name: _mutate_one(name, f"-max_total_time={seconds}", run.seed), names))
    for name, failure in zip(names, failures, strict=True):
        if failure:
            run.fail(f"fuzz/{name}", failure)
        else:
            run.report.passed += 1


def seeds(run: Run) -> None:
    if run.build("ci"):
        run.ctest("ci", ["sim", "chaos"], variables={"FULL_CAMPAIGNS": "1"})
        run.ctest("ci", ["unit", "process"], CAMPAIGNS, variables={"FULL_CAMPAIGNS": "1"})


def gcc(run: Run) -> None:
    """gcc must compile the product without a warning, and simulate the same runs as clang."""
    if run.build("gcc", ["varved", "varve", "varve_testing", "varve_sim_test"]) and run.build("ci", ["varve_sim_test"]):
        run.run_counted("sim-hashes", ["scripts/compare-sim-hashes", BUILD / "ci", BUILD / "gcc"])
    run.run_counted("check", ["scripts/check", "headers", "--all"])


def arm64(run: Run) -> None:
    if run.build("ci", ["varved", "varve"]):
        run.ctest("ci", ["arm64"], alone=True)


def clients(run: Run) -> None:
    """One test runs at a time, because Java needs both cores."""
    if run.build("ci", [*PROGRAMS, "object_store_probe", "object_store_test"]):
        run.ctest("ci", ["clients"], alone=True)


def differential(run: Run) -> None:
    if run.build("ci", PROGRAMS):
        run.ctest("ci", ["differential"], alone=True)


def containers(run: Run) -> None:
    """If the container engine cannot be installed, the tests skip and say so."""
    run.call(["scripts/install-packages", "containers"])
    if run.build("ci", ["varved", "varve", "varve_testing"]):
        run.ctest("ci", ["containers"], alone=True)


def kubernetes(run: Run) -> None:
    if run.build("ci", ["varved", "varve"]):
        run.ctest("ci", ["kubernetes"], alone=True)


def large(run: Run) -> None:
    if run.build("ci", PROGRAMS):
        run.ctest("ci", ["large"], alone=True)


def benchmarks(run: Run) -> None:
    """A tiny form of every row shows that the benchmarks still work. Their figures are ignored."""
    targets = ["varved", "varve", "kafka_load", "fleet_load", "event_cost", "varve_network_disk", "varve-scale-sim",
               "append_load", "run_load", "key_load", "stack_varve_load", "stack_kafka_load", "stack_amqp_load"]
    if run.build("ci", targets) and run.wants("benchmarks"):
        run.run_counted("benchmarks", ["scripts/benchmark", "--tiny", "--build", BUILD / "ci"])


def upgrade(run: Run) -> None:
    if run.build("ci", [*PROGRAMS, "varve-history-record"]):
        run.ctest("ci", ["upgrade"], alone=True)


def soak(run: Run) -> None:
    """The test prints its progress and its findings as they come."""
    if run.build("ci", ["varved", "varve"]):
        run.ctest("ci", ["soak"], alone=True, verbose=True)
