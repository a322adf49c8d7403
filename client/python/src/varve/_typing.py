"""Tells type checkers how the formats of a call decide the types of its result. It changes nothing at run time.

A call without a `Format` keeps the method's own parameters, and its keys and values are Any. Python 3.11 has no
defaults for type variables, so each of the client's factories needs these overloads in both interfaces.

What a program reads has the type `V | Any`. The checker verifies each use against V, and also accepts a test for None
and a cast. `V | None` would reject released programs, which use a value without such a test.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, Protocol, cast, overload

from ._formats import Format, K, V

if TYPE_CHECKING:
    from . import _blocking, aio

P = ParamSpec("P")


class Factory(Protocol[P]):
    def __call__(self, *names: P.args, **options: P.kwargs) -> Any: ...


class AioConsumer(Factory[P], Protocol[P]):
    @overload
    def __call__(self, *topics: str, key_format: Format[K], value_format: Format[V],
                 **options: Any) -> aio.Consumer[K | Any, V | Any]: ...
    @overload
    def __call__(self, *topics: str, value_format: Format[V], **options: Any) -> aio.Consumer[Any, V | Any]: ...
    @overload
    def __call__(self, *topics: str, key_format: Format[K], **options: Any) -> aio.Consumer[K | Any, Any]: ...
    @overload
    def __call__(self, *names: P.args, **options: P.kwargs) -> aio.Consumer[Any, Any]: ...


def aio_consumer(method: Callable[Concatenate[Any, P], Any]) -> AioConsumer[P]:
    return cast(Any, method)


class BlockingConsumer(Factory[P], Protocol[P]):
    @overload
    def __call__(self, *topics: str, key_format: Format[K], value_format: Format[V],
                 **options: Any) -> _blocking.Consumer[K | Any, V | Any]: ...
    @overload
    def __call__(self, *topics: str, value_format: Format[V], **options: Any) -> _blocking.Consumer[Any, V | Any]: ...
    @overload
    def __call__(self, *topics: str, key_format: Format[K], **options: Any) -> _blocking.Consumer[K | Any, Any]: ...
    @overload
    def __call__(self, *names: P.args, **options: P.kwargs) -> _blocking.Consumer[Any, Any]: ...


def blocking_consumer(method: Callable[Concatenate[Any, P], Any]) -> BlockingConsumer[P]:
    return cast(Any, method)


class AioReader(Factory[P], Protocol[P]):
    @overload
    def __call__(self, topic: str, *, key_format: Format[K], value_format: Format[V],
                 **options: Any) -> aio.Reader[K | Any, V | Any]: ...
    @overload
    def __call__(self, topic: str, *, value_format: Format[V], **options: Any) -> aio.Reader[Any, V | Any]: ...
    @overload
    def __call__(self, topic: str, *, key_format: Format[K], **options: Any) -> aio.Reader[K | Any, Any]: ...
    @overload
    def __call__(self, *names: P.args, **options: P.kwargs) -> aio.Reader[Any, Any]: ...


def aio_reader(method: Callable[Concatenate[Any, P], Any]) -> AioReader[P]:
    return cast(Any, method)


class BlockingReader(Factory[P], Protocol[P]):
    @overload
    def __call__(self, topic: str, *, key_format: Format[K], value_format: Format[V],
                 **options: Any) -> _blocking.Reader[K | Any, V | Any]: ...
    @overload
    def __call__(self, topic: str, *, value_format: Format[V], **options: Any) -> _blocking.Reader[Any, V | Any]: ...
    @overload
    def __call__(self, topic: str, *, key_format: Format[K], **options: Any) -> _blocking.Reader[K | Any, Any]: ...
    @overload
    def __call__(self, *names: P.args, **options: P.kwargs) -> _blocking.Reader[Any, Any]: ...


def blocking_reader(method: Callable[Concatenate[Any, P], Any]) -> BlockingReader[P]:
    return cast(Any, method)


class AioProducer(Factory[P], Protocol[P]):
    @overload
    def __call__(self, *, key_format: Format[K], value_format: Format[V], **options: Any) -> aio.Producer[K, V]: ...
    @overload
    def __call__(self, *, value_format: Format[V], **options: Any) -> aio.Producer[Any, V]: ...
    @overload
    def __call__(self, *, key_format: Format[K], **options: Any) -> aio.Producer[K, Any]: ...
    @overload
    def __call__(self, *names: P.args, **options: P.kwargs) -> aio.Producer[Any, Any]: ...


def aio_producer(method: Callable[Concatenate[Any, P], Any]) -> AioProducer[P]:
    return cast(Any, method)


class BlockingProducer(Factory[P], Protocol[P]):
    @overload
    def __call__(self, *, key_format: Format[K], value_format: Format[V],
                 **options: Any) -> _blocking.Producer[K, V]: ...
    @overload
    def __call__(self, *, value_format: Format[V], **options: Any) -> _blocking.Producer[Any, V]: ...
    @overload
    def __call__(self, *, key_format: Format[K], **options: Any) -> _blocking.Producer[K, Any]: ...
    @overload
    def __call__(self, *names: P.args, **options: P.kwargs) -> _blocking.Producer[Any, Any]: ...


def blocking_producer(method: Callable[Concatenate[Any, P], Any]) -> BlockingProducer[P]:
    return cast(Any, method)


class AioWorker(Factory[P], Protocol[P]):
    @overload
    def __call__(self, queue: str, *, value_format: Format[V], **options: Any) -> aio.Worker[V | Any]: ...
    @overload
    def __call__(self, *names: P.args, **options: P.kwargs) -> aio.Worker[Any]: ...


def aio_worker(method: Callable[Concatenate[Any, P], Any]) -> AioWorker[P]:
    return cast(Any, method)


class BlockingWorker(Factory[P], Protocol[P]):
    @overload
    def __call__(self, queue: str, *, value_format: Format[V], **options: Any) -> _blocking.Worker[V | Any]: ...
    @overload
    def __call__(self, *names: P.args, **options: P.kwargs) -> _blocking.Worker[Any]: ...


def blocking_worker(method: Callable[Concatenate[Any, P], Any]) -> BlockingWorker[P]:
    return cast(Any, method)
