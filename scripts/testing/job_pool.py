"""Runs the commands of a schedule side by side, and measures each of them."""

import contextlib
import os
import queue
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from schedule import Job, Schedule

# Three brokers and their clients fit into this.
BYTES_FOR_EACH_JOB = 1 << 30


@dataclass(frozen=True)
class Outcome:
    exit_code: int
    output: str  # This is empty for a background job, which prints to the terminal.
    seconds: float
    cpu_seconds: float


def _terminate_tree(pid: int) -> None:
    """CTest does not pass a signal on to its test."""
    children = []
    with contextlib.suppress(OSError):  # The process may end by itself at any time.
        for listing in Path(f"/proc/{pid}/task").glob("*/children"):
            children += listing.read_text().split()
    with contextlib.suppress(OSError):
        os.kill(pid, signal.SIGTERM)
    for child in children:
        _terminate_tree(int(child))


class JobPool:
    """The commands stay in this process's group, so Ctrl-C reaches them."""

    def __init__(self, cores: int, directory: Path, environment: Mapping[str, str]) -> None:
        self._cores = cores
        self._directory = directory
        self._environment = environment
        self._running: dict[Job, subprocess.Popen[bytes]] = {}
        self._ended: queue.Queue[tuple[Job, Outcome]] = queue.Queue()

    def run(self, commands: Mapping[Job, Sequence[str | Path]], judge: Callable[[Job, Outcome], bool]) -> list[Job]:
        """Returns the jobs that never started. `judge` runs on the caller's thread, and says if a job succeeded."""
        memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
        schedule = Schedule(commands, self._cores, most_jobs=max(2, memory // BYTES_FOR_EACH_JOB))
        try:
            while True:
                while job := schedule.start_next():
                    self._start(job, commands[job])
                if not self._running:
                    return schedule.waiting()
                job, outcome = self._ended.get()
                del self._running[job]
                schedule.finish(job, judge(job, outcome))
        finally:
            for process in self._running.values():
                _terminate_tree(process.pid)

    def _start(self, job: Job, command: Sequence[str | Path]) -> None:
        # A pipe would stay open for as long as any process that the job has left behind.
        log = tempfile.TemporaryFile("w+", errors="replace")
        start = time.monotonic()
        process = subprocess.Popen(["nice", "-n", "10", *command] if job.background else command,
                                   cwd=self._directory, env=self._environment, stdin=subprocess.DEVNULL,
                                   stdout=None if job.background else log, stderr=subprocess.STDOUT)
        self._running[job] = process

        def await_end() -> None:
            with log:
                _, status, usage = os.wait4(process.pid, 0)
                process.returncode = os.waitstatus_to_exitcode(status)
                log.seek(0)
                self._ended.put((job, Outcome(process.returncode, log.read(), time.monotonic() - start,
                                              usage.ru_utime + usage.ru_stime)))

        threading.Thread(target=await_end, daemon=True).start()
