"""Finds folders that include each other, directly or through other folders."""

import graphlib
import posixpath
import re
from collections import defaultdict
from collections.abc import Iterator
from itertools import pairwise

from check_base import Problem, Tree
from check_layers import INCLUDE, resolve

IMPORT = re.compile(r"\b(?:from|import) '(\.[^']*)'")


def _references(tree: Tree) -> Iterator[tuple[str, int, str]]:
    """Yields the file, the line and the target of each C++ include and TypeScript import of our own files."""
    for path in [*tree.cpp(), *(name for name in tree.files if name.endswith((".ts", ".tsx")))]:
        for number, line in enumerate(tree.lines(path), 1):
            if (include := INCLUDE.match(line)) and (target := resolve(tree, include[2], path)):
                yield path, number, target
            elif path.endswith((".ts", ".tsx")) and (imported := IMPORT.search(line)):
                yield path, number, posixpath.normpath(posixpath.join(posixpath.dirname(path), imported[1]))


def check_folders(tree: Tree) -> list[Problem]:
    """Reports one cycle, with one reference for each of its steps."""
    uses: dict[str, dict[str, tuple[str, int, str]]] = defaultdict(dict)
    for path, number, target in _references(tree):
        folder, other = posixpath.dirname(path), posixpath.dirname(target)
        if folder != other:
            uses[folder].setdefault(other, (path, number, target))
    try:
        graphlib.TopologicalSorter(uses).prepare()
    except graphlib.CycleError as error:
        cycle = error.args[1][::-1]
        steps = [uses[folder][other] for folder, other in pairwise(cycle)]
        return [Problem(path, number, "folders", f"includes {target}, which is part of the cycle {' > '.join(cycle)}; "
                        "move a file, or join the folders") for path, number, target in steps]
    return []
