"""How long each test takes and how many cores it uses, from the committed file and from this checkout's runs."""

import re
from pathlib import Path
from typing import NamedTuple

HEADING = "# Each test's seconds, and the cores that it uses. To renew this, copy build/durations.txt here.\n"
LINE = re.compile(r"^(\S+) (\d+) (\d+\.\d+)\s*$", re.MULTILINE)
SHORTEST_LISTED_SECONDS = 2


class Duration(NamedTuple):
    seconds: float
    load: float


UNLISTED = Duration(seconds=1, load=1)


def _read(path: Path) -> dict[str, Duration]:
    text = path.read_text(errors="replace") if path.exists() else ""
    return {name: Duration(int(seconds), float(load)) for name, seconds, load in LINE.findall(text)}


class Durations:
    def __init__(self, committed: Path, measured: Path) -> None:
        self._measured = measured
        self._known = _read(committed) | _read(measured)

    def of(self, name: str) -> Duration:
        return self._known.get(name, UNLISTED)

    def record(self, name: str, seconds: float, cpu_seconds: float) -> None:
        """A known load never falls. A test on a crowded machine gets less of a core than it wants, and if that counted,
        each run would be more crowded than the one before."""
        if seconds < SHORTEST_LISTED_SECONDS and name not in self._known:
            return
        known_load = self._known[name].load if name in self._known else 0
        self._known[name] = Duration(seconds, max(known_load, cpu_seconds / seconds))
        lines = [f"{test} {each.seconds:.0f} {each.load:.2f}\n" for test, each in sorted(self._known.items())]
        self._measured.write_text(HEADING + "".join(lines))
