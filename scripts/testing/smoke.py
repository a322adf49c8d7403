"""scripts/test --smoke: runs a selection of the process tests against programs that are already built."""

import os
import re
import shutil
from pathlib import Path

from batch import Batch
from runner import BUILD, ROOT, Command, Run
from schedule import Job

# Where each program is in a folder of programs, in an installed tree, and in a build directory.
PLACES = {"varved": [".", "bin", "server"], "varve": [".", "bin", "client/cli"]}
SECONDS_FOR_EACH_FILE = 240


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


def smoke(run: Run) -> None:
    programs = run.options.programs
    for program in programs.values():
        if not run.call(["env", program, "--version"]):
            return run.fail(program, "does not run on this machine; its message is above")
    run.progress.use_programs("smoke", [f"{path} {os.stat(path).st_ctime_ns}" for path in programs.values()])
    temporary = BUILD / "smoke"
    temporary.mkdir(exist_ok=True)
    variables = [f"TMPDIR={temporary}", *(f"{name.upper()}={path}" for name, path in programs.items())]
    batch = Batch(run)
    for path, cases in selection().items():
        command: Command = ["env", *variables, "timeout", "--verbose", "--kill-after=10", str(SECONDS_FOR_EACH_FILE),
                            "/usr/bin/python3", "-B", "-m", "pytest", *(f"tests/{path}::{case}" for case in cases)]
        batch.add_test("smoke", Job(f"smoke.{path.removesuffix('.py').replace('/', '.')}"), command)
    batch.execute()
