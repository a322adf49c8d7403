"""Shows that changed code compiles in the configurations of the tarball and of the sanitizers.

Those builds group files into other translation units than the tests' build, so they can meet a missing include or a
repeated name that it hides. The compiler only parses each unit, with the flags that CMake has chosen for it.
"""

import hashlib
import json
import os
import re
import shlex
import subprocess
from pathlib import Path, PurePosixPath

from check_base import Problem, Tree
from check_compiled import PLACE, MissingTool, closure, in_parallel, relative
from check_lint import sources_of

# The tarball is the preset release with clang. Its libraries are newer, which only a real build can show.
CONFIGURATIONS: dict[str, list[str]] = {"release": ["-DVARVE_TESTS=OFF", "-DVARVE_BENCH=OFF"], "asan": []}


def _configure(tree: Tree, preset: str, build: Path) -> list[dict[str, str]]:
    for command in (["cmake", "--fresh", "--preset", preset, "-B", str(build), *CONFIGURATIONS[preset]],
                    ["ninja", "-C", str(build), "varve_generated_headers"]):
        done = subprocess.run(command, cwd=tree.root, env={**os.environ, "CXX": "clang++"}, capture_output=True,
                              text=True, check=False)
        if done.returncode:
            raise MissingTool(f"{shlex.join(command)} failed: {(done.stdout + done.stderr)[-600:]}")
    return json.loads((build / "compile_commands.json").read_text())


def is_affected(tree: Tree, sources: list[str], changed: set[str]) -> bool:
    """A new or deleted file regroups its whole folder. A unit of tests counts only for changes in its own folder."""
    folders = {PurePosixPath(name).parent for name in changed if name.endswith(".cc")}
    if any(PurePosixPath(name).parent in folders for name in sources):
        return True
    return bool(closure(tree, [name for name in sources if not name.startswith("tests/")]) & changed)


def _digest(tree: Tree, entry: dict[str, str], sources: list[str]) -> str:
    protos = {name for name in tree.files if name.endswith(".proto")}
    digest = hashlib.sha256(entry["command"].replace(str(tree.root), "").encode())
    for name in sorted(closure(tree, sources) | protos):
        digest.update(f"{name}\0{tree.text(name)}\0".encode())
    return digest.hexdigest()


def _parse(tree: Tree, preset: str, entry: dict[str, str], mark: Path) -> list[Problem]:
    done = subprocess.run([*shlex.split(entry["command"]), "-fsyntax-only", "-w"], cwd=entry["directory"],
                          capture_output=True, text=True, check=False)
    if done.returncode == 0:
        mark.touch()
        return []
    found = [(relative(tree, Path(entry["directory"], match["path"])), int(match["line"]), match["text"])
             for match in PLACE.finditer(done.stderr)] or [(entry["file"], 1, done.stderr.strip()[-300:])]
    return [Problem(path, line, "configurations", f"with the preset {preset}: {text}") for path, line, text in found]


def check_units(tree: Tree, preset: str, commands: list[dict[str, str]], changed: set[str],
                cache: Path) -> list[Problem]:
    """A unit that has passed is remembered by its flags and by everything of ours that it includes."""
    cache.mkdir(parents=True, exist_ok=True)
    units = [(entry, cache / _digest(tree, entry, sources)) for entry in commands
             if is_affected(tree, sources := sources_of(tree, entry), changed)]
    units = [(entry, mark) for entry, mark in units if not mark.exists()]
    headers = {path for entry, _ in units for path in re.findall(r"-include-pch -Xclang (\S+)", entry["command"])}
    if headers:
        build = units[0][0]["directory"]
        subprocess.run(["ninja", "-C", build, "--quiet", *(os.path.relpath(path, build) for path in headers)],
                       check=False)
    return [problem for found in in_parallel(lambda unit: _parse(tree, preset, *unit), units) for problem in found]


def check_configurations(tree: Tree, changed: set[str], cache: Path) -> list[Problem]:
    if not any(name.endswith((".cc", ".h", ".inc")) for name in changed):
        return []
    return [problem for preset in CONFIGURATIONS
            for problem in check_units(tree, preset, _configure(tree, preset, tree.root / "build/check" / preset),
                                       changed, cache)]
