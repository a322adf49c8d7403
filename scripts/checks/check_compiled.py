"""Checks that need a compiler: format, and headers that compile alone.

The flags come from compile_commands.json of a configured build (build/check/cmake),
without precompiled headers, which would hide a missing include.
"""

import functools
import hashlib
import json
import os
import re
import shlex
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from check_base import Problem
from check_layers import INCLUDE, resolve
from check_versions import versioned_tool

PLACE = re.compile(r"^(?P<path>[^:\n]+):(?P<line>\d+):\d+: (?:fatal )?(?:error|warning): (?P<text>.*)$",
                   re.MULTILINE)
BUILD = "build/check/cmake"


class MissingTool(Exception):
    """A check could not run; the text says what to do."""


def tool(name):
    found = shutil.which(name)
    if not found:
        raise MissingTool(f"{name} is not installed; run scripts/install-packages check")
    return found


def in_parallel(work, items):
    with ThreadPoolExecutor(os.cpu_count() or 2) as pool:
        return list(pool.map(work, items))


def relative(tree, path):
    try:
        return str(Path(path).resolve().relative_to(tree.root.resolve()))
    except ValueError:
        return path


def check_format(tree):
    formatter = versioned_tool("clang-format-14")
    files = [name for name in tree.files if name.endswith((".h", ".cc"))]

    def some(names):
        done = subprocess.run([formatter, "--dry-run", "-Werror", "--ferror-limit=1", *names],
                              cwd=tree.root, capture_output=True, text=True)
        return [Problem(found["path"], int(found["line"]), "format",
                        f"not formatted; run: clang-format-14 -i {found['path']}")
                for found in PLACE.finditer(done.stderr)]

    batches = [files[at:at + 50] for at in range(0, len(files), 50)]
    return [problem for problems in in_parallel(some, batches) for problem in problems]


# --- flags


def ensure_commands(tree, build):
    """Configures a build and generates its headers; returns its commands."""
    database = build / "compile_commands.json"
    done = subprocess.run(["cmake", "--fresh", "--preset", "ci", "-B", build, "-DVARVE_BENCH=ON"], cwd=tree.root,
                          stdout=subprocess.DEVNULL)
    if done.returncode or not database.exists():
        raise MissingTool("cmake --preset ci failed; its message is above")
    listing = subprocess.run(["ninja", "-C", build, "-t", "targets", "all"], capture_output=True,
                             text=True).stdout
    generated = re.findall(r"^(\S*generated/\S+\.h):", listing, re.MULTILINE)
    if generated:
        subprocess.run(["ninja", "-C", build, "--quiet", *generated], check=False)
    return json.loads(database.read_text())


def plain_flags(command):
    """Preprocessor and language flags of one compile command."""
    words = shlex.split(command)
    flags, index = [], 0
    while index < len(words):
        word = words[index]
        if word in ("-isystem", "-I"):
            flags += [word, words[index + 1]]
            index += 1
        elif word.startswith(("-I", "-D", "-std=")):
            flags.append(word)
        index += 1
    return flags


def _flags_by_directory(tree, commands):
    """Top directory -> flags of all its files together, for headers that have no command."""
    flags = {}
    for entry in commands:
        path = relative(tree, Path(entry["directory"], entry["file"])).removeprefix(BUILD + "/")
        if not path.startswith(("build/", "/")):
            directory = flags.setdefault(path.split("/")[0], [])
            pairs = iter(plain_flags(entry["command"]))
            for word in pairs:
                group = [word, next(pairs)] if word in ("-isystem", "-I") else [word]
                if " ".join(group) not in [" ".join(known) for known in directory]:
                    directory.append(group)
    return {name: [word for group in groups for word in group] for name, groups in flags.items()}


# --- headers


def closure(tree, paths):
    """The files and every file of ours that they include, directly or not."""
    seen, pending = set(), list(paths)
    while pending:
        path = pending.pop()
        if path not in seen:
            seen.add(path)
            pending += _included(tree, path)
    return seen


@functools.cache
def _included(tree, path):
    found = filter(None, map(INCLUDE.match, tree.lines(path)))
    return list(filter(None, (resolve(tree, match.group(2), path) for match in found)))


def _cache_key(tree, seen, flags):
    digest = hashlib.sha256(repr(flags).encode())
    for name in sorted(seen):
        digest.update(name.encode() + b"\0" + tree.text(name).encode() + b"\0")
    return digest.hexdigest()


def check_headers(tree, commands, cache, changed):
    """The headers among `changed` compile alone. One that did is remembered by the content it depends on."""
    cache.mkdir(parents=True, exist_ok=True)
    by_directory = _flags_by_directory(tree, commands)
    compiler = os.environ.get("CXX", "g++")

    def one(path):
        flags = by_directory.get(path.split("/")[0], ["-std=c++20", "-I", str(tree.root)])
        seen = closure(tree, [path])
        mark = cache / _cache_key(tree, seen, flags)
        if mark.exists():
            return None
        done = subprocess.run([compiler, "-fsyntax-only", "-w", "-x", "c++", *flags, path],
                              cwd=tree.root, capture_output=True, text=True)
        if done.returncode == 0:
            mark.touch()
            return None
        found = PLACE.search(done.stderr)
        text = found.group("text") if found else done.stderr.strip()[:200]
        where = f" (in {relative(tree, found.group('path'))})" if found else ""
        return Problem(path, int(found.group("line")) if found else 1, "self-contained",
                       f"does not compile alone{where}: {text}; include what it uses")

    headers = [name for name in tree.files if name.endswith(".h") and name in changed]
    return [problem for problem in in_parallel(one, headers) if problem]
