"""The reader."""

import collections
import copy
from collections.abc import Callable
from typing import Any, Generic, Self

from . import _arguments
from ._closing import Closable, when_unreferenced
from ._fetcher import Fetcher
from ._formats import Format, K, V
from ._offsets import LogPosition
from ._records import Record, decoder
from ._unreadable import may_pass, was_deleted
from ._waiting import Deadline, Turns
from .errors import GapError, UnreadableError


class Reader(Closable, Generic[K, V]):
    """Reads a topic without a group, and commits nothing. One thread or task at a time may read from it."""

    def __init__(self, fetcher: Fetcher, key_format: Format[Any], value_format: Format[Any],
                 on_unreadable: Callable[[UnreadableError], object] | None) -> None:
        self._fetcher = fetcher
        self._decode = decoder(key_format, value_format)
        self._on_unreadable = on_unreadable
        self._items: collections.deque[Record[K, V] | UnreadableError] = collections.deque()
        self._positions: dict[int, LogPosition] = {}  # before the current reply
        self._reached: dict[int, LogPosition] = {}  # after it
        self._offsets: dict[int, int] = {}  # within it
        self._unreadable = False
        self._reading = False
        self._turns = Turns()
        when_unreferenced(self, fetcher.stop)

    async def __aenter__(self) -> Self:
        await self._fetcher.open()
        return self

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Record[K, V]:
        if records := await self.poll(max_records=1):
            return records[0]
        raise StopAsyncIteration

    async def poll(self, timeout: float | None = None, *, max_records: int = 500) -> list[Record[K, V]]:
        """Waits for records. Returns an empty list after the timeout, after `stop`, and at the end."""
        self._fetcher.connection.check_process()
        _arguments.integer("max_records", max_records, 1)
        if self._reading:
            raise RuntimeError("another thread or task is reading from this reader; give each one its own")
        try:
            self._reading = True
            return await self._read(Deadline(timeout), max_records)
        finally:
            self._reading = False

    async def _read(self, deadline: Deadline, limit: int) -> list[Record[K, V]]:
        await self._turns.share()
        while not self._fetcher.stopped and (self._items or await self._refill(deadline)):
            try:
                return self._take(limit)
            except UnreadableError as error:
                self._unreadable = True
                # The program keeps the position, so it must learn that it has read records which are lost.
                if not await may_pass(error, self._on_unreadable, was_deleted(error)):
                    raise
            if self._unreadable:
                self.skip()
        return []

    async def _refill(self, deadline: Deadline) -> bool:
        fetcher = self._fetcher
        await fetcher.open()
        while not self._items:
            in_time = await fetcher.changed.until(lambda: fetcher.replies or fetcher.finished or fetcher.stopped,
                                                  deadline.left())
            if not in_time or fetcher.stopped:
                return False
            if not fetcher.replies:
                if fetcher.failure:
                    raise copy.copy(fetcher.failure)
                return False
            items, self._reached = fetcher.replies.popleft()
            self._items.extend(items)
            fetcher.changed.notify()
            if not items:
                self._finish_reply()
        return True

    def _finish_reply(self) -> None:
        self._positions |= self._reached
        self._offsets = {}

    def _take(self, limit: int) -> list[Record[K, V]]:
        """Returns the next records up to an unreadable one. It raises only if there are none before that."""
        records: list[Record[K, V]] = []
        try:
            for item in self._items:
                if isinstance(item, UnreadableError):
                    raise copy.copy(item)
                records.append(self._decode(item) if self._decode else item)
                if len(records) == limit:
                    break
        except UnreadableError:
            if not records:
                raise
        for _ in records:
            self._advance()
        return records

    def _advance(self) -> None:
        item, self._unreadable = self._items.popleft(), False
        self._offsets[item.partition] = item.offset if isinstance(item, GapError) else item.offset + 1
        if not self._items:
            self._finish_reply()

    def skip(self) -> None:
        """Passes the record or the gap for which the last read has raised an UnreadableError."""
        if not self._unreadable:
            raise RuntimeError("there is nothing to skip, because the last read has raised no UnreadableError")
        self._advance()

    def positions(self) -> dict[int, LogPosition]:
        """Returns the `position` of each partition, which a new reader takes as its `start`."""
        return {number: self.position(number) for number in self._settled()}

    def position(self, partition: int) -> LogPosition:
        """Returns the `expected_offset` for an append that follows what this reader has returned."""
        if (offset := self._offsets.get(partition)) is not None:
            return LogPosition(offset, self._reached[partition].leader_epoch, self._reached[partition].topic_id)
        if (position := self._settled().get(partition)) is None:
            raise ValueError(f"the reader does not read partition {partition!r}")
        return position

    def _settled(self) -> dict[int, LogPosition]:
        if not self._fetcher.first_offsets:
            raise RuntimeError("the reader has no positions before its block is entered or its first read")
        return self._fetcher.first_offsets | self._positions

    def stop(self) -> None:
        """Ends the program's loop after the current record. A signal handler may call it."""
        self._fetcher.stop()

    async def close(self, timeout: float | None = None) -> None:
        """Stops. It never has to wait."""
        self.stop()
