"""Refuses two definitions of one type name in the product.

They compile as long as no unit includes both. The linker then keeps one of each inline function, such as a destructor.
"""

import re
from collections.abc import Iterator

from check_base import Problem, Tree

RULE = "type-names"
NAMESPACE = re.compile(r"(?:inline )?namespace ?([\w:]*) \{")
DEFINITION = re.compile(r"(?:struct|class|enum class) (?:[A-Z_]+ )?(\w+)(?: final)?(?: :[^;]*$|(?: :.*)? \{)")


def _definitions(lines: list[str]) -> Iterator[tuple[str, int]]:
    """The qualified names and the lines of the types that other units can name.

    It relies on the formatter, which gives the end of a namespace a comment unless that has only one line.
    """
    namespaces: list[str] = []
    for number, line in enumerate(lines, 1):
        if opened := NAMESPACE.match(line):
            namespaces.append(opened[1])
        elif line.startswith("}  // namespace") or (line == "}" and NAMESPACE.match(lines[number - 3])):
            del namespaces[-1:]
        elif (defined := DEFINITION.match(line)) and all(namespaces):
            yield "::".join([*namespaces, defined[1]]), number


def check_type_names(tree: Tree) -> list[Problem]:
    first: dict[str, str] = {}
    problems = []
    for name in tree.cpp():
        if not name.startswith(("client/", "common/", "raft/", "server/", "storage/")):
            continue
        for type_name, line in _definitions(tree.lines(name)):
            if first.setdefault(type_name, name) != name:
                problems.append(Problem(name, line, RULE, f"{first[type_name]} defines {type_name} too; rename one"))
    return problems
