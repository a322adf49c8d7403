"""Moves records from a member's inbox into the schedule of `run`."""

import time
from collections.abc import Callable

from ._dead_letters import original
from ._inbox import Chunk, CountedPosition, Partition
from ._member import Member
from ._rebalances import Rebalances
from ._schedule import Backlog, Schedule
from ._unreadable import Unreadables
from .errors import UnreadableError

_LARGEST_SHARE = 0.5
_SHARE_TO_RESUME = 0.25


class Intake:
    """Only the thread or task that has called `run` uses it.

    A partition with unfinished records is `busy` and in the inbox's `in_progress`, and so cannot move. One that is
    stuck is throttled: its further records stay at the broker, so that those of the other partitions can pass them.
    """

    def __init__(self, member: Member, rebalances: Rebalances, unreadables: Unreadables, schedule: Schedule) -> None:
        self.busy: set[Partition] = set()
        self._member = member
        self._rebalances = rebalances
        self._unreadables = unreadables
        self._schedule = schedule
        self._throttled: dict[Backlog, Callable[[], bool]] = {}  # Each function tells whether that still applies.

    def next_chunk(self) -> Chunk | None:
        member = self._member
        if not member.inbox.ready or not self._schedule.wants_records():
            return None
        with member.lock:
            if not member.inbox.ready:
                return None
            chunk = member.inbox.ready[0]
            if member.reads(chunk.partition) and self._rebalances.known.get(chunk.partition.key) is not chunk.partition:
                return None
            return chunk

    async def take(self) -> UnreadableError | None:
        """Takes from one chunk. Returns the error of a gap that the program does not pass."""
        self._end_throttles()
        if not (chunk := self.next_chunk()):
            return None
        backlog = self._schedule.backlog(chunk.partition)
        if chunk.gap is not None and backlog.unfinished:
            self._throttle(backlog, lambda: True)
        elif self._is_crowding(backlog, _LARGEST_SHARE):
            self._throttle(backlog, lambda: self._is_crowding(backlog, _SHARE_TO_RESUME))
        else:
            if chunk.gap is not None and not await self._unreadables.may_pass(error := chunk.gap_error()):
                return error
            self._add(chunk, backlog)
        return None

    def _is_crowding(self, backlog: Backlog, share: float) -> bool:
        return len(self._member.inbox.held) > 1 and self._schedule.has_share(backlog, share)

    def _throttle(self, backlog: Backlog, applies: Callable[[], bool]) -> None:
        self._throttled[backlog] = applies
        self._member.throttle({each.partition.key for each in self._throttled})

    def _end_throttles(self) -> None:
        if ended := [each for each, applies in self._throttled.items() if not (each.unfinished and applies())]:
            for backlog in ended:
                del self._throttled[backlog]
            self._member.throttle({each.partition.key for each in self._throttled})

    def _add(self, chunk: Chunk, backlog: Backlog) -> None:
        member, schedule = self._member, self._schedule
        with member.lock:
            if chunk not in member.inbox.ready:
                return
            was_idle, index, now = not backlog.unfinished, chunk.taken, time.monotonic()
            records = chunk.records
            while index < len(records) and schedule.has_space() and not self._is_crowding(backlog, _LARGEST_SHARE):
                record = records[index]
                schedule.add(backlog, original(record), (record.offset, chunk.end), now)
                index += 1
            member.inbox.advance(chunk, index - chunk.taken)
            self.busy.add(chunk.partition)
            if was_idle:
                self.move_position(backlog)
            member.catch_up()

    def move_position(self, backlog: Backlog) -> None:
        """Lets the next commit go up to the first unfinished record."""
        partition, first = backlog.partition, backlog.first_unfinished()
        with self._member.lock:
            if position := first.position if first else partition.returned:
                counted = CountedPosition(position)
                counted.records_before = backlog.committable()
                partition.finished = counted
            if not first:
                self.release(partition)

    def release(self, partition: Partition) -> None:
        member = self._member
        with member.lock:
            self.busy.discard(partition)
            member.inbox.in_progress.discard(partition)
            if not member.reads(partition):
                member.inbox.reassigned = True
                member.catch_up()
