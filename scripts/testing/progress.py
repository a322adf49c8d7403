"""Remembers what has passed, so that scripts/test --failed can leave it out.

Only passes are stored, each as soon as it is known. A test that failed, never started, was interrupted or is new
therefore runs again.
"""

import json
import re
from pathlib import Path


class Progress:
    def __init__(self, path: Path) -> None:
        self._path = path
        self._passed: dict[str, list[str]]
        self._seeds: dict[str, int]
        try:
            stored = json.loads(path.read_text())
            self._passed, self._seeds = stored["passed"], stored["seeds"]
        except (FileNotFoundError, ValueError, KeyError, TypeError):  # Nothing is known to have passed.
            self._passed, self._seeds = {}, {}

    def forget(self, stage: str, pattern: str = "") -> None:
        """Forgets the passes of a stage's tests whose names match, because a new run has chosen them."""
        self._passed[stage] = [name for name in self._passed.get(stage, []) if not re.search(pattern, name)]
        self._save()

    def record_pass(self, stage: str, name: str) -> None:
        self._passed.setdefault(stage, []).append(name)
        self._save()

    def has_passed(self, stage: str, name: str) -> bool:
        return name in self._passed.get(stage, [])

    def record_seed(self, stage: str, seed: int) -> None:
        self._seeds[stage] = seed
        self._save()

    def seed(self, stage: str, default: int) -> int:
        """Returns the seed of the stage's last run."""
        return self._seeds.get(stage, default)

    def _save(self) -> None:
        unfinished = self._path.with_suffix(".tmp")
        unfinished.write_text(json.dumps({"passed": self._passed, "seeds": self._seeds}))
        unfinished.replace(self._path)
