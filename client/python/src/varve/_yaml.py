"""Reads the part of YAML that a profile file needs: indented mappings of one-line texts, and comments.

It refuses everything else. No error quotes a line, because the line may hold a password.
"""

import re
import sys
from dataclasses import dataclass, field

_QUOTED = r""""(?:[^"\\]|\\.)*"|'(?:[^']|'')*'"""
# A text without quotes cannot begin like another YAML construct. It ends before ": " or " #".
_PLAIN = r"""(?![-?:](?:[ \t]|$)|[][ \t{},#&*!|>'"%@`])(?:[ \t]*(?:[^ \t:#]|:(?![ \t]|$))#*)+"""
_END = r"(?:[ \t]+(?:#.*)?)?"
_ENTRY = re.compile(rf"({_QUOTED}|{_PLAIN})[ \t]*:(?:[ \t]+({_QUOTED}|\{{ *\}}|{_PLAIN}))?{_END}")
_BLANK = re.compile(r"[ \t]*(?:#.*)?")
_EMPTY_MAPPING = re.compile(rf" *\{{ *\}}{_END}")
_DOCUMENT_START = re.compile(rf"---{_END}")
_ESCAPE = re.compile(r"\\(?:x([0-9a-fA-F]{2})|u([0-9a-fA-F]{4})|U([0-9a-fA-F]{8})|(.))")
_ESCAPED = {"0": "\0", "a": "\a", "b": "\b", "t": "\t", "n": "\n", "v": "\v", "f": "\f", "r": "\r", "e": "\x1b",
            "N": "\x85", "_": "\xa0", "L": "\u2028", "P": "\u2029"} | {each: each for each in " \t\"'/\\"}
_NULLS = {"~", "null", "Null", "NULL"}


@dataclass
class Node:
    """The value of a key. It has a text, or entries, or neither."""

    line: int
    text: str | None = None
    entries: dict[str, "Node"] = field(default_factory=dict)

    def error(self, problem: str) -> ValueError:
        return ValueError(f"line {self.line}: {problem}")

    def mapping(self) -> dict[str, "Node"]:
        if self.text is not None:
            raise self.error("expected indented lines of 'key: value' below this key")
        return self.entries


def _unquote(text: str, node: Node) -> str:
    def unescape(match: re.Match[str]) -> str:
        if match[4] in _ESCAPED:
            return _ESCAPED[match[4]]
        if not match[4]:
            code = int(match[1] or match[2] or match[3], 16)
            if code <= sys.maxunicode and not 0xD800 <= code <= 0xDFFF:
                return chr(code)
        raise node.error("a backslash in double quotes must begin an escape; write it twice, or use single quotes")

    if text.startswith('"'):
        return _ESCAPE.sub(unescape, text[1:-1])
    return text[1:-1].replace("''", "'") if text.startswith("'") else text


def _read_entry(line: str, node: Node) -> str:
    """Gives the node its text, and returns its key."""
    if line.startswith("\t"):
        raise node.error("indent with spaces, not with tabs")
    if not (match := _ENTRY.fullmatch(line)):
        raise node.error("expected 'key: value' on one line; put a value with punctuation in double quotes")
    if match[2] and match[2] not in _NULLS and not match[2].startswith("{"):
        node.text = _unquote(match[2], node)
    return _unquote(match[1], node)


def parse(text: str) -> Node:
    root = last = Node(1)
    levels: list[tuple[int, Node]] = []  # the open mappings, each with the indentation of its keys
    for number, line in enumerate(re.split(r"\r\n|\r|\n", text), 1):
        if _BLANK.fullmatch(line) or (last is root and _DOCUMENT_START.fullmatch(line)):
            continue
        if line.rstrip(" \t") == "...":
            break
        if last.text is None and _EMPTY_MAPPING.fullmatch(line):
            continue
        node, indentation = Node(number), len(line) - len(line.lstrip(" "))
        key = _read_entry(line[indentation:], node)
        if not levels or (indentation > levels[-1][0] and last.text is None):
            levels.append((indentation, last))
        while len(levels) > 1 and indentation < levels[-1][0]:
            levels.pop()
        expected, parent = levels[-1]
        if indentation != expected:
            raise node.error("the indentation does not match the lines above")
        if key in parent.entries:
            raise node.error("this key appears twice")
        last = parent.entries[key] = node
    return root
