"""Measures the machine beside a load: how long a bare sync takes, and how much of the cores' time is idle."""

import os
import threading
import time
from pathlib import Path
from typing import Self

from bare_sync import BareSync
from benchmark_broker import Figures

SYNC_P50, SYNC_P99, IDLE = "bare sync p50 ms", "bare sync p99 ms", "machine idle %"
MACHINE_FIGURES = (SYNC_P50, SYNC_P99, IDLE)
SAMPLE_SECONDS = 0.2


def idle_seconds() -> float:
    """The mean of the cores that this process may use. A core that waits for the disk is idle."""
    names = {f"cpu{number}" for number in os.sched_getaffinity(0)}
    cores = [words for words in map(str.split, Path("/proc/stat").read_text().splitlines()) if words[0] in names]
    return sum(int(words[4]) + int(words[5]) for words in cores) / len(cores) / os.sysconf("SC_CLK_TCK")


class MachineProbe:
    """Records for the length of a `with` block, and reports afterwards. Times are seconds of the monotonic clock."""

    def __init__(self, directory: Path) -> None:
        self._file = directory / "bare-sync"
        self._syncs: list[tuple[float, float]] = []
        self._idle: dict[float, float] = {}
        self._stop = threading.Event()
        self._sampler = threading.Thread(target=self._sample_until_stopped)

    def __enter__(self) -> Self:
        self._bare = BareSync(self._file)
        self._sample()
        self._sampler.start()
        return self

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        self._stop.set()
        self._sampler.join()
        self._sample()
        if isinstance(error, KeyboardInterrupt):
            return  # The signal may have ended the syncing process too, and a broken pipe must not hide it.
        self._syncs = [(due / 1e9, done / 1e9) for due, done in self._bare.finish()]
        self._file.unlink()

    def _sample(self) -> None:
        self._idle[time.monotonic()] = idle_seconds()

    def _sample_until_stopped(self) -> None:
        while not self._stop.wait(SAMPLE_SECONDS):
            self._sample()

    def sync_ms(self, start: float, end: float) -> list[float]:
        """The sorted latencies from when each sync was due, so they include the wait for a core."""
        return sorted(1000 * (done - due) for due, done in self._syncs if due <= end and done >= start) or [0.0]

    def figures(self, start: float, end: float) -> Figures:
        syncs = self.sync_ms(start, end)
        first = max((moment for moment in self._idle if moment <= start), default=min(self._idle))
        last = min((moment for moment in self._idle if moment >= end), default=max(self._idle))
        return {SYNC_P50: syncs[len(syncs) // 2], SYNC_P99: syncs[len(syncs) * 99 // 100],
                IDLE: 100 * (self._idle[last] - self._idle[first]) / (last - first)}
