"""Finds and runs programs, above all the command line."""
import json
import os
import pathlib
import subprocess
from collections.abc import Mapping, Sequence
from typing import Any

from .errors import Skip
from .waiting import HANG_SECONDS, wait_for

SOURCE = pathlib.Path(__file__).resolve().parents[3]
BUILD = pathlib.Path(os.environ.get("TESTED_BUILD", SOURCE / "build/ci")).resolve()
# scripts/test --programs sets this. Nothing is built in BUILD then.
ONLY_PROGRAMS = "ONLY_PROGRAMS" in os.environ
# The lines that the command line prints on purpose in spite of --quiet begin like this.
DELIBERATE_LINES = ("warning: ", "note: ")
# No test or benchmark may ask the machine's instance metadata service for a role.
NO_INSTANCE_ROLE = {"AWS_EC2_METADATA_DISABLED": "true"}
os.environ.update(NO_INSTANCE_ROLE)


def program(variable: str) -> str:
    """The program that an environment variable, such as VARVED or VARVE, names."""
    path = os.environ.get(variable, "")
    if ONLY_PROGRAMS and not path:
        raise Skip(f"needs a build of the tests, for the program in {variable}")
    if not os.access(path, os.X_OK):
        raise RuntimeError(f"set {variable} to the path of the built program; it is now {path!r}")
    return os.path.abspath(path)


def clean_environment() -> dict[str, str]:
    """This process's environment without the settings of varve and AWS, and without proxies.

    The Python package sets GRPC_EXPERIMENTS for gRPC 1.51, and the tarball's gRPC would complain of that value."""
    dropped = ("VARVE_", "AWS_", "GRPC_EXPERIMENTS")
    return {name: value for name, value in os.environ.items()
            if not name.startswith(dropped) and not name.lower().endswith("_proxy")} | NO_INSTANCE_ROLE


def _attempt(command: Sequence[object], stdin: str | None, environment: Mapping[str, str] | None,
             seconds: float) -> subprocess.CompletedProcess[str]:
    variables = None if environment is None else {**NO_INSTANCE_ROLE, **environment}
    return subprocess.run([str(word) for word in command], input=stdin or "", env=variables, text=True,
                          errors="replace", capture_output=True, timeout=seconds, check=False)


def run(command: Sequence[object], stdin: str | None = None, code: int = 0,
        environment: Mapping[str, str] | None = None) -> str:
    """Returns the output of a command, which must exit with `code`.

    The `varve` under test runs without its progress notes, and after a success standard error must hold nothing but
    its own warnings. An exit code of 0 would otherwise hide the complaints of a library."""
    checked = code == 0 and os.path.abspath(str(command[0])) == os.path.abspath(os.environ.get("VARVE", ""))
    quiet = checked and "__complete" not in command  # The shells' helper takes no options.
    done = _attempt([command[0], "-q", *command[1:]] if quiet else command, stdin, environment, HANG_SECONDS)
    assert done.returncode == code, f"{done.args} exited {done.returncode}:\n{done.stdout[-2000:]}{done.stderr[-2000:]}"
    if checked:
        unexpected = [line for line in done.stderr.splitlines() if not line.startswith(DELIBERATE_LINES)]
        assert not unexpected, f"{done.args} succeeded, but printed to standard error:\n{done.stderr[-2000:]}"
    return done.stdout


class CommandLine:
    """The `varve` program with the variables that name its brokers and its login."""

    def __init__(self, varve: str, variables: Mapping[str, str]) -> None:
        self.program = varve
        self.environment = {**clean_environment(), **variables}

    def attempt(self, *arguments: object, stdin: str | None = None,
                seconds: float = HANG_SECONDS) -> subprocess.CompletedProcess[str]:
        """Returns the exit code and both outputs, whether or not the command succeeds."""
        return _attempt([self.program, *arguments], stdin, self.environment, seconds)

    def run(self, *arguments: object, stdin: str | None = None, code: int = 0) -> str:
        return run([self.program, *arguments], stdin, code, self.environment)

    def json(self, *arguments: object, code: int = 0) -> Any:
        return json.loads(self.run(*arguments, "-o", "json", code=code))

    def await_success(self, *arguments: object, seconds: float = HANG_SECONDS) -> None:
        try:
            wait_for(lambda: self.attempt(*arguments).returncode == 0, "the command", seconds, pause=0.3)
        except AssertionError:
            self.run(*arguments)  # This failure shows the command's output.
