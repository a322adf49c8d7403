"""What a handler of `transform` sends its results to."""

from collections.abc import Awaitable, Callable, Generator
from typing import Any, NamedTuple

from . import _arguments
from ._formats import Format
from ._records import Headers, encode_headers, headers_of
from ._waiting import UnawaitedError
from ._wire import pb
from .errors import PermanentError

_MAX_BYTES = 32 << 20
# These cover the memory of Python's objects and the encoding, so that a producer accepts every record that fits here.
_RECORD_OVERHEAD = 140
_HEADER_OVERHEAD = 16


class OutputRecord(NamedTuple):
    """Its fields are the arguments of `SendBuffer.append`."""

    topic: str
    value: bytes | None
    key: bytes | None
    headers: tuple[tuple[str, bytes | None], ...]
    partition: int | None
    timestamp_ms: int | None

    def size(self) -> int:
        headers = sum(len(name.encode()) + len(value or b"") + _HEADER_OVERHEAD for name, value in self.headers)
        return len(self.value or b"") + len(self.key or b"") + headers + _RECORD_OVERHEAD


class _Done:
    def __await__(self) -> Generator[None, None, None]:
        yield from ()


_DONE = _Done()


def _is_no_result(returned: object) -> bool:
    return returned is None or returned is False or returned is _DONE


def refuse_result(returned: object) -> None:
    """A lambda cannot help returning what `send` returns, a list of that, or the False of `wanted and send(...)`."""
    if _is_no_result(returned) or (isinstance(returned, list | tuple) and all(map(_is_no_result, returned))):
        return
    raise UnawaitedError(f"the handler has returned a value of type {type(returned).__name__}, which transform would "
                         "not store; pass each result to output.send, and return None")


class StateOfCall:
    """The stored value of the handler's key. `change` holds the new one once the handler has set it."""

    __slots__ = ("change", "format", "used", "value")

    def __init__(self, value: bytes | None, state_format: Format[Any]) -> None:
        self.value = value
        self.format = state_format
        self.used = False
        self.change: tuple[bytes | None] | None = None


class TransformOutput:
    """Collects the records of one call of a handler. They join the transaction only if that call succeeds."""

    def __init__(self, key_format: Format[Any], value_format: Format[Any],
                 state: StateOfCall | Callable[[], Exception]) -> None:
        """If the record has no state, `state` returns the error that says why."""
        self._state = state
        self._key_format = key_format
        self._value_format = value_format
        self._records: list[OutputRecord] = []
        self._bytes = 0
        self._closed = False
        self._refusal: Exception | None = None

    def send(self, topic: str, value: Any, *, key: Any = None, headers: Headers | None = None,
             partition: int | None = None, timestamp_ms: int | None = None) -> Awaitable[None]:
        """Adds a record at once, as `Producer.send` does. Awaiting the result changes nothing.

        It raises PermanentError if the records of this call exceed 32 MiB, counting 140 bytes more for each.
        Once it has raised, the call of the handler has failed, even if the handler catches the exception.
        """
        if self._closed:
            raise RuntimeError("the handler that got this output has already returned")
        try:
            self._add(topic, value, key, headers, partition, timestamp_ms)
        except Exception as error:
            self._refusal = self._refusal or error
            raise
        return _DONE

    def _own_state(self) -> StateOfCall:
        if self._closed:
            raise RuntimeError("the handler that got this output has already returned")
        if isinstance(self._state, StateOfCall):
            self._state.used = True
            return self._state
        self._refusal = self._refusal or self._state()
        raise self._refusal

    def state(self, default: Any = None) -> Any:
        """Returns a copy of the value that the record's key has in the state topic, or else `default`.

        A record without a key fails permanently if it uses its state.
        """
        state = self._own_state()
        value = state.change[0] if state.change else state.value
        return default if value is None else state.format.decode(value)

    def set_state(self, value: Any) -> Awaitable[None]:
        """Replaces that value, or with None deletes it. The change commits with the output, and rolls back with it."""
        state = self._own_state()
        try:
            state.change = (None if value is None else state.format.encode(value),)
        except Exception as error:
            self._refusal = self._refusal or error
            raise
        return _DONE

    def _add(self, topic: str, value: Any, key: Any, headers: Headers | None, partition: int | None,
             timestamp_ms: int | None) -> None:
        if partition is not None:
            _arguments.integer("partition", partition)
        if timestamp_ms is not None:
            _arguments.integer("timestamp_ms", timestamp_ms, -1, _arguments.INT64_MAX)
        record = OutputRecord(_arguments.name("topic", topic),
                              None if value is None else self._value_format.encode(value),
                              None if key is None else self._key_format.encode(key),
                              headers_of(pb.PlainRecord(headers=encode_headers(headers))) if headers else (),
                              partition, timestamp_ms)
        if (total := self._bytes + record.size()) > _MAX_BYTES:
            raise PermanentError(f"the output for one record can have at most 32 MiB, but would have {total} bytes")
        self._bytes = total
        self._records.append(record)

    def _close(self) -> None:
        self._closed = True

    def _take(self) -> tuple[list[OutputRecord], int]:
        """Returns the records of a handler that has returned, and their size."""
        if self._refusal:
            raise self._refusal
        return self._records, self._bytes
