"""Builds varve against conda-forge's libraries, with its compiler, and runs the unit tests of that build."""

import os

import pytest
from support.cases import attempt, conda_environment, run
from support.free_ports import first_free_port
from varve_harness import BUILD, SOURCE

HOURS = 3600
# It stays, so that a second run compiles only what has changed.
DIRECTORY = BUILD / "current-libraries"


@pytest.fixture(scope="module", name="build")
def configured_build():
    os.environ.pop("VARVE_SLOW", None)  # the short forms of the unit tests suffice
    lines = (SOURCE / "cmake/conda-forge.txt").read_text().splitlines()
    prefix = conda_environment("libraries", *(line for line in lines if line and not line.startswith("#")))
    activated = ("micromamba", "run", "--prefix", prefix)
    # conda-forge's Abseil lacks Mutex::Dtor, which code that is compiled without NDEBUG calls.
    run(*activated, "cmake", "-S", SOURCE, "-B", DIRECTORY, "-G", "Ninja", f"-DCMAKE_PREFIX_PATH={prefix}",
        "-DCMAKE_BUILD_TYPE=Dev", "-DVARVE_UNITY=ON", "-DVARVE_PLANTED_DEFECTS=ON", "-DVARVE_BENCH=OFF",
        "-DCMAKE_CXX_FLAGS=-DNDEBUG")
    return prefix, activated


def test_the_libraries_come_from_the_environment(build):
    cache = (DIRECTORY / "CMakeCache.txt").read_text()
    for package in ("gRPC", "Protobuf", "absl", "RocksDB"):
        assert f"\n{package}_DIR:PATH={build[0]}/" in cache, package


def test_everything_builds_and_the_unit_tests_pass(build):
    jobs = len(os.sched_getaffinity(0))
    built = attempt(*build[1], "cmake", "--build", DIRECTORY, "--parallel", jobs, "--", "-k", "0", timeout=3 * HOURS)
    errors = dict.fromkeys(line for line in built.stdout.splitlines() if "error: " in line or line.startswith("FAILED"))
    assert built.returncode == 0, "\n".join(errors) + built.stderr
    print(run("ctest", "--test-dir", DIRECTORY, "--label-regex", "^unit$", "--label-exclude", "^slow$",
              "--parallel", jobs, "--output-on-failure", "--no-tests=error",
              timeout=HOURS)[-400:])


def test_the_installed_programs_run_the_main_job(build):
    prefix = DIRECTORY / "installed"
    run("cmake", "--install", DIRECTORY, "--prefix", prefix)
    run(SOURCE / "tests/deploy/main_job.sh", prefix, env=os.environ | {"PORT": str(first_free_port())})
