"""No decision in the product's C++ or TypeScript depends on the wording of an error.

C++ compares reasons as the enum.

The text is followed into local variables and into the functions of the same file. An exception on the line that
declares such a variable or function covers every use of it.
"""

import functools
import re
from collections.abc import Iterator

from check_base import CPP, Problem, Tree, allowed, strip_comments_and_strings

RULE = "error-text"
ADVICE = "depends on the wording of an error; use its reason, a Fact (common/base/error.h) or an error detail"
REASON_ADVICE = "compares a reason as text, where a typing mistake compiles; use HasReason (client/net/status_reason.h)"
REASON = r"[.>]reason\(\)"
# These use the public API alone, which has no enum.
PUBLIC_API_USERS = "client/examples/"
ARGUMENTS = r"\((?:[^()]|\((?:[^()]|\([^()]*\))*\))*\)"
TEXT = (rf"MessageOf{ARGUMENTS}|[.>](?:what|error)\(\)|(?:tatus|rror|why)_?(?:\(\))?\.ToString\(\)|error_(?=\[)"
        r"|[.>](?:message|error_message|text_message|cause|refusal|advice)\b(?:\(\))?")
SEARCH = r"r?find\w*|starts_?[wW]ith|ends_?[wW]ith|contains|compare|includes|indexOf|match|search|split"
MATCHER = (r"StrContains\w*|(?:Starts|Ends)With\w*|StrSplit|StrReplaceAll|(?:Strip|Consume)(?:Prefix|Suffix)"
           r"|(?:Full|Partial)Match|regex_\w+|strstr|strn?cmp|test")
# What may follow the text, and what may precede it in its statement.
DECIDES_AFTER = re.compile(rf'\)*(?:\??\.(?:{SEARCH})\(|\s*[!=]==?\s*(?:""|k[A-Z]))')
DECIDES_BEFORE = re.compile(rf'(?:""\s*[!=]==?\s*[\w.>-]*|\b(?:{MATCHER})\([^,]*)$')
VARIABLE = re.compile(r"\b(?:string|string_view|auto|const|let|char\*)&? (\w+)(?: =|\()|^\s*(\w+) \+?=")
FUNCTION = re.compile(r"\b([A-Z]\w+)\(([^;{}()]*)\)(?: const| override)* \{")


@functools.lru_cache(maxsize=1)
def _functions(code: str) -> list[re.Match[str]]:
    return list(FUNCTION.finditer(code))


def _end_of_block(code: str, start: int) -> int:
    depth = 0
    for brace in re.compile("[{}]").finditer(code, start):
        depth += 1 if brace.group() == "{" else -1
        if depth < 0:
            return brace.start()
    return len(code)


def _decisions(code: str, text: str, start: int, end: int, origins: tuple[int, ...]) -> Iterator[tuple[int, ...]]:
    """For each decision on `text` in a range, yields the positions of the names that carried it, and its own."""
    def follow(name: str, declared: int, begin: int) -> Iterator[tuple[int, ...]]:
        if declared not in origins:
            yield from _decisions(code, rf"(?<![\w.>]){name}\b", begin, _end_of_block(code, begin),
                                  (*origins, declared))

    for use in re.compile(text).finditer(code, start, end):
        statement = max(code.rfind(mark, 0, use.start()) for mark in ";{}") + 1
        before = code[statement:use.start()]
        if DECIDES_AFTER.match(code, use.end()) or DECIDES_BEFORE.search(before):
            yield (*origins, use.start())
        if variable := VARIABLE.search(before):
            yield from follow(variable[1] or variable[2], statement + variable.end(), use.end())
        for called, arguments in re.findall(r"\b([A-Z]\w+)\((?=([^(]*))", re.sub(ARGUMENTS, "", before)):
            for function in (one for one in _functions(code) if one[1] == called):
                parameters = function[2].split(",")[arguments.count(","):]
                if parameters and (name := re.search(r"(?:string&?|string_view|char\*) (\w+)", parameters[0])):
                    yield from follow(name[1], function.start(), function.end())


def check_error_text(tree: Tree) -> list[Problem]:
    problems = set()
    for name in tree.files:
        if name.startswith("tests/") or not name.endswith((*CPP, ".ts", ".tsx")):
            continue
        code = strip_comments_and_strings(tree.text(name))
        chains = [(ADVICE, chain) for chain in _decisions(code, TEXT, 0, len(code), ())]
        chains += [(ADVICE, (found.start(),)) for found in re.finditer(r'ReplaceInMessage\([^;,]*,\s*""', code)]
        if name.endswith(CPP) and not name.startswith(PUBLIC_API_USERS):
            chains += [(REASON_ADVICE, chain) for chain in _decisions(code, REASON, 0, len(code), ())]
        for advice, chain in chains:
            lines = [code.count("\n", 0, position) + 1 for position in chain]
            if not any(allowed(tree.lines(name), line, RULE) for line in lines):
                problems.add(Problem(name, lines[-1], RULE, advice))
    return sorted(problems, key=str)
