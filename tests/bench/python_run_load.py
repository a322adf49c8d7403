"""Runs Consumer.run with a handler that waits 20 ms, for the row consumer-run.

Usage: python_run_load.py threads|tasks ADDRESS TOPIC GROUP CONCURRENCY BAD_EVERY RECORDS SECONDS

Unless BAD_EVERY is 0, one record in so many fails at each attempt, and ends in the topic "failed". After RECORDS
successes or SECONDS, it prints the successes, the seconds since the first handler started, and its CPU seconds.
"""
import asyncio
import sys
import threading
import time
from typing import Any

import varve

WAIT_SECONDS = 0.02
KIND, ADDRESS, TOPIC, GROUP = sys.argv[1:5]
CONCURRENCY, BAD_EVERY, RECORDS = map(int, sys.argv[5:8])
SECONDS = float(sys.argv[8])
OPTIONS: dict[str, Any] = {"concurrency": CONCURRENCY, "dead_letter_topic": "failed", "stop_timeout": 0}


class Meter:
    """The CPU time counts from before the first fetch, so that it includes all decoding."""

    def __init__(self) -> None:
        self._cpu_before, self._lock = time.process_time(), threading.Lock()
        self._began, self._records, self._over = 0.0, 0, False

    def begin(self) -> None:
        self._began = self._began or time.monotonic()

    def end(self, offset: int) -> bool:
        """Raises for a bad record, and returns whether the measurement is over."""
        if BAD_EVERY and offset % BAD_EVERY == BAD_EVERY // 2:
            raise ValueError("the product is unknown")
        with self._lock:
            if not self._over:
                self._records += 1
                seconds = time.monotonic() - self._began
                self._over = self._records == RECORDS or seconds >= SECONDS
                if self._over:
                    print(self._records, seconds, time.process_time() - self._cpu_before)
            return self._over


def with_threads() -> None:
    def handle(record: Any) -> None:
        meter.begin()
        time.sleep(WAIT_SECONDS)
        if meter.end(record.offset):
            consumer.stop()

    with varve.Client(ADDRESS) as client:
        meter, consumer = Meter(), client.consumer(TOPIC, group=GROUP)
        consumer.run(handle, **OPTIONS)


async def with_tasks() -> None:
    async def handle(record: Any) -> None:
        meter.begin()
        await asyncio.sleep(WAIT_SECONDS)
        if meter.end(record.offset):
            consumer.stop()

    async with varve.aio.Client(ADDRESS) as client:
        meter, consumer = Meter(), client.consumer(TOPIC, group=GROUP)
        await consumer.run(handle, **OPTIONS)


if __name__ == "__main__":
    if KIND == "tasks":
        asyncio.run(with_tasks())
    else:
        with_threads()
