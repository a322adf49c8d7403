"""Conditional appends."""

from collections.abc import Iterable
from dataclasses import KW_ONLY, dataclass
from typing import Any

from . import _arguments
from ._connection import Attempts, Connection
from ._formats import Format
from ._murmur2 import key_hash
from ._offsets import LogPosition
from ._records import Headers, encode_headers
from ._unknown_outcome import error_of_write
from ._waiting import Deadline
from ._wire import pb
from .errors import ConflictError, UnknownOutcomeError, VarveError

_MAX_BATCH_BYTES = 32 << 20
# A crowded partition forgets a producer after 15 minutes, and then misses its own write.
_LONGEST_RETRY_SECONDS = 600


@dataclass(frozen=True)
class NewRecord:
    """A record for `Client.append` that has more than a value."""

    value: Any
    _: KW_ONLY
    key: Any = None
    headers: Headers | None = None
    timestamp_ms: int | None = None


@dataclass(frozen=True)
class AppendedRecords:
    """Where the records of an append are. This is no position, because unread records may precede them."""

    first_offset: int
    last_offset: int


def partition_of_key(key: bytes, partition_count: int) -> int:
    """Returns the partition in which producers put an encoded key."""
    if not isinstance(key, bytes | bytearray):
        raise TypeError(f"key must be bytes, not {type(key).__name__}")
    return key_hash(key) % _arguments.integer("partition_count", partition_count, 1)


def _encode_log_position(position: int) -> Any:
    if isinstance(position, LogPosition):
        return pb.LogPosition(offset=position, leader_epoch=position.leader_epoch, topic_id=position.topic_id)
    return pb.LogPosition(offset=position)


def encode_records(records: Iterable[Any], key_format: Format[Any], value_format: Format[Any]) -> Any:
    if isinstance(records, str | bytes | bytearray | dict):
        raise TypeError(f"records must be a list of values, not {type(records).__name__}")
    message = pb.PlainRecords()
    for each in records:
        record = each if isinstance(each, NewRecord) else NewRecord(each)
        if record.timestamp_ms is not None:
            _arguments.integer("timestamp_ms", record.timestamp_ms, -1, _arguments.INT64_MAX)
        message.records.add(key=None if record.key is None else key_format.encode(record.key),
                            value=None if record.value is None else value_format.encode(record.value),
                            headers=encode_headers(record.headers or ()), timestamp_ms=record.timestamp_ms)
    if not message.records:
        raise ValueError("records must not be empty")
    if message.ByteSize() > _MAX_BATCH_BYTES:
        raise ValueError("the records must fit into one batch, which has at most 32 MiB")
    return message


class Appender:
    """Lends each append a producer id, by which a retry finds its own write. It is thread-safe."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._idle: list[tuple[int, int, int]] = []  # Each has a producer id, its epoch and its next sequence.

    async def append(self, topic: str, partition: int, expected: int, records: Any) -> LogPosition:
        request = pb.AppendRequest(topic=topic, partition=partition, expected=_encode_log_position(expected),
                                   records=records)
        end = (await self._send_as_producer("Append", request, expected)).next
        return LogPosition(end.offset, end.leader_epoch, end.topic_id)

    async def append_if_keys_unchanged(self, topic: str, partition: int, since: int, records: Any) -> AppendedRecords:
        for number, record in enumerate(records.records):
            if not record.HasField("key"):
                raise ValueError(f"record {number} has no key, which a condition on keys requires")
        request = pb.KeyAppendRequest(topic=topic, partition=partition, since=_encode_log_position(since),
                                      records=records)
        first = (await self._send_as_producer("AppendIfKeysUnchanged", request, since)).base_offset
        return AppendedRecords(first, first + len(records.records) - 1)

    async def _send_as_producer(self, method: str, request: Any, offset: int) -> Any:
        deadline = Deadline(min(self._connection.timeout, _LONGEST_RETRY_SECONDS))
        batch, count = request.records, len(request.records.records)
        batch.producer_id, batch.producer_epoch, batch.first_sequence = await self._take_producer(count)
        producer = batch.producer_id, batch.producer_epoch, batch.first_sequence + count
        try:
            reply = await self._send(method, request, int(offset), deadline)
        except ConflictError:
            self._idle.append(producer)
            raise
        self._idle.append(producer)
        return reply

    async def _take_producer(self, count: int) -> tuple[int, int, int]:
        try:
            if (producer := self._idle.pop())[2] + count <= _arguments.INT32_MAX:
                return producer
        except IndexError:
            pass
        try:
            reply = await self._connection.call("InitProducer")
        except VarveError as error:
            error.outcome = "NOT_APPLIED"
            raise
        return reply.producer_id, reply.producer_epoch, 0

    async def _send(self, method: str, request: Any, offset: int, deadline: Deadline) -> Any:
        attempts = Attempts(self._connection, deadline)
        where = "at" if method == "Append" else "from"
        while True:
            try:
                return await attempts.call(method, request)
            except VarveError as error:
                # The leader has found no earlier attempt, and none can succeed once the log has passed its offset.
                if isinstance(error, ConflictError) and error.end_offset > offset:
                    raise
                failure = error
            if await attempts.should_repeat([failure]):
                continue
            if failure.outcome == "NOT_APPLIED":
                raise failure
            # Repeating the call would be a new append, so this error is neither retryable nor an UnavailableError.
            unknown = error_of_write(failure)
            advice = f"Read the partition {where} offset {offset} to see whose records are there."
            raise UnknownOutcomeError(unknown.reason, unknown.message, outcome=unknown.outcome,
                                      details=unknown.details | {"advice": advice}) from failure
