"""Forms the batches of `run_batches`. Like the schedule, it does no I/O and reads no clock."""

import heapq
import itertools
import math

from ._schedule import Attempt, Backlog, Job, Schedule


class BatchSchedule(Schedule):
    """A batch is its first job, with the others as `followers`. A key's records are in one running batch at most.

    The records of a batch that has failed go on apart from other records, and unless the cause was an outage, in
    batches of half its size.
    """

    def __init__(self, concurrency: int, window: int, buffer_bytes: int, max_records: int, max_wait: float) -> None:
        super().__init__(concurrency, window, buffer_bytes)
        self._max_records = max_records
        self._max_wait = max_wait
        self._in_batches = 0

    def _queued(self) -> int:
        """Counts also the records behind a busy key, so a batch may start before it is full."""
        return self._unfinished - self._in_batches - len(self._waiting)

    def _has_enough(self) -> bool:
        idle = self._concurrency - len(self.running)
        return super()._has_enough() and self._queued() >= idle * self._max_records

    def _due(self, first: Job) -> float:
        is_final = first.most or first.backlog.limit < math.inf or not self.has_space()
        return -math.inf if is_final or self._queued() >= self._max_records else first.due + self._max_wait

    def next_due(self) -> float:
        first = self._next_offered()
        return min(super().next_due(), self._due(first) if first else math.inf)

    def next_job(self, now: float) -> Job | None:
        job = super().next_job(now)
        return job if job and (job.has_waited or self._due(job) <= now) else None

    def start(self, job: Job, now: float) -> None:
        super().start(job, now)
        batch, most = [job], job.most or self._max_records
        # Records of few keys leave the other keys to the other handlers, so each key is followed a good way at first.
        horizon = job.number + most * self._concurrency
        heads, head = [], job
        while True:
            heads.append(head)
            self._follow_key(head, batch, most, horizon)
            if len(batch) == most or not (other := self._next_head(job, now)):
                break
            head = other
            self._take(head)
            self._mark_started(head)
            batch.append(head)
        for head in heads:
            self._follow_key(head, batch, most, math.inf)
        batch.sort(key=lambda each: each.number)
        self._sort_in_passed(batch[-1].number)
        job.followers = [each for each in batch if each is not job]
        self._in_batches += len(batch)

    def _next_head(self, first: Job, now: float) -> Job | None:
        if first.has_waited:
            job = self._waiting[0] if self._waiting and self._waiting[0].due <= now else None
        else:
            job = self._first_of(self._behind) or self._first_of(self._ahead)
        return job if job and self._may_join(job, first) else None

    def _may_join(self, job: Job, first: Job) -> bool:
        return job.most == first.most and job.index < job.backlog.limit and self._fits_window(job)

    def _follow_key(self, head: Job, batch: list[Job], most: int, horizon: float) -> None:
        """The jobs stay among the successors of their key until their predecessors have finished."""
        if head.key is None or len(batch) == most:
            return
        successors = head.backlog.successors[head.key]
        for job in itertools.dropwhile(lambda each: each.chained, successors):
            if len(batch) == most or job.number >= horizon or not self._may_join(job, head):
                return
            job.chained = True
            self._mark_started(job)
            batch.append(job)

    def _sort_in_passed(self, highest: int) -> None:
        """A record below a started one must not wait behind one that needs space in the window."""
        passed = []
        while self._ahead and self._ahead[0][0] < highest:
            passed.append(heapq.heappop(self._ahead)[1])
        for job in passed:
            self._offer(job)

    def _release_key(self, backlog: Backlog, key: bytes) -> None:
        successors = backlog.successors[key]
        if successors and successors[0].chained:
            successors.popleft().chained = False
        else:
            super()._release_key(backlog, key)

    def end(self, job: Job) -> list[Job]:
        self.running.remove(job)
        batch, job.followers = sorted([job, *job.followers], key=lambda each: each.number), ()
        self._in_batches -= len(batch)
        moved = {}
        for each in batch:
            if each.attempt is Attempt.SPLIT:
                each.most = (len(batch) + 1) // 2
            elif each.attempt is Attempt.RETRY:
                each.most = len(batch)
            if each.chained:  # Its predecessor is unfinished.
                each.chained = False
                each.backlog.running -= 1
            elif self._end(each):
                moved[each.backlog] = each
        return list(moved.values())
