"""The loop of `run`, which gives the schedule's records to handlers, and their progress to the member's commits."""

import collections
import time

from ._batch_schedule import BatchSchedule
from ._closing import cleanup_timeout
from ._handling import Handling
from ._inbox import CountedPosition
from ._intake import Intake
from ._letter_turns import LetterTurns
from ._logging import log
from ._outputs import InputCall
from ._pool import Pool
from ._rebalances import Rebalances
from ._records import describe
from ._schedule import Attempt, Backlog, Job, Schedule
from ._waiting import Deadline, Turns, as_handler_call
from .errors import VarveError

DEFAULT_WINDOW = 50_000
DEFAULT_STOP_SECONDS = 20
_CHECK_SECONDS = 0.25


class Runner:
    """Only the thread or task that has called `run` uses it, except for `hurry` and that handlers add to `_ended`."""

    def __init__(self, handling: Handling, rebalances: Rebalances, concurrency: int, window: int,
                 stop_timeout: float, batches: tuple[int, float] | None = None) -> None:
        """`batches` has the limits of a batch: its records and its wait."""
        self._handling = handling
        self._member = member = handling.member
        self._rebalances = rebalances
        self._stop_timeout = handling.stop_timer.timeout = stop_timeout
        limits = concurrency, window, member.options.credit.bytes
        self._schedule = BatchSchedule(*limits, *batches) if batches else Schedule(*limits)
        self._intake = Intake(member, rebalances, handling.unreadables, self._schedule)
        self._pool = Pool(concurrency, self._work)
        self._letter_turns = LetterTurns() if concurrency > 1 else None
        self._ended: collections.deque[Job] = collections.deque()
        self._draining: dict[Backlog, Deadline] = {}  # the busy partitions that the member no longer reads
        self._closing = Deadline(None)
        self._seen_changes = member.changes
        self._next_progress_check = 0.0
        self._errors: list[BaseException] = []
        self._interrupted = False  # An exception has left the loop, maybe in the middle of a step.
        self._lost_results = False
        self._reopened: list[Job] = []  # They had finished, but their outputs have failed.

    async def run(self) -> None:
        self._member.announce_loop(self._handling.dead_letter_topic)
        try:
            try:
                await self._dispatch()
            except Exception as error:
                self._interrupted = True
                self._fail(error)
            while self._schedule.running and not self._interrupted:
                await self._member.changed.until(lambda: self._ended)
                self._collect()
            await self._pool.join(None)
            if not self._errors and (repeated := self._schedule.finished_ahead()):
                log.error("the %s could not finish some records before its stop, so %d later ones will be handled "
                          "again; if none has failed, lower the window or raise stop_timeout",
                          self._member.name, repeated)
        except BaseException as interruption:
            self._interrupted = True
            self._fail(interruption)
        finally:
            self._pool.close()
        try:
            await self._leave(cleanup_timeout(self._errors[0] if self._errors else None))
        except Exception as error:
            self._fail(error)
        if self._errors:
            raise self._errors.pop(0)

    def hurry(self, seconds: float) -> None:
        """Starts no record after so many seconds, because `close` has its own timeout."""
        self._closing = Deadline(seconds)

    def _fail(self, error: BaseException) -> None:
        """Keeps the first error for `run` to raise, unless an interruption replaces it."""
        self._errors.append(error)
        self._errors.sort(key=lambda each: isinstance(each, Exception))
        if len(self._errors) > 1 and isinstance(further := self._errors.pop(), Exception):
            log.error("the %s has met a further failure while it ends", self._member.name, exc_info=further)
        self._handling.ending = True
        self._member.changed.notify()

    async def _work(self, job: Job) -> None:
        try:
            if self._letter_turns and (has_turn := self._letter_turns.begin(job)):
                await self._member.changed.until(has_turn)
            with as_handler_call(call := InputCall(self._handling.outputs)):
                job.attempt = await self._handling.attempt(job)
                if job.attempt is Attempt.HANDLED:
                    call.handled = job
        except BaseException as error:
            job.error, self._handling.ending = error, True
        finally:
            if self._letter_turns:
                self._letter_turns.end(job)
            self._ended.append(job)
        self._member.changed.notify()

    async def _dispatch(self) -> None:
        member, schedule, turns = self._member, self._schedule, Turns()
        while True:
            self._collect()
            if self._has_ended():
                break
            self._watch_progress()
            await self._commit_if_due()
            await self._follow_member()
            if member.results.failed:
                await self._settle_outputs()
                if not self._reopened:
                    self._check_results()
            if gap := await self._intake.take():
                self._fail(gap)
            while not self._has_news() and (job := self._next_job()):
                schedule.start(job, time.monotonic())
                await self._pool.start(job, len(schedule.running))
            await turns.share()
            if not self._has_work():
                await member.changed.until(self._has_work, self._idle_seconds())
        if not member.stopped:
            member.check()

    def _has_ended(self) -> bool:
        now = time.monotonic()
        if self._member.stopped and self._schedule.stop_time is None:
            self._schedule.stop(self._handling.stop_timer.end_of_handling())
        return (self._handling.ending or self._member.is_over() or self._schedule.has_stopped(now)
                or not self._closing.left())

    def _has_news(self) -> bool:
        """Returns whether something has happened that the loop must look at before it starts another record."""
        member = self._member
        return bool(self._ended or self._handling.ending or member.is_over() or member.changes != self._seen_changes
                    or (member.stopped and self._schedule.stop_time is None) or self._handling.outputs.next_ended())

    def _has_work(self) -> bool:
        return bool(self._has_news() or self._member.inbox.reassigned or self._next_job() or self._intake.next_chunk())

    def _next_job(self) -> Job | None:
        # After a send has failed, the running handlers get their chance to see the error before `run` raises it.
        return None if self._member.results.has_unseen() else self._schedule.next_job(time.monotonic())

    def _idle_seconds(self) -> float:
        if self._member.results.has_unseen():
            return _CHECK_SECONDS
        return min(max(self._schedule.next_due() - time.monotonic(), 0), _CHECK_SECONDS)

    async def _settle_outputs(self) -> None:
        """Makes a dead letter of each input whose output was refused. Any other failed output ends the loop."""
        outputs = self._handling.outputs
        while call := outputs.next_ended():
            error, job = outputs.take(call), call.handled
            if not error or not job:
                continue
            call.handled = None
            self._reopened.append(job)
            try:
                if await self._handling.give_up_for_output(job, error) is Attempt.PASSED:
                    self._reopened.pop()
                elif not self._member.stopped:
                    self._fail(error)
            except VarveError as failure:
                self._fail(failure)

    def _check_results(self) -> None:
        """Raises if a record that no handler has sent has failed unread. Any finished record may be its input."""
        member = self._member
        with member.lock, member.connection.lock:
            if not self._handling.outputs.calls and not (self._schedule.running and member.results.has_unseen()):
                self._lost_results = True
                member.accept_failures()
                self._lost_results = False

    def _watch_progress(self) -> None:
        """Stays out of the group while a handler is overdue, however well the others are doing."""
        member, now = self._member, time.monotonic()
        member.asked = True
        if member.stopped or (member.wanted and now < self._next_progress_check):
            return
        self._next_progress_check = now + _CHECK_SECONDS
        overdue = next((job for job in self._schedule.running if now - (job.began or now) > member.progress_timeout),
                       None)
        if not overdue:
            member.want()
        elif member.wanted:
            log.warning("the handler of %s has not returned", describe(overdue.record))
            member.give_up()

    def _collect(self) -> None:
        while self._ended:
            job = self._ended.popleft()
            for moved in self._schedule.end(job):
                self._pass(moved)
            if job.error is not None:
                self._fail(job.error)
            elif job.attempt is Attempt.RETRY and self._handling.rule.in_outage:
                self._schedule.admit_probe()
        if self._handling.outage_ended:
            self._handling.outage_ended = False
            self._schedule.end_outage()

    def _pass(self, job: Job) -> None:
        """Follows the end of a partition's first unfinished record."""
        self._intake.move_position(job.backlog)

    async def _commit_if_due(self) -> None:
        if self._schedule.claim_early_commit():
            self._member.request_commit()

    async def _follow_member(self) -> None:
        member = self._member
        if member.inbox.reassigned:
            await self._rebalances.report(busy=self._intake.busy)
            self._handling.forbid_reading_dead_letters(self._rebalances.known)
            self._review()
        elif member.changes != self._seen_changes:
            self._review()
        for backlog, deadline in list(self._draining.items()):
            if not deadline.left():
                backlog.limit = 0
            if self._schedule.is_drained(backlog):
                del self._draining[backlog]
                self._schedule.discard(backlog)
                self._intake.release(backlog.partition)

    def _review(self) -> None:
        """Tells the schedule of commits, pauses and rebalances. It is the only step that looks at every partition."""
        member, schedule = self._member, self._schedule
        with member.lock:
            self._seen_changes, owned = member.changes, set(member.inbox.partitions())
            schedule.share_among(len(member.inbox.held))
            for partition, backlog in list(schedule.backlogs.items()):
                if isinstance(partition.committed, CountedPosition):
                    schedule.confirm(backlog, partition.committed.records_before)
                schedule.set_paused(backlog, member.is_paused(partition.key))
                if partition not in self._intake.busy:
                    if partition not in owned and backlog not in self._draining:
                        schedule.remove(backlog)
                    continue
                if not backlog.revoked and not member.reads(partition):
                    schedule.revoke(backlog)
                    self._draining[backlog] = Deadline(self._stop_timeout)
                if partition not in owned:  # Its next owner repeats whatever finishes now.
                    backlog.limit = 0

    async def _leave(self, timeout: float | None) -> None:
        """Commits and leaves the group, so that any later read starts with the first unfinished records."""
        try:
            await self._pool.join(timeout and timeout / 2)
            self._collect()
            await self._commit_at_end(timeout and timeout / 2)
        finally:
            self._member.leave()
            self._handling.buffer.abandon("CANCELLED", "the loop has ended, and the group gets the input again")

    async def _commit_at_end(self, timeout: float | None) -> None:
        member = self._member
        await self._rebalances.revoke_all()
        if not member.is_over() and not self._lost_results:
            deadline, timer = Deadline(timeout or member.connection.timeout), self._handling.stop_timer
            await member.results.drain(Deadline(min(deadline.left(), timer.seconds_for_sends())))
            await self._settle_outputs()
            with member.lock:
                for job in self._reopened:
                    partition = job.backlog.partition
                    if partition.finished and job.position[0] < partition.finished[0]:
                        partition.finished = job.position
            self._check_results()
            await member.commit_finished(min(deadline.left(), timer.seconds_for_commit()))
