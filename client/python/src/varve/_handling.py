"""What `run` does with one record: an attempt, the verdict on its failure, and the dead-letter topic."""

import asyncio
import concurrent.futures
import contextlib
import random
import re
import threading
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from . import _arguments
from ._dead_letters import dead_letter_headers
from ._error_table import BLAMES_RECORD
from ._failures import is_of_other_senders
from ._formats import BYTES
from ._futures import SendFuture
from ._logging import log
from ._member import Member
from ._outage import (LONGEST_BACKOFF, History, OutageErrors, OutageRule, Verdict, check_outage_errors,
                      is_reported_outage, log_end_of_outage, log_outage)
from ._outputs import FailedOutputs
from ._records import AnyRecord, TopicPartition, describe
from ._schedule import Attempt, Job
from ._send_buffer import SendBuffer, finish_sends
from ._stop_timer import StopTimer
from ._unreadable import Unreadables
from ._waiting import CutoffError, UnawaitedError, call_program, caller, cutting_off_when
from .errors import DecodeError, DeliveryError, PermanentError, VarveError


def refuse_future(result: object) -> None:
    """A commit waits for sent records, but for no other work that the handler has passed on."""
    if isinstance(result, asyncio.Future | concurrent.futures.Future) and not isinstance(result, SendFuture):
        raise UnawaitedError("the handler has returned a future, whose work may be unfinished; "
                             "return its result, and use `concurrency` to handle several records at once")


def _matches(pattern: str, topic: str) -> bool:
    """Leaves the syntax that only RE2 has to the check of the assignment."""
    with contextlib.suppress(re.error):
        return "[:" not in pattern and re.fullmatch(pattern, topic) is not None
    return False


def _own_dead_letters(topic: str) -> ValueError:
    return ValueError(f"the consumer reads its own dead-letter topic {topic!r}")


async def check_dead_letter_topic(member: Member, topic: str | None) -> None:
    """Checks the topic at once, because the first failure may be months away."""
    if topic is not None:
        subscription = member.options.subscription
        if _arguments.name("dead_letter_topic", topic) in subscription.topics or _matches(subscription.pattern, topic):
            raise _own_dead_letters(topic)
        with contextlib.suppress(CutoffError), cutting_off_when(lambda: member.stopped):
            try:
                described = await member.connection.call("GetTopic", name=topic)
            except VarveError as error:
                if error.reason == "PERMISSION_DENIED":
                    error.details["advice"] = ("Dead letters need the right write on that topic, which includes "
                                               "describe.")
                raise
            if any(each.name == "cleanup.policy" and "compact" in each.value.split(",")
                   for each in described.topic.settings):
                raise VarveError("INVALID_CONFIG", f"the dead-letter topic {topic!r} is compacted, so it would keep "
                                 f"only the last letter of each key; name another topic, or run: varve topic alter "
                                 f"{topic} --set cleanup.policy=delete")


def is_outage_of_cluster(error: Exception) -> bool:
    return isinstance(error, VarveError) and error.retryable


def is_lost_output(error: Exception) -> bool:
    """Returns whether a sent record has failed for another reason than its own size or content."""
    return isinstance(error, DeliveryError) and error.reason not in BLAMES_RECORD


def log_dead_letter(record: AnyRecord, topic: str, error: Exception) -> None:
    log.error("%s has failed, and is now in topic %r", describe(record), topic, exc_info=error)


@dataclass
class Handling:
    """The threads or tasks of one `run` share it."""

    member: Member
    handler: Callable[..., object]
    decode: Callable[[AnyRecord], AnyRecord] | None
    unreadables: Unreadables
    retries: int
    backoff: float
    dead_letter_topic: str | None
    outage: OutageErrors
    ending: bool = False  # An error ends the loop.

    def __post_init__(self) -> None:
        _arguments.integer("retries", self.retries)
        _arguments.seconds("backoff", self.backoff, 0, LONGEST_BACKOFF)
        check_outage_errors(self.outage)
        self.stop_timer = StopTimer(self.member)
        self.outputs = FailedOutputs(self.member)
        self.outage_ended = False  # The loop resets it.
        self.rule = OutageRule(self.retries, self.backoff, reports_outages=self.outage is not None)
        self._rule_lock = threading.Lock()
        # The loop bounds what it sends, so the buffer needs no limit, and no commit watches its results.
        connection = self.member.connection
        self.buffer = SendBuffer(connection, BYTES, BYTES, 0, connection.timeout, None)
        self.buffer.outlives_program = False

    def forbid_reading_dead_letters(self, assignment: Iterable[TopicPartition]) -> None:
        for key in assignment:
            if key.topic == self.dead_letter_topic:
                raise _own_dead_letters(key.topic)

    async def attempt(self, job: Job) -> Attempt:
        try:  # Each attempt gets a new value, because the handler may have changed the last one.
            record = self.decode(job.record) if self.decode else job.record
        except DecodeError as error:
            return await self._pass_unreadable(job, error)
        if job.history:
            self.member.counters.add("retries")
        job.began, call = time.monotonic(), self.rule.begin()
        try:
            await self._call_handler(job, record)
        except UnawaitedError:
            raise
        except Exception as error:
            self.member.counters.add("failures")
            return await self._fail(job, error)
        self._succeed(job, call)
        return Attempt.HANDLED

    def _succeed(self, job: Job, call: int) -> None:
        with self._rule_lock:
            outage_ended = self.rule.succeed(call, job.history, time.monotonic())
        if outage_ended:
            self.outage_ended = True
            log_end_of_outage(self.member.name)

    def _judge(self, job: Job, error: Exception, now: float) -> Verdict:
        member, partition, permanent = self.member, job.backlog.partition, isinstance(error, PermanentError)
        history = job.history = job.history or History()
        excused = (member.stopped or self.ending or not member.reads(partition) or member.is_paused(partition.key)
                   or is_outage_of_cluster(error) or is_of_other_senders(error))
        with self._rule_lock:
            if excused and not permanent:
                return self.rule.excuse(history, now, random.random())
            if is_reported_outage(error, self.outage):
                return self.rule.report_outage(history, now, random.random())
            return self.rule.fail(history, permanent, now, random.random())

    async def _fail(self, job: Job, error: Exception) -> Attempt:
        verdict = self._judge(job, error, now := time.monotonic())
        if verdict.gives_up:
            return await self._give_up(job, error)
        if self.member.stopped:
            log.warning("%s has failed during the stop, and will come again", describe(job.record), exc_info=error)
            return Attempt.ABANDONED
        if verdict.outage_began:
            log_outage(self.member.name, error)
        log.warning("%s has failed, and will be retried", describe(job.record), exc_info=error)
        job.due = now + verdict.pause
        job.due_after_outage = job.due if verdict.counts else now + self.backoff
        return Attempt.RETRY

    async def _call_handler(self, job: Job, record: AnyRecord) -> None:
        refuse_future(await call_program("the handler", self.handler, record))
        await finish_sends(self.member.connection)

    async def _pass_unreadable(self, job: Job, error: DecodeError) -> Attempt:
        try:
            if await self.unreadables.may_pass(error):
                return Attempt.PASSED
        except DecodeError as raised:
            error = raised
        return await self._give_up(job, error)

    async def give_up_for_output(self, job: Job, error: DeliveryError) -> Attempt:
        """Follows the failure of a record that a successful handler has sent. A retry would break the key's order."""
        self.member.counters.add("failures")
        error.add_note("The handler has sent that record.")
        return await self._give_up(job, error)

    async def _give_up(self, job: Job, error: Exception) -> Attempt:
        if self.dead_letter_topic is None or is_lost_output(error):
            error.add_note(f"It concerns {describe(job.record)}, which the group will get again.")
            raise error
        job.began = None  # An outage does not count against progress_timeout.
        return await self._store_dead_letter(job, self.dead_letter_topic, error)

    async def _store_dead_letter(self, job: Job, topic: str, error: Exception) -> Attempt:
        """Waits until the record's original bytes are durable. Its timestamp is new, so that retention keeps it."""
        member, record = self.member, job.record
        headers = dead_letter_headers(record, member.options.group, error)
        while True:
            try:
                with cutting_off_when(self.stop_timer.ends_sends):
                    await self.buffer.append(topic, record.value, record.key, headers, None, None, caller())
                member.counters.add("dead_letters")
                member.note_dead_letter(job.backlog.partition, job.position)
                log_dead_letter(record, topic, error)
                return Attempt.PASSED
            except CutoffError:
                return Attempt.ABANDONED
            except DeliveryError as failure:
                if not failure.retryable:
                    failure.add_note(f"It concerns the dead letter of {describe(record)}.")
                    raise
            member.asked = True
            if self.ending or member.stopped or member.is_over() or not member.reads(job.backlog.partition):
                return Attempt.ABANDONED
