"""Finds folders that include each other, and modules of the Python package that import each other."""

import ast
import graphlib
import posixpath
import re
from collections import defaultdict
from collections.abc import Callable, Iterator
from itertools import pairwise

from check_base import Problem, Tree
from check_layers import INCLUDE, resolve

IMPORT = re.compile(r"\b(?:from|import) '(\.[^']*)'")
PACKAGE = "client/python/src/"


def _references(tree: Tree) -> Iterator[tuple[str, int, str]]:
    """Yields the file, the line and the target of each C++ include and TypeScript import of our own files."""
    for path in [*tree.cpp(), *(name for name in tree.files if name.endswith((".ts", ".tsx")))]:
        for number, line in enumerate(tree.lines(path), 1):
            if (include := INCLUDE.match(line)) and (target := resolve(tree, include[2], path)):
                yield path, number, target
            elif path.endswith((".ts", ".tsx")) and (imported := IMPORT.search(line)):
                yield path, number, posixpath.normpath(posixpath.join(posixpath.dirname(path), imported[1]))


def _python_imports(tree: Tree) -> Iterator[tuple[str, int, str]]:
    """Yields the same for the Python package, including the imports that only a type checker follows."""
    for path in (name for name in tree.files if name.startswith(PACKAGE) and name.endswith(".py")):
        for node in ast.walk(ast.parse(tree.text(path))):
            if isinstance(node, ast.ImportFrom):
                root = posixpath.join(path, *[".."] * node.level) if node.level else PACKAGE
                modules = [f"{node.module or ''}.{alias.name}" for alias in node.names]
            elif isinstance(node, ast.Import):
                root, modules = PACKAGE, [alias.name for alias in node.names]
            else:
                continue
            for module in modules:
                name = posixpath.normpath(posixpath.join(root, *module.split(".")))
                files = [base + end for base in (name, posixpath.dirname(name)) for end in (".py", "/__init__.py")]
                if target := next((file for file in files if file in tree.known), None):
                    yield path, node.lineno, target


def _cycle(references: Iterator[tuple[str, int, str]], part_of: Callable[[str], str], advice: str) -> list[Problem]:
    """Reports one cycle among the parts, with one reference for each of its steps."""
    uses: dict[str, dict[str, tuple[str, int, str]]] = defaultdict(dict)
    for path, number, target in references:
        if part_of(path) != part_of(target):
            uses[part_of(path)].setdefault(part_of(target), (path, number, target))
    try:
        graphlib.TopologicalSorter(uses).prepare()
    except graphlib.CycleError as error:
        cycle = error.args[1][::-1]
        steps = [uses[part][other] for part, other in pairwise(cycle)]
        return [Problem(path, number, "folders", f"uses {target}, which is part of the cycle {' > '.join(cycle)}; "
                        f"{advice}") for path, number, target in steps]
    return []


def check_folders(tree: Tree) -> list[Problem]:
    return (_cycle(_references(tree), posixpath.dirname, "move a file, or join the folders")
            + _cycle(_python_imports(tree), lambda path: path.removeprefix(PACKAGE), "move the shared code below both"))
