"""Finds the records that others have written to the state topic of `transform`.

docs/internals/key-index.md#state-in-transform has the rules.
"""

import bisect
import time
from collections.abc import Callable, Container, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from ._connection import Connection
from ._offsets import isolation
from ._read_end import first_skipped, was_compacted_at
from ._wire import status_error
from .errors import NotFoundError, UnavailableError, VarveError

_LONGEST_LAG_SECONDS = 2.0
_FETCH_BYTES = 4 << 20
# A read by key returns the confirmed end of every partition, also of a new one. No open transaction delays the read of
# a key that nobody writes.
_UNWRITTEN_KEY = b"varve: the ends of the state topic"

OwnRecords = Mapping[int, Iterable[range]]  # For each partition, the offsets of the member's open transaction.


class StateConflictError(VarveError):
    """The transaction must be repeated with fresh values."""

    def __init__(self, message: str) -> None:
        super().__init__("OFFSET_CONFLICT", message, retryable=True)


class OutsideWrite(NamedTuple):
    """Its transaction may be open or aborted."""

    key: bytes
    partition: int
    offset: int
    follows_own: bool  # The member's transaction has records in the partition, all before this one.


@dataclass
class _Stretch:
    """What is left to read of a partition."""

    partition: int
    next: int
    end: int
    own: list[range]  # ascending

    def skip_own(self, offset: int) -> int:
        """Returns the first offset from this one on that is not of an own record."""
        index = bisect.bisect_right(self.own, offset, key=lambda each: each.stop)
        while index < len(self.own) and offset in self.own[index]:
            offset, index = self.own[index].stop, index + 1
        return offset

    def is_open(self) -> bool:
        self.next = self.skip_own(self.next)
        return self.next < self.end


def check_topic_id(topic: str, expected: bytes, found: bytes) -> None:
    if found != expected:
        raise NotFoundError("UNKNOWN_TOPIC", f"the state topic {topic!r} was deleted and created again")


class StateFollower:
    """Keeps a position in each partition, below which the cache has missed no record."""

    def __init__(self, connection: Connection, topic: str) -> None:
        self._connection = connection
        self._topic = topic
        self._topic_id = b""
        self._positions: dict[int, int] = {}  # It is empty while the cache is.
        self._before_own_marker: set[int] = set()  # the partitions of the last transaction that was checked
        self._moved = 0.0

    def note_read(self, reply: Any) -> None:
        """The first read into an empty cache sets the positions."""
        if not self._positions:
            self._positions = {each.partition: each.position.offset for each in reply.positions}
            self._topic_id, self._moved = reply.positions[0].position.topic_id, time.monotonic()

    def is_behind(self) -> bool:
        """Returns whether the positions are so old that a new cache may cost less than catching up."""
        return bool(self._positions) and time.monotonic() - self._moved > _LONGEST_LAG_SECONDS

    def reset(self) -> None:
        self._positions, self._before_own_marker = {}, set()

    async def catch_up(self, own: OwnRecords, keys: Container[bytes], on_write: Callable[[OutsideWrite], None],
                       timeout: float) -> None:
        """Passes each outside write of one of `keys`, up to the partitions' ends, to `on_write`.

        All records that the member has sent must be durable. `timeout` limits each call. `reset` must follow an error,
        and an abort of the transaction.
        """
        was_behind = self.is_behind()
        stretches = await self._move_to_ends(own, timeout)
        while stretches := [each for each in stretches if each.is_open()]:
            asked = [{"topic": self._topic, "partition": each.partition, "offset": each.next} for each in stretches]
            reply = await self._connection.call("Fetch", timeout, partitions=asked, max_bytes=_FETCH_BYTES,
                                                plain_records=True, isolation=isolation(True))
            for stretch, result in zip(stretches, reply.results, strict=True):
                await self._check_complete(stretch, result, was_behind)
                for record in result.records:
                    if record.key in keys and stretch.skip_own(record.offset) == record.offset < stretch.end:
                        follows_own = bool(stretch.own) and record.offset >= stretch.own[-1].stop
                        on_write(OutsideWrite(record.key, stretch.partition, record.offset, follows_own))
            if all(result.next_offset <= each.next for each, result in zip(stretches, reply.results, strict=True)):
                raise UnavailableError("UNAVAILABLE", "a fetch of the state topic stays empty", retryable=True)
            for stretch, result in zip(stretches, reply.results, strict=True):
                stretch.next = max(stretch.next, result.next_offset)

    async def _move_to_ends(self, own: OwnRecords, timeout: float) -> list[_Stretch]:
        reply = await self._connection.call("ReadKeys", timeout, topic=self._topic, keys=[{"key": _UNWRITTEN_KEY}])
        for each in reply.positions:
            check_topic_id(self._topic, self._topic_id, each.position.topic_id)
        ends = {each.partition: each.position.offset for each in reply.positions}
        if len(ends) < len(self._positions):
            raise self._unreadable(len(ends), "a broker does not know the partition")
        stretches = []
        for partition, end in ends.items():
            if end < (start := self._positions.get(partition, 0)):
                raise self._unreadable(partition, "its log has become shorter")
            ranges = sorted(own.get(partition, ()), key=lambda each: each.start)
            # The coordinator lets a transaction write only when the last one has all its markers.
            markers = int(bool(own) and partition in self._before_own_marker)
            if end - start != sum(map(len, ranges)) + markers:
                stretches.append(_Stretch(partition, start, end, ranges))
        self._positions, self._before_own_marker, self._moved = ends, set(own), time.monotonic()
        return stretches

    async def _check_complete(self, stretch: _Stretch, result: Any, was_behind: bool) -> None:
        """Compaction hides a key only if the key's next record is beyond the stretch, or its tombstone has expired."""
        if result.HasField("error"):
            raise self._unreadable(stretch.partition, status_error(result.error).message)
        if was_behind or result.last_stable_offset > stretch.end:
            skipped = first_skipped(stretch.next, result)
            if (skipped is not None and skipped < stretch.end
                    and await was_compacted_at(self._connection, skipped, result)):
                raise self._unreadable(stretch.partition, "compaction has removed some")

    def _unreadable(self, partition: int, why: str) -> StateConflictError:
        return StateConflictError(
            f"the latest writes to partition {partition} of the state topic {self._topic!r} cannot be checked: {why}")
