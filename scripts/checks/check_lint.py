"""The linters of C++, Python, shell, Go and Java. check_history.py chooses the files that they read."""

import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from check_base import Problem, Tree, Unavailable
from check_compiled import PLACE, closure, in_parallel, plain_flags, relative, tool
from check_sizes import language
from check_versions import versioned_tool

# Older versions also search the system's headers, which takes four times as long.
CLANG_TIDY = "clang-tidy-22"
RUFF = "ruff==0.14.0"
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "varve"
FINDING = re.compile(r"^(?:\[ERROR\] )?(?P<path>[^:\n]+):(?P<line>\d+):(?:\d+:)? (?P<text>.*)$", re.MULTILINE)


@dataclass(frozen=True)
class Unit:
    """Source files that the build compiles together, and their compiler flags."""

    sources: tuple[str, ...]
    flags: tuple[str, ...]


def sources_of(tree: Tree, entry: dict[str, str]) -> list[str]:
    """Returns the files of the tree that one compile command compiles together."""
    path = Path(entry["directory"], entry["file"])
    members = [str(path)]
    if path.parent.name == "Unity":
        members = re.findall(r'^#include "(.+)"$', path.read_text(), re.MULTILINE)
    return [name for name in (relative(tree, one) for one in members) if name in tree.known]


def _units(tree: Tree, commands: list[dict[str, str]]) -> list[Unit]:
    """Returns the build's translation units; each source file is in one of them."""
    units = []
    unseen = set(tree.files)
    for entry in commands:
        sources = [name for name in sources_of(tree, entry) if name in unseen]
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
    done = subprocess.run([versioned_tool(CLANG_TIDY), "--quiet", f"--config-file={tree.root}/.clang-tidy",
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
    found = [Problem(relative(tree, tree.root / match["path"]), int(match["line"]), rule, match["text"])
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
             if (name.startswith("tests/bench/") or not name.startswith("tests/")) and not name.endswith("_test.py")]
    command = [tool("mypy"), "--strict", "--allow-untyped-calls", "--no-warn-return-any",
               "--follow-imports=silent", "--ignore-missing-imports", "--scripts-are-modules",
               "--cache-dir=/dev/null"]  # With a cache, mypy 1.0 reports a needed "type: ignore" as unused.
    return _run(tree, "mypy", command, files)


def check_shell(tree: Tree, chosen: set[str]) -> list[Problem]:
    command = [tool("shellcheck"), "--external-sources", "--format=gcc"]
    return _run(tree, "shellcheck", command, _written_in(tree, chosen, "shell"))


def check_java(tree: Tree, chosen: set[str]) -> list[Problem]:
    command = [tool("checkstyle"), "-c", str(Path(__file__).with_name("checkstyle.xml"))]
    return _run(tree, "checkstyle", command, sorted(name for name in chosen if name.endswith(".java")))


def _go(directory: Path, *command: str) -> subprocess.CompletedProcess[str]:
    if not shutil.which(command[0]):
        raise Unavailable("needs a Go toolchain")
    return subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)


def check_go_format(tree: Tree, chosen: set[str]) -> list[Problem]:
    results = {name: _go(tree.root, "gofmt", "-l", name) for name in sorted(chosen) if name.endswith(".go")}
    return [Problem(name, 1, "gofmt", done.stderr.strip() or f"not formatted; run: gofmt -w {name}")
            for name, done in results.items() if done.stdout or done.returncode]


def check_go(tree: Tree, chosen: set[str]) -> list[Problem]:
    """Runs go vet on the package of each chosen file. That compiles the package's dependencies."""
    problems = []
    for package, name in {Path(name).parent: name for name in sorted(chosen) if name.endswith(".go")}.items():
        fetched = _go(tree.root / package, "go", "mod", "download")
        if fetched.returncode:
            raise Unavailable(f"needs the Go modules of {package}: {' '.join(fetched.stderr.split())[-200:]}")
        if (tree.root / package.parent / "generate.go").exists():  # The package imports generated stubs.
            _go(tree.root / package.parent, "go", "generate")
        done = _go(tree.root / package, "go", "vet", ".")
        if done.returncode:
            problems.append(Problem(name, 1, "go-vet", done.stderr.strip()))
    return problems
