"""Keeps a ledger's state and position together, and brings them up to date."""

import collections
import copy
import math
import threading
import time
from collections.abc import Awaitable, Callable
from typing import Any, Generic, TypeVar

from ._connection import Attempts, Connection
from ._fetcher import fetch
from ._logging import log
from ._offsets import LogPosition, check_topic, look_up, replaced_topic
from ._read_end import MOST_ROUNDS, first_skipped, is_compacted, overtaken, still_open, was_compacted_at
from ._records import AnyRecord, TopicPartition, records_of
from ._threads import holds
from ._waiting import Deadline, Signal, refuse_coroutine
from ._wire import pb, status_error
from .errors import DecodeError, UnavailableError, VarveError

S = TypeVar("S")
T = TypeVar("T")
_WAIT_SECONDS = 1.0
_RETENTION_CHECK_SECONDS = 1
# Callers that lack more records than this take turns, so that they do not all download the same ones.
_BACKLOG_RECORDS = 1000


class Line:
    """Lets threads and tasks go on one at a time, in the order of their arrival."""

    def __init__(self, progress: Callable[[], int], timeout: float) -> None:
        self._progress = progress
        self._timeout = timeout
        self._calls: collections.deque[object] = collections.deque()
        self._left = Signal()

    async def run(self, operation: Callable[[], Awaitable[T]]) -> T:
        """Waits for its turn for as long as `progress` keeps changing.

        It takes a function, because a signal handler's exception can skip the exit of a `with` block.
        """
        call = object()
        try:
            self._calls.append(call)
            before = self._progress()
            while not await self._left.until(lambda: self._calls[0] is call, self._timeout):
                if self._progress() == before:
                    raise UnavailableError("DEADLINE_EXCEEDED", "earlier calls of the ledger have made no progress for "
                                           f"{self._timeout} s", retryable=True)
                before = self._progress()
            return await operation()
        finally:
            try:
                self._calls.remove(call)
            except ValueError:
                pass
            self._left.notify()


class LedgerState(Generic[S]):
    """It is thread-safe. Each caller fetches what it lacks, and applies what no other caller has applied meanwhile.

    The program's functions run under one lock, which nobody holds while waiting for a broker.
    """

    def __init__(self, connection: Connection, where: TopicPartition, state: S, start: int,
                 apply: Callable[[S, AnyRecord], None], decode: Callable[[AnyRecord], AnyRecord] | None) -> None:
        self.connection = connection
        self.where = where
        self._apply = apply
        self._decode = decode
        self._first_state = copy.deepcopy(state)
        self._start = start if isinstance(start, LogPosition) else LogPosition(start)
        self._backlog_readers = self.new_line()
        self._lock = threading.RLock()  # It guards the fields below.
        self.state = copy.deepcopy(state)
        self._position = self._start
        self._intact = True  # The state contains exactly the records before the position.
        self._complete_at = 0  # Below this position, the state may lack keys that compaction has moved.
        self._compactions = self._checked_compactions = 0  # They count the replies that lacked compacted records.
        self._current_at = self._time_of_start()  # when the state last lacked nothing
        self._filled_at = math.inf  # when the state's first fetch began
        self._heard_end = 0  # the high watermark in the last reply that was applied
        self._retention_valid = Deadline(0)
        self._progress = 0  # It grows whenever the position advances or `when_current` succeeds.

    def _time_of_start(self) -> float | None:
        """The time of a snapshot is not known, and an empty state has no key that a tombstone could delete."""
        return None if self._start else math.inf

    def new_line(self) -> Line:
        return Line(lambda: self._progress, self.connection.timeout)

    def check_caller(self) -> None:
        self.connection.check_open()
        if holds(self._lock):
            raise RuntimeError("a function that a ledger runs must not call the ledger")

    async def check_retention(self) -> None:
        """Raises if retention will delete records that the next ledger needs, because it has no snapshot either."""
        if self._start or self._start.topic_id or self._retention_valid.left():
            return
        topic = (await self.connection.call("GetTopic", name=self.where.topic)).topic
        settings = {each.name: each.value for each in topic.settings}
        for name in "retention.ms", "retention.bytes":
            if "delete" in settings["cleanup.policy"] and settings[name] != "-1":
                raise VarveError(
                    "INVALID_CONFIG", f"topic {self.where.topic!r} has {name}={settings[name]}, so retention will "
                    "delete records from which the ledger builds its state",
                    details={"advice": f"Set the topic's {name} to -1, or start the ledger from a snapshot."})
        self._retention_valid = Deadline(_RETENTION_CHECK_SECONDS)

    async def when_current(self, use: Callable[[S, LogPosition], T]) -> T:
        """Applies all that was committed before the call, and then calls `use` under the lock."""
        with self._lock:
            if self._current_at == math.inf:  # An earlier call may have applied records, and then failed.
                self._current_at = self._filled_at
        end = None
        for _ in range(MOST_ROUNDS):
            try:
                if end is None:
                    await self._read_to(end := await self._find_end())
                    end = max(end, self._heard_end)  # A transaction that it has waited for ends below that.
                await self._read_to(end)
                if (compactions := self._compactions) > self._checked_compactions:
                    await self._check_tombstones()
                    self._checked_compactions = compactions
            except VarveError as error:
                error.outcome = "NOT_APPLIED"
                raise
            with self._lock:
                end = max(end, self._complete_at)
                if self._intact and self._position >= end and self._compactions == self._checked_compactions:
                    self._progress, self._current_at = self._progress + 1, time.time()
                    return use(self.state, self._position)
        raise overtaken(*self.where)

    async def _check_tombstones(self) -> None:
        """Has the state rebuilt, or raises, if it may have missed a tombstone, which lasts for delete.retention.ms.

        The age of a snapshot is that of the batch that covers its position, which can look older but never newer.
        """
        name, partition = self.where
        topic = (await self.connection.call("GetTopic", name=name)).topic
        retention = [int(each.value) for each in topic.settings if each.name == "delete.retention.ms"]
        if not is_compacted(topic) or not retention:
            return
        horizon = time.time() - retention[0] / 1000
        if self._current_at is None:
            position = pb.Position(append_time_ms=max(round(horizon * 1000), 0))
            if (await look_up(self.connection, name, {partition: position}, True))[partition] <= self._start:
                return
        elif self._current_at >= horizon:
            return
        with self._lock:
            self._intact = False
        if not self._start:
            log.warning("the ledger of partition %d of topic %r may have missed a tombstone, because it has not read "
                        "for longer than delete.retention.ms", partition, name)
        else:
            raise VarveError(
                "OFFSET_OUT_OF_RANGE", f"the ledger's snapshot at offset {int(self._start)} of partition {partition} "
                f"of topic {name!r} may be older than delete.retention.ms, so it may have keys that were deleted since",
                details={"advice": "Start a ledger without the snapshot."})

    async def _find_end(self) -> int:
        """A fetch returns only committed records, so reading to this high watermark waits for open transactions."""
        topic, partition = self.where
        end = (await look_up(self.connection, topic, {partition: pb.Position(end=True)}, True))[partition]
        if end <= self._checked_position():
            await self._fetch_and_apply(0)  # Only a fetch checks that the position's history still exists.
        return end

    async def _read_to(self, end: int) -> None:
        async def read_on() -> int:
            return await self._fetch_and_apply(wait) if self._checked_position() < end else end

        deadline, wait = Deadline(self.connection.timeout), 0.0
        while (before := self._checked_position()) < end:
            stable = await (self._backlog_readers.run(read_on) if end - before > _BACKLOG_RECORDS else read_on())
            if self._position != before:
                deadline, wait = Deadline(self.connection.timeout), 0.0
            elif not (wait := min(deadline.left(), _WAIT_SECONDS)) and stable < end:
                raise still_open(*self.where, stable, self.connection.timeout)

    def _checked_position(self) -> LogPosition:
        """Nobody can tell how much of a record an interrupted `apply` has put into the state, so it is built again."""
        with self._lock:
            if not self._intact:
                log.warning("the ledger of partition %d of topic %r rebuilds its state from offset %d",
                            self.where.partition, self.where.topic, self._start)
                self.state, self._position = copy.deepcopy(self._first_state), self._start
                self._current_at, self._filled_at, self._intact = self._time_of_start(), math.inf, True
            return self._position

    async def _fetch_and_apply(self, wait: float) -> int:
        """Returns the last stable offset."""
        start, began = self._checked_position(), time.time()
        result = await self._fetch(start, wait)
        skipped = first_skipped(start, result)
        compacted = skipped is not None and await was_compacted_at(self.connection, skipped, result)
        with self._lock:
            position = self._checked_position()
            if position.topic_id not in (b"", result.topic_id):
                raise replaced_topic(self.where.topic)
            # Another caller may have moved the position. The same leader then vouches for the same history.
            if position is start or (start <= position < result.next_offset
                                     and position.leader_epoch == result.leader_epoch):
                if compacted:
                    self._complete_at = max(self._complete_at, result.last_stable_offset)
                    self._compactions += 1
                self._filled_at, self._heard_end = min(self._filled_at, began), result.high_watermark
                self._advance([record for record in records_of(result) if record.offset >= position],
                              LogPosition(result.next_offset, result.leader_epoch, result.topic_id))
        return int(result.last_stable_offset)

    def _advance(self, records: list[AnyRecord], reached: LogPosition) -> None:
        try:
            records = list(map(self._decode, records)) if self._decode else records
        except DecodeError as error:
            error.details["advice"] = "A ledger skips nothing. Use a format that accepts every record."
            raise
        self._intact = False
        for record in records:
            if (result := self._apply(self.state, record)) is not None:
                refuse_coroutine("apply", result)
                raise TypeError(f"apply must change the state in place, but returned {type(result).__name__}")
        self._progress += reached > self._position
        self._position = reached
        self._intact = True

    async def _fetch(self, start: LogPosition, wait: float) -> Any:
        request = pb.FetchRequest(min_bytes=1, max_wait_ms=round(1000 * wait), plain_records=True)
        request.partitions.add(topic=self.where.topic, partition=self.where.partition, offset=start,
                               leader_epoch=start.leader_epoch)
        deadline = Deadline(wait + self.connection.timeout)
        attempts = Attempts(self.connection, deadline)
        while True:
            try:
                result = (await fetch(self.connection, request, deadline))[0]
                if result.HasField("error"):
                    raise status_error(result.error)
                return result
            except VarveError as error:
                if not await attempts.should_repeat([error]):
                    if error.reason in ("OFFSET_OUT_OF_RANGE", "LOG_DIVERGED"):
                        await check_topic(self.connection, self.where.topic, start, self.connection.timeout)
                    raise
