"""Tells type checkers how the formats of a call decide the types of its result. It changes nothing at run time.

A call without a `Format` keeps the method's own parameters, and its keys and values are Any. Python 3.11 has no
defaults for type variables, so each of the client's factories needs these overloads. `_blocking` repeats them for its
classes.

What a program reads has the type `V | Any`. The checker verifies each use against V, and also accepts a test for None
and a cast. `V | None` would reject released programs, which use a value without such a test.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Concatenate, ParamSpec, Protocol, cast, overload

from ._consumer import Consumer
from ._formats import Format, K, V
from ._producer import Producer
from ._reader import Reader
from ._worker import Worker

P = ParamSpec("P")


class Factory(Protocol[P]):
    def __call__(self, *names: P.args, **options: P.kwargs) -> Any: ...


class AioConsumer(Factory[P], Protocol[P]):
    @overload
    def __call__(self, *topics: str, key_format: Format[K], value_format: Format[V],
                 **options: Any) -> Consumer[K | Any, V | Any]: ...
    @overload
    def __call__(self, *topics: str, value_format: Format[V], **options: Any) -> Consumer[Any, V | Any]: ...
    @overload
    def __call__(self, *topics: str, key_format: Format[K], **options: Any) -> Consumer[K | Any, Any]: ...
    @overload
    def __call__(self, *names: P.args, **options: P.kwargs) -> Consumer[Any, Any]: ...


def aio_consumer(method: Callable[Concatenate[Any, P], Any]) -> AioConsumer[P]:
    return cast(Any, method)


class AioReader(Factory[P], Protocol[P]):
    @overload
    def __call__(self, topic: str, *, key_format: Format[K], value_format: Format[V],
                 **options: Any) -> Reader[K | Any, V | Any]: ...
    @overload
    def __call__(self, topic: str, *, value_format: Format[V], **options: Any) -> Reader[Any, V | Any]: ...
    @overload
    def __call__(self, topic: str, *, key_format: Format[K], **options: Any) -> Reader[K | Any, Any]: ...
    @overload
    def __call__(self, *names: P.args, **options: P.kwargs) -> Reader[Any, Any]: ...


def aio_reader(method: Callable[Concatenate[Any, P], Any]) -> AioReader[P]:
    return cast(Any, method)


class AioProducer(Factory[P], Protocol[P]):
    @overload
    def __call__(self, *, key_format: Format[K], value_format: Format[V], **options: Any) -> Producer[K, V]: ...
    @overload
    def __call__(self, *, value_format: Format[V], **options: Any) -> Producer[Any, V]: ...
    @overload
    def __call__(self, *, key_format: Format[K], **options: Any) -> Producer[K, Any]: ...
    @overload
    def __call__(self, *names: P.args, **options: P.kwargs) -> Producer[Any, Any]: ...


def aio_producer(method: Callable[Concatenate[Any, P], Any]) -> AioProducer[P]:
    return cast(Any, method)


class AioWorker(Factory[P], Protocol[P]):
    @overload
    def __call__(self, queue: str, *, value_format: Format[V], **options: Any) -> Worker[V | Any]: ...
    @overload
    def __call__(self, *names: P.args, **options: P.kwargs) -> Worker[Any]: ...


def aio_worker(method: Callable[Concatenate[Any, P], Any]) -> AioWorker[P]:
    return cast(Any, method)
