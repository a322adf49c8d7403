"""The loop of `run`, which moves records from the inbox to handlers, and their progress to the member's commits."""

import collections
import itertools
import time

from ._closing import cleanup_timeout
from ._handling import Handling
from ._inbox import Chunk, Partition
from ._logging import log
from ._pool import Pool
from ._rebalances import Rebalances
from ._records import describe
from ._schedule import Job, Schedule
from ._waiting import Deadline, Turns, as_handler_call, as_separate_caller, call_program

_WINDOW_RECORDS = 10_000
_CHECK_SECONDS = 0.25


class Runner:
    """Only the thread or task that has called `run` uses it, except that handlers add to `_ended`.

    A partition is in the inbox's `in_progress` while it has a schedule, and so cannot move.
    """

    def __init__(self, handling: Handling, rebalances: Rebalances, concurrency: int) -> None:
        self._handling = handling
        self._member = handling.member
        self._rebalances = rebalances
        self._concurrency = concurrency
        self._schedules: dict[Partition, Schedule] = {}
        self._running: set[Job] = set()
        self._ended: collections.deque[Job] = collections.deque()
        self._numbers = itertools.count()
        self._errors: list[BaseException] = []
        self._lost_results = False

    async def run(self) -> None:
        pool = Pool(self._concurrency, self._work)
        try:
            try:
                await self._dispatch(pool)
            except Exception as error:
                self._fail(error)
            await self._await_handlers(None)
            self._collect()
        except BaseException as interruption:
            self._fail(interruption)
        finally:
            pool.close()
        try:
            await self._leave(cleanup_timeout(self._errors[0] if self._errors else None))
        except Exception as error:
            self._fail(error)
        if self._errors:
            raise self._errors.pop(0)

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
            with as_handler_call():
                job.finished = await self._handling.handle(job)
        except BaseException as error:
            job.error, self._handling.ending = error, True
        self._ended.append(job)
        self._member.changed.notify()

    async def _dispatch(self, pool: Pool) -> None:
        member, turns = self._member, Turns()
        while not self._handling.is_ending():
            self._collect()
            self._watch_progress()
            if member.inbox.reassigned:
                await self._rebalances.report(busy=self._schedules)
            if member.is_held_back():
                self._check_results()
            await self._take_records()
            while not self._ended and (schedule := self._next_schedule()):
                self._running.add(job := schedule.start())
                await pool.start(job, len(self._running))
            await turns.share()
            await member.changed.until(self._has_work, _CHECK_SECONDS)
        if not member.stopped:
            member.check()

    def _check_results(self) -> None:
        """Raises if a sent record has failed unnoticed. Any finished record may have been its input."""
        member = self._member
        with member.lock, member.connection.lock, as_separate_caller():  # A flush in a callback excuses nothing.
            if not (self._running and member.results.has_unseen()):
                self._lost_results = True
                member.accept_failures()
                self._lost_results = False

    def _has_work(self) -> bool:
        return bool(self._ended or self._handling.is_ending() or self._member.inbox.reassigned or self._next_chunk()
                    or self._next_schedule())

    def _watch_progress(self) -> None:
        """Stays out of the group while a handler is overdue, however well the others are doing."""
        member, now = self._member, time.monotonic()
        member.asked = True
        overdue = next((job for job in self._running if now - (job.began or now) > member.progress_timeout), None)
        if not overdue:
            member.want()
        elif member.wanted:
            log.warning("the handler of %s has not returned", describe(overdue.record))
            member.give_up()

    def _collect(self) -> None:
        """Moves each position to the first unfinished record, and frees the partitions without further work."""
        member = self._member
        while self._ended:
            job = self._ended.popleft()
            self._running.remove(job)
            self._schedules[job.partition].end(job)
            if job.error is not None:
                self._fail(job.error)
        with member.lock:
            for partition, schedule in list(self._schedules.items()):
                partition.finished = schedule.first_unfinished() or partition.returned
                if not schedule.running and not (schedule.unfinished and member.reads(partition)):
                    del self._schedules[partition]
                    member.inbox.in_progress.discard(partition)
                    member.inbox.reassigned |= not member.reads(partition)
            member.catch_up()

    def _active(self) -> list[Schedule]:
        return [schedule for partition, schedule in self._schedules.items()
                if self._member.reads(partition) and not self._member.is_paused(partition.key)]

    def _next_schedule(self) -> Schedule | None:
        # After a send has failed, the running handlers get their chance to see the error before `run` raises it.
        if len(self._running) >= self._concurrency or self._handling.is_ending() or self._member.results.has_unseen():
            return None
        startable = [each for each in self._active() if each.startable]
        return min(startable, key=lambda each: each.startable[0][0]) if startable else None

    def _usage(self) -> tuple[int, int]:
        active = self._active()
        return sum(len(each.unfinished) for each in active), sum(each.bytes for each in active)

    def _has_space(self, count: int, size: int) -> bool:
        return count < self._concurrency or (count < _WINDOW_RECORDS and size < self._member.options.credit.bytes)

    def _next_chunk(self) -> Chunk | None:
        member = self._member
        with member.lock:
            if not member.inbox.ready or not self._has_space(*self._usage()):
                return None
            chunk = member.inbox.ready[0]
            if member.reads(chunk.partition) and self._rebalances.known.get(chunk.partition.key) is not chunk.partition:
                return None
            return None if chunk.gap is not None and chunk.partition in self._schedules else chunk

    async def _take_records(self) -> None:
        member = self._member
        while chunk := self._next_chunk():
            if chunk.gap is not None:
                if not self._handling.on_unreadable:
                    raise chunk.gap_error()
                await call_program("on_unreadable", self._handling.on_unreadable, chunk.gap_error())
            with member.lock:
                if chunk in member.inbox.ready:
                    self._schedule(chunk)

    def _schedule(self, chunk: Chunk) -> None:
        schedule = self._schedules.setdefault(chunk.partition, Schedule())
        (count, size), added = self._usage(), 0
        while chunk.taken + added < len(chunk.records) and self._has_space(count + added, size):
            record = chunk.records[chunk.taken + added]
            size += schedule.add(Job(next(self._numbers), chunk.partition, record, (record.offset, chunk.end)))
            added += 1
        self._member.inbox.advance(chunk, added)

    async def _await_handlers(self, timeout: float | None) -> None:
        deadline = Deadline(timeout)
        while self._running and await self._member.changed.until(lambda: self._ended, deadline.left()):
            self._collect()

    async def _leave(self, timeout: float | None) -> None:
        """Commits and leaves the group, so that any later read starts with the first unfinished records."""
        member = self._member
        try:
            await self._await_handlers(timeout and timeout / 2)
            await self._rebalances.revoke_all()
            if not member.is_over() and not self._lost_results:
                deadline = Deadline(timeout / 2 if timeout else member.connection.timeout)
                await member.results.drain(deadline)
                self._check_results()
                await member.commit_finished(deadline.left())
        finally:
            member.leave()
