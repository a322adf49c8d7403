"""Where a read "to the end" ends, in spite of open transactions and compaction."""

from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from typing import Any

from ._connection import Connection
from ._logging import log
from ._offsets import look_up
from ._waiting import Deadline
from ._wire import pb
from .errors import UnavailableError, VarveError

# Compaction removes a record once its key has a newer one, which may lie beyond a reader's end. That newer record is
# below the last stable offset, so a reader that meets removed records reads on to there. Each such round covers only
# what was written during the previous one, so the rounds soon get ahead of compaction. A reader that is slower than
# the writers never does, and fails after so many.
MOST_ROUNDS = 20
# The markers of a transaction that has just committed take milliseconds, and those of an abandoned one its timeout.
_FIRST_PAUSE, _LONGEST_PAUSE = 0.004, 0.5
_WARNING_SECONDS = 5
# A transaction can write beyond the ends while the reader waits for it, so the reader then takes them again. The first
# two waits make the transactions whole that were open at the start. Later ones only look for a moment at which none is
# open. Overlapping transactions never offer one, so those waits are few and short, and never fail.
_REQUIRED_WAITS, _MOST_WAITS, _OPTIONAL_WAIT_SECONDS = 2, 4, 10


@dataclass
class EndSearch:
    """Finds the ends of some partitions. `pause` waits for so many seconds, and returns whether the search goes on.

    A leader confirms its leadership before it answers, so the high watermarks cover the records of every transaction
    whose commit was acknowledged. Its markers may still be missing, and the transaction then counts as open.
    """

    connection: Connection
    topic: str
    partitions: Iterable[int]
    pause: Callable[[float], Awaitable[bool]]

    async def find(self, read_uncommitted: bool, timeout: float | None) -> dict[int, int]:
        """Without a timeout it waits until the transactions end, which their own timeouts ensure."""
        deadline = Deadline(timeout)
        ends = found = await self._look_up(self.partitions, read_uncommitted=True)
        if read_uncommitted:
            return ends
        for waits in range(1, _MOST_WAITS + 1):
            required = waits <= _REQUIRED_WAITS
            seconds = timeout if required else min(deadline.left(), _OPTIONAL_WAIT_SECONDS)
            if not (held := await self._held_back(ends)):
                return ends
            if held := await self._await_transactions(ends, held, Deadline(seconds)):
                if required and await self.pause(0):
                    raise still_open(self.topic, *min(held.items()), timeout or 0)
                break
            found = ends
            if waits < _MOST_WAITS:
                ends = await self._look_up(self.partitions, read_uncommitted=True)
        return found

    async def _look_up(self, partitions: Iterable[int], read_uncommitted: bool) -> dict[int, int]:
        positions = dict.fromkeys(partitions, pb.Position(end=True))
        return await look_up(self.connection, self.topic, positions, read_uncommitted=read_uncommitted)

    async def _held_back(self, ends: dict[int, int]) -> dict[int, int]:
        """Returns the last stable offsets that are below these ends."""
        stable = await self._look_up(ends, read_uncommitted=False)
        return {number: offset for number, offset in stable.items() if offset < ends[number]}

    async def _await_transactions(self, ends: dict[int, int], held: dict[int, int],
                                  deadline: Deadline) -> dict[int, int]:
        """Returns what is still held back at the deadline, or when the search is stopped."""
        seconds = _FIRST_PAUSE
        warning: Deadline | None = Deadline(_WARNING_SECONDS)
        while held and deadline.left() and await self.pause(min(seconds, deadline.left())):
            held = await self._held_back({number: ends[number] for number in held})
            seconds = min(2 * seconds, _LONGEST_PAUSE)
            if held and warning and not warning.left():
                log.warning("%s, and the read to the end waits for it",
                            _describe_transaction(self.topic, *min(held.items())))
                warning = None
        return held


def _describe_transaction(topic: str, partition: int, offset: int) -> str:
    return f"a transaction is open at offset {offset} in partition {partition} of topic {topic!r}"


def still_open(topic: str, partition: int, offset: int, seconds: float) -> UnavailableError:
    return UnavailableError(
        "DEADLINE_EXCEEDED", f"{_describe_transaction(topic, partition, offset)}, and has not ended within {seconds} s",
        retryable=True, details={"topic": topic, "partition": str(partition), "last_stable_offset": str(offset),
                                 "advice": "Raise the client's timeout, or find it with 'varve txn list'."})


def overtaken(topic: str, partition: int) -> VarveError:
    return VarveError(
        "DEADLINE_EXCEEDED", f"compaction has overtaken the read of partition {partition} of topic {topic!r} "
        f"{MOST_ROUNDS} times, so keys may be missing",
        details={"advice": "Set the topic's min.compaction.lag.ms above the time that the read takes."})


def is_compacted(topic: Any) -> bool:
    return any(each.name == "cleanup.policy" and "compact" in each.value for each in topic.settings)


def first_skipped(start: int, result: Any) -> int | None:
    """Returns the first offset that the FetchResult for `start` has passed without a record."""
    records = result.records
    if len(records) == result.next_offset - start:
        return None
    return next((offset for offset, each in enumerate(records, start) if each.offset != offset), start + len(records))


async def was_compacted_at(connection: Connection, skipped: int, result: Any) -> bool:
    """Tells an offset that compaction has removed from a transaction's marker or aborted record.

    Plain records do not show the difference, but batches do. A batch covers each removed offset, whereas the broker
    leaves out the other two kinds whole. Compaction works from the oldest offset on and removes those too, so the
    first skipped offset of a result speaks for the later ones.
    """
    where = {"topic": result.topic, "partition": result.partition, "offset": skipped}
    probe = (await connection.call("Fetch", partitions=[where], max_bytes=1)).results[0]
    if probe.HasField("error") or probe.leader_epoch != result.leader_epoch:
        return True  # Each replica compacts by itself, so another one proves nothing.
    return bool(probe.batches) and int.from_bytes(probe.batches[:8], "big") <= skipped  # the batch's base offset
