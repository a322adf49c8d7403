"""The blocking interface. Each class runs the methods of its namesake in `varve.aio` on the calling thread."""

import contextlib
import functools
import inspect
import os
from collections.abc import Callable, Coroutine, Iterator, Sequence
from typing import Any, Concatenate, Generic, ParamSpec, Protocol, Self, TypeVar, cast, overload

from . import _arguments, aio
from ._closing import Closable
from ._environment import connection_options
from ._formats import Format, FormatChoice, K, V
from ._futures import SendFuture
from ._handler_output import Output, OutputProducer, with_output
from ._ledger import Condition, Decide
from ._ledger_state import S
from ._logging import logging_failure
from ._outage import OutageErrors
from ._offsets import LogPosition
from ._records import Headers, Record
from ._runner import DEFAULT_STOP_SECONDS, DEFAULT_WINDOW
from ._security import Tls
from ._send_buffer import SendBuffer
from ._transactions import Transaction
from ._transform import DEFAULT_STATE_CACHE_BYTES, RewindCallback
from ._transform_output import TransformOutput
from ._typing import Factory
from ._waiting import block, blocking_caller, call_program
from ._worker import MessageContent

P = ParamSpec("P")
T = TypeVar("T")
Inner = TypeVar("Inner", bound=Closable | Transaction | aio.Message[Any])


def _delegate(method: Callable[Concatenate[Any, P], Any], convert: Callable[[Any], T]) -> Any:
    @functools.wraps(method)
    def call(self: Any, /, *arguments: P.args, **options: P.kwargs) -> T:
        return convert(method(self._inner, *arguments, **options))

    # unittest.mock follows __wrapped__, and would take the method for a coroutine function.
    del vars(call)["__wrapped__"]
    vars(call)["__signature__"] = inspect.signature(method)
    return call


def _blocking(method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]) -> Callable[Concatenate[Any, P], T]:
    return _delegate(method, block)


def _direct(method: Callable[Concatenate[Any, P], T]) -> Callable[Concatenate[Any, P], T]:
    return _delegate(method, lambda result: result)


def _factory(method: Factory[P], wrapper: type[Any]) -> Callable[Concatenate[Any, P], Any]:
    return _delegate(cast(Any, method), wrapper)


class _Wrapper(Generic[Inner]):
    def __init__(self, inner: Inner) -> None:
        self._inner = inner
        entering: Coroutine[Any, Any, object] = inner.__aenter__()
        block(entering)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: Any) -> None:
        block(self._inner.__aexit__(*exception))


class Consumer(_Wrapper[aio.Consumer[K, V]]):
    __doc__ = aio.Consumer.__doc__

    def __init__(self, inner: aio.Consumer[K, V]) -> None:
        for name, callback in _arguments.callbacks(on_unreadable=inner._on_unreadable,
                                                   **inner._rebalances.listeners).items():
            _arguments.function(name, callback)
        super().__init__(inner)

    @overload
    def run(self, handler: Callable[[Record[K, V]], object], *, concurrency: int = ..., retries: int = ...,
            backoff: float = ..., dead_letter_topic: str | None = ..., window: int = ...,
            stop_timeout: float | None = ..., outage: OutageErrors = ...) -> None: ...
    @overload
    def run(self, handler: Callable[[Record[K, V], Output[Any, Any]], object], *, concurrency: int = ...,
            retries: int = ..., backoff: float = ..., dead_letter_topic: str | None = ..., window: int = ...,
            stop_timeout: float | None = ..., outage: OutageErrors = ..., output: OutputProducer) -> None: ...
    def run(self, handler: Callable[..., object], *, concurrency: int = 1, retries: int = 5, backoff: float = 0.5,
            dead_letter_topic: str | None = None, window: int = DEFAULT_WINDOW, stop_timeout: float | None = None,
            outage: OutageErrors = None, output: OutputProducer | None = None) -> None:
        block(self._inner._run(handler, concurrency, retries, backoff, dead_letter_topic, window, stop_timeout, outage,
                               output))

    run.__doc__ = aio.Consumer.run.__doc__

    @overload
    def run_batches(self, handler: Callable[[list[Record[K, V]]], object], *, max_records: int = ...,
                    max_wait: float = ..., concurrency: int = ..., retries: int = ..., backoff: float = ...,
                    dead_letter_topic: str | None = ..., window: int = ..., stop_timeout: float | None = ...,
                    outage: OutageErrors = ...) -> None: ...
    @overload
    def run_batches(self, handler: Callable[[list[Record[K, V]], Output[Any, Any]], object], *, max_records: int = ...,
                    max_wait: float = ..., concurrency: int = ..., retries: int = ..., backoff: float = ...,
                    dead_letter_topic: str | None = ..., window: int = ..., stop_timeout: float | None = ...,
                    outage: OutageErrors = ..., output: OutputProducer) -> None: ...
    def run_batches(self, handler: Callable[..., object], *, max_records: int = 500, max_wait: float = 0.1,
                    concurrency: int = 1, retries: int = 5, backoff: float = 0.5, dead_letter_topic: str | None = None,
                    window: int = DEFAULT_WINDOW, stop_timeout: float | None = None, outage: OutageErrors = None,
                    output: OutputProducer | None = None) -> None:
        block(self._inner._run(handler, concurrency, retries, backoff, dead_letter_topic, window, stop_timeout, outage,
                               output, (max_records, max_wait)))

    run_batches.__doc__ = aio.Consumer.run_batches.__doc__

    def transform(self, handler: Callable[[Record[K, V], TransformOutput], object], *, transactional_id: str,
                  value_format: FormatChoice = "bytes", key_format: FormatChoice = "bytes", retries: int = 5,
                  backoff: float = 0.5, dead_letter_topic: str | None = None,
                  stop_timeout: float = DEFAULT_STOP_SECONDS, on_rewind: RewindCallback | None = None,
                  state_topic: str | None = None, state_format: FormatChoice = "json",
                  state_cache_bytes: int = DEFAULT_STATE_CACHE_BYTES, outage: OutageErrors = None) -> None:
        block(self._inner._transform(handler, transactional_id, value_format, key_format, retries, backoff,
                                     dead_letter_topic, stop_timeout, on_rewind, state_topic, state_format,
                                     state_cache_bytes, outage))

    transform.__doc__ = aio.Consumer.transform.__doc__

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Record[K, V]:
        if record := self._inner._step():
            return record
        if records := self.poll(max_records=1):
            return records[0]
        raise StopIteration

    def batches(self, max_records: int = 500) -> Iterator[list[Record[K, V]]]:
        """Yields lists of records until `stop`."""
        return iter(lambda: self.poll(max_records=max_records), [])

    def poll(self, timeout: float | None = None, *, max_records: int = 500) -> list[Record[K, V]]:
        """Waits for records. Returns an empty list after the timeout or `stop`."""
        return block(self._inner.poll(timeout, max_records=max_records))

    commit = _blocking(aio.Consumer[Any, Any].commit)
    commit_through = _blocking(aio.Consumer[Any, Any].commit_through)
    commit_offsets = _blocking(aio.Consumer[Any, Any].commit_offsets)
    seek = _blocking(aio.Consumer[Any, Any].seek)
    close = _blocking(aio.Consumer[Any, Any].close)
    finish = _direct(aio.Consumer[Any, Any].finish)
    skip = _direct(aio.Consumer[Any, Any].skip)
    assignment = _direct(aio.Consumer[Any, Any].assignment)
    stats = _direct(aio.Consumer[Any, Any].stats)
    pause = _direct(aio.Consumer[Any, Any].pause)
    resume = _direct(aio.Consumer[Any, Any].resume)
    stop = _direct(aio.Consumer[Any, Any].stop)


class Reader(_Wrapper[aio.Reader[K, V]]):
    __doc__ = aio.Reader.__doc__

    def __init__(self, inner: aio.Reader[K, V]) -> None:
        if inner._on_unreadable:
            _arguments.function("on_unreadable", inner._on_unreadable)
        super().__init__(inner)

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Record[K, V]:
        if records := self.poll(max_records=1):
            return records[0]
        raise StopIteration

    def poll(self, timeout: float | None = None, *, max_records: int = 500) -> list[Record[K, V]]:
        """Waits for records. Returns an empty list after the timeout, after `stop`, and at the end."""
        return block(self._inner.poll(timeout, max_records=max_records))

    skip = _direct(aio.Reader[Any, Any].skip)
    position = _direct(aio.Reader[Any, Any].position)
    positions = _direct(aio.Reader[Any, Any].positions)
    stop = _direct(aio.Reader[Any, Any].stop)
    close = _blocking(aio.Reader[Any, Any].close)


class Ledger(Generic[S]):
    __doc__ = aio.Ledger.__doc__

    def __init__(self, inner: aio.Ledger[S]) -> None:
        self._inner = inner

    @property
    def state(self) -> S:
        return self._inner.state

    def change(self, decide: Decide[S], *, condition: Condition = "partition") -> list[Any]:
        return block(self._inner.change(decide, condition=condition))

    def read(self, look: Callable[[S], T]) -> T:
        return block(self._inner.read(look))

    def snapshot(self) -> tuple[S, LogPosition]:
        return block(self._inner.snapshot())

    state.__doc__ = aio.Ledger.state.__doc__
    change.__doc__ = aio.Ledger.change.__doc__
    read.__doc__ = aio.Ledger.read.__doc__
    snapshot.__doc__ = aio.Ledger.snapshot.__doc__


class IndexedTopic:
    __doc__ = aio.IndexedTopic.__doc__

    def __init__(self, inner: aio.IndexedTopic) -> None:
        self._inner = inner

    latest = _blocking(aio.IndexedTopic.latest)
    latest_of_each = _blocking(aio.IndexedTopic.latest_of_each)
    load = _blocking(aio.IndexedTopic.load)
    history = _blocking(aio.IndexedTopic.history)
    send_once = _blocking(aio.IndexedTopic.send_once)
    send_each_once = _blocking(aio.IndexedTopic.send_each_once)


class Producer(_Wrapper[aio.Producer[K, V]]):
    __doc__ = aio.Producer.__doc__

    @property
    def _buffer(self) -> SendBuffer:
        return self._inner._buffer

    def send(self, topic: str, value: V | None, *, key: K | None = None, headers: Headers | None = None,
             partition: int | None = None, timestamp_ms: int | None = None) -> SendFuture:
        """Buffers a record, and waits only while the buffer is full. The value None is a tombstone."""
        buffer = self._inner._buffer
        try:
            if buffer.free <= 0:
                block(buffer.wait_for_space())
            return buffer.append(topic, value, key, headers, partition, timestamp_ms, blocking_caller())
        except BaseException as error:
            buffer.fail_transaction(topic, error)
            raise

    @contextlib.contextmanager
    def transaction(self, consumer: Consumer[Any, Any] | None = None) -> Iterator[None]:
        """Returns a block that commits its records at its end, and aborts on an exception or a failed record.

        A `send` that raises fails the transaction, also if the block catches the exception. The commit includes the
        offsets of `consumer`, and requires `consumer.finish` for every record that it has returned. An abort rewinds
        the consumer, so poll it again.
        """
        with _Wrapper(self._inner.transaction(consumer._inner if isinstance(consumer, Consumer) else consumer)):
            yield

    flush = _blocking(aio.Producer[Any, Any].flush)
    close = _blocking(aio.Producer[Any, Any].close)


class Message(MessageContent[V], _Wrapper[aio.Message[V]]):
    __doc__ = aio.Message.__doc__

    def __init__(self, inner: aio.Message[V]) -> None:
        MessageContent.__init__(self, inner._delivery, inner._format)
        _Wrapper.__init__(self, inner)

    ack = _blocking(aio.Message[Any].ack)
    retry = _blocking(aio.Message[Any].retry)
    reject = _blocking(aio.Message[Any].reject)


class Worker(_Wrapper[aio.Worker[V]]):
    __doc__ = aio.Worker.__doc__

    def __iter__(self) -> Iterator[Message[V]]:
        return iter(self.receive, None)

    def receive(self, timeout: float | None = None) -> Message[V] | None:
        """Returns None after the timeout or `stop`. No message comes while `prefetch` of them are unsettled."""
        message = block(self._inner.receive(timeout))
        return Message(message) if message else None

    @overload
    def run(self, handler: Callable[[Message[V]], object], *, concurrency: int = ...,
            outage: OutageErrors = ...) -> None: ...
    @overload
    def run(self, handler: Callable[[Message[V], Output[Any, Any]], object], *, concurrency: int = ...,
            outage: OutageErrors = ..., output: OutputProducer) -> None: ...
    def run(self, handler: Callable[..., object], *, concurrency: int = 1, outage: OutageErrors = None,
            output: OutputProducer | None = None) -> None:
        async def handle(message: aio.Message[V]) -> object:
            return await call_program("the handler", call, Message(message))

        with logging_failure(self._inner._leases.name):
            _arguments.function("handler", handler)
            call = with_output(handler, output)
        block(self._inner.run(handle, concurrency=concurrency, outage=outage))

    run.__doc__ = aio.Worker.run.__doc__

    stats = _direct(aio.Worker[Any].stats)
    stop = _direct(aio.Worker[Any].stop)
    close = _blocking(aio.Worker[Any].close)


# The overloads of `_typing`, for the blocking classes.
class _ConsumerFactory(Factory[P], Protocol[P]):
    @overload
    def __call__(self, *topics: str, key_format: Format[K], value_format: Format[V],
                 **options: Any) -> Consumer[K | Any, V | Any]: ...
    @overload
    def __call__(self, *topics: str, value_format: Format[V], **options: Any) -> Consumer[Any, V | Any]: ...
    @overload
    def __call__(self, *topics: str, key_format: Format[K], **options: Any) -> Consumer[K | Any, Any]: ...
    @overload
    def __call__(self, *names: P.args, **options: P.kwargs) -> Consumer[Any, Any]: ...


def _typed_consumer(method: Callable[Concatenate[Any, P], Any]) -> _ConsumerFactory[P]:
    return cast(Any, method)


class _ReaderFactory(Factory[P], Protocol[P]):
    @overload
    def __call__(self, topic: str, *, key_format: Format[K], value_format: Format[V],
                 **options: Any) -> Reader[K | Any, V | Any]: ...
    @overload
    def __call__(self, topic: str, *, value_format: Format[V], **options: Any) -> Reader[Any, V | Any]: ...
    @overload
    def __call__(self, topic: str, *, key_format: Format[K], **options: Any) -> Reader[K | Any, Any]: ...
    @overload
    def __call__(self, *names: P.args, **options: P.kwargs) -> Reader[Any, Any]: ...


def _typed_reader(method: Callable[Concatenate[Any, P], Any]) -> _ReaderFactory[P]:
    return cast(Any, method)


class _ProducerFactory(Factory[P], Protocol[P]):
    @overload
    def __call__(self, *, key_format: Format[K], value_format: Format[V], **options: Any) -> Producer[K, V]: ...
    @overload
    def __call__(self, *, value_format: Format[V], **options: Any) -> Producer[Any, V]: ...
    @overload
    def __call__(self, *, key_format: Format[K], **options: Any) -> Producer[K, Any]: ...
    @overload
    def __call__(self, *names: P.args, **options: P.kwargs) -> Producer[Any, Any]: ...


def _typed_producer(method: Callable[Concatenate[Any, P], Any]) -> _ProducerFactory[P]:
    return cast(Any, method)


class _WorkerFactory(Factory[P], Protocol[P]):
    @overload
    def __call__(self, queue: str, *, value_format: Format[V], **options: Any) -> Worker[V | Any]: ...
    @overload
    def __call__(self, *names: P.args, **options: P.kwargs) -> Worker[Any]: ...


def _typed_worker(method: Callable[Concatenate[Any, P], Any]) -> _WorkerFactory[P]:
    return cast(Any, method)


class Client(_Wrapper[aio.Client]):
    __doc__ = aio.Client.__doc__

    def __init__(self, address: str | Sequence[str], *, tls: Tls | None = None, user: str | None = None,
                 password: str | None = None, password_file: str | os.PathLike[str] | None = None,
                 token: str | Callable[[], str] | None = None, timeout: float = _arguments.DEFAULT_TIMEOUT,
                 client_id: str = "varve-python", virtual_host: str = "/") -> None:
        super().__init__(aio.Client(address, tls=tls, user=user, password=password, password_file=password_file,
                                    token=token, timeout=timeout, client_id=client_id, virtual_host=virtual_host))

    @classmethod
    def from_environment(cls, profile: str | None = None, *, address: str | Sequence[str] | None = None,
                         tls: Tls | None = None, user: str | None = None, password: str | None = None,
                         password_file: str | os.PathLike[str] | None = None,
                         token: str | Callable[[], str] | None = None, timeout: float = _arguments.DEFAULT_TIMEOUT,
                         client_id: str = "varve-python", virtual_host: str = "/") -> Self:
        """Takes the servers, TLS and the login from the VARVE_ variables or a profile, as the command line does.

        `profile` acts like the flag --profile, and the other options override both sources like their flags.
        """
        return cls(**connection_options(profile, address, tls, user, password, password_file, token), timeout=timeout,
                   client_id=client_id, virtual_host=virtual_host)

    def ledger(self, topic: str, *, partition: int, state: S, apply: Callable[[S, Record[Any, Any]], None],
               position: int = 0, value_format: FormatChoice = "bytes",
               key_format: FormatChoice = "bytes") -> Ledger[S]:
        return Ledger(self._inner.ledger(topic, partition=partition, state=state, apply=apply, position=position,
                                         value_format=value_format, key_format=key_format))

    ledger.__doc__ = aio.Client.ledger.__doc__

    def indexed_topic(self, topic: str, *, value_format: FormatChoice = "bytes", key_format: FormatChoice = "bytes",
                      partition: int | None = None) -> IndexedTopic:
        return IndexedTopic(self._inner.indexed_topic(topic, value_format=value_format, key_format=key_format,
                                                      partition=partition))

    indexed_topic.__doc__ = aio.Client.indexed_topic.__doc__

    producer = _typed_producer(_factory(aio.Client.producer, Producer))
    consumer = _typed_consumer(_factory(aio.Client.consumer, Consumer))
    reader = _typed_reader(_factory(aio.Client.reader, Reader))
    worker = _typed_worker(_factory(aio.Client.worker, Worker))
    set_password = _direct(aio.Client.set_password)
    append = _blocking(aio.Client.append)
    append_if_keys_unchanged = _blocking(aio.Client.append_if_keys_unchanged)
    partition_of_key = _blocking(aio.Client.partition_of_key)
    enqueue = _blocking(aio.Client.enqueue)
    create_topic = _blocking(aio.Client.create_topic)
    list_topics = _blocking(aio.Client.list_topics)
    topic_settings = _blocking(aio.Client.topic_settings)
    delete_topic = _blocking(aio.Client.delete_topic)
    create_queue = _blocking(aio.Client.create_queue)
    list_queues = _blocking(aio.Client.list_queues)
    delete_queue = _blocking(aio.Client.delete_queue)
    offsets = _blocking(aio.Client.offsets)
    lag = _blocking(aio.Client.lag)
    close = _blocking(aio.Client.close)
