"""Decides which jobs of a test run start next. It starts no process and reads no clock."""

from collections.abc import Iterable
from dataclasses import dataclass

# A test that mostly waits still needs the processor in bursts, for example to start its brokers.
LEAST_LOAD = 0.25


@dataclass(frozen=True)
class Job:
    """A build, a test or a check, and what it needs from the machine."""

    name: str
    seconds: float = 0
    load: float = 1  # The average number of cores that the job uses.
    after: str | None = None  # The job that must have succeeded before this one starts.
    locks: frozenset[str] = frozenset()  # Jobs that share a lock never run together.
    serial: bool = False  # The job needs a quiet machine.
    background: bool = False  # The job runs at a low priority, so its load does not count.


class Schedule:
    """Starts the longest jobs first, until their loads add up to the cores. Serial jobs run last, one at a time."""

    def __init__(self, jobs: Iterable[Job], cores: int, most_jobs: int) -> None:
        self._waiting = sorted(jobs, key=lambda job: (job.serial, not job.background, -job.seconds))
        self._running: list[Job] = []
        self._succeeded: set[str] = set()
        self._cores = cores
        self._most_jobs = most_jobs

    def start_next(self) -> Job | None:
        """Returns a job that may start now, and counts it as running."""
        job = next(filter(self._may_start, self._waiting), None)
        if job:
            self._waiting.remove(job)
            self._running.append(job)
        return job

    def finish(self, job: Job, succeeded: bool) -> None:
        self._running.remove(job)
        if succeeded:
            self._succeeded.add(job.name)

    def waiting(self) -> list[Job]:
        """Once nothing runs or starts, these are the jobs that depend on a failed one."""
        return list(self._waiting)

    def _may_start(self, job: Job) -> bool:
        if job.after is not None and job.after not in self._succeeded:
            return False
        if any(job.serial or other.serial or job.locks & other.locks for other in self._running):
            return False
        loads = [max(other.load, LEAST_LOAD) for other in self._running if not other.background]
        return job.background or (sum(loads) < self._cores and len(loads) < self._most_jobs)
