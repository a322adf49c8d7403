"""What a handler of `run` sends its records through, from any thread or task."""

import asyncio
import contextlib
from collections.abc import Callable
from typing import Any, Generic, Protocol, TypeVar

from ._formats import K, V
from ._futures import SendFuture
from ._logging import log
from ._records import Headers
from ._send_buffer import SendBuffer
from ._waiting import HandlerCall, block, current_separate_caller
from .errors import VarveError

T = TypeVar("T")


class OutputProducer(Protocol):
    """A producer of either interface."""

    @property
    def _buffer(self) -> SendBuffer: ...


class Output(Generic[K, V]):
    """Sends records that belong to one call of a handler. Any thread or task may use it until that call returns."""

    def __init__(self, buffer: SendBuffer, call: HandlerCall) -> None:
        self._buffer = buffer
        self._call = call

    def send(self, topic: str, value: V | None, *, key: K | None = None, headers: Headers | None = None,
             partition: int | None = None, timestamp_ms: int | None = None) -> SendFuture:
        """Buffers a record as `Producer.send` does, but needs no await. Awaiting the result waits for the brokers.

        Once it has raised, the call of the handler has failed, even if the program catches the exception.
        """
        try:
            if self._buffer.free <= 0 and not _runs_event_loop():
                block(self._buffer.wait_for_space())
            self._check_open(topic)
            future = self._buffer.append(topic, value, key, headers, partition, timestamp_ms, self._call)
            self._check_open(topic)  # The handler may have returned meanwhile.
            return future
        except Exception as error:
            self._call.refusal = self._call.refusal or error
            raise

    def _check_open(self, topic: str) -> None:
        """The exception may end in a future that nobody reads, so a late record also fails the next commit."""
        if self._call.returned:
            problem = ("the handler that got this output has already returned, so its input may be committed without "
                       "this record; let the handler wait for its threads and tasks")
            log.error("a record for topic %r came too late: %s", topic, problem)
            self._buffer.fail_commits(topic, VarveError("INVALID_REQUEST", problem))
            raise RuntimeError(problem)
        if self._call.ended:
            raise RuntimeError("the handler that got this output has already failed")


def _runs_event_loop() -> bool:
    with contextlib.suppress(RuntimeError):
        return bool(asyncio.get_running_loop())
    return False


def with_output(handler: Callable[..., T], producer: OutputProducer | None) -> Callable[[Any], T]:
    """Returns a handler of one argument, which adds the output if there is a producer."""
    if producer is None:
        return handler
    if not isinstance(getattr(producer, "_buffer", None), SendBuffer):
        raise TypeError(f"output must be a Producer, not {type(producer).__name__}")
    buffer = producer._buffer
    if not buffer.holds_commits or buffer.is_transactional:
        raise ValueError("output needs a producer without holds_commits=False and without a transactional_id")

    def call_with_output(argument: object) -> T:
        call = current_separate_caller()
        assert isinstance(call, HandlerCall)
        return handler(argument, Output(buffer, call))

    return call_with_output
