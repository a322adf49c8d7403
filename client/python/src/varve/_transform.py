"""The loop of `transform`, which is that of `run` with one handler, and with transactions as its commits.

Results wait in memory, and a transaction is open only while it stores them. No handler or retry can therefore make it
time out.
"""

import contextlib
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ._connection import backoff
from ._dead_letters import dead_letter_headers
from ._error_table import BLAMES_RECORD
from ._formats import Format
from ._futures import SendFuture
from ._handling import Handling, log_dead_letter
from ._logging import log
from ._rebalances import Rebalances
from ._records import AnyRecord, TopicPartition, describe
from ._runner import DEFAULT_WINDOW, Runner
from ._schedule import Attempt, Job
from ._send_buffer import finish_sends
from ._state_follower import StateConflictError
from ._transactions import Transaction, TransactionSession
from ._transform_output import OutputRecord, StateOfCall, TransformOutput, refuse_result
from ._transform_state import TransformState, has_state_key
from ._unknown_outcome import error_of_abort, error_of_write
from ._waiting import (CutoffError, Deadline, HandlerCall, UnawaitedError, as_handler_call, call_program, caller,
                       cutting_off_when)
from .errors import DeliveryError, FencedError, PermanentError, UnavailableError, VarveError

# More records would save little, because so many take the interpreter far longer than a commit does.
_BATCH_RECORDS = 5000
_BATCH_BYTES = 8 << 20
_BATCH_SECONDS = 1.0
_CHECK_SECONDS = 0.25
_STATE_PAUSE_SECONDS = 0.1
_PARTITIONS_IN_MESSAGE = 8
DEFAULT_STATE_CACHE_BYTES = 64 << 20

RewindCallback = Callable[[dict[TopicPartition, int]], object]
_Place = tuple[bytes, int, int]  # a topic's id, a partition and an offset


def _place(job: Job) -> _Place:
    return job.position[1].topic_id, job.record.partition, job.position[0]


class _Result(NamedTuple):
    """The output of a finished record. With a `failure`, that is its dead letter."""

    job: Job
    records: list[OutputRecord]
    size: int = 0
    failure: Exception | None = None
    seconds: float = 0  # that its handler took
    state: tuple[bytes | None] | None = None  # the new value of its key


def _stored_in(topic: str, sent: list[tuple[_Result, SendFuture]]) -> dict[int, list[range]]:
    """Returns the offsets of the records that each partition of this topic has stored."""
    stored: dict[int, list[range]] = {}
    for outcome in {future._outcome for _, future in sent}:
        for indexes, partition, first in outcome.stored if outcome.topic == topic else ():
            if first >= 0:
                stored.setdefault(partition, []).append(range(first, first + len(indexes)))
    return stored


def _without_state_topic() -> Exception:
    return UnawaitedError("the handler uses its state, which requires the option state_topic")


def _without_state_key() -> Exception:
    return PermanentError("the record has no state, because it has no key or one of more than 32 KiB")


@dataclass(kw_only=True)
class TransformHandling(Handling):
    """The aborted transaction's input comes again, so the refusals of its output are kept for that replay."""

    key_format: Format[Any]
    value_format: Format[Any]
    state: TransformState | None
    state_format: Format[Any]
    results: dict[Job, _Result] = field(default_factory=dict)  # until the loop has collected them
    refused_outputs: dict[_Place, DeliveryError] = field(default_factory=dict)
    refused_dead_letters: dict[_Place, DeliveryError] = field(default_factory=dict)
    last_state: StateOfCall | None = None  # of the handler's latest call

    async def attempt(self, job: Job) -> Attempt:
        if self.refused_dead_letters and (refusal := self.refused_dead_letters.get(_place(job))):
            refusal.add_note(f"It concerns the dead letter of {describe(job.record)}.")
            raise refusal
        if self.refused_outputs and (refusal := self.refused_outputs.get(_place(job))):
            return await self._give_up(job, refusal)
        if self.state and has_state_key(job.record) and not self.state.has(job.record.key):
            try:
                await self.state.fetch(job)
            except VarveError as error:
                if not error.retryable:
                    raise
                log.info("the %s waits for its state: %s", self.member.name, error)
                return self._postpone(job)
        return await super().attempt(job)

    def _postpone(self, job: Job) -> Attempt:
        job.due = job.due_after_outage = time.monotonic() + _STATE_PAUSE_SECONDS
        return Attempt.ABANDONED if self.member.stopped else Attempt.RETRY

    async def _fail(self, job: Job, error: Exception) -> Attempt:
        """A failure that may be due to an outdated value uses up no attempt."""
        if self.state and self.last_state and self.last_state.used and not await self.state.is_current(job.record.key):
            log.info("%s has failed on a state that may be outdated, and will come again", describe(job.record))
            return self._postpone(job)
        return await super()._fail(job, error)

    def _state_of(self, record: AnyRecord) -> StateOfCall | Callable[[], Exception]:
        if not self.state:
            return _without_state_topic
        if not has_state_key(record):
            return _without_state_key
        return StateOfCall(self.state.values[record.key], self.state_format)

    async def _call_handler(self, job: Job, record: AnyRecord) -> None:
        state = self._state_of(job.record)
        self.last_state = kept = state if isinstance(state, StateOfCall) else None
        output, began = TransformOutput(self.key_format, self.value_format, state), time.monotonic()
        try:
            # Unlike in `run`, the failure of a record that the handler gives to a producer fails the next commit.
            with as_handler_call(HandlerCall(self.member.results)):
                refuse_result(await call_program("the handler", lambda each: self.handler(each, output), record))
                await finish_sends(self.member.connection)
        finally:
            output._close()
        records, size = output._take()
        change = kept.change if kept else None
        if kept and kept.used and self.state:
            self.state.used.add(job.record.key)
        if change and self.state:
            self.state.put(job.record.key, change[0])
            size += len(change[0] or b"")
        self.results[job] = _Result(job, records, size, None, time.monotonic() - began, change)

    async def _store_dead_letter(self, job: Job, topic: str, error: Exception) -> Attempt:
        record = job.record
        headers = dead_letter_headers(record, self.member.options.group, error)
        letter = OutputRecord(topic, record.value, record.key, tuple(headers), None, None)
        self.member.note_dead_letter(job.backlog.partition, job.position)
        self.results[job] = _Result(job, [letter], letter.size(), error)
        return Attempt.PASSED

    def note_refusal(self, result: _Result, error: DeliveryError) -> None:
        (self.refused_dead_letters if result.failure else self.refused_outputs)[_place(result.job)] = error

    def note_committed(self, result: _Result) -> None:
        if result.failure and self.dead_letter_topic:
            self.refused_outputs.pop(_place(result.job), None)
            self.member.counters.add("dead_letters")
            log_dead_letter(result.job.record, self.dead_letter_topic, result.failure)


@dataclass
class _Batch:
    """The results for the next transaction."""

    results: list[_Result] = field(default_factory=list)
    bytes: int = 0
    deadline: Deadline = field(default_factory=lambda: Deadline(None))

    def add(self, result: _Result) -> None:
        if not self.results:
            self.deadline = Deadline(max(_BATCH_SECONDS - result.seconds, 0))
        self.results.append(result)
        self.bytes += result.job.size + result.size

    def is_full(self, limit: int) -> bool:
        return len(self.results) >= limit or self.bytes >= _BATCH_BYTES or not self.deadline.left()

    def outputs(self, state: TransformState | None) -> Iterator[tuple[_Result, OutputRecord]]:
        """Only the last change of each key is written."""
        yield from ((result, record) for result in self.results for record in result.records)
        if state:
            last = {result.job.record.key: (result, result.state[0]) for result in self.results if result.state}
            for key, (result, value) in last.items():
                yield result, OutputRecord(state.topic, value, key, (), state.partition_of(key), None)

    def first_offsets(self) -> dict[TopicPartition, int]:
        first = {result.job.record[:2]: result.job.record.offset for result in reversed(self.results)}
        return {TopicPartition(*key): offset for key, offset in sorted(first.items())}


class _Session(TransactionSession):
    """It knows how its last transaction has ended, also if the reply to the commit was lost."""

    committed = False

    def is_unresolved(self) -> bool:
        return self._unfinished

    async def end(self, commit: bool, timeout: float | None = None) -> None:
        await super().end(commit, timeout)
        self.committed = commit


class Transformer(Runner):
    """Every way out of a transaction but a confirmed commit rewinds the member, which drops all its records.

    The program's callbacks run only while no handler does and no result waits, so that they can restore its state.
    """

    _handling: TransformHandling

    def __init__(self, handling: TransformHandling, rebalances: Rebalances, transactional_id: str,
                 stop_timeout: float, on_rewind: RewindCallback | None) -> None:
        super().__init__(handling, rebalances, 1, DEFAULT_WINDOW, handling.member.progress_timeout)
        # An output commits with its input's position, which cannot pass an unfinished record.
        self._schedule.letters_may_overtake = False
        self._session = _Session(self._member.connection, handling.buffer, transactional_id, None)
        self._on_rewind = on_rewind
        self._seconds_to_stop = stop_timeout
        self._end_of_stop: Deadline | None = None
        self._batch = _Batch()
        # It falls after an abort, so that frequent aborts repeat little work, and doubles after commits.
        self._batch_limit = _BATCH_RECORDS
        self._failures_in_a_row = 0
        self._last_abort: VarveError | None = None  # its cause, until a transaction commits

    async def run(self) -> None:
        with self._member.committing_only_in_transactions():
            await super().run()
        if cause := self._last_abort:
            if cause.reason == "OUTCOME_UNKNOWN" and self._session.is_unresolved():
                raise cause
            raise error_of_abort(cause, "the last transaction was aborted, so the group gets its records again",
                                 cause.retryable) from cause

    async def _dispatch(self) -> None:
        with contextlib.suppress(CutoffError), cutting_off_when(lambda: self._member.stopped):
            await self._prepare_session()
        await super()._dispatch()

    async def _prepare_session(self) -> None:
        """Ends an earlier transaction of this id, for whose offsets the group would wait. It outlasts any outage."""
        member = self._member
        while not member.is_over():
            try:
                await self._session.prepare()
                if self._handling.state:
                    await self._handling.state.open()
                return
            except VarveError as error:
                if not error.retryable:
                    raise
                log.warning("the %s waits for its transaction coordinator after %s", member.name, error)
            await self._pause()

    async def _pause(self) -> None:
        self._member.asked = True
        await self._member.changed.until(self._member.is_over, backoff(self._failures_in_a_row))
        self._failures_in_a_row += 1

    def _is_stop_overdue(self) -> bool:
        """The time starts at the first wait for a broker, so a slow handler does not use it up."""
        if not self._end_of_stop and (self._member.stopped or self._handling.ending):
            self._end_of_stop = Deadline(self._seconds_to_stop)
        return bool(self._end_of_stop and not self._end_of_stop.left())

    @contextlib.contextmanager
    def _within_stop_timeout(self) -> Iterator[None]:
        try:
            with cutting_off_when(self._is_stop_overdue):
                yield
        except CutoffError:
            raise error_of_write(UnavailableError(
                "DEADLINE_EXCEEDED", "the brokers have not confirmed the last transaction within stop_timeout; unless "
                "it has committed, the group gets its records again", outcome="UNKNOWN", retryable=True)) from None

    def _pass(self, job: Job) -> None:
        self._batch.add(self._handling.results.pop(job, _Result(job, [])))
        super()._pass(job)

    async def _commit_if_due(self) -> None:
        member = self._member
        if not self._schedule.running and (
                self._batch.is_full(self._batch_limit) or member.inbox.reassigned
                or member.changes != self._seen_changes or not (self._next_job() or self._intake.next_chunk())):
            await self._store_batch()

    async def _follow_member(self) -> None:
        if self._schedule.running:
            await self._member.changed.until(lambda: self._ended, _CHECK_SECONDS)
        elif not self._batch.results:
            await super()._follow_member()
            if self._handling.state:
                self._handling.state.follow(self._rebalances.known)

    async def _commit_at_end(self, timeout: float | None) -> None:
        """After an interruption, the batch may not match the positions. The next owner then repeats it."""
        try:
            if timeout is None and not self._interrupted and not self._member.is_over():
                await self._store_batch()
        finally:
            await self._rebalances.revoke_all()

    async def _store_batch(self) -> None:
        batch, self._batch = self._batch, _Batch()
        self._session.committed = False
        with self._within_stop_timeout():
            if cause := await self._commit(batch):
                self._last_abort = cause
                if self._handling.state:
                    self._handling.state.clear()
                log.warning("the %s goes back to its committed offsets after %s", self._member.name, cause)
                if isinstance(cause, StateConflictError):  # The brokers are working, so a longer pause would not help.
                    self._failures_in_a_row = 0
                await self._pause()
                await self._prepare_session()
        if self._session.committed:
            self._last_abort = None
            self._member.counters.add("commits")
            self._failures_in_a_row = 0
            if len(batch.results) >= self._batch_limit:
                self._batch_limit = min(2 * self._batch_limit, _BATCH_RECORDS)
            for result in batch.results:
                self._handling.note_committed(result)
        elif cause and not self._member.is_over():
            self._member.counters.add("aborts")
            self._batch_limit = (len(batch.results) + 1) // 2 or self._batch_limit
            if any(result.job.attempt is Attempt.HANDLED for result in batch.results):
                await self._report_rewind(batch.first_offsets(), cause)

    async def _commit(self, batch: _Batch) -> VarveError | None:
        """Returns the cause of a rewind, if a replay can cure it."""
        member = self._member
        commit = member.prepare_finished()
        if lost := (partitions := {each.job.backlog.partition for each in batch.results}) - commit.offsets.keys():
            if lost != partitions:  # The other results may depend on those that are dropped.
                member.rewind()
            return VarveError("PARTITION_NOT_HELD", "the member has lost partitions whose records it had handled")
        if not commit.offsets:
            return None
        sent: list[tuple[_Result, SendFuture]] = []
        append, sender = self._session.buffer.append, caller()

        async def check_and_add_offsets(transaction: dict[str, Any]) -> None:
            if state := self._handling.state:
                changes = len({result.job.record.key for result in batch.results if result.state})
                await state.check_before_commit(_stored_in(state.topic, sent), changes)
            await member.add_to_transaction(commit, transaction)

        try:
            async with Transaction(self._session, None, check_and_add_offsets):
                sent += [(result, append(*each, sender)) for result, each in batch.outputs(self._handling.state)]
        except BaseException as error:
            member.rewind()
            if not isinstance(error, VarveError) or isinstance(error, FencedError):
                raise
            if isinstance(error.__cause__, StateConflictError):
                return error.__cause__
            if not self._note_refusals(sent, error) and not error.retryable:
                raise
            return error
        member.mark_committed(commit)
        return None

    def _note_refusals(self, sent: list[tuple[_Result, SendFuture]], cause: VarveError) -> bool:
        """Returns whether an input is to blame. Otherwise it names the first input whose output has met the cause."""
        failed = [(result, error) for result, future in sent if future.done() and (error := future.exception())]
        blamed = [(result, error) for result, error in failed if error.reason in BLAMES_RECORD]
        for result, error in blamed:
            self._handling.note_refusal(result, error)
        if not blamed and (first := next((result for result, error in failed if error.reason == cause.reason), None)):
            cause.add_note(f"It concerns an output of {describe(first.job.record)}, which the group will get again.")
        return bool(blamed)

    async def _report_rewind(self, offsets: dict[TopicPartition, int], cause: VarveError) -> None:
        if self._on_rewind:
            await call_program("on_rewind", self._on_rewind, offsets)
            return
        if self._handling.state:
            return
        places = [f"offset {offset} of partition {key.partition} of topic {key.topic!r}"
                  for key, offset in offsets.items()]
        more = len(places) - _PARTITIONS_IN_MESSAGE
        log.error("the %s rewinds to %s%s, so its handler gets records again; keep state in a state_topic, or "
                  "set on_rewind to restore state that the handler keeps in memory. The cause is %s", self._member.name,
                  ", ".join(places[:_PARTITIONS_IN_MESSAGE]), f" and {more} more" if more > 0 else "", cause)
