"""Converts the typed values of message headers and queue arguments."""

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from ._wire import pb

_SCALARS = {bool: "boolean", int: "integer", float: "real", str: "text"}


def encode_table(table: Mapping[str, Any]) -> dict[str, Any]:
    if not isinstance(table, Mapping) or not all(isinstance(name, str) for name in table):
        raise TypeError("headers and arguments must be a mapping whose keys are str")
    return {name: _encode(value) for name, value in table.items()}


def _encode(value: Any) -> Any:
    if value is None:
        return pb.QueueValue()
    for kind, name in _SCALARS.items():
        if isinstance(value, kind):
            return pb.QueueValue(**{name: value})
    if isinstance(value, bytes | bytearray | memoryview):
        return pb.QueueValue(binary=bytes(value))
    if isinstance(value, datetime):
        return pb.QueueValue(timestamp=int(value.timestamp()))
    if isinstance(value, Mapping):
        return pb.QueueValue(table=pb.QueueTable(fields=encode_table(value)))
    if isinstance(value, list | tuple):
        return pb.QueueValue(array=pb.QueueArray(values=[_encode(each) for each in value]))
    raise TypeError(f"a header or argument cannot hold a {type(value).__name__}")


def decode_table(table: Any) -> dict[str, Any]:
    return {name: _decode(value) for name, value in table.items()}


def _decode(value: Any) -> Any:
    kind = value.WhichOneof("kind")
    if kind == "table":
        return decode_table(value.table.fields)
    if kind == "array":
        return [_decode(each) for each in value.array.values]
    if kind == "timestamp":
        try:
            return datetime.fromtimestamp(value.timestamp, UTC)
        except (ValueError, OverflowError, OSError):  # Some publishers send milliseconds.
            return value.timestamp
    return getattr(value, kind) if kind else None
