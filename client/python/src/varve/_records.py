"""Records and positions, and their forms on the wire."""

import copy
import dataclasses
import functools
from collections.abc import Callable, Iterable, Mapping
from datetime import datetime
from itertools import repeat
from typing import Any, Generic, Literal, NamedTuple, TypeAlias

from . import _arguments
from ._formats import BYTES, Format, K, V
from ._offsets import LogPosition
from ._wire import pb
from .errors import DecodeError, GapError, UnreadableError, VarveError

HeaderValue: TypeAlias = bytes | bytearray | memoryview | str | None
Headers: TypeAlias = Mapping[str, HeaderValue] | Iterable[tuple[str, HeaderValue]]
SKIP_ADVICE = "To go on, call skip(), or pass an on_unreadable function."
# With fewer or larger records, parsing a reply a second time costs more than its columns save.
_LEAST_RECORDS_IN_COLUMNS, _MOST_BYTES_IN_COLUMNS = 16, 4096


@dataclasses.dataclass(frozen=True)
class AppendTime:
    """The position of the first record that the leader appended at or after `time`, whatever its timestamp is."""

    time: datetime

    def __post_init__(self) -> None:
        if not isinstance(self.time, datetime):
            raise TypeError(f"AppendTime takes a datetime, not {type(self.time).__name__}")


# A datetime is the position of the first record whose timestamp is at or after it.
Start: TypeAlias = Literal["start", "end"] | datetime | AppendTime


class TopicPartition(NamedTuple):
    topic: str
    partition: int


class Record(NamedTuple, Generic[K, V]):
    """A record that a consumer has read. A missing key is None, and so is the value of a tombstone."""

    topic: str
    partition: int
    offset: int
    key: K
    value: V
    timestamp_ms: int
    headers: tuple[tuple[str, bytes | None], ...]


AnyRecord: TypeAlias = Record[Any, Any]


class _Returned(Record[Any, Any]):
    """A record that a consumer has returned. A copy keeps its class, but a pickled one becomes a plain Record."""

    __slots__ = ()

    def __reduce__(self) -> tuple[Any, ...]:
        return Record, tuple(self)

    def __copy__(self) -> "_Returned":
        return self

    def __deepcopy__(self, memo: dict[int, Any]) -> "_Returned":
        return type(self)(*copy.deepcopy(tuple(self), memo))


def new_record_type() -> type[AnyRecord]:
    """Returns a subclass that tells one delivery's records from their earlier copies, at no cost for each record."""
    return type("Record", (_Returned,), {"__slots__": ()})


def encode_headers(headers: Headers) -> list[Any]:
    encoded = []
    for header in headers.items() if isinstance(headers, Mapping) else headers:
        match header:
            case (str(name), str(text)):
                encoded.append(pb.RecordHeader(key=name, value=text.encode()))
            case (str(name), bytes() | bytearray() | memoryview() as value):
                encoded.append(pb.RecordHeader(key=name, value=bytes(value)))
            case (str(name), None):
                encoded.append(pb.RecordHeader(key=name))
            case _:
                raise TypeError(f"a header needs a str as its name, and bytes, a str or None as its value: {header!r}")
    return encoded


def headers_of(record: Any) -> tuple[tuple[str, bytes | None], ...]:
    return tuple((each.key, each.value if each.HasField("value") else None) for each in record.headers)


def records_of(reply: Any, record_type: type[AnyRecord] = Record) -> list[AnyRecord]:
    """This loop is most of a reader's CPU time, so it bypasses the constructor of Record."""
    new: Any = tuple.__new__
    topic, partition = reply.topic, reply.partition
    return [new(record_type, (topic, partition, each.offset,
                              each.key or (b"" if each.HasField("key") else None),
                              each.value or (b"" if each.HasField("value") else None),
                              each.timestamp_ms, headers_of(each) if each.headers else ()))
            for each in reply.records]


def _records_in_columns(topic: str, partition: int, columns: Any, record_type: type[AnyRecord]) -> list[AnyRecord]:
    new: Any = tuple.__new__
    rows = zip(repeat(topic), repeat(partition), columns.offset, columns.key or repeat(None), columns.value,
               columns.timestamp_ms, repeat(()))
    return list(map(new, repeat(record_type), rows))


class GroupReply(NamedTuple):
    """A ConsumeGroupReply, and the function that converts its records to a given type."""

    message: Any
    convert: Callable[[type[AnyRecord]], list[AnyRecord]]


def parse_group_reply(content: bytes) -> GroupReply:
    """Records that all have the same fields, and no headers, are converted by columns, which takes half the time."""
    reply = pb.ConsumeGroupReply.FromString(content)
    count = len(reply.records)
    if (count >= _LEAST_RECORDS_IN_COLUMNS and len(content) <= count * _MOST_BYTES_IN_COLUMNS
            and not reply.records[0].headers):
        columns = pb.ReplyInColumns.FromString(content).records
        if (len(columns.offset) == len(columns.timestamp_ms) == len(columns.value) == count
                and len(columns.key) in (0, count) and not columns.headers):
            return GroupReply(reply, functools.partial(_records_in_columns, reply.topic, reply.partition, columns))
    return GroupReply(reply, functools.partial(records_of, reply))


def decoder(key_format: Format[Any], value_format: Format[Any]) -> Callable[[AnyRecord], AnyRecord] | None:
    """Returns None if records need no decoding."""
    if (key_format, value_format) == (BYTES, BYTES):
        return None
    return functools.partial(_decode, key_format=key_format, value_format=value_format)


def _decode(record: AnyRecord, key_format: Format[Any], value_format: Format[Any]) -> AnyRecord:
    topic, partition, offset, key, value, timestamp_ms, headers = record
    try:
        return type(record)(topic, partition, offset, None if key is None else key_format.decode(key),
                            None if value is None else value_format.decode(value), timestamp_ms, headers)
    except Exception as cause:
        raise _decode_error(record, cause) from cause


def _decode_error(record: AnyRecord, cause: Exception) -> DecodeError:
    """A local variable of the raising function would make a reference cycle, which keeps the consumer alive."""
    error = DecodeError("INVALID_VALUE", f"{describe(record)} does not decode: {cause}",
                        details={"advice": SKIP_ADVICE})
    error.topic, error.partition, error.offset, error.key, error.value = record[:5]
    return error


def records_in(named: AnyRecord | Iterable[AnyRecord]) -> list[AnyRecord]:
    """Checks the argument of `finish` or `commit` as a whole, so that a wrong one finishes nothing."""
    if isinstance(named, _Returned):
        return [named]
    records: list[Any] = list(named) if isinstance(named, Iterable) and not isinstance(named, Record) else [named]
    for kind in set(map(type, records)):
        if not issubclass(kind, Record):
            raise TypeError(f"only a Record that the consumer has returned can be finished, not a {kind.__name__}")
        if not issubclass(kind, _Returned):
            raise TypeError("no consumer has returned this Record, which may be a pickled copy; keep the original in "
                            "this process, and finish it when the work on the copy is done")
    return records


def describe(record: AnyRecord) -> str:
    return f"the record at offset {record.offset} in partition {record.partition} of topic {record.topic!r}"


def gap_error(key: TopicPartition, offset: int, cause: VarveError) -> UnreadableError:
    """Reading continues at `offset`. A record that has no plain form still exists, so it is no GapError."""
    where, details = f"partition {key.partition} of topic {key.topic!r}", cause.details | {"advice": SKIP_ADVICE}
    if cause.reason == "RECORD_UNREADABLE":
        error, offset = UnreadableError(cause.reason, f"in {where}, {cause.message}", details=details), offset - 1
    else:
        error = GapError(cause.reason, f"{where} continues at offset {offset}: {cause.message}", details=details)
    error.topic, error.partition, error.offset = *key, offset
    return error


def _milliseconds(time: datetime) -> int:
    return max(round(time.timestamp() * 1000), 0)


def encode_position(position: int | Start) -> Any:
    if isinstance(position, datetime):
        return pb.Position(timestamp_ms=_milliseconds(position))
    if isinstance(position, AppendTime):
        return pb.Position(append_time_ms=_milliseconds(position.time))
    if not isinstance(position, str):
        return pb.Position(offset=_arguments.integer("an offset", position, 0, _arguments.INT64_MAX),
                           leader_epoch=position.leader_epoch if isinstance(position, LogPosition) else 0)
    if position not in ("start", "end"):
        raise ValueError(f'a named position must be "start" or "end", not {position!r}')
    return pb.Position(**{position: True})
