"""Refuses two kinds of C++ coroutine code that compile without a warning and then corrupt memory.

gcc 12 destroys a lambda or a braced temporary twice if it stands inside the operand of co_await. With every compiler,
the captures of a lambda that is a coroutine end with the lambda object, which the coroutine usually outlives.
"""

import re
from collections.abc import Iterator

from check_base import Problem, Tree, allowed, strip_comments_and_strings

RULE = "coroutines"
BRACES = "gcc 12 destroys a lambda or a braced temporary inside co_await twice; give it a name first"
CAPTURES = "a lambda that is a coroutine must not capture; make it a function with parameters"
# The macros that return an error hide a co_return.
KEYWORD = re.compile(r"\b(?:co_(?:await|return|yield)\b|VARVE_CO_)")
PARENTHESES = r"\((?:[^()]|\((?:[^()]|\([^()]*\))*\))*\)"
LAMBDA = re.compile(rf"(?<![\w\])\[])\[(?P<captures>(?:[^\[\]]|\[[^\[\]]*\])*)\]\s*(?:<[^<>]*>\s*)?(?:{PARENTHESES})?"
                    r"(?:\s|mutable|noexcept)*(?:->[^;{}]*)?\{")


def _braces_in_operands(code: str) -> Iterator[int]:
    """An operand is taken to last until its statement or its enclosing parenthesis ends."""
    for keyword in re.finditer(r"(?<!operator )\bco_await\b", code):
        depth = 0
        for mark in re.compile(r"[(){};]").finditer(code, keyword.end()):
            depth += {"(": 1, ")": -1}.get(mark.group(), 0)
            if mark.group() == "{":
                yield mark.start()
            if depth < 0 or mark.group() in "{};":
                break


def _end_of_body(code: str, start: int) -> int:
    depth = 1
    for brace in re.compile("[{}]").finditer(code, start):
        depth += 1 if brace.group() == "{" else -1
        if depth == 0:
            return brace.start()
    return len(code)


def _capturing_coroutines(code: str) -> Iterator[int]:
    """A keyword belongs to the innermost lambda around it."""
    lambdas = [(found, _end_of_body(code, found.end())) for found in LAMBDA.finditer(code)]
    for keyword in KEYWORD.finditer(code):
        around = [found for found, end in lambdas if found.end() <= keyword.start() < end]
        if around and around[-1]["captures"].strip():
            yield around[-1].start()


def check_coroutines(tree: Tree) -> list[Problem]:
    problems = set()
    for name in tree.cpp():
        if not KEYWORD.search(tree.text(name)):
            continue
        code = strip_comments_and_strings(tree.text(name))
        for find, advice in ((_braces_in_operands, BRACES), (_capturing_coroutines, CAPTURES)):
            for position in find(code):
                line = code.count("\n", 0, position) + 1
                if not allowed(tree.lines(name), line, RULE):
                    problems.add(Problem(name, line, RULE, advice))
    return sorted(problems, key=str)
