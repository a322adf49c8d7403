"""Applies the outage rule to the jobs of a queue, whose attempts the broker counts."""

import math
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ._outage import History, OutageRule
from ._wire import pb

# Another worker may finish a job, so the triage forgets the oldest ones beyond this number.
MAX_FAILED_JOBS = 10_000
# A worker learns only whether an attempt is the last, so that one has this number for the rule.
_LAST_ATTEMPT = 1 << 32
_OUTAGE_TURN_INTERVAL = 0.05
# A job whose failure does not count returns to the head of the queue. Its delay doubles each time, so that the
# worker also gets past a long run of jobs that are really bad.
_SHORTEST_UNCOUNTED_DELAY = 1.0
_LONGEST_UNCOUNTED_DELAY = 30.0


def attempt_of(delivery: Any) -> int:
    return int(delivery.earlier_deliveries - delivery.uncounted_deliveries + 1)


class Job(NamedTuple):
    """One call of the handler."""

    number: int
    attempt: int
    fate: int
    call: int
    is_retry: bool


class Release(NamedTuple):
    """How a failed job returns to its queue."""

    uncounted: bool = False
    delay_ms: int | None = None
    outage_began: bool = False


EXCUSED = Release(True, round(1000 * _SHORTEST_UNCOUNTED_DELAY))  # for a job of which no triage keeps a history


@dataclass(slots=True)
class _FailedJob:
    history: History = field(default_factory=History)
    delay: float = 0  # after its last failure that did not count

    def next_delay_ms(self) -> int:
        self.delay = min(max(2 * self.delay, _SHORTEST_UNCOUNTED_DELAY), _LONGEST_UNCOUNTED_DELAY)
        return round(1000 * self.delay)


class JobTriage:
    """Decides how a job is released after a failure, and how fast jobs start during an outage.

    Each worker has one. It is pure and not thread-safe. libvarve has the same class in job_triage.h.
    """

    def __init__(self, reports_outages: bool) -> None:
        self._rule = OutageRule(_LAST_ATTEMPT, backoff=1, reports_outages=reports_outages)
        self._failed: dict[int, _FailedJob] = {}  # by number
        self._next_turn = -math.inf

    def take_turn(self, now: float) -> float:
        """Returns how long the next job must wait. 0 gives the caller the turn to take one."""
        if not self._rule.in_outage:
            return 0
        if now < self._next_turn:
            return self._next_turn - now
        self._next_turn = now + _OUTAGE_TURN_INTERVAL
        return 0

    def begin(self, delivery: Any) -> Job:
        """Call it just before the handler."""
        attempt = attempt_of(delivery)
        return Job(delivery.number, attempt, delivery.fate, self._rule.begin(),
                   attempt > 1 or delivery.number in self._failed)

    def succeed(self, job: Job, now: float) -> bool:
        """Returns whether an outage has ended."""
        failed = self._failed.pop(job.number, None)
        return self._rule.succeed(job.call, failed.history if failed else None, now)

    def forget(self, job: Job) -> None:
        self._failed.pop(job.number, None)

    def _remember(self, job: Job) -> _FailedJob:
        if len(self._failed) >= MAX_FAILED_JOBS and job.number not in self._failed:
            del self._failed[next(iter(self._failed))]
        return self._failed.setdefault(job.number, _FailedJob())

    def excuse(self, job: Job) -> Release:
        """Takes the place of `fail` if the job is not known to be the cause."""
        return Release(True, self._remember(job).next_delay_ms())

    def report_outage(self, job: Job, now: float) -> Release:
        """Takes the place of `fail` if the handler has reported an outage."""
        failed = self._remember(job)
        verdict = self._rule.report_outage(failed.history, now, random=0)
        return Release(True, failed.next_delay_ms(), verdict.outage_began)

    def fail(self, job: Job, now: float) -> Release:
        failed = self._remember(job)
        history = failed.history
        history.counted = job.attempt - 1 if job.fate == pb.QueueDelivery.RETRIED else _LAST_ATTEMPT
        history.lost_if_given_up = job.fate == pb.QueueDelivery.DROPPED
        verdict = self._rule.fail(history, permanent=False, now=now, random=0)
        if verdict.gives_up:
            self.forget(job)
        if verdict.counts:
            return Release()
        return Release(True, failed.next_delay_ms(), verdict.outage_began)
