"""Remembers what has passed, so that scripts/test --failed can leave it out.

Only passes are stored, each as soon as it is known. A test that failed, never started, was skipped, was interrupted
or is new therefore runs again.
"""

import contextlib
import fcntl
import json
import re
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field
from pathlib import Path


@dataclass
class _Stage:
    passed: list[str] = field(default_factory=list)
    seed: int | None = None
    programs: list[str] = field(default_factory=list)


class Progress:
    """Each call reads the file anew, because several runs may share it."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def forget(self, stage: str, pattern: str = "") -> None:
        """Forgets the passes of a stage's tests whose names match, because a new run has chosen them."""
        with self._changing(stage) as state:
            state.passed = [name for name in state.passed if not re.search(pattern, name)]

    def use_programs(self, stage: str, programs: list[str]) -> None:
        """Forgets the stage's passes if other programs made them."""
        with self._changing(stage) as state:
            if state.programs != programs:
                state.passed, state.programs = [], programs

    def record_pass(self, stage: str, name: str) -> None:
        with self._changing(stage) as state:
            state.passed.append(name)

    def has_passed(self, stage: str, name: str) -> bool:
        return name in self._read().get(stage, _Stage()).passed

    def record_seed(self, stage: str, seed: int) -> None:
        with self._changing(stage) as state:
            state.seed = seed

    def seed(self, stage: str, default: int) -> int:
        seed = self._read().get(stage, _Stage()).seed
        return default if seed is None else seed

    def _read(self) -> dict[str, _Stage]:
        try:
            return {name: _Stage(**state) for name, state in dict(json.loads(self._path.read_text())).items()}
        except (FileNotFoundError, ValueError, TypeError):  # Nothing is known to have passed.
            return {}

    @contextlib.contextmanager
    def _changing(self, stage: str) -> Iterator[_Stage]:
        with self._path.open("a") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            stages = self._read()
            yield stages.setdefault(stage, _Stage())
            file.truncate(0)
            json.dump({name: asdict(state) for name, state in stages.items()}, file)
