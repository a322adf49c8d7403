"""The results of sent records. The records of a batch share one `Outcome`, which keeps a future cheap."""

import asyncio
import collections
import concurrent.futures
import contextlib
import functools
import math
import threading
from collections.abc import Callable, Generator
from typing import TYPE_CHECKING, Any, NamedTuple

from . import _arguments
from ._connection import Connection
from ._failures import FailedRecords, Failures, record_error
from ._logging import log
from ._threads import ThreadFlag, background, calling_program, sending
from ._waiting import SeparateCaller, Signal, block, blocking, refuse_coroutine, separate_caller
from .errors import DeliveryError, VarveError

_BASE_ATTRIBUTES = frozenset(vars(concurrent.futures.Future()))
_CHECK_SECONDS = 0.5
_in_callback = ThreadFlag()  # What a callback reads lets no commit pass.


class Stored(NamedTuple):
    """Where a record is in the log."""

    topic: str
    partition: int
    offset: int


class Outcome:
    """What became of the records of one batch, by their index."""

    def __init__(self, topic: str, connection: Connection, thread: Callable[[], threading.Thread | None]) -> None:
        self._thread = thread
        self.topic = topic
        self.connection = connection
        self.lock = connection.lock
        self.finished = Signal()
        self.done = False
        self.stored: list[tuple[list[int], int, int]] = []  # indexes, their partition, and the offset of the first
        self.errors: dict[int, VarveError] = {}
        self._failed: dict[int, FailedRecords] = {}
        self.awaited: collections.Counter[int] = collections.Counter()
        self.callbacks: dict[SendFuture, list[Callable[[SendFuture], object]]] = {}
        self.watched: list[SendFuture] = []  # The standard library is waiting for these futures.

    @functools.cached_property
    def results(self) -> dict[int, Stored]:
        return {index: Stored(self.topic, partition, offset) for indexes, partition, first in self.stored
                for offset, index in enumerate(indexes, first)}

    def announce(self) -> None:
        """Wakes the waiters and runs the callbacks. The caller has set `done`, and does not hold the lock."""
        self.finished.notify()
        while self.watched:
            future = self.watched.pop()
            self.complete(future, future._index)
        try:
            with sending.set_to(True), blocking.set_to(False):
                for future, callbacks in self.callbacks.items():
                    for callback in callbacks:
                        self._run(callback, future)
        finally:
            self.callbacks = {}

    def complete(self, future: "concurrent.futures.Future[Stored]", index: int) -> None:
        if index in self.errors:
            future.set_exception(record_error(self.errors[index]))
        else:
            future.set_result(self.results[index])

    def _run(self, callback: "Callable[[SendFuture], object]", future: "SendFuture") -> None:
        try:
            with calling_program.set_to(True), _in_callback.set_to(True):
                refuse_coroutine("the callback", callback(future))
        except BaseException as error:
            if isinstance(error, KeyboardInterrupt) and not background:
                raise
            log.exception("the callback of a record for topic %r has failed", self.topic)
            with self.lock:
                if failed := self._failed.get(future._index):  # The callback has not dealt with the record's error.
                    failed.set_reported(future._index, False)

    def set_read(self, index: int, read: bool) -> None:
        with self.lock:
            if failed := self._failed.get(index):
                (failed.set_reported if _in_callback else failed.set_read)(index, read)

    def group_failures(self, indexes: list[int], of_flush: Failures) -> FailedRecords:
        """Each failed record must join one group. The caller holds the lock."""
        group = FailedRecords(self.topic, {index: self.errors[index] for index in indexes},
                              {index for index in indexes if self.awaited[index]}, of_flush)
        self._failed.update(dict.fromkeys(indexes, group))
        return group

    async def await_sending(self, signal: Signal, condition: Callable[[], bool], timeout: float | None) -> bool:
        """Waits for the topic's thread. Without a timeout, it raises if the program blocks that thread."""
        if timeout not in (None, math.inf):
            return await signal.until(condition, timeout)
        while not await signal.until(condition, _CHECK_SECONDS):
            calling_program.forbid_blocked(self._thread())
        return True

    async def wait(self, timeout: float | None) -> None:
        if not await self.await_sending(self.finished, lambda: self.done, timeout):
            raise TimeoutError(f"the record is still pending after {timeout} s")

    async def wait_to_see(self, index: int, timeout: float | None) -> None:
        """An awaited error counts as seen at once, or a consumer might raise it before the waiter wakes up."""
        with self.lock:
            self.awaited[index] += 1
        try:
            await self.wait(timeout)
        except BaseException:
            with self.lock:
                self.awaited[index] -= 1
                self.set_read(index, False)
            raise


class _LoopCallback:
    """A callback of `asyncio.wait`, which must run on its event loop."""

    def __init__(self, callback: "Callable[[SendFuture], object]") -> None:
        self.callback = callback
        self._loop = asyncio.get_running_loop()

    def __call__(self, future: "SendFuture") -> None:
        with contextlib.suppress(RuntimeError):  # The loop may have been closed.
            self._loop.call_soon_threadsafe(self.callback, future)


class SendFuture(concurrent.futures.Future[Stored]):
    """The result of one `send`. Call `result`, or await it. Any thread may use it.

    It works with `wait` and `as_completed` of both `concurrent.futures` and `asyncio`.
    Once `result` or an await has raised a record's error, no commit, `flush` or `close` raises for that record.
    """

    __slots__ = ("_outcome", "_index", "_sender")

    def __init__(self, outcome: Outcome, index: int, sender: SeparateCaller | None) -> None:
        self._outcome = outcome
        self._index = index
        self._sender = sender

    if not TYPE_CHECKING:
        def __getattr__(self, name):
            if name not in _BASE_ATTRIBUTES:
                raise AttributeError(f"'SendFuture' object has no attribute {name!r}")
            self._initialize_base()
            return vars(self)[name]

    def _initialize_base(self) -> None:
        """The state of the base class costs more than a send, so it is made when the standard library asks for it."""
        outcome = self._outcome
        outcome.connection.check_process()
        if not outcome.done:
            outcome.connection.check_may_await_records()
        base: concurrent.futures.Future[Stored] = concurrent.futures.Future()
        with outcome.lock:
            if _BASE_ATTRIBUTES.isdisjoint(vars(self)):
                if outcome.done:
                    outcome.complete(base, self._index)
                vars(self).update(vars(base))
                if not outcome.done:
                    outcome.watched.append(self)

    def __repr__(self) -> str:
        return f"<SendFuture for topic {self._outcome.topic!r}, {'done' if self.done() else 'pending'}>"

    def cancel(self) -> bool:
        """Returns False, because a buffered record cannot be taken back."""
        return False

    def cancelled(self) -> bool:
        return False

    def running(self) -> bool:
        return not self.done()

    def done(self) -> bool:
        return self._outcome.done

    def result(self, timeout: float | None = None) -> Stored:
        """Blocks until the record is durable, or raises its error. After TimeoutError the record is still pending."""
        return block(self._await_result(timeout))

    def exception(self, timeout: float | None = None) -> DeliveryError | None:
        """Waits and returns the error, or None. It reads no result, because the standard library calls it too."""
        return block(self._await_error(timeout, reads=False))

    def add_done_callback(self, callback: "Callable[[SendFuture], object]") -> None:
        """Calls back on a thread of the producer before `flush` returns, or at once if the future is done.

        The callback may send, but must neither wait for records nor return a coroutine. A failure that
        only a callback has read still fails the next commit.
        """
        _arguments.function("callback", callback)
        self._outcome.connection.check_process()
        if getattr(callback, "__module__", None) == asyncio.wait.__module__:
            callback = _LoopCallback(callback)
        with self._outcome.lock:
            if not self._outcome.done:
                self._outcome.callbacks.setdefault(self, []).append(callback)
                return
        with _in_callback.set_to(True):
            refuse_coroutine("the callback", callback(self))

    def remove_done_callback(self, callback: "Callable[[SendFuture], object]") -> int:
        """Removes a callback from a pending future. Returns how often it had been added."""
        self._outcome.connection.check_process()
        with self._outcome.lock:
            if self._outcome.done:
                return 0
            added = self._outcome.callbacks.get(self, [])
            kept = [each for each in added if (each.callback if isinstance(each, _LoopCallback) else each) != callback]
            self._outcome.callbacks[self] = kept
            return len(added) - len(kept)

    def __await__(self) -> Generator[Any, None, Stored]:
        return self._await_result(None).__await__()

    async def _await_error(self, timeout: float | None, reads: bool) -> DeliveryError | None:
        outcome = self._outcome
        outcome.connection.check_process()
        if not outcome.done:
            outcome.connection.check_may_await_records()
            await (outcome.wait_to_see(self._index, timeout) if reads else outcome.wait(timeout))
        if self._index not in outcome.errors:
            return None
        if reads:
            outcome.set_read(self._index, True)
        return record_error(outcome.errors[self._index])

    async def _await_result(self, timeout: float | None) -> Stored:
        # In `run`, an error in another handler or in a callback would not bring back the sender's input.
        reads = not self._sender or separate_caller.get() in (None, self._sender)
        if error := await self._await_error(timeout, reads):
            raise error
        return self._outcome.results[self._index]
