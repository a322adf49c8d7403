"""What `run_batches` does with one batch."""

import time

from ._handling import Handling, is_lost_output, refuse_future
from ._logging import log
from ._outage import is_reported_outage
from ._outputs import InputCall
from ._records import AnyRecord, describe
from ._schedule import Attempt, Job
from ._send_buffer import finish_sends
from ._waiting import CutoffError, Deadline, UnawaitedError, call_program, caller, cutting_off_when
from .errors import DecodeError, DeliveryError, PermanentError


class BatchHandling(Handling):
    """Only a record that fails alone uses up attempts. A larger batch that fails is split, except in an outage."""

    async def attempt(self, job: Job) -> Attempt:
        """Sets the `attempt` of each job of the batch."""
        batch = sorted([job, *job.followers], key=lambda each: each.number)
        try:
            records = [self.decode(each.record) if self.decode else each.record for each in batch]
        except DecodeError as error:
            result = self._split(batch, 0) if job.followers else await self._pass_unreadable(job, error)
        else:
            result = await self._attempt_batch(job, batch, records)
        for each in batch:
            each.attempt = result
        return result

    async def _attempt_batch(self, job: Job, batch: list[Job], records: list[AnyRecord]) -> Attempt:
        if job.most:
            self.member.counters.add("retries")
        job.began, call = time.monotonic(), self.rule.begin()
        try:
            refuse_future(await call_program("the handler", self.handler, records))
            await finish_sends(self.member.connection)
        except UnawaitedError:
            raise
        except Exception as error:
            self.member.counters.add("failures")
            if len(batch) > 1 and not is_reported_outage(error, self.outage):
                return self._fail_batch(batch, error)
            result = await self._fail(job, error)
            for each in batch:
                each.due, each.due_after_outage = job.due, job.due_after_outage
            return result
        for each in batch:
            self._succeed(each, call)
        job.began = None  # An outage does not count against progress_timeout.
        try:
            failure = await self._await_outputs()
        except CutoffError:
            return Attempt.ABANDONED
        if not failure:
            return Attempt.HANDLED
        if len(batch) == 1:
            return await self.give_up_for_output(job, failure)
        if is_lost_output(failure):
            failure.add_note(f"It concerns {_describe(batch)}, which the group will get again.")
            raise failure
        self.member.counters.add("failures")
        return self._split(batch, 0)

    async def _await_outputs(self) -> DeliveryError | None:
        """The batch holds its keys meanwhile, so that it can be split if the brokers refuse an output."""
        with cutting_off_when(lambda: self.stop_timer.ends_sends() or self.member.is_over()):
            await self.member.results.drain(Deadline(None))
        call = caller()
        assert isinstance(call, InputCall)
        return self.outputs.take(call)

    def _fail_batch(self, batch: list[Job], error: Exception) -> Attempt:
        permanent = isinstance(error, PermanentError)
        log.warning("%s has failed, and will be retried in halves", _describe(batch), exc_info=error)
        if self.member.stopped and not permanent:
            return Attempt.ABANDONED
        return self._split(batch, 0 if permanent else self.backoff)

    def _split(self, batch: list[Job], pause: float) -> Attempt:
        due = time.monotonic() + pause
        for each in batch:
            each.due = due
        return Attempt.SPLIT


def _describe(batch: list[Job]) -> str:
    return f"the batch of {len(batch)} records that begins with {describe(batch[0].record)}"
