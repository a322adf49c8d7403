"""The formats of keys, values and message bodies."""

import functools
import json
import sys
import typing
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Generic, Literal, NamedTuple, TypeAlias, TypeVar

from . import _arguments

# The types of keys and values. Their defaults let a program write a bare `Record`. Current type checkers know defaults
# for every Python, and skip the first branch. An older mypy cannot decide the condition, and keeps the first pair.
if sys.version_info < (3, 13) and not hasattr(typing, "NoDefault") and not TYPE_CHECKING:
    K = TypeVar("K")
    V = TypeVar("V")
else:
    K = TypeVar("K", default=Any)  # type: ignore
    V = TypeVar("V", default=Any)  # type: ignore


class Format(NamedTuple, Generic[V]):
    """A format of your own, such as `Format(Order.SerializeToString, Order.FromString)`.

    The type passes through `Producer[K, V]`, `Consumer[K, V]`, `Reader[K, V]`, `Record[K, V]`, `Worker[V]` and
    `Message[V]`.

    With a `Format[T]`, keys and values have the type `T | Any`, so each use is checked against `T`. To be warned of
    missing keys and tombstones too, annotate a handler with `Record[K | None, V | None]`. The type parameters are
    optional. Below Python 3.13, `mypy --strict` knows that from version 1.17 on; give an older one
    `--allow-any-generics`.
    """

    encode: Callable[[V], bytes]
    decode: Callable[[bytes], V]
    content_type: str = ""  # of queue messages


FormatName: TypeAlias = Literal["bytes", "text", "json", "msgpack"]
FormatChoice: TypeAlias = FormatName | Format[Any]


def _encode_bytes(value: object) -> bytes:
    if type(value) is bytes:
        return value
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value)
    raise TypeError(f'expected bytes, not {type(value).__name__}; encode it, or choose a value_format or key_format '
                    'such as "text" or "json"')


def _encode_text(value: object) -> bytes:
    if not isinstance(value, str):
        raise TypeError(f'the format "text" takes a str, not {type(value).__name__}')
    return value.encode()


def _msgpack() -> Format[Any]:
    try:
        import msgpack
    except ImportError as error:
        raise ImportError('the format "msgpack" needs the package msgpack: pip install msgpack') from error
    return Format(msgpack.packb, functools.partial(msgpack.unpackb, strict_map_key=False), "application/msgpack")


BYTES: Format[bytes] = Format(_encode_bytes, bytes)
TEXT: Format[str] = Format(_encode_text, bytes.decode, "text/plain")
_JSON_ENCODER = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"))
_BUILT_IN: dict[str, Format[Any]] = {
    "bytes": BYTES,
    "text": TEXT,
    "json": Format(lambda value: _JSON_ENCODER.encode(value).encode(), json.loads, "application/json"),
}


def resolve(choice: FormatChoice) -> Format[Any]:
    if choice is BYTES:
        return BYTES
    if isinstance(choice, Format):
        if callable(choice.decode):  # A producer's format needs none.
            _arguments.function("a format's decode", choice.decode)
        encode = choice.encode  # If it returned None, the record would become a tombstone.
        return choice._replace(encode=lambda value: _encode_bytes(encode(value)))
    if choice == "msgpack":
        return _msgpack()
    if choice not in _BUILT_IN:
        raise ValueError(f'a format must be "bytes", "text", "json", "msgpack" or a varve.Format, not {choice!r}')
    return _BUILT_IN[choice]
