"""Records what the brokers and a bare sync do during a latency round, and describes the round's stalls with it."""

import bisect
import os
import threading
import time
import urllib.request
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Self

from benchmark_broker import Stall
from benchmark_machine import MachineProbe
from benchmark_threads import Threads, between, read_threads

SAMPLE_SECONDS = 1
# The name in a stall's description, and the factor, for each counter of the metrics page.
COUNTERS = {
    "varve_journal_checkpoints_total": ("journal files started", 1),
    "varve_journal_sync_seconds_sum": ("journal syncs ms", 1000),
    "varve_segment_syncs_total": ("segment syncs", 1),
    "varve_segment_sync_seconds_total": ("segment syncs ms", 1000),
    "varve_segments_created_total": ("segments started", 1),
    "varve_trimmed_segments_total": ("segments deleted", 1),
}
# The same for the CPU time of the threads whose names begin so.
THREAD_WORK = {"deletion CPU ms": ("deletion",), "RocksDB CPU ms": ("rocksdb", "background"),
               "controller CPU ms": ("metadata",)}


@dataclass(frozen=True)
class Watched:
    """One broker. Kafka has no metrics page, so only its threads are read."""

    pid: int
    metrics_url: str | None


@dataclass(frozen=True)
class Reading:
    counters: dict[str, float]
    threads: Threads


def read_broker(broker: Watched) -> Reading:
    counters = {}
    if broker.metrics_url:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(broker.metrics_url, timeout=30) as page:
            lines = (line.partition(" ") for line in page.read().decode().splitlines())
        counters = {name: float(value) for name, _, value in lines if name in COUNTERS}
    return Reading(counters, read_threads(broker.pid))


def describe_work(before: Sequence[Reading], after: Sequence[Reading]) -> Stall:
    """Sums over the brokers, which share one disk, and the thread that waited longest for a core."""
    pairs = list(zip(before, after, strict=True))
    threads = [thread for old, new in pairs for thread in between(old.threads, new.threads)]
    work: Stall = {}
    if after[0].counters:
        work |= {label: round(factor * sum(new.counters[name] - old.counters[name] for old, new in pairs))
                 for name, (label, factor) in COUNTERS.items()}
        work |= {label: round(1000 * sum(thread.running for thread in threads if thread.name.startswith(names)))
                 for label, names in THREAD_WORK.items()}
    starved = max(threads, key=lambda thread: thread.waiting)
    return work | {"CPU ms": round(1000 * sum(thread.running for thread in threads)),
                   "waiting for a core ms": round(1000 * starved.waiting), "waiting thread": starved.name}


class Recorder:
    """Runs for the length of a `with` block. All times are seconds of the monotonic clock."""

    def __init__(self, brokers: Sequence[Watched], machine: MachineProbe) -> None:
        self._brokers, self._machine = brokers, machine
        self._times: list[float] = []
        self._readings: list[list[Reading]] = []
        self._stop = threading.Event()

    def __enter__(self) -> Self:
        self._sample()
        self._pool = ThreadPoolExecutor(1)
        self._sampling = self._pool.submit(self._sample_until_stopped)
        return self

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        self._stop.set()
        self._pool.shutdown()
        if error is None:
            self._sampling.result()
            self._sample()

    def _sample(self) -> None:
        self._times.append(time.monotonic())
        self._readings.append([read_broker(broker) for broker in self._brokers])

    def _sample_until_stopped(self) -> None:
        # A sample takes tens of milliseconds, which the load must not wait for. Linux applies this to the thread.
        os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), 19)
        while not self._stop.wait(SAMPLE_SECONDS):
            self._sample()

    def describe(self, due: float, milliseconds: float) -> Stall:
        """Covers the samples around one record's way, from when it was due until it arrived."""
        end = due + milliseconds / 1000
        first = max(bisect.bisect_right(self._times, due) - 1, 0)
        last = min(bisect.bisect_left(self._times, end), len(self._times) - 1)
        record: Stall = {"ms": round(milliseconds), "bare sync ms": round(self._machine.sync_ms(due, end)[-1]),
                         "sampled s": round(self._times[last] - self._times[first], 1)}
        return record | describe_work(self._readings[first], self._readings[last])
