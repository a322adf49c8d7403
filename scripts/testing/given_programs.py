"""scripts/test --programs and --smoke: run all process tests, or a few, against programs that are already built."""

import os
import re
import shutil
import subprocess
from pathlib import Path

from entries import read_entries
from runner import BUILD, ROOT, Run

# Where each program is in a folder of programs, in an installed tree, and in a build directory.
PLACES = {"varved": [".", "bin", "server"], "varve": [".", "bin", "client/cli"]}
PYTHON = "/usr/bin/python3"


def _programs_in(folder: Path | None) -> dict[str, str]:
    """Returns both programs or neither. Without a folder, it searches the PATH."""
    programs = {}
    for name, places in PLACES.items():
        found = shutil.which(name, path=os.pathsep.join(str(folder / place) for place in places) if folder else None)
        if not found:
            return {}
        programs[name] = os.path.abspath(found)
    return programs


def find_programs(folder: Path | None) -> dict[str, str]:
    """Raises ValueError if varved or varve is missing."""
    if programs := _programs_in(folder) if folder else _programs_in(BUILD / "quick") or _programs_in(None):
        return programs
    if folder:
        raise ValueError(f"{folder} does not hold both varved and varve, directly, in bin/, or as a build directory")
    raise ValueError("varved and varve are neither in build/quick nor on the PATH; "
                     "run scripts/quickstart, install the packages, or name their folder with --programs")


def selection() -> dict[str, list[str]]:
    """Maps each file of smoke_tests.txt to its chosen cases."""
    files: dict[str, list[str]] = {}
    for case in re.sub(r"#.*", "", (ROOT / "scripts/testing/smoke_tests.txt").read_text()).split():
        path, name = case.split("::")
        files.setdefault(path, []).append(name)
    return files


def _variables(run: Run) -> list[str]:
    """Returns the variables that give the programs to the tests, or none if a program does not run."""
    programs = run.options.programs
    for program in programs.values():
        if not run.call(["env", program, "--version"]):
            run.fail(program, "does not run on this machine; its message is above")
            return []
    return [f"{name.upper()}={path}" for name, path in programs.items()]


def smoke(run: Run) -> None:
    """The files run one after another, because the machine may have no CTest."""
    if not (variables := _variables(run)):
        return
    temporary = BUILD / "smoke/tmp"
    temporary.mkdir(parents=True, exist_ok=True)
    for path, cases in selection().items():
        name = f"smoke.{path.removesuffix('.py').replace('/', '.')}"
        if run.wants(name):
            run.run_counted(name, ["env", f"TMPDIR={temporary}", *variables, PYTHON, "-B", "-m", "pytest", "--quiet",
                                   *(f"tests/{path}::{case}" for case in cases)])


def process_tests(run: Run) -> None:
    """CMake lists the tests in a directory where nothing is built, so that no test can run another varved."""
    if not (variables := _variables(run)):
        return
    directory = BUILD / "programs"
    given = f"-DVARVE_GIVEN_PROGRAMS={';'.join(variables)}"
    if not run.call(["cmake", "--fresh", "--preset", "ci", "-B", directory, given], stdout=subprocess.DEVNULL):
        run.fail("programs", "CMake could not list the tests; its message is above")
        return
    tests = [each for each in read_entries(directory)
             if "process" in each.labels and "slow" not in each.labels and run.wants(each.name)]
    run.report.skips += [(each.name, "needs a build of the tests") for each in tests if not each.source.endswith(".py")]
    if chosen := [each for each in tests if each.source.endswith(".py")]:
        run.run_entries(directory, chosen)
