"""The CTest entries of a configured build directory."""

import json
import subprocess
from dataclasses import dataclass
from pathlib import Path

# Plain ctest knows only the default tests.
CTEST = ["ctest", "--build-config", "All"]


@dataclass(frozen=True)
class Entry:
    name: str
    number: int  # CTest selects by this, because a regular expression of all names would be too long for it.
    labels: frozenset[str]
    source: str  # The test's file, from the root of the tree.
    targets: tuple[str, ...]  # What must be built before the test runs.


def read_entries(directory: Path) -> list[Entry]:
    """CTest knows the order and the labels. varve_add_test has written the rest to tests.txt."""
    lines = {name: rest for name, *rest in map(str.split, (directory / "tests.txt").read_text().splitlines())}
    listing = subprocess.run([*CTEST, "--show-only=json-v1"], cwd=directory, capture_output=True, check=True).stdout
    entries = []
    for number, test in enumerate(json.loads(listing)["tests"], 1):
        labels = next(each["value"] for each in test["properties"] if each["name"] == "LABELS")
        source, *targets = lines[test["name"]]
        entries.append(Entry(test["name"], number, frozenset(labels), source, tuple(targets)))
    return entries
