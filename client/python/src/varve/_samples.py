"""Records and messages for the unit tests of handlers. They need no broker."""

from collections.abc import Mapping
from typing import Any

from . import _arguments, _blocking, aio
from ._formats import FormatChoice, V, resolve
from ._queue_values import encode_table
from ._records import AnyRecord, Headers, Record, encode_headers, headers_of
from ._wire import pb
from ._worker import MessageContent

_SETTLEMENTS = {"ACKNOWLEDGE": "ack", "RELEASE": "retry", "REJECT": "reject"}


def make_record(value: Any, *, key: Any = None, topic: str = "test", partition: int = 0, offset: int = 0,
                timestamp_ms: int = 0, headers: Headers = ()) -> AnyRecord:
    """The key and the value are the decoded ones."""
    return Record(topic, partition, offset, key, value, timestamp_ms,
                  headers_of(pb.PlainRecord(headers=encode_headers(headers))))


class AsyncSampleMessage(aio.Message[V]):
    """Its `settlement` is None, "ack", "retry" or "reject", and `delay` is that of a retry."""

    def __init__(self, delivery: Any, value_format: FormatChoice) -> None:
        MessageContent.__init__(self, delivery, resolve(value_format))
        self._settled_by = ""
        self.settlement: str | None = None
        self.delay: float | None = None

    async def _await_results(self) -> None:
        """A sample has no client whose records could be pending."""

    async def _release(self, error: BaseException) -> None:
        await self._settle("RELEASE")

    async def _settle(self, action: str, delay_ms: int | None = None, timeout: float | None = None,
                      uncounted: bool = False) -> bool:
        self._check_unsettled()
        self._settled_by = action
        self.settlement, self.delay = _SETTLEMENTS[action], None if delay_ms is None else delay_ms / 1000
        return True


class SampleMessage(_blocking.Message[V]):
    __doc__ = AsyncSampleMessage.__doc__
    _inner: AsyncSampleMessage[V]

    @property
    def settlement(self) -> str | None:
        return self._inner.settlement

    @property
    def delay(self) -> float | None:
        return self._inner.delay


def make_async_message(value: V, *, value_format: FormatChoice = "bytes", headers: Mapping[str, Any] | None = None,
                       attempt: int = 1, **attributes: Any) -> AsyncSampleMessage[V]:
    """`attributes` are further ones of a message, such as `message_id` and `reply_to`."""
    chosen = resolve(value_format)
    message = pb.QueueMessage(body=chosen.encode(value), headers=encode_table(headers or {}),
                              **{"content_type": chosen.content_type, **attributes})
    delivery = pb.QueueDelivery(message=message, earlier_deliveries=_arguments.integer("attempt", attempt, 1) - 1)
    return AsyncSampleMessage(delivery, value_format)


def make_message(value: V, **options: Any) -> SampleMessage[V]:
    """Takes the options of `make_async_message`, and returns a message of the blocking interface."""
    return SampleMessage(make_async_message(value, **options))
