"""What `run` does with one record: attempts, back-off and the dead-letter topic."""

import asyncio
import concurrent.futures
import random
import time
from collections.abc import Callable
from dataclasses import dataclass

from . import _arguments
from ._formats import BYTES
from ._futures import SendFuture
from ._logging import log
from ._member import Member
from ._records import AnyRecord, describe
from ._results import Results
from ._schedule import Job
from ._send_buffer import SendBuffer
from ._waiting import UnawaitedError, call_program, caller
from .errors import DecodeError, DeliveryError, UnreadableError

LONGEST_BACKOFF = 60
_ERROR_CHARACTERS = 1000


def _refuse_future(result: object) -> None:
    """A commit waits for sent records, but for no other work that the handler has passed on."""
    if isinstance(result, asyncio.Future | concurrent.futures.Future) and not isinstance(result, SendFuture):
        raise UnawaitedError("the handler has returned a future, whose work may be unfinished; "
                             "return its result, and use `concurrency` to handle several records at once")


@dataclass
class DeadLetters:
    topic: str
    buffer: SendBuffer

    @staticmethod
    async def open(member: Member, topic: str) -> "DeadLetters":
        """Checks the topic at once, because the first failure may be months away."""
        if _arguments.name("dead_letter_topic", topic) in member.options.subscription.topics:
            raise ValueError(f"the consumer reads its own dead-letter topic {topic!r}")
        connection = member.connection
        await connection.call("GetTopic", name=topic)
        # Each sender waits for its own record, so the buffer needs no limit, and no commit watches its results.
        results = Results(member.results.drain, connection.lock)
        return DeadLetters(topic, SendBuffer(connection, BYTES, BYTES, 0, connection.timeout, results))

    async def store(self, record: AnyRecord, error: Exception) -> None:
        """Returns when the record's original bytes are durable. Its timestamp is new, so that retention keeps it."""
        if record.topic == self.topic:
            raise ValueError(f"the consumer reads its own dead-letter topic {self.topic!r}") from error
        origin = {"varve-topic": record.topic, "varve-partition": record.partition, "varve-offset": record.offset,
                  "varve-timestamp-ms": record.timestamp_ms, "varve-error": repr(error)[:_ERROR_CHARACTERS]}
        headers = [each for each in record.headers if each[0] not in origin]
        headers += [(name, str(value).encode(errors="replace")) for name, value in origin.items()]
        await self.buffer.append(self.topic, record.value, record.key, headers, None, None, caller())
        log.error("%s has failed, and is now in topic %r", describe(record), self.topic, exc_info=error)


@dataclass
class Handling:
    """The threads or tasks of one `run` share it."""

    member: Member
    handler: Callable[[AnyRecord], object]
    decode: Callable[[AnyRecord], AnyRecord] | None
    on_unreadable: Callable[[UnreadableError], object] | None
    retries: int
    backoff: float
    dead_letters: DeadLetters | None
    ending: bool = False

    def is_ending(self) -> bool:
        return self.ending or self.member.stopped or self.member.is_over()

    async def handle(self, job: Job) -> bool:
        """Returns whether the record is finished. False leaves it to the partition's next owner."""
        pause, retries = self.backoff, self.retries
        while True:
            try:  # Each attempt gets a new value, because the handler may have changed the last one.
                record = self.decode(job.record) if self.decode else job.record
            except DecodeError as error:
                if not self.on_unreadable:
                    return await self._give_up(job, error)
                await call_program("on_unreadable", self.on_unreadable, error)
                return True
            try:
                job.began = time.monotonic()
                _refuse_future(await call_program("the handler", self.handler, record))
                return True
            except UnawaitedError:
                raise
            except Exception as error:
                if not retries:
                    return await self._give_up(job, error)
                log.warning("%s has failed, and will be retried", describe(record), exc_info=True)
            job.began = None
            if await self.member.changed.until(lambda: self._is_withdrawn(job), pause * random.uniform(1, 1.2)):
                return False
            pause, retries = min(2 * pause, LONGEST_BACKOFF), retries - 1

    def _is_withdrawn(self, job: Job) -> bool:
        self.member.asked = True  # A back-off does not count against progress_timeout.
        return self.is_ending() or not self.member.reads(job.partition)

    async def _give_up(self, job: Job, error: Exception) -> bool:
        if not self.dead_letters:
            error.add_note(f"It concerns {describe(job.record)}, which the group will get again.")
            raise error
        while True:
            try:
                await self.dead_letters.store(job.record, error)
                return True
            except DeliveryError as failure:
                if not failure.retryable:
                    failure.add_note(f"It concerns the dead letter of {describe(job.record)}.")
                    raise
            if self._is_withdrawn(job):
                return False
