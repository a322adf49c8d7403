"""Collects a producer's records into batches, and runs the threads that send them."""

import collections
import threading
import time
from typing import Any

from . import _arguments
from ._children import this_process
from ._connection import Connection
from ._failures import FailedRecords, Failures
from ._formats import BYTES, Format
from ._futures import Outcome, SendFuture
from ._logging import is_log_thread, log
from ._records import Headers, encode_headers
from ._results import Results
from ._threads import calling_program, has_program_ended, holds, sending, start_background
from ._topic_writer import Batch, Identity, TopicWriter
from ._unknown_outcome import error_of_write
from ._unreported import Unreported
from ._waiting import Deadline, HandlerCall, SeparateCaller, Signal, block, caller
from ._wire import pb
from .errors import VarveError

_BATCH_BYTES = 4 << 20
_MAX_RECORD_BYTES = 32 << 20
_RECORD_FRAMING = 16  # about what a record needs in a request besides its key, value and headers
# The memory of Python's objects, which counts against the buffer besides the encoded records.
_BATCH_MEMORY = 2048
_RECORD_MEMORY = 220
_IDLE_SECONDS = 0.2
_BLOCKED_SECONDS = 0.1


def _refusal_error(cause: BaseException) -> VarveError:
    error = VarveError("INVALID_REQUEST" if isinstance(cause, Exception) else "CANCELLED",
                       f"send has raised {type(cause).__name__}: {cause}")
    error.__cause__ = cause
    return error


class _TopicQueue:
    def __init__(self, writer: TopicWriter) -> None:
        self.writer = writer
        self.batches: collections.deque[Batch] = collections.deque()
        self.added = Signal()
        self.thread: threading.Thread | None = None

    def current_thread(self) -> threading.Thread | None:
        return self.thread


class SendBuffer:
    """A batch grows while the previous one is in flight, so there is no delay to tune. It is thread-safe.

    A topic has a thread while it has records. That thread is no daemon, so a program that ends without closing its
    producer still sends them. What daemon threads send after that end goes out on a daemon thread.
    """

    def __init__(self, connection: Connection, key_format: Format[Any], value_format: Format[Any], limit: int,
                 delivery_timeout: float, results: Results | None) -> None:
        """Without `results`, no commit and no call of a handler depends on the records."""
        self._results = results
        self.holds_commits = results is not None
        self.is_transactional = False
        self._connection = connection
        self._encode_key, self._encode_value = key_format.encode, value_format.encode
        # Keys and values of these types need no encoding.
        self._encoded_key_type = bytes if key_format is BYTES else None
        self._encoded_value_type = bytes if value_format is BYTES else None
        self._delivery_timeout = delivery_timeout
        self._finished = Signal()
        self._lock = connection.lock  # It guards the fields below, the queues, and the batches that have not started.
        self._queues: dict[str, _TopicQueue] = {}
        self._pending: set[Batch] = set()
        self._unreported = Unreported()
        self._transaction: Identity | None = None
        self._refusal = ""
        self.free = limit
        self.outlives_program = True  # Otherwise its owner waits for the records that matter.

    def accept(self, transaction: Identity) -> None:
        with self._lock:
            self._transaction, self._refusal = transaction, ""

    def refuse(self, why: str) -> None:
        """Makes `append` raise."""
        with self._lock:
            self._refusal = why

    def fail_transaction(self, topic: object, cause: BaseException) -> None:
        """Keeps the open transaction, if there is one, from committing without a record that `send` has refused."""
        if self._connection.forked:
            return
        with self._lock:
            if self._transaction and not self._refusal:
                self._transaction.failures.add(str(topic), _refusal_error(cause))

    def fail_refused(self, topic: object, cause: Exception, sender: object) -> Outcome:
        """Counts a record that `append` has refused as failed, until the program reads index 0 of the outcome."""
        outcome = Outcome(str(topic), self._connection, lambda: None)
        outcome.errors, outcome.done = {0: _refusal_error(cause)}, True
        with self._lock:
            failed = self._unreported.add(outcome, {0: sender})
            if isinstance(sender, HandlerCall):
                sender.buffers |= {self}
            if self._results and not (self._transaction and not self._refusal):
                self._results.note(failed)
        return outcome

    def fail_commits(self, topic: str, error: VarveError) -> None:
        """Counts a record that no future stands for as failed."""
        if self._results:
            self._results.note({None: FailedRecords(topic, {0: error}, set(), Failures())})

    async def wait_for_space(self) -> None:
        """Lets a record exceed the limit if the sending thread may be waiting for the caller."""
        self._connection.check_process()
        if sending or holds(self._lock):
            return
        while not await self._finished.until(lambda: self.free > 0, _BLOCKED_SECONDS):
            if calling_program.on_any_thread():  # A callback may need a lock of the caller, such as a log handler's.
                return

    def append(self, topic: str, value: Any, key: Any, headers: Headers | None, partition: int | None,
               timestamp_ms: int | None, sender: object) -> SendFuture:
        """Runs for every record, so it leaves the hash and the wire format to the topic's thread."""
        if self._connection.forked:
            self._connection.check_process()
        size, encoded_headers = _RECORD_FRAMING, b""
        if key is not None:
            if type(key) is not self._encoded_key_type:
                key = self._encode_key(key)
            size += len(key)
        if value is not None:
            if type(value) is not self._encoded_value_type:
                value = self._encode_value(value)
            size += len(value)
        if partition is not None:
            _arguments.integer("partition", partition)
        if timestamp_ms is None:
            timestamp_ms = time.time_ns() // 1_000_000
        else:
            _arguments.integer("timestamp_ms", timestamp_ms, -1, _arguments.INT64_MAX)
        if headers:
            encoded_headers = pb.PlainRecord(headers=encode_headers(headers)).SerializeToString()
            size += len(encoded_headers)
        if size > _MAX_RECORD_BYTES:
            raise ValueError(f"a record can have at most 32 MiB, but this one has {size} bytes")
        entry = (key, value, timestamp_ms, encoded_headers, size, partition, sender_id := id(sender))
        with self._lock:
            if self._refusal:
                raise RuntimeError(self._refusal)
            queue, exceeds = self._queues.get(topic), self.free <= 0
            if not (queue and queue.batches and (batch := queue.batches[-1]).size + size <= _BATCH_BYTES
                    and len(batch.entries) < queue.writer.batch_records):
                batch = self._new_batch(topic)
            if isinstance(sender, HandlerCall):
                if self not in sender.buffers:
                    sender.buffers |= {self}
                sender.exceeded_buffer |= exceeds
            batch.senders[sender_id] = sender
            batch.size += size
            batch.memory += size + _RECORD_MEMORY
            self.free -= size + _RECORD_MEMORY
            entries = batch.entries
            index = len(entries)
            entries.append(entry)
            while entries[index] is not entry:  # A signal handler has sent a record in between.
                index += 1
            return SendFuture(batch.outcome, index, sender if isinstance(sender, SeparateCaller) else None)

    def _new_batch(self, topic: str) -> Batch:
        queue = self._queues.get(topic)
        if queue is None:
            queue = self._queues[topic] = _TopicQueue(TopicWriter(self._connection, _arguments.name("topic", topic)))
        if self in this_process.buffers:
            this_process.note_sending()
        outcome = Outcome(topic, self._connection, queue.current_thread)
        batch = Batch(outcome, self._transaction, Deadline(self._delivery_timeout))
        batch.late = has_program_ended()
        batch.daemon = not self.outlives_program or (batch.late and threading.current_thread().daemon)
        if not queue.thread or not queue.thread.is_alive():
            self._start_thread(queue, batch)
        self.free -= _BATCH_MEMORY
        self._pending.add(batch)
        queue.batches.append(batch)
        queue.added.notify()
        return batch

    def _start_thread(self, queue: _TopicQueue, first: Batch) -> None:
        def run() -> None:
            with sending.set_to(True):
                self._run(queue)

        queue.thread = start_background(f"producer of topic {first.outcome.topic!r}", run, first.daemon)

    def _run(self, queue: _TopicQueue) -> None:
        while True:
            block(queue.added.until(lambda: queue.batches, _IDLE_SECONDS))
            with self._lock:
                if queue.thread is not threading.current_thread():  # Ctrl-C interrupted its start.
                    return
                if not queue.batches:
                    queue.thread = None
                    return
                if queue.batches[0].daemon != threading.current_thread().daemon:
                    self._start_thread(queue, queue.batches[0])
                    return
                batch = queue.batches.popleft()
                batch.started = True
            try:
                block(queue.writer.write(batch))
            except Exception as error:
                self._fail(batch, VarveError("INTERNAL", f"sending has failed: {error!r}", outcome="UNKNOWN"))
            else:
                self._finish(batch, batch.errors)

    def _fail(self, batch: Batch, error: VarveError) -> None:
        self._finish(batch, dict.fromkeys(range(len(batch.entries)), error_of_write(error)))

    def _finish(self, batch: Batch, errors: dict[int, VarveError]) -> None:
        outcome, results = batch.outcome, None if batch.transaction else self._results
        with self._lock:
            if outcome.done:
                return
            if batch.transaction:
                for error in errors.values():
                    batch.transaction.failures.add(outcome.topic, error)
            outcome.errors = errors
            senders = {index: batch.sender_of(index) for index in errors}
            failed = self._unreported.add(outcome, senders)
            if results and any(outcome.awaited[index] for index in errors):
                results.hold_back()
            outcome.done = True
        try:
            if errors:
                this_process.note_failure()
            # The failure of a log message is not logged, because that message would fail too.
            if not batch.transaction and not all(map(is_log_thread, senders.values())):
                log.error("%d of the records for topic %r failed: %s", len(errors), outcome.topic, errors[min(errors)])
            outcome.announce()
        finally:
            with self._lock:
                if results and any(each.has_unread() for each in failed.values()):
                    results.note(failed)
                self._pending.remove(batch)
                self.free += batch.memory + _BATCH_MEMORY
            self._finished.notify()

    async def drain(self, timeout: float | None, only_late: bool = False) -> bool:
        """Returns whether the records that are pending now have got their outcomes in time.

        `only_late` selects those that were sent after the main thread's end, but not by a daemon thread.
        """
        self._connection.check_may_await_records()
        with self._lock:
            awaited = [each for each in self._pending if not only_late or (each.late and not each.daemon)]
        deadline = Deadline(timeout)
        while awaited and await awaited[-1].outcome.await_sending(
                self._finished, lambda: awaited[-1] not in self._pending, deadline.left()):
            awaited.pop()
        return not awaited

    def count_pending(self) -> int:
        with self._lock:
            return sum(len(each.entries) for each in self._pending if not each.outcome.done)

    def is_settled(self) -> bool:
        """Returns whether closing would have nothing to wait for and nothing to raise."""
        with self._lock:
            return not self._pending and self._unreported.is_empty()

    def abandon(self, reason: str, message: str) -> None:
        """Fails all pending records."""
        with self._lock:
            batches = list(self._pending)
            for queue in self._queues.values():
                queue.batches.clear()
        for batch in batches:
            self._fail(batch, VarveError(reason, message, outcome="UNKNOWN" if batch.started else "NOT_APPLIED"))

    def forget_failures(self) -> None:
        with self._lock:
            self._unreported = Unreported()

    def raise_unseen_failures(self, closing: bool = False) -> None:
        with self._lock:
            self._unreported.raise_to(caller(), closing)


async def finish_sends(own: Connection) -> None:
    """Follows a handler, and raises if a record that it has given to another client fails. No commit watches those."""
    call = caller()
    assert isinstance(call, HandlerCall)
    call.returned = True
    if call.refusal:
        raise call.refusal
    for buffer in call.buffers:
        if call.exceeded_buffer:
            await buffer.wait_for_space()
        if buffer.holds_commits and buffer._connection is not own:
            await buffer.drain(None)
            with buffer._lock:
                buffer._unreported.raise_own(call)
