"""The loop of `transform`, which is that of `run` with one handler, and with transactions as its commits.

Results wait in memory, and a transaction is open only while it stores them. No handler or retry can therefore make it
time out.
"""

import functools
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ._connection import backoff
from ._error_table import BLAMES_RECORD
from ._dead_letters import dead_letter_headers
from ._formats import Format
from ._futures import SendFuture
from ._handling import Handling, log_dead_letter, refuse_future
from ._logging import log
from ._rebalances import Rebalances
from ._records import AnyRecord, describe
from ._runner import DEFAULT_WINDOW, Runner
from ._schedule import Attempt, Job
from ._transactions import Transaction, TransactionSession
from ._transform_output import OutputRecord, TransformOutput
from ._waiting import Deadline, call_program, caller
from .errors import DeliveryError, FencedError, VarveError

_BATCH_RECORDS = 500
_BATCH_BYTES = 8 << 20
_BATCH_SECONDS = 1.0

_Place = tuple[bytes, int, int]  # a topic's id, a partition and an offset


def _place(job: Job) -> _Place:
    return job.position[1].topic_id, job.record.partition, job.record.offset


class _Result(NamedTuple):
    """The output of a finished record. With a `failure`, that is its dead letter."""

    job: Job
    records: list[OutputRecord]
    failure: Exception | None = None


@dataclass(kw_only=True)
class TransformHandling(Handling):
    """The aborted transaction's input comes again, so the refusals of its output are kept for that replay."""

    key_format: Format[Any]
    value_format: Format[Any]
    results: dict[Job, _Result] = field(default_factory=dict)  # until the loop has collected them
    refused_outputs: dict[_Place, DeliveryError] = field(default_factory=dict)
    refused_dead_letters: dict[_Place, DeliveryError] = field(default_factory=dict)

    async def attempt(self, job: Job) -> Attempt:
        if self.refused_dead_letters and (refusal := self.refused_dead_letters.get(_place(job))):
            refusal.add_note(f"It concerns the dead letter of {describe(job.record)}.")
            raise refusal
        if self.refused_outputs and (refusal := self.refused_outputs.get(_place(job))):
            return await self._give_up(job, refusal)
        return await super().attempt(job)

    async def _call_handler(self, job: Job, record: AnyRecord) -> None:
        output = TransformOutput(self.key_format, self.value_format)
        try:
            refuse_future(await call_program("the handler", lambda each: self.handler(each, output), record))
        finally:
            records = output._close()
        self.results[job] = _Result(job, records)

    async def _store_dead_letter(self, job: Job, topic: str, error: Exception) -> Attempt:
        record = job.record
        headers = dead_letter_headers(record, self.member.options.group, error)
        letter = OutputRecord(topic, record.value, record.key, tuple(headers), None, None)
        self.member.note_dead_letter(job.backlog.partition, job.position)
        self.results[job] = _Result(job, [letter], error)
        return Attempt.PASSED

    def note_refusal(self, result: _Result, futures: list[SendFuture]) -> bool:
        """Returns whether the broker has refused one of these records for its own size or content."""
        for future in futures:
            if future.done() and (error := future.exception()) and error.reason in BLAMES_RECORD:
                (self.refused_dead_letters if result.failure else self.refused_outputs)[_place(result.job)] = error
                return True
        return False

    def note_committed(self, result: _Result) -> None:
        if result.failure and self.dead_letter_topic:
            self.refused_outputs.pop(_place(result.job), None)
            log_dead_letter(result.job.record, self.dead_letter_topic, result.failure)


@dataclass
class _Batch:
    """The results for the next transaction."""

    results: list[_Result] = field(default_factory=list)
    bytes: int = 0
    deadline: Deadline = field(default_factory=lambda: Deadline(None))

    def add(self, result: _Result) -> None:
        if not self.results:
            self.deadline = Deadline(_BATCH_SECONDS)
        self.results.append(result)
        self.bytes += result.job.size + sum(record.size() for record in result.records)

    def is_full(self, aborts: int) -> bool:
        """Each abort in a row halves the limits, because a slow link may be unable to store a full batch in time."""
        return (len(self.results) > (_BATCH_RECORDS - 1) >> aborts or self.bytes > _BATCH_BYTES >> aborts
                or not self.deadline.left())


class Transformer(Runner):
    """Every way out of a transaction but a confirmed commit rewinds the member, which drops all its records."""

    _handling: TransformHandling

    def __init__(self, handling: TransformHandling, rebalances: Rebalances, transactional_id: str) -> None:
        super().__init__(handling, rebalances, 1, DEFAULT_WINDOW, handling.member.progress_timeout)
        self._session = TransactionSession(self._member.connection, handling.buffer, transactional_id, None)
        self._batch = _Batch()
        self._aborts_in_a_row = 0

    async def run(self) -> None:
        with self._member.committing_only_in_transactions():
            await super().run()

    async def _dispatch(self) -> None:
        await self._prepare_session()
        await super()._dispatch()

    async def _prepare_session(self) -> None:
        """Ends an earlier transaction of this id, for whose offsets the group would wait. It outlasts any outage."""
        member = self._member
        while not member.stopped and not member.is_over():
            try:
                await self._session.prepare()
                return
            except VarveError as error:
                if not error.retryable:
                    raise
                log.warning("the %s waits for its transaction coordinator after %s", member.name, error)
            await self._pause()

    async def _pause(self) -> None:
        self._member.asked = True
        await self._member.changed.until(lambda: self._member.stopped, backoff(self._aborts_in_a_row))
        self._aborts_in_a_row += 1

    def _pass(self, job: Job) -> None:
        self._batch.add(self._handling.results.pop(job, _Result(job, [])))
        super()._pass(job)

    async def _commit_if_due(self) -> None:
        is_idle = not (self._schedule.running or self._next_job() or self._intake.next_chunk())
        is_due = is_idle or self._batch.is_full(self._aborts_in_a_row) or self._member.inbox.reassigned
        if is_due and not await self._commit():
            await self._pause()
            await self._prepare_session()

    async def _commit_at_end(self, timeout: float | None) -> None:
        """After an interruption, the batch may not match the positions. The next owner then repeats it."""
        try:
            if timeout is None and not self._interrupted and not self._member.is_over():
                await self._commit()
        finally:
            await self._rebalances.revoke_all()

    async def _commit(self) -> bool:
        """Returns False after a failure that a replay can cure."""
        member, batch, self._batch = self._member, self._batch, _Batch()
        commit = member.prepare_finished()
        # The results of a partition that was lost meanwhile have no offset, and its next owner repeats them.
        results = [each for each in batch.results if each.job.backlog.partition in commit.offsets]
        if not commit.offsets:
            return True
        sent: list[tuple[_Result, list[SendFuture]]] = []
        try:
            async with Transaction(self._session, None, functools.partial(member.add_to_transaction, commit)):
                for result in results:
                    sent.append((result, [self._session.buffer.append(*each, caller()) for each in result.records]))
        except BaseException as error:
            member.rewind()
            if not isinstance(error, VarveError) or isinstance(error, FencedError):
                raise
            refusals = [self._handling.note_refusal(result, futures) for result, futures in sent]
            if not error.retryable and not any(refusals):
                raise
            log.warning("the %s goes back to its committed offsets after %s", member.name, error)
            return False
        member.mark_committed(commit)
        self._aborts_in_a_row = 0
        for result in results:
            self._handling.note_committed(result)
        return True
