"""Looks up offsets."""

from collections.abc import Mapping
from typing import Any, Self

from ._connection import Connection
from ._wire import result_errors


class LogPosition(int):
    """An offset that also identifies the history of its partition. Arithmetic and JSON keep only the offset."""

    leader_epoch: int
    topic_id: bytes

    def __new__(cls, offset: int, leader_epoch: int = 0, topic_id: bytes = b"") -> Self:
        position = super().__new__(cls, offset)
        position.leader_epoch, position.topic_id = leader_epoch, topic_id
        return position


def isolation(read_uncommitted: bool) -> str:
    return "ISOLATION_READ_UNCOMMITTED" if read_uncommitted else "ISOLATION_READ_COMMITTED"


async def look_up(connection: Connection, topic: str, positions: Mapping[int, Any],
                  read_uncommitted: bool) -> dict[int, int]:
    """Turns the Position of each partition into an offset."""
    found = await look_up_with_epochs(connection, topic, positions, read_uncommitted)
    return {number: int(offset) for number, offset in found.items()}


async def look_up_with_epochs(connection: Connection, topic: str, positions: Mapping[int, Any],
                              read_uncommitted: bool) -> dict[int, LogPosition]:
    offsets = {number: LogPosition(each.offset, each.leader_epoch) for number, each in positions.items()}
    items = [{"topic": topic, "partition": number, "position": position} for number, position in positions.items()
             if not position.HasField("offset")]
    if items:
        reply = await connection.call("ListOffsets", items=items, isolation=isolation(read_uncommitted))
        for error in result_errors(reply.results).values():
            raise error
        offsets.update((result.partition, LogPosition(result.offset, result.leader_epoch)) for result in reply.results)
    return offsets
