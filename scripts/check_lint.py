"""The linters and the type checker: clang-tidy, ruff, mypy and shellcheck.

They read what was added after the commit BASELINE. clang-tidy also reads C++ files that changed
since then. Older Python and shell files are exempt.

clang-tidy needs about 25 CPU minutes for all those files, so by default it leaves out the ones that
are unchanged since the commit LINTED.
"""

import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from check_base import Problem, Tree
from check_compiled import PLACE, closure, in_parallel, plain_flags, relative, tool
from check_sizes import language

BASELINE = "44a78f8"
# A commit at which `scripts/check --full lint` finds nothing. Move it forward when the check gets slow.
LINTED = "d90f0939"
# Older versions also search the system's headers, which takes four times as long.
CLANG_TIDY = "clang-tidy-22"
RUFF = "ruff==0.14.0"
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "varve"
FINDING = re.compile(r"^(?P<path>[^:\n]+):(?P<line>\d+):(?:\d+:)? (?P<text>.*)$", re.MULTILINE)


class Unavailable(Exception):
    """A tool from a registry other than apt is out of reach, so its check is skipped."""


@dataclass(frozen=True)
class Unit:
    """Source files that the build compiles together, and their compiler flags."""

    sources: tuple[str, ...]
    flags: tuple[str, ...]


def files_since(tree: Tree, commit: str, *, changed_too: bool) -> set[str]:
    """Returns the new files, and on request the changed ones. Moving a file changes nothing."""
    listing = tree.git("diff", "--name-status", "--find-renames", commit, "--")
    if listing is None:  # a checkout without history
        return set(tree.files) if changed_too else set()
    names = set((tree.git("ls-files", "--others", "--exclude-standard") or "").splitlines())
    for line in listing.splitlines():
        status, *paths = line.split("\t")
        if status == "A" or (changed_too and status != "R100"):
            names.add(paths[-1])
    return names & set(tree.files)


def cpp_files_to_lint(tree: Tree, *, full: bool) -> set[str]:
    """Returns the files for clang-tidy. A change of its rules makes it read all of them again."""
    since_baseline = files_since(tree, BASELINE, changed_too=True)
    recent = files_since(tree, LINTED, changed_too=True)
    return since_baseline if full or ".clang-tidy" in recent else since_baseline & recent


def _units(tree: Tree, commands: list[dict[str, str]]) -> list[Unit]:
    """Returns the build's translation units; each source file is in one of them."""
    units = []
    unseen = set(tree.files)
    for entry in commands:
        path = Path(entry["directory"], entry["file"])
        members = [str(path)]
        if path.parent.name == "Unity":
            members = re.findall(r'^#include "(.+)"$', path.read_text(), re.MULTILINE)
        sources = [name for name in (relative(tree, one) for one in members) if name in unseen]
        unseen -= set(sources)
        units.append(Unit(tuple(sources), tuple(plain_flags(entry["command"]))))
    return units


def _narrow(tree: Tree, units: list[Unit], chosen: set[str]) -> list[Unit]:
    """Keeps the chosen sources, and one more source for each chosen header that they do not reach."""
    sources = [name for unit in units for name in unit.sources]
    kept = chosen & set(sources)
    headers = {name for name in chosen if name.endswith(".h")} - closure(tree, kept)
    for name in sources:
        if headers and headers & (reached := closure(tree, [name])):
            kept.add(name)
            headers -= reached
    narrowed = [Unit(tuple(name for name in unit.sources if name in kept), unit.flags) for unit in units]
    return [unit for unit in narrowed if unit.sources]


def _tidy(tree: Tree, unit: Unit, directory: Path, cache: Path) -> list[Problem]:
    """Runs clang-tidy on one unit. The findings are cached by everything that the unit includes."""
    digest = hashlib.sha256((CLANG_TIDY + tree.text(".clang-tidy")).encode())
    for name in sorted(closure(tree, unit.sources)):
        digest.update(f"{name}\0{tree.text(name)}\0".encode())
    remembered = cache / digest.hexdigest()
    if remembered.exists():
        return [Problem(*fields) for fields in json.loads(remembered.read_text())]
    source = directory / f"{remembered.name}.cc"
    source.write_text("".join(f'#include "{tree.root / name}"\n' for name in unit.sources))
    done = subprocess.run([tool(CLANG_TIDY), "--quiet", f"--config-file={tree.root}/.clang-tidy",
                           str(source), "--", "-w", *unit.flags],
                          cwd=tree.root, capture_output=True, text=True, check=False)
    source.unlink()
    found = [(relative(tree, match["path"]), int(match["line"]), "lint", match["text"])
             for match in PLACE.finditer(done.stdout)]
    if "clang-diagnostic-error" in done.stdout or (done.returncode and not found):
        cause = found[0] if found else done.stderr.strip()[-300:]
        return [Problem(unit.sources[0], 1, "lint-failed", f"clang-tidy could not read this: {cause}")]
    remembered.write_text(json.dumps(found))
    return [Problem(*fields) for fields in found]


def check_cpp(tree: Tree, commands: list[dict[str, str]], chosen: set[str], directory: Path,
              cache: Path = CACHE / "clang-tidy") -> list[Problem]:
    """Runs clang-tidy on all chosen C++ files, without a time limit."""
    directory.mkdir(parents=True, exist_ok=True)
    cache.mkdir(parents=True, exist_ok=True)
    units = _narrow(tree, _units(tree, commands), chosen)
    results = in_parallel(lambda unit: _tidy(tree, unit, directory, cache), units)
    problems = {problem for result in results for problem in result}
    return sorted((one for one in problems if one.path in chosen or one.rule != "lint"), key=str)


def _run(tree: Tree, rule: str, command: list[str], files: list[str]) -> list[Problem]:
    """Runs a tool that prints `path:line: text` for each finding."""
    if not files:
        return []
    done = subprocess.run([*command, *files], cwd=tree.root, capture_output=True, text=True, check=False)
    if done.returncode == 0:
        return []
    found = [Problem(match["path"], int(match["line"]), rule, match["text"])
             for match in FINDING.finditer(done.stdout)]
    return found or [Problem(files[0], 1, rule, (done.stdout + done.stderr).strip()[-300:])]


def _written_in(tree: Tree, chosen: set[str], wanted: str) -> list[str]:
    return [name for name in sorted(chosen) if language(tree, name) == wanted]


def _ruff() -> str:
    """Returns the path of ruff. Debian 12 does not package it, so it comes from PyPI."""
    home = CACHE / RUFF.replace("==", "-")
    if not (home / "bin/ruff").exists():
        install = [str(home / "bin/pip"), "install", "--quiet", "--retries=1", RUFF]
        for command in ([sys.executable, "-m", "venv", str(home)], install):
            if subprocess.run(command, capture_output=True, check=False).returncode:
                shutil.rmtree(home, ignore_errors=True)
                raise Unavailable(f"{RUFF} could not be installed from PyPI")
    return str(home / "bin/ruff")


def check_python(tree: Tree, chosen: set[str]) -> list[Problem]:
    command = [_ruff(), "check", "--no-cache", "--output-format=concise"]
    return _run(tree, "ruff", command, _written_in(tree, chosen, "python"))


def check_types(tree: Tree, chosen: set[str]) -> list[Problem]:
    """Runs mypy on Python that is not a test. Calls into exempt files, which have no types, are allowed."""
    files = [name for name in _written_in(tree, chosen, "python")
             if not name.startswith("tests/") and not name.endswith("_test.py")]
    command = [tool("mypy"), "--strict", "--allow-untyped-calls", "--no-warn-return-any",
               "--follow-imports=silent", "--ignore-missing-imports", "--scripts-are-modules",
               f"--cache-dir={CACHE / 'mypy'}"]
    return _run(tree, "mypy", command, files)


def check_shell(tree: Tree, chosen: set[str]) -> list[Problem]:
    command = [tool("shellcheck"), "--external-sources", "--format=gcc"]
    return _run(tree, "shellcheck", command, _written_in(tree, chosen, "shell"))
