"""The producer."""

import asyncio
import inspect
import sys
import threading
from collections.abc import Callable, Coroutine
from typing import Any, Generic, NoReturn, Self, TypeVar

from ._closing import Closable
from ._connection import Connection
from ._consumer import Consumer
from ._formats import K, V
from ._futures import Outcome, SendFuture
from ._records import Headers
from ._send_buffer import SendBuffer
from ._transactions import Transaction, TransactionSession
from ._waiting import Deadline, Turns, current_separate_caller

Function = TypeVar("Function", bound=Callable[..., Coroutine[Any, Any, Any]])


def _as_coroutine_function(function: Function) -> Function:
    """Lets a program's tests await what unittest.mock makes of a plain function that returns a coroutine."""
    if sys.version_info >= (3, 12):
        inspect.markcoroutinefunction(function)
    else:
        vars(function)["_is_coroutine"] = vars(asyncio.coroutines)["_is_coroutine"]
    return function


def _current_task() -> "asyncio.Task[Any] | None":
    try:
        return asyncio.current_task()
    except RuntimeError:  # The program passes the call to the event loop of another thread, or has yet to start one.
        return None


async def _raise_refusal(error: Exception, outcome: Outcome, sender: "asyncio.Task[Any] | None") -> NoReturn:
    """A task that was made from the call may keep the exception to itself, so only the sender's await reads it."""
    if _current_task() is sender:
        outcome.set_read(0, True)
    raise error


class Producer(Closable, Generic[K, V]):
    """Stores each record once, and those of a partition in the order of the calls. Threads and tasks may share it.

    It sends at once, and collects the next batch while one is in flight. It registers again if the brokers have
    forgotten it or its transactional id while it was idle. If a recreated topic lacks the chosen partition, it places
    those records again, after the rest of their batch. It notices a new number of partitions within 10 s, and places
    keys by the old one until then.

    A future's callback and the token function hold up sending. `send` then exceeds a full buffer by ten records a
    second. Without a timeout, `flush`, `close` and a future's `result` raise RuntimeError once such a function has run
    for 30 s, but the standard library's `wait` and `as_completed` keep waiting.
    """

    def __init__(self, connection: Connection, buffer: SendBuffer, session: TransactionSession | None,
                 on_close: Callable[[Closable], None]) -> None:
        self._connection = connection
        self._buffer = buffer
        self._session = session
        self._on_close = on_close
        self._turns = Turns()

    async def __aenter__(self) -> Self:
        if self._session:  # Consumers wait for the offsets of an earlier instance's transaction, which this aborts.
            await self._session.identity()
        return self

    @_as_coroutine_function
    def send(self, topic: str, value: V | None, *, key: K | None = None, headers: Headers | None = None,
             partition: int | None = None, timestamp_ms: int | None = None) -> Coroutine[Any, Any, SendFuture]:
        """Buffers a record at the call. Awaiting the call waits while the buffer is full. None is a tombstone.

        A cancellation ends only that wait, and the record is still sent. A refusal, such as a TypeError, is raised at
        the await. It counts as a failed record unless the task that has called `send` awaits the call itself.
        """
        buffer, task = self._buffer, _current_task()
        sender = current_separate_caller() or task or threading.current_thread()
        try:
            is_full = buffer.free <= 0
            return self._take_turn(buffer.append(topic, value, key, headers, partition, timestamp_ms, sender), is_full)
        except BaseException as error:
            buffer.fail_transaction(topic, error)
            if not isinstance(error, Exception) or self._connection.forked:  # A forked child must take no lock.
                raise
            return _raise_refusal(error, buffer.fail_refused(topic, error, sender), task)

    async def _take_turn(self, future: SendFuture, is_full: bool) -> SendFuture:
        await self._turns.share()
        if is_full:
            await self._buffer.wait_for_space()
        return future

    async def flush(self, timeout: float | None = None) -> None:
        """Waits for the records sent so far. Raises DeliveryError for failures that no future has reported.

        A failure is raised to the first thread or task that flushes, and also to the one that sent the record.
        In a handler of `run`, it leaves out the failures of records that other calls of a handler have sent.
        Prefer `timeout` to `asyncio.wait_for`, which in Python 3.11 flushes in another task, so that a failure is
        raised to the sender again.
        """
        self._connection.check_process()
        if not await self._buffer.drain(timeout):
            raise TimeoutError(f"records are still pending after {timeout} s")
        self._buffer.raise_unseen_failures()

    def transaction(self, consumer: Consumer[Any, Any] | None = None) -> Transaction:
        """Returns a block that commits its records at its end, and aborts on an exception or a failed record.

        A `send` that raises fails the transaction, also if the block catches the exception. The commit includes the
        offsets of `consumer`, and requires `consumer.finish` for every record that it has returned. An abort rewinds
        the consumer, so poll it again.
        """
        if not self._session:
            raise RuntimeError("a transaction needs a producer with a transactional_id")
        if consumer is not None and not isinstance(consumer, Consumer):
            raise TypeError(f"consumer must be a Consumer, not {type(consumer).__name__}")
        if consumer and consumer._member.auto_commit:
            raise ValueError("a transaction needs a consumer without auto_commit=True")
        return Transaction(self._session, consumer)

    async def close(self, timeout: float | None = None) -> None:
        """Flushes. Records that are still pending after the timeout fail."""
        if self._connection.forked:
            return
        self._connection.check_may_await_records()
        deadline = Deadline(timeout)
        if self._session:
            self._session.closed = True
        try:
            await self._buffer.drain(deadline.left())  # Callbacks may still send meanwhile.
            self._buffer.refuse("the producer is closed")
            await self._buffer.drain(deadline.left())
        finally:
            self._buffer.refuse("the producer is closed")
            self._buffer.abandon("CANCELLED", "the producer was closed before the record was acknowledged")
            self._on_close(self)
        self._buffer.raise_unseen_failures(closing=True)
