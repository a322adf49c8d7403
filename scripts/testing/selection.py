"""Chooses the tests of each tier of scripts/test. It starts no process."""

from collections.abc import Iterable
from fnmatch import fnmatchcase
from pathlib import Path, PurePosixPath

from entries import Entry

DEFAULT_LABELS = frozenset({"unit", "compile", "sim", "fuzz", "process", "check"})


def read_rows(path: Path) -> list[list[str]]:
    """Returns the words of each line that is no comment."""
    return [words for line in path.read_text().splitlines() if (words := line.split("#")[0].split())]


def default_tests(entries: Iterable[Entry], slow: bool) -> list[Entry]:
    return [each for each in entries if each.labels & DEFAULT_LABELS and (slow or "slow" not in each.labels)]


def _nearest_tests(entries: list[Entry], folder: PurePosixPath) -> list[Entry]:
    """Returns the tests directly in a folder below tests/, or else in the nearest folder above it that has any."""
    for candidate in [folder, *folder.parents][:-2]:
        if found := [each for each in entries if PurePosixPath(each.source).parent == candidate]:
            return found
    return []


def _touched_by(entries: list[Entry], path: str, wiring: list[list[str]]) -> list[Entry]:
    if own := [each for each in entries if each.source == path]:
        return own
    folder = PurePosixPath(path if path.startswith("tests/") else f"tests/{path}").parent
    mirrored = [] if path.endswith(".md") else _nearest_tests(entries, folder)
    patterns = [pattern for files, *tests in wiring if fnmatchcase(path, files) for pattern in tests]
    return mirrored + [each for each in entries if any(fnmatchcase(each.name, pattern) for pattern in patterns)]


def touched_tests(entries: list[Entry], paths: Iterable[str], wiring: list[list[str]]) -> list[Entry]:
    """A changed test chooses itself. Any other file chooses the tests that mirror its folder, and those that the rows
    of tests/changed.txt give it."""
    touched = {each for path in paths for each in _touched_by(entries, path, wiring)}
    return [each for each in entries if each in touched]
