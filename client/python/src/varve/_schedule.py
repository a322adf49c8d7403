"""Decides which record `run` starts next. It does no I/O, reads no clock, and never scans partitions for a record."""

import bisect
import collections
import enum
import heapq
import itertools
import math
from collections.abc import Sequence
from dataclasses import dataclass, field

from ._dead_letters import is_redrive_topic
from ._inbox import Partition, Position
from ._outage import History
from ._records import AnyRecord

_MOST_WAITING = 1000
_MOST_WAITING_TO_PROBE = _MOST_WAITING // 2  # The rest is for the partitions that work.
# A record's first failure takes this much from a budget, to which each success adds 1.
_COST_OF_FAILURE = 10
_FULL_BUDGET = 10 * _COST_OF_FAILURE


class Attempt(enum.Enum):
    """How an attempt has ended."""

    HANDLED = enum.auto()
    PASSED = enum.auto()  # The record is finished without success: it is a dead letter, or was skipped.
    RETRY = enum.auto()
    SPLIT = enum.auto()  # The record's batch has failed, and is retried in halves.
    ABANDONED = enum.auto()  # The record is left to the partition's next owner.


@dataclass(eq=False, slots=True)
class Job:
    """A record, still as bytes. While it runs, its handler's thread or task writes the fields that have defaults."""

    number: int  # in the order of arrival
    index: int  # counts the records of its backlog
    backlog: "Backlog"
    record: AnyRecord
    position: Position  # what may be committed while this is the first unfinished record
    key: bytes | None  # It waits for the earlier records of its backlog that have this key.
    size: int
    followers: Sequence["Job"] = ()  # the rest of the running batch that it begins
    chained: bool = False  # Its key's previous record is in its batch.
    most: int = 0  # After a batch with it has failed, the next has at most so many records.
    began: float | None = None  # when the running attempt began
    attempt: Attempt = Attempt.ABANDONED
    history: History | None = None  # once it has failed alone
    has_waited: bool = False
    has_failed: bool = False
    due: float = 0  # when it may start
    due_after_outage: float = math.inf
    probe: bool = False  # It starts although many records fail.
    error: BaseException | None = None  # It ends the loop.


@dataclass(eq=False)
class Backlog:
    """The unfinished records of one ownership of a partition. Each counter is the index after some record."""

    partition: Partition
    in_order: bool  # All of its records wait for each other, whatever their keys.
    unfinished: collections.OrderedDict[Job, None] = field(default_factory=collections.OrderedDict)
    successors: dict[bytes, collections.deque[Job]] = field(default_factory=dict)  # for each unfinished key
    held: collections.deque[Job] = field(default_factory=collections.deque)  # by a pause or an outage
    added: int = 0
    started: int = 0  # after the highest record that has started
    finished: int = 0  # after the highest record that has finished
    committed: int = 0
    limit: float = math.inf  # No record from here on starts.
    running: int = 0
    failed: int = 0  # its unfinished records that have had to wait for a retry
    failed_last: bool = False
    bytes: int = 0
    paused: bool = False
    revoked: bool = False

    def first_unfinished(self) -> Job | None:
        return next(iter(self.unfinished), None)

    def committable(self) -> int:
        first = self.first_unfinished()
        return first.index if first else self.added

    def span(self) -> int:
        return self.added - self.committable()


def _size(record: AnyRecord) -> int:
    headers = sum(len(name) + len(value or b"") for name, value in record.headers) if record.headers else 0
    return len(record.key or b"") + len(record.value or b"") + headers


class Schedule:
    """Holds the records of all partitions, and keeps nothing of a finished one.

    The window counts the records from each partition's confirmed commit to its highest started record. A record below
    that one therefore needs no space in the window, so a full window cannot keep the commit from advancing.
    """

    def __init__(self, concurrency: int, window: int, buffer_bytes: int) -> None:
        self.backlogs: dict[Partition, Backlog] = {}
        self.running: set[Job] = set()
        self.stop_time: float | None = None  # the end of a clean stop that has begun
        self.letters_may_overtake = True
        self._concurrency = concurrency
        self._window = window
        self._buffer_bytes = buffer_bytes
        self._numbers = itertools.count()
        # Two heaps hold the records that wait only for a handler: below the highest started record, and above it.
        self._behind: list[tuple[int, Job]] = []
        self._ahead: list[tuple[int, Job]] = []
        self._waiting: list[Job] = []  # for their retries, the earliest first
        self._budget = _FULL_BUDGET
        self._failed = 0  # of all backlogs
        self._held_by_outage: dict[Backlog, None] = {}
        self._partitions = 1
        self._overdrawn: set[Backlog] = set()  # They had taken the shares of partitions that came later.
        self._used = 0  # of the window
        self._newly_committable = 0
        self._unfinished = self._bytes = 0  # without paused partitions, which must not hold up the others

    def backlog(self, partition: Partition) -> Backlog:
        if partition not in self.backlogs:
            # Dead letters that are still bad come in a row, and would hold back the good ones for days.
            overtakes = self.letters_may_overtake and is_redrive_topic(partition.key.topic)
            self.backlogs[partition] = Backlog(partition, in_order=self._concurrency == 1 and not overtakes)
        return self.backlogs[partition]

    def share_among(self, partitions: int) -> None:
        """Makes space for new partitions at once. What others have taken beyond their shares no longer counts."""
        before, self._partitions = self._partitions, max(partitions, 1)
        crowded = 1 - 0.5 / self._partitions
        if partitions > before and (sum(each.span() for each in self.backlogs.values()) > crowded * self._window
                                    or self._bytes > crowded * self._buffer_bytes):
            self._overdrawn.update(filter(self._exceeds_share, self.backlogs.values()))

    def _exceeds_share(self, backlog: Backlog) -> bool:
        return (backlog.span() > self._window // self._partitions
                or backlog.bytes > self._buffer_bytes // self._partitions)

    def has_space(self) -> bool:
        unfinished, size = self._unfinished, self._bytes
        for each in self._overdrawn:
            if not each.paused:
                unfinished -= max(len(each.unfinished) - self._window // self._partitions, 0)
                size -= max(each.bytes - self._buffer_bytes // self._partitions, 0)
        return self._unfinished < self._concurrency or (unfinished < self._window and size < self._buffer_bytes)

    def _fits_window(self, job: Job) -> bool:
        used = self._used
        for each in self._overdrawn:
            used -= max(each.started - each.committable() - self._window // self._partitions, 0)
        return job.index < job.backlog.started or used + job.index - job.backlog.started < self._window

    def has_share(self, backlog: Backlog, share: float) -> bool:
        """Returns whether a partition's unfinished records take that share of the window or of the buffer."""
        span = backlog.span()
        return backlog in self._overdrawn or (span >= self._concurrency and (
            span >= share * self._window or backlog.bytes >= share * self._buffer_bytes))

    def wants_records(self) -> bool:
        """Records are added only for an idle handler, so that a burst in one partition does not use up the space."""
        return (self.stop_time is None and len(self.running) < self._concurrency and self._admits_new_records()
                and self.has_space() and not self._has_enough())

    def _has_enough(self) -> bool:
        return bool(self._first_of(self._behind) or self._first_of(self._ahead))

    def add(self, backlog: Backlog, record: AnyRecord, position: Position, now: float) -> None:
        key = b"" if backlog.in_order else record.key
        job = Job(next(self._numbers), backlog.added, backlog, record, position, key, _size(record), due=now)
        backlog.unfinished[job] = None
        backlog.added += 1
        self._count(backlog, 1, job.size)
        if key in backlog.successors:
            backlog.successors[key].append(job)
        else:
            self._offer(job)
            if key is not None:
                backlog.successors[key] = collections.deque()

    def _count(self, backlog: Backlog, records: int, size: int) -> None:
        backlog.bytes += size
        if not backlog.paused:
            self._unfinished += records
            self._bytes += size

    def _offer(self, job: Job) -> None:
        heapq.heappush(self._behind if job.index < job.backlog.started else self._ahead, (job.number, job))

    def _first_of(self, heap: list[tuple[int, Job]]) -> Job | None:
        while heap:
            job = heap[0][1]
            if job.index < job.backlog.limit:
                if not job.backlog.paused:
                    if heap is self._behind or job.probe or self._admits(job.backlog):
                        return job
                    self._held_by_outage[job.backlog] = None
                job.backlog.held.append(job)
            heapq.heappop(heap)
        return None

    def _admits_new_records(self) -> bool:
        return len(self._waiting) + len(self.running) < max(_MOST_WAITING, self._concurrency)

    def _admits(self, backlog: Backlog) -> bool:
        """An outage that spares some records escapes the outage rule, so few records start while many fail.

        A run of bad records looks the same, so a partition goes on until it has a failed record of its own.
        """
        if self._budget >= _COST_OF_FAILURE or self._failed < self._concurrency:
            return True
        return not backlog.failed and not (backlog.failed_last and backlog.running)

    def _release_held(self) -> None:
        for backlog in [each for each in self._held_by_outage if self._admits(each)]:
            del self._held_by_outage[backlog]
            while backlog.held:
                self._offer(backlog.held.pop())

    def admit_probe(self) -> None:
        """Lets one more record start, of each partition in turn. Only a success tells bad records from an outage."""
        if self._failed < _MOST_WAITING_TO_PROBE and (
                backlog := next((each for each in self._held_by_outage if each.held and not each.paused), None)):
            self._held_by_outage[backlog] = self._held_by_outage.pop(backlog)
            job = backlog.held.popleft()
            job.probe = True
            self._offer(job)

    def end_outage(self) -> None:
        for job in self._waiting:
            job.due = min(job.due, job.due_after_outage)
        self._waiting.sort(key=lambda each: each.due)
        self._budget = _FULL_BUDGET
        self._release_held()

    def next_due(self) -> float:
        """Returns when a record may start although nothing else has changed."""
        retry = self.next_retry()
        return retry.due if retry else math.inf

    def next_retry(self) -> Job | None:
        """Returns the retry that an idle handler waits for. A stop waits only to save finished records."""
        if not self._waiting or len(self.running) >= self._concurrency:
            return None
        if self.stop_time is None:
            return self._waiting[0]
        return next((job for job in self._waiting if job.index < min(job.backlog.limit, job.backlog.finished)), None)

    def next_job(self, now: float) -> Job | None:
        if (retry := self.next_retry()) and retry.due <= now:
            return retry
        return self._next_offered()

    def _next_offered(self) -> Job | None:
        if len(self.running) >= self._concurrency or not self._admits_new_records():
            return None
        if job := self._first_of(self._behind):
            return job
        job = self._first_of(self._ahead)
        return job if job and self._fits_window(job) else None

    def start(self, job: Job, now: float) -> None:
        """Takes the result of `next_job`."""
        self._take(job)
        self._mark_started(job)
        self.running.add(job)

    def _take(self, job: Job) -> None:
        if job.has_waited:
            self._waiting.remove(job)
        else:
            heapq.heappop(self._behind if self._behind and self._behind[0][1] is job else self._ahead)

    def _mark_started(self, job: Job) -> None:
        backlog = job.backlog
        if job.index >= backlog.started:
            self._used += job.index + 1 - backlog.started
            backlog.started = job.index + 1
        job.attempt, job.began = Attempt.ABANDONED, None
        backlog.running += 1

    def end(self, job: Job) -> list[Job]:
        """Returns the records of the call that have moved their partitions' positions."""
        self.running.remove(job)
        return [job] if self._end(job) else []

    def _end(self, job: Job) -> bool:
        backlog = job.backlog
        backlog.running -= 1
        if job.attempt is Attempt.HANDLED:
            # The success of a retry shows that the cause has passed.
            self._budget = _FULL_BUDGET if job.has_failed else min(self._budget + 1, _FULL_BUDGET)
            backlog.failed_last = False
        elif job.attempt is Attempt.RETRY and not job.has_failed and not (job.history and job.history.is_bad):
            self._budget = max(self._budget - _COST_OF_FAILURE, 0)
            job.has_failed = backlog.failed_last = True
        moved = False
        if job.attempt in (Attempt.HANDLED, Attempt.PASSED):
            moved = self._finish(job)
        elif job.attempt is not Attempt.ABANDONED and self._may_wait(job):
            self._count_failed(backlog, not job.has_waited)
            job.has_waited = True
            bisect.insort(self._waiting, job, key=lambda each: each.due)
        else:
            backlog.limit = min(backlog.limit, job.index)
        if self._held_by_outage:
            self._release_held()
        return moved

    def _count_failed(self, backlog: Backlog, change: int) -> None:
        backlog.failed += change
        self._failed += change

    def _finish(self, job: Job) -> bool:
        backlog = job.backlog
        was_first = backlog.first_unfinished() is job
        del backlog.unfinished[job]
        backlog.finished = max(backlog.finished, job.index + 1)
        self._count(backlog, -1, -job.size)
        self._count_failed(backlog, -job.has_waited)
        if job.key is not None:
            self._release_key(backlog, job.key)
        if was_first:
            self._newly_committable += backlog.committable() - job.index
        if backlog in self._overdrawn and not self._exceeds_share(backlog):
            self._overdrawn.remove(backlog)
        return was_first

    def _release_key(self, backlog: Backlog, key: bytes) -> None:
        if successors := backlog.successors[key]:
            self._offer(successors.popleft())
        else:
            del backlog.successors[key]

    def _may_wait(self, job: Job) -> bool:
        return not job.backlog.revoked and (self.stop_time is None or job.due < self.stop_time)

    def _abandon_retries(self) -> None:
        for job in self._waiting:
            if not self._may_wait(job):
                job.backlog.limit = min(job.backlog.limit, job.index)
        self._waiting = list(filter(self._may_wait, self._waiting))

    def claim_early_commit(self) -> bool:
        """Returns True once when a commit would at least double the free part of the window."""
        if self._newly_committable < max(self._window - self._used, 1):
            return False
        self._newly_committable = 0
        return True

    def confirm(self, backlog: Backlog, committed: int) -> None:
        if committed > backlog.committed:
            self._used -= committed - backlog.committed
            backlog.committed = committed

    def set_paused(self, backlog: Backlog, paused: bool) -> None:
        if paused != backlog.paused:
            sign, backlog.paused = -1 if paused else 1, paused
            self._unfinished += sign * len(backlog.unfinished)
            self._bytes += sign * backlog.bytes
            while backlog.held:
                self._offer(backlog.held.pop())

    def stop(self, stop_time: float) -> None:
        """Lets only the records below the highest started one of each partition start from now on."""
        self.stop_time = stop_time
        for backlog in self.backlogs.values():
            backlog.limit = min(backlog.limit, backlog.started)
        self._abandon_retries()

    def has_stopped(self, now: float) -> bool:
        if self.stop_time is None:
            return False
        return now >= self.stop_time or not (self.running or self.next_retry() or self.next_job(now))

    def finished_ahead(self) -> int:
        """Counts the finished records above an unfinished one, which no commit covers."""
        return sum(each.added - each.committable() - len(each.unfinished) for each in self.backlogs.values())

    def revoke(self, backlog: Backlog) -> None:
        """Does what `stop` does for one partition, but waits for no retry."""
        backlog.revoked, backlog.limit = True, min(backlog.limit, backlog.started)
        self._abandon_retries()

    def is_drained(self, backlog: Backlog) -> bool:
        """Returns whether a revoked partition has nothing left that could finish without waiting for a retry."""
        return not backlog.running and (backlog.committable() >= backlog.limit or backlog.paused
                                        or not self._admits_new_records())

    def discard(self, backlog: Backlog) -> None:
        """Drops the records of a drained partition. Its part of the window stays in use until `remove`."""
        backlog.limit = 0
        self._count(backlog, -len(backlog.unfinished), -backlog.bytes)
        backlog.unfinished.clear()
        backlog.successors.clear()
        backlog.held.clear()
        self._count_failed(backlog, -backlog.failed)
        self._held_by_outage.pop(backlog, None)
        self._overdrawn.discard(backlog)
        self._release_held()

    def remove(self, backlog: Backlog) -> None:
        self.confirm(backlog, backlog.started)
        del self.backlogs[backlog.partition]
