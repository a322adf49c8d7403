"""What the kernel has counted for each thread of a broker."""

import collections
import contextlib
import re
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class ThreadTimes:
    """`waiting` is the time in which the thread could run and had no core."""

    name: str
    running: float
    waiting: float


Threads = dict[int, ThreadTimes]


def read_threads(pid: int) -> Threads:
    """The seconds since the start of each thread, by thread id."""
    threads = {}
    for task in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # The thread has just ended.
            running, waiting, _ = (task / "schedstat").read_text().split()
            threads[int(task.name)] = ThreadTimes((task / "comm").read_text().strip(), int(running) / 1e9,
                                                  int(waiting) / 1e9)
    return threads


def between(before: Threads, after: Threads) -> list[ThreadTimes]:
    """Threads that ended in between are left out."""
    new = ThreadTimes("", 0, 0)
    return [ThreadTimes(now.name, now.running - before.get(thread, new).running,
                        now.waiting - before.get(thread, new).waiting) for thread, now in after.items()]


def kind_of(thread: ThreadTimes) -> str:
    """The name without the number that tells the threads of a pool apart."""
    return re.sub(r"-?\d+$", "", thread.name)


def seconds_by_name(threads: list[ThreadTimes]) -> dict[str, float]:
    """The CPU time of each kind of thread, the largest first."""
    seconds: dict[str, float] = collections.defaultdict(float)
    for thread in threads:
        seconds[kind_of(thread)] += thread.running
    return dict(sorted(seconds.items(), key=lambda each: -each[1]))


def single_threads(threads: list[ThreadTimes]) -> list[ThreadTimes]:
    """The threads of one process that are the only ones of their kind."""
    counts = collections.Counter(map(kind_of, threads))
    return [thread for thread in threads if counts[kind_of(thread)] == 1]


def read_wake_ups(pids: list[int]) -> dict[int, int]:
    """How often each living thread of these processes has slept and woken, by thread id."""
    counts = {}
    for task in (task for pid in pids for task in Path(f"/proc/{pid}/task").iterdir()):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # The thread has just ended.
            status = (task / "status").read_text()
            counts[int(task.name)] = int(status.split("\nvoluntary_ctxt_switches:")[1].split()[0])
    return counts
