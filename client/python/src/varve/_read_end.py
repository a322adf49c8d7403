"""Where a read "to the end" ends, in spite of open transactions and compaction."""

from collections.abc import Awaitable, Callable, Iterable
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


async def find_ends(connection: Connection, topic: str, partitions: Iterable[int], read_uncommitted: bool,
                    pause: Callable[[float], Awaitable[bool]] | None) -> dict[int, int]:
    """Warns of open transactions, or with `pause` waits for them until that function returns False.

    A leader confirms its leadership before it answers, so the high watermarks cover the records of every transaction
    whose commit was acknowledged. Its markers may still be missing, and the transaction then counts as open. The high
    watermarks are looked up first: in the other order, plain records that arrive in between would pass for one.
    """
    deadline, seconds = Deadline(connection.timeout), _FIRST_PAUSE
    positions = dict.fromkeys(partitions, pb.Position(end=True))
    high_watermarks = await look_up(connection, topic, positions, read_uncommitted=True)
    while not read_uncommitted:
        stable = await look_up(connection, topic, positions, read_uncommitted=False)
        held = [number for number in stable if stable[number] < high_watermarks[number]]
        if not pause:
            if held:
                log.warning("%s, so the reader ends there and may miss committed records; wait_for_transactions=True "
                            "waits for them", _describe_transaction(topic, held[0], stable[held[0]]))
            return stable
        if held and not deadline.left():
            raise still_open(topic, held[0], stable[held[0]], connection.timeout)
        if not held or not await pause(min(seconds, deadline.left())):
            break
        positions, seconds = {number: positions[number] for number in held}, min(2 * seconds, _LONGEST_PAUSE)
    return high_watermarks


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
