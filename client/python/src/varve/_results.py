"""Keeps a client from committing or acknowledging input whose results it has not stored.

The client cannot tell which input a record was made from, so every failure concerns all its consumers and jobs.
The exceptions are the handlers of a consumer's or worker's `run`, whose records concern only their own input.
A failure uses up an attempt only of a job whose own handler, thread or task has sent the record.
"""

import contextlib
import threading
import weakref
from collections.abc import Awaitable, Callable, Iterator, Mapping

from ._failures import FailedRecords, Failures
from ._waiting import Deadline, HandlerCall, caller
from .errors import VarveError

Drain = Callable[[Deadline], Awaitable[None]]
ByHandler = Mapping[HandlerCall | None, FailedRecords]


class ResultWatch:
    """The failures since a consumer was created or a message received. `drain` waits for the pending records."""

    def __init__(self, drain: Drain, lock: threading.RLock) -> None:
        self.drain = drain
        self.failed = False
        self.loss: VarveError | None = None  # the failure, seen or not, of a record that is not to blame for it
        self._lock = lock
        self._failures: dict[Failures, Failures] = {}  # This watch's share of what each producer has counted.
        self._handler: object = None

    def ignore_other_handlers(self) -> None:
        """The call of a handler that will settle this watch's message calls it, before it sends a record."""
        with self._lock:
            self._handler = caller()
            self._failures = {whole: share for whole, share in self._failures.items() if not whole.of_handlers}

    @contextlib.contextmanager
    def ignoring_other_loops(self) -> Iterator[None]:
        """Surrounds a consumer's `run`. The handlers of a worker or a transform answer for their own records."""
        try:
            self._handler = caller()
            yield
        finally:
            self._handler = None

    def note(self, failed: ByHandler) -> None:
        with self._lock:
            self._failures = {whole: share for whole, share in self._failures.items() if whole.untold_senders}
            for handler, records in failed.items():
                if not handler or handler.note_failure(self, self._handler, records):
                    records.count_in(share := self._failures.setdefault(records.counted_in[0], Failures()))
                    share.senders |= records.senders
                    self.failed = True

    def has_unseen(self) -> bool:
        if not self.failed:
            return False
        with self._lock:
            return any(whole.untold_senders and share.has_unseen() for whole, share in self._failures.items())

    def accept(self) -> None:
        """Raises once for failures that the program has not seen. `failed` lasts until a call does not raise."""
        with self._lock:
            has_own = any(caller() in share.senders and share.has_unseen() for share in self._failures.values())
            while self._failures:
                whole, share = self._failures.popitem()
                if whole.untold_senders and caller() not in whole.told:
                    share.raise_any(sent_by_others=not has_own)
            self.failed = False

    def take_seen_loss(self) -> VarveError | None:
        """Leaves the loss alone while `accept` would raise."""
        if not self.loss:
            return None
        with self._lock:
            if any(whole.untold_senders and caller() not in whole.told and share.has_unseen()
                   for whole, share in self._failures.items()):
                return None
            loss, self.loss = self.loss, None
            return loss

    def forget(self) -> None:
        """The consumer repeats all input that the failures may concern."""
        with self._lock:
            self._failures, self.failed, self.loss = {}, False, None


class Results:
    """Passes the failures of a client's producers to all watches."""

    def __init__(self, drain: Drain, lock: threading.RLock) -> None:
        self._drain = drain
        self._lock = lock
        self._watches: weakref.WeakSet[ResultWatch] = weakref.WeakSet()

    def watch(self) -> ResultWatch:
        watch = ResultWatch(self._drain, self._lock)
        with self._lock:
            self._watches.add(watch)
        return watch

    def note(self, failed: ByHandler) -> None:
        with self._lock:
            for watch in self._watches:
                watch.note(failed)

    def note_loss(self, error: VarveError) -> None:
        with self._lock:
            for watch in self._watches:
                watch.loss = error

    def hold_back(self) -> None:
        """Precedes an error that the program is waiting for, and that may end it."""
        with self._lock:
            for watch in self._watches:
                watch.failed = True
