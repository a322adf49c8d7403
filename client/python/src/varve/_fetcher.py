"""Fetches a reader's records on a thread, one reply ahead of the program."""

import collections
import random
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from ._arguments import INT64_MAX
from ._closing import Closable
from ._connection import Connection, backoff
from ._logging import log
from ._offsets import LogPosition, isolation, look_up_with_epochs, replaced_topic
from ._read_end import MOST_ROUNDS, EndSearch, first_skipped, is_compacted, overtaken, was_compacted_at
from ._records import AnyRecord, Start, TopicPartition, encode_position, gap_error, records_of
from ._threads import forbid_eventlet, start_background
from ._waiting import Deadline, Signal, block
from ._wire import pb, status_error
from .errors import NotFoundError, UnavailableError, UnreadableError, VarveError

_WAIT_MS = 1000
_CALL_SECONDS = 600  # A slow link or a quota can need this long. The connection notices a frozen broker earlier.
_TOPIC_CHECK_SECONDS = 1


@dataclass
class _Cursor:
    offset: int
    end: int = INT64_MAX
    leader_epoch: int = 0
    answered: bool = False
    rounds: int = 0  # in which compaction has moved the end
    round_end: int = 0  # the end at the beginning of the last of them

    def is_open(self) -> bool:
        """Only the leader can tell whether a start beyond `end` is outside the log, or an epoch has diverged."""
        return self.offset < self.end or (not self.answered and (self.offset > self.end or self.leader_epoch != 0))


class Fetched(NamedTuple):
    items: list[AnyRecord | UnreadableError]
    reached: dict[int, LogPosition]  # Where the partitions continue after the items, which may be beyond the last one.


async def fetch(connection: Connection, request: Any, deadline: Deadline) -> Any:
    """Makes one attempt, and returns its results."""
    broker = await connection.broker(deadline)
    try:
        reply = await connection.call_once(broker, "Fetch", request, min(deadline.left(), _CALL_SECONDS))
    except UnavailableError:
        connection.avoid(broker)
        raise
    if all(each.HasField("error") and status_error(each.error).retryable for each in reply.results):
        connection.avoid(broker)  # It may be cut off from the leaders.
    return reply.results


class Fetcher(Closable):
    """The thread appends each reply's records and gaps to `replies`, and sets `finished` after the last."""

    def __init__(self, connection: Connection, topic: str, default_start: int | Start,
                 starts: Mapping[int, int | Start], partitions: list[int] | None, stop_at_end: bool,
                 transaction_wait: float | None, read_uncommitted: bool, on_close: Callable[[Closable], None]) -> None:
        self.connection = connection
        self.changed = Signal(connection.lock)
        self.replies: collections.deque[Fetched] = collections.deque()
        self.first_offsets: dict[int, LogPosition] = {}
        self.failure: VarveError | None = None
        self.finished = False
        self.stopped = False
        self._topic = topic
        self._default_start = encode_position(default_start)
        self._starts = {number: encode_position(start) for number, start in starts.items()}
        self._start_topic_ids = {start.topic_id for start in (default_start, *starts.values())
                                 if isinstance(start, LogPosition) and start.topic_id}
        self._partitions = partitions
        self._stop_at_end = stop_at_end
        self._transaction_wait = transaction_wait
        self._read_uncommitted = read_uncommitted
        self._on_close = on_close
        self._cursors: dict[int, _Cursor] = {}
        self._topic_id = b""
        self._compacted = False  # It stays true if compaction is turned off during the read.
        self._topic_valid = Deadline(0)

    async def open(self) -> None:
        """Fixes the start and end offsets, unless that has been done."""
        if self._topic_id or self.stopped:
            return
        forbid_eventlet()
        topic = (await self.connection.call("GetTopic", name=self._topic)).topic
        if self._start_topic_ids - {topic.id}:
            raise replaced_topic(self._topic)
        numbers = self._partitions or range(topic.partition_count)
        if (last := max([*numbers, *self._starts])) >= topic.partition_count:
            raise NotFoundError("UNKNOWN_PARTITION", f"topic {self._topic!r} has no partition {last}")
        starts = await self._look_up({number: self._starts.get(number, self._default_start) for number in numbers})
        search = EndSearch(self.connection, self._topic, numbers, self._pause)
        ends = await search.find(self._read_uncommitted, self._transaction_wait) if self._stop_at_end else {}
        self._cursors = {number: _Cursor(start, ends.get(number, INT64_MAX), start.leader_epoch)
                         for number, start in starts.items()}
        self.first_offsets = {number: LogPosition(at, at.leader_epoch, topic.id) for number, at in starts.items()}
        self._topic_id, self._compacted = topic.id, is_compacted(topic)
        start_background(f"reader of topic {self._topic!r}", self._run)

    async def _pause(self, seconds: float) -> bool:
        """Returns whether the reader goes on."""
        return not await self.changed.until(lambda: self.stopped, seconds)

    async def _look_up(self, positions: Mapping[int, Any]) -> dict[int, LogPosition]:
        return await look_up_with_epochs(self.connection, self._topic, positions, self._read_uncommitted)

    def _run(self) -> None:
        try:
            block(self._fetch_all())
        except Exception as error:
            self.failure = error if isinstance(error, VarveError) else VarveError("INTERNAL", repr(error))
        self.finished = True
        self.changed.notify()

    async def _fetch_all(self) -> None:
        failures = 0
        while numbers := [number for number, cursor in self._cursors.items() if cursor.is_open()]:
            await self.changed.until(lambda: not self.replies or self.stopped)
            if self.stopped:
                return
            try:
                await self._fetch_once(numbers)
                if failures and not self.stopped:
                    log.warning("the reader of topic %r makes progress again", self._topic)
                failures = 0
            except VarveError as error:
                if not error.retryable:
                    raise
                if failures % 10 == 0 and not self.stopped:
                    log.warning("the reader of topic %r keeps trying after %s", self._topic, error)
                failures += 1
                await self.changed.until(lambda: self.stopped, backoff(failures))

    async def _fetch_once(self, numbers: list[int]) -> None:
        random.shuffle(numbers)  # The first partitions can fill a reply.
        results = await self._call(numbers)
        await self._check_topic(results)
        items: list[AnyRecord | UnreadableError] = []
        reached: dict[int, LogPosition] = {}
        try:
            for result in sorted(results, key=lambda each: each.HasField("error")):
                cursor = self._cursors[result.partition]
                before = cursor.offset, cursor.leader_epoch
                items += (accepted := await self._accept(result))
                cursor.answered = True
                if accepted or (before[0] < cursor.end and before != (cursor.offset, cursor.leader_epoch)):
                    reached[result.partition] = LogPosition(min(cursor.offset, cursor.end), cursor.leader_epoch,
                                                            self._topic_id)
        finally:
            if reached:
                self.replies.append(Fetched(items, reached))
                self.changed.notify()

    async def _call(self, numbers: list[int]) -> Any:
        wait_ms = _WAIT_MS if any(cursor.offset < cursor.end for cursor in self._cursors.values()) else 0
        request = pb.FetchRequest(min_bytes=1, max_bytes=1 << 20, max_wait_ms=wait_ms, plain_records=True,
                                  isolation=isolation(self._read_uncommitted))
        for number in numbers:
            cursor = self._cursors[number]
            request.partitions.add(topic=self._topic, partition=number, offset=cursor.offset,
                                   leader_epoch=cursor.leader_epoch)
        return await fetch(self.connection, request, Deadline(None))

    async def _check_topic(self, results: Any) -> None:
        """Finds new partitions. It follows a fetch, whose records could be those of a new topic of the same name."""
        foreign = any(each.topic_id not in (b"", self._topic_id) for each in results)
        failed = any(each.HasField("error") and not status_error(each.error).retryable for each in results)
        if self._topic_valid.left() and not foreign and not failed:
            return
        topic = (await self.connection.call("GetTopic", name=self._topic)).topic
        if topic.id != self._topic_id:
            raise replaced_topic(self._topic)
        if foreign:
            raise UnavailableError("UNAVAILABLE", f"the brokers disagree on the id of topic {self._topic!r}",
                                   retryable=True)
        if not self._partitions and not self._stop_at_end:
            for number in range(len(self._cursors), topic.partition_count):
                self._cursors[number], self.first_offsets[number] = _Cursor(0), LogPosition(0, 0, topic.id)
        self._topic_valid, self._compacted = Deadline(_TOPIC_CHECK_SECONDS), self._compacted or is_compacted(topic)

    async def _accept(self, result: Any) -> list[AnyRecord | UnreadableError]:
        """Moves a cursor past a FetchResult."""
        number, cursor = result.partition, self._cursors[result.partition]
        if not result.HasField("error"):
            await self._follow_compaction(cursor, result)
            cursor.offset, cursor.leader_epoch = result.next_offset, result.leader_epoch
            return [record for record in records_of(result) if record.offset < cursor.end]
        error = status_error(result.error)
        if error.reason == "RECORD_UNREADABLE":
            cursor.offset = result.next_offset
        elif error.reason in ("OFFSET_OUT_OF_RANGE", "LOG_DIVERGED"):
            if self._stop_at_end:
                cursor.end = min(cursor.end, (await self._look_up({number: pb.Position(end=True)}))[number])
            divergent = error.details.get("divergent_offset")
            position = pb.Position(offset=int(divergent)) if divergent else pb.Position(start=True)
            cursor.offset, cursor.leader_epoch = int((await self._look_up({number: position}))[number]), 0
        else:
            raise error
        return [gap_error(TopicPartition(self._topic, number), cursor.offset, error)]

    async def _follow_compaction(self, cursor: _Cursor, result: Any) -> None:
        """Moves the end if records that the result lacks may have been replaced by records beyond it."""
        if result.last_stable_offset <= cursor.end:
            return
        skipped = first_skipped(cursor.offset, result)
        if skipped is None or skipped >= cursor.end:
            return
        if not self._compacted:  # Compaction may have been turned on since the last check.
            self._compacted = is_compacted((await self.connection.call("GetTopic", name=self._topic)).topic)
        if not self._compacted:
            return
        if skipped >= cursor.round_end:
            if not await was_compacted_at(self.connection, skipped, result):
                return
            cursor.rounds, cursor.round_end = cursor.rounds + 1, cursor.end
            if cursor.rounds >= MOST_ROUNDS:
                raise overtaken(self._topic, result.partition)
        cursor.end = result.last_stable_offset

    def stop(self) -> None:
        """Takes no lock, so a signal handler or a finalizer may call it."""
        self.stopped = True
        self.changed.notify()
        self._on_close(self)

    async def close(self, timeout: float | None = None) -> None:
        self.stop()
