"""Runs a sequence of operations on varve and on a reference broker, and shrinks it if their clients see a mismatch."""
import contextlib
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

View = dict[str, Any]  # What a client sees. The first word of a key is its kind, as in "ready a".


class Op:
    """A call of the driver's method `name`. Every argument has a default there, so the shrinker can drop it."""

    def __init__(self, name: str, /, **arguments: Any) -> None:
        self.name, self.arguments = name, arguments

    def __getitem__(self, argument: str) -> Any:
        return self.arguments.get(argument)

    def without(self, argument: str) -> "Op":
        return Op(self.name, **{key: value for key, value in self.arguments.items() if key != argument})

    def __repr__(self) -> str:
        return f"Op({', '.join([repr(self.name), *(f'{key}={value!r}' for key, value in self.arguments.items())])})"


class Driver(Protocol):
    """The clients of one broker during one sequence. Any operation must be allowed in any state."""

    def apply(self, op: Op) -> View: ...
    def state(self) -> View: ...
    def close(self) -> None: ...


@dataclass(frozen=True)
class Mismatch:
    """A value that differs after the last of `ops`. `context` is all that the reference's clients saw then."""

    ops: Sequence[Op]
    key: str
    varve: Any
    reference: Any
    context: View

    @property
    def op(self) -> Op:
        return self.ops[-1]

    @property
    def kind(self) -> str:
        return self.key.split()[0]

    @property
    def signature(self) -> tuple[Any, ...]:
        """Tells mismatches apart, so that shrinking one does not end at another."""
        return (self.op.name, self.kind, *((self.varve, self.reference) if self.kind == "error" else ()))

    def after(self, name: str, **arguments: object) -> bool:
        """Whether the sequence has such an operation."""
        return any(op.name == name and arguments.items() <= op.arguments.items() for op in self.ops)

    def __str__(self) -> str:
        return (f"'{self.key}' is {self.varve!r} in varve and {self.reference!r} in the reference, after\n"
                + "".join(f"    {op},\n" for op in self.ops))


@dataclass(frozen=True)
class Difference:
    """A listed kind of mismatch, which `example` shows. If it `diverges`, the sequence cannot go on after it."""

    text: str
    matches: Callable[[Mismatch], Any]
    example: Sequence[Op]
    diverges: bool = False


def shrink(mismatch: Mismatch, run: Callable[[Sequence[Op]], Mismatch | None], attempts: int = 200) -> Mismatch:
    """Drops operations, and then arguments, for as long as the same kind of mismatch remains."""
    tried: set[str] = set()

    def attempt(candidate: list[Op]) -> None:
        nonlocal mismatch
        if repr(candidate) not in {repr(mismatch.ops), *tried} and len(tried) < attempts:
            tried.add(repr(candidate))
            if (found := run(candidate)) and found.signature == mismatch.signature:
                mismatch = found

    before = None
    while before is not mismatch:
        before = mismatch
        for group in _groups(mismatch.ops[:-1]):
            attempt([op for op in mismatch.ops if op not in group])
        for index, argument in [(index, key) for index, op in enumerate(mismatch.ops) for key in op.arguments]:
            attempt([op.without(argument) if at == index else op for at, op in enumerate(mismatch.ops)])
    return mismatch


def _groups(ops: Sequence[Op]) -> Iterator[Sequence[Op]]:
    """What to drop at once: all operations of one name, and then ever shorter runs."""
    for name, _ in Counter(op.name for op in ops).most_common():
        yield [op for op in ops if op.name == name]
    size = len(ops)
    while size := size // 2:
        for start in reversed(range(0, len(ops), size)):
            yield ops[start:start + size]


@dataclass
class Comparison:
    """Replies must be equal at once. States must become equal within `patience` seconds of each operation."""

    varve: Callable[[], Driver]
    reference: Callable[[], Driver]
    listed: Sequence[Difference] = ()
    patience: float = 5
    compared: int = 0

    def run(self, ops: Sequence[Op]) -> Mismatch | None:
        """Returns the first mismatch that is not listed."""
        with contextlib.closing(self.varve()) as varve, contextlib.closing(self.reference()) as reference:
            for count, op in enumerate(ops, 1):
                self.compared += 1
                found = self._compare(ops[:count], varve.apply(op), reference.apply(op))
                if not self._must_stop(found):
                    found += self._settle(ops[:count], varve, reference)
                if any(entry and entry.diverges for _, entry in found):
                    return None  # The other mismatches of this step are its consequences.
                if self._must_stop(found):
                    return next(mismatch for mismatch, entry in found if not entry)
        return None

    def minimal(self, mismatch: Mismatch) -> Mismatch | None:
        """Shrinks with little patience, and confirms with all of it. Returns None if the mismatch does not recur."""
        hasty = Comparison(self.varve, self.reference, self.listed, self.patience / 8)
        patient = Comparison(self.varve, self.reference, self.listed, self.patience)
        again = patient.run(mismatch.ops) or patient.run(mismatch.ops)
        return again and (patient.run(shrink(again, hasty.run).ops) or again)

    def _compare(self, ops: Sequence[Op], ours: View, theirs: View) -> list[tuple[Mismatch, Difference | None]]:
        keys = ["error"] if ours.get("error") != theirs.get("error") else list(theirs | ours)
        mismatches = [Mismatch(ops, key, ours.get(key), theirs.get(key), theirs)
                      for key in keys if ours.get(key) != theirs.get(key)]
        return [(each, next((entry for entry in self.listed if entry.matches(each)), None)) for each in mismatches]

    @staticmethod
    def _must_stop(found: list[tuple[Mismatch, Difference | None]]) -> bool:
        return any(entry is None or entry.diverges for _, entry in found)

    def _settle(self, ops: Sequence[Op], varve: Driver, reference: Driver) -> list[tuple[Mismatch, Difference | None]]:
        waited, pause = 0.0, 0.01
        while True:
            theirs = reference.state()
            found = self._compare(ops, varve.state(), theirs)
            if not self._must_stop(found) or waited >= self.patience:
                return found
            pause = min(pause * 2, self.patience / 4)
            time.sleep(pause)
            waited += pause
