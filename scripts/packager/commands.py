"""Runs other programs, and reports their failures."""

import os
import shutil
import subprocess
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2]


class Failure(Exception):
    """An error whose text tells the user what to do."""


def run(*command: str | Path, directory: Path | None = None, variables: dict[str, str] | None = None) -> str:
    """Returns the standard output of a command, which must succeed."""
    done = subprocess.run(command, cwd=directory, env=os.environ | (variables or {}), capture_output=True,
                          text=True, check=False)
    if done.returncode != 0:
        raise Failure(f"{' '.join(map(str, command))} failed:\n{done.stdout[-3000:]}{done.stderr[-3000:]}")
    return done.stdout


def run_visibly(*command: str | Path, advice: str, variables: dict[str, str] | None = None) -> None:
    """Runs a long command in the source tree, and lets the user see its progress."""
    if subprocess.run(command, cwd=SOURCE, env=os.environ | (variables or {}), check=False).returncode != 0:
        raise Failure(f"{command[0]} failed; {advice}")


def require(*tools: str, advice: str) -> None:
    if missing := [tool for tool in tools if not shutil.which(tool)]:
        raise Failure(f"cannot find {', '.join(missing)}; {advice}")
