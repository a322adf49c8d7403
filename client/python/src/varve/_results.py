"""Keeps a client from committing or acknowledging input whose results it has not stored.

A record that a call of a handler has sent concerns only that call's input. The client cannot tell which input any other
record was made from, so its failure concerns all consumers and jobs, until the program reads the record's future.
"""

import threading
import weakref
from collections.abc import Awaitable, Callable, Mapping

from ._failures import FailedRecords, Failures
from ._waiting import Deadline, HandlerCall, caller
from .errors import DeliveryError

Drain = Callable[[Deadline], Awaitable[None]]


class ResultWatch:
    """The failures since a consumer was created or a message received. `drain` waits for the pending records."""

    def __init__(self, drain: Drain, lock: threading.RLock) -> None:
        self.drain = drain
        self.failed = False
        self._lock = lock
        self._failures: dict[HandlerCall | None, Failures] = {}

    def note(self, handler: HandlerCall | None, records: FailedRecords) -> None:
        with self._lock:
            records.count_for_commit(self._failures.setdefault(handler, Failures()))
            self.failed = True

    def dismiss(self, handler: HandlerCall) -> None:
        """The call has failed, and the next attempt sends its own records."""
        with self._lock:
            handler.watch = None
            self._failures.pop(handler, None)

    def has_unseen(self) -> bool:
        if not self.failed:
            return False
        with self._lock:
            return any(each.has_unseen() for each in self._failures.values())

    def accept(self) -> None:
        """Raises once for failures that the program has not read. `failed` lasts until a call does not raise."""
        with self._lock:
            unread = Failures()
            while self._failures:
                unread.include(self._failures.popitem()[1])
            try:
                unread.raise_any(sent_by_others=caller() not in unread.senders)
            except DeliveryError as error:
                error.add_note("To go on without a failed record, catch its error from future.result() or from "
                               "`await future`. A handler's other threads must send through its output. Create an "
                               "unrelated producer with holds_commits=False.")
                raise
            self.failed = False

    def forget(self) -> None:
        """The consumer repeats all input that the failures may concern."""
        with self._lock:
            self._failures, self.failed = {}, False


class Results:
    """Passes the failures of a client's producers to the watches that they concern."""

    def __init__(self, drain: Drain, lock: threading.RLock) -> None:
        self._drain = drain
        self._lock = lock
        self._watches: weakref.WeakSet[ResultWatch] = weakref.WeakSet()

    def watch(self) -> ResultWatch:
        watch = ResultWatch(self._drain, self._lock)
        with self._lock:
            self._watches.add(watch)
        return watch

    def note(self, failed: Mapping[HandlerCall | None, FailedRecords]) -> None:
        """The handler of another client's consumer waits for its records itself, in `finish_sends`."""
        with self._lock:
            for handler, records in failed.items():
                if not handler:
                    for watch in self._watches:
                        watch.note(None, records)
                elif handler.watch and handler.watch in self._watches:
                    handler.watch.note(handler, records)
                    handler.note_failure(records)

    def hold_back(self) -> None:
        """Precedes an error that the program is waiting for, and that may end it."""
        with self._lock:
            for watch in self._watches:
                watch.failed = True
