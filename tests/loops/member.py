"""The same service as a steady member.cc, on the Python package.

Usage: member.py SERVERS run|transform INPUT NAME JOURNAL blocking|asyncio
"""
import asyncio
import contextlib
import logging
import os
import signal
import sys
import time
from typing import Any

import varve

SERVERS, LOOP, INPUT, NAME, JOURNAL, INTERFACE = sys.argv[1:]
WORK_SECONDS = 0.002
OPTIONS: dict[str, Any] = {"retries": 2, "backoff": 0.02, "dead_letter_topic": f"{LOOP}.dead"}
OPTIONS |= {"concurrency": 8} if LOOP == "run" else {"transactional_id": NAME, "state_topic": "transform.state"}
OUTAGE_FILE = os.path.join(os.path.dirname(JOURNAL), "database.away")
journal = os.open(JOURNAL, os.O_WRONLY | os.O_APPEND)
has_failed: set[str] = set()


class Attempt:
    """One call of a handler."""

    def __init__(self, value: bytes) -> None:
        self.number, _, self.kind = value.decode().split()
        self.away = os.path.exists(OUTAGE_FILE)
        self.fails = (self.away or self.kind in ("bad", "permanent")
                      or (self.kind == "flaky" and self.number not in has_failed))
        self._note("start")

    def end(self) -> None:
        self._note("away" if self.away else "fail" if self.fails else "done")
        if self.away:
            raise ConnectionRefusedError("the database is away")
        if self.fails:
            has_failed.add(self.number)
            raise varve.PermanentError("the order is invalid") if self.kind == "permanent" else OSError(self.kind)

    def _note(self, event: str) -> None:
        os.write(journal, f"{event} {self.number} {NAME}\n".encode())


def send_results(record: Any, output: Any) -> None:
    """transform must drop the output and the state of a failed attempt."""
    total = output.state(0) + int(record.value.split()[0])
    output.set_state(total)
    output.send("transform.sums", b"%s %d" % (record.value, total))
    output.send("transform.out", record.value, key=record.key)


def serve_blocking() -> None:
    def handle(record: Any, output: Any = None) -> None:
        attempt = Attempt(record.value)
        if output is not None:
            send_results(record, output)
        elif not attempt.fails:
            producer.send("run.out", record.value, key=record.key)
        time.sleep(WORK_SECONDS)
        attempt.end()

    with varve.Client(SERVERS) as client:
        producer, consumer = client.producer(), client.consumer(INPUT, group=LOOP)
        signal.signal(signal.SIGTERM, lambda *_: consumer.stop())
        getattr(consumer, LOOP)(handle, **OPTIONS)


async def serve_asyncio() -> None:
    async def handle(record: Any, output: Any = None) -> None:
        attempt = Attempt(record.value)
        if output is not None:
            send_results(record, output)
        elif not attempt.fails:
            await producer.send("run.out", record.value, key=record.key)
        await asyncio.sleep(WORK_SECONDS)
        attempt.end()

    async with varve.aio.Client(SERVERS) as client:
        producer, consumer = client.producer(), client.consumer(INPUT, group=LOOP)
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, consumer.stop)
        await getattr(consumer, LOOP)(handle, **OPTIONS)


if __name__ == "__main__":
    logging.basicConfig(format="%(asctime)s %(message)s")
    # A stop may follow an abort. The checks of the results show that the records came again.
    with contextlib.suppress(varve.TransactionAbortedError):
        if INTERFACE == "asyncio":
            asyncio.run(serve_asyncio())
        else:
            serve_blocking()
