"""The list that `poll` returns."""

import asyncio
import contextlib
import functools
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
    """Knows how far the program's loops have got. Without any loop, the program has used the list as a whole."""

    def __init__(self, records: list[AnyRecord]) -> None:
        super().__init__(records)
        self._original = records
        self._loops: list[tuple[Iterator[AnyRecord], list[AnyRecord]]] = []  # each with the copy that it reads
        self._completed: list[None] = []  # A loop adds to it when it asks for a record after the last one.
        self._most_unfinished = len(records)
        self._poller = _task_or_thread()
        self._running: weakref.WeakKeyDictionary[_WatchedLoop, object] = weakref.WeakKeyDictionary()

    def __iter__(self) -> Iterator[AnyRecord]:
        if self._completed:
            return super().__iter__()
        records = self.copy()  # An iterator of the list itself would make a reference cycle.
        self._loops.append((loop := iter(records), records))
        watched = _WatchedLoop(loop, iter(functools.partial(self._completed.append, None), None))
        self._running[watched] = _task_or_thread()
        return watched

    def is_in_another_pollers_loop(self) -> bool:
        return not self._completed and self._poller in self._running.values() and _task_or_thread() is not self._poller

    def __reduce__(self) -> tuple[Any, ...]:
        return list, (list(self),)

    def unreached(self) -> int:
        """Counts the records after the current one of the furthest loop."""
        return min((operator.length_hint(loop) for loop, _ in self._loops), default=len(self._original))

    def unfinished(self) -> int:
        """Counts the record at which the furthest loop stands or has ended, and those after it."""
        return 0 if self._completed or not self._loops else min(self.unreached() + 1, self._most_unfinished)

    def finish_current(self) -> None:
        """A commit in the body of a loop includes that loop's current record."""
        if _task_or_thread() in self._running.values():
            self._most_unfinished = self.unreached()

    def rest(self) -> set[tuple[str, int, int]]:
        """Returns the topic, partition and offset of each unfinished record, also if the list has been sorted."""
        if not (count := self.unfinished()):
            return set()
        records = min(self._loops, key=lambda each: operator.length_hint(each[0]))[1][-count:]
        if not all(isinstance(each, Record) for each in records):
            records = self._original[-count:]
        return {(each.topic, each.partition, each.offset) for each in records}
