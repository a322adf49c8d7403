"""The list that `poll` returns."""

import asyncio
import contextlib
import copy
import itertools
import operator
import threading
import weakref
from collections.abc import Iterator
from typing import Any

from ._records import AnyRecord, Record


class _WatchedLoop(itertools.chain[AnyRecord]):
    """An iterator that can be weakly referenced. A `for` statement drops it however it ends."""


def _task_or_thread() -> object:
    with contextlib.suppress(RuntimeError):  # No event loop is running.
        if task := asyncio.current_task():
            return task
    return threading.current_thread()


class Polled(list[AnyRecord]):
    """Knows how far the program's loops have got, because a commit would also pass the records after that."""

    def __init__(self, records: list[AnyRecord]) -> None:
        super().__init__(records)
        self._original = records
        self._loops: list[Iterator[AnyRecord]] = []
        self._poller = _task_or_thread()
        self._pollers_loops: weakref.WeakSet[_WatchedLoop] = weakref.WeakSet()

    def __iter__(self) -> Iterator[AnyRecord]:
        if self._loops and not self.unreached():
            return super().__iter__()
        loop = iter(self.copy())  # An iterator of the list itself would make a reference cycle.
        self._loops.append(loop)
        if _task_or_thread() is not self._poller:
            return loop
        self._pollers_loops.add(watched := _WatchedLoop(loop))
        return watched

    def is_in_another_pollers_loop(self) -> bool:
        return bool(self._pollers_loops) and _task_or_thread() is not self._poller

    def __reduce__(self) -> tuple[Any, ...]:
        return list, (list(self),)

    def unreached(self) -> int:
        """Counts the records after the furthest loop. Without any loop, the program has used the list as a whole."""
        return min(map(operator.length_hint, self._loops), default=0)

    def rest(self) -> set[tuple[str, int, int]]:
        """Returns the topic, partition and offset of each unreached record, also if the program has sorted the list."""
        records = list(copy.copy(min(self._loops, key=operator.length_hint)))
        if not all(isinstance(each, Record) for each in records):
            records = self._original[-len(records):]
        return {(each.topic, each.partition, each.offset) for each in records}
