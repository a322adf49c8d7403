"""Looks up offsets."""

import re
from collections.abc import Iterable, Mapping
from typing import Any, Self

from . import _arguments
from ._connection import Connection
from ._wire import result_errors
from .errors import NotFoundError

_POSITION_TEXT = re.compile(r"([0-9]{1,19})(?::([0-9]{1,10}):([0-9a-fA-F]{32})?)?")
_MAX_EPOCH = 2**32 - 1


class LogPosition(int):
    """An offset that also identifies the history of its partition. Arithmetic and JSON keep only the offset.

    To store a position, or to pass it to the command line or to libvarve, use `to_text` and `from_text`.
    """

    leader_epoch: int
    topic_id: bytes

    def __new__(cls, offset: int, leader_epoch: int = 0, topic_id: bytes = b"") -> Self:
        position = super().__new__(cls, offset)
        position.leader_epoch, position.topic_id = leader_epoch, topic_id
        return position

    @classmethod
    def from_text(cls, text: str) -> Self:
        """Takes "OFFSET:LEADER_EPOCH:TOPIC_ID", which `varve produce` prints as next_position, or a bare offset."""
        match = _POSITION_TEXT.fullmatch(_arguments.name("a position", text).removeprefix("\ufeff").strip())
        if not match or int(match[1]) > _arguments.INT64_MAX or int(match[2] or 0) > _MAX_EPOCH:
            raise ValueError(f"a position must be an offset or OFFSET:LEADER_EPOCH:TOPIC_ID, not {text[:100]!r}")
        return cls(int(match[1]), int(match[2] or 0), bytes.fromhex(match[3] or ""))

    def to_text(self) -> str:
        """Returns the text for `from_text` and the command line. `str` gives only the offset, as for any int."""
        if self.leader_epoch or self.topic_id:
            return f"{int(self)}:{self.leader_epoch}:{self.topic_id.hex()}"
        return str(int(self))


def replaced_topic(topic: str) -> NotFoundError:
    return NotFoundError("UNKNOWN_TOPIC", f"topic {topic!r} was deleted and created again",
                         details={"advice": "Read the new topic from its start, without the old positions."})


async def check_topic(connection: Connection, topic: str, position: object, timeout: float) -> None:
    """Raises if `position` is a LogPosition of another topic."""
    if isinstance(position, LogPosition) and position.topic_id:
        if (await connection.call("GetTopic", timeout, name=topic)).topic.id != position.topic_id:
            raise replaced_topic(topic)


def isolation(read_uncommitted: bool) -> str:
    return "ISOLATION_READ_UNCOMMITTED" if read_uncommitted else "ISOLATION_READ_COMMITTED"


def features_of(positions: Iterable[Any]) -> list[str]:
    """Returns the required_features of a request with these Positions."""
    return ["timestamp_lookup"] if any(each.HasField("timestamp_ms") for each in positions) else []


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
        reply = await connection.call("ListOffsets", items=items, isolation=isolation(read_uncommitted),
                                      required_features=features_of(positions.values()))
        for error in result_errors(reply.results).values():
            raise error
        offsets.update((result.partition, LogPosition(result.offset, result.leader_epoch)) for result in reply.results)
    return offsets
