"""What the kernel has counted for each thread of a broker."""

import contextlib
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


def read_wake_ups(pids: list[int]) -> dict[int, int]:
    """How often each living thread of these processes has slept and woken, by thread id."""
    counts = {}
    for task in (task for pid in pids for task in Path(f"/proc/{pid}/task").iterdir()):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # The thread has just ended.
            status = (task / "status").read_text()
            counts[int(task.name)] = int(status.split("\nvoluntary_ctxt_switches:")[1].split()[0])
    return counts
