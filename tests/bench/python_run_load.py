"""Measures how Consumer.run scales, with a handler that waits 20 ms, 1,000 keys and one partition.

Usage: python_run_load.py ADDRESS RECORDS_PER_HANDLER. It prints the rates of 1 and of 32 handlers as JSON.
"""
import asyncio
import json
import random
import sys
import time

import varve

WAIT_SECONDS, KEYS, CONCURRENCY = 0.02, 1000, 32
RECORDS_PER_HANDLER = int(sys.argv[2])


class Meter:
    """Times the records from the start of the first to the end of the last."""

    def __init__(self, concurrency: int) -> None:
        self.count, self.began = concurrency * RECORDS_PER_HANDLER, 0.0
        self.ends: list[float] = []

    def begin(self) -> None:
        self.began = self.began or time.monotonic()

    def end(self) -> bool:
        self.ends.append(time.monotonic())
        return len(self.ends) >= self.count

    def rate(self) -> float:
        return len(self.ends) / (self.ends[-1] - self.began)


def with_threads(address: str, concurrency: int) -> float:
    def handle(record: object) -> None:
        meter.begin()
        time.sleep(WAIT_SECONDS)
        if meter.end():
            consumer.stop()

    with varve.Client(address) as client:
        meter, consumer = Meter(concurrency), client.consumer("work", group=f"threads-{concurrency}")
        consumer.run(handle, concurrency=concurrency)
    return meter.rate()


async def with_tasks(address: str, concurrency: int) -> float:
    async def handle(record: object) -> None:
        meter.begin()
        await asyncio.sleep(WAIT_SECONDS)
        if meter.end():
            consumer.stop()

    async with varve.aio.Client(address) as client:
        meter, consumer = Meter(concurrency), client.consumer("work", group=f"tasks-{concurrency}")
        await consumer.run(handle, concurrency=concurrency)
    return meter.rate()


def main(address: str) -> None:
    with varve.Client(address) as client:
        client.create_topic("work")
        with client.producer() as producer:
            for key in random.Random(1).choices(range(KEYS), k=CONCURRENCY * RECORDS_PER_HANDLER):
                producer.send("work", bytes(300), key=b"%d" % key)
    print(json.dumps({"threads": [with_threads(address, each) for each in (1, CONCURRENCY)],
                      "tasks": [asyncio.run(with_tasks(address, each)) for each in (1, CONCURRENCY)]}))


if __name__ == "__main__":
    main(sys.argv[1])
