"""The worker of a queue, and its messages."""

import asyncio
import concurrent.futures
import functools
from collections.abc import Awaitable, Callable
from typing import Any, Generic, Self

from . import _arguments
from ._closing import Closable, cleanup_timeout, when_unreferenced
from ._formats import Format, V
from ._futures import SendFuture
from ._leases import Leases
from ._logging import log, logging_failure
from ._pool import Pool
from ._queue_values import decode_table
from ._results import Results, ResultWatch
from ._threads import sending
from ._signals import guarding_the_event_loop
from ._waiting import Deadline, as_handler_call, await_program, blocking
from ._wire import pb
from .errors import PermanentError, VarveError

_CHECK_SECONDS = 1


async def _finish_future(result: object) -> None:
    """Waits for work that a handler has passed on. The acknowledgement itself waits for sent records."""
    if isinstance(result, SendFuture) or not isinstance(result, asyncio.Future | concurrent.futures.Future):
        return
    if blocking:
        result.result()
    else:
        await await_program("the handler", asyncio.wrap_future(result))


class MessageContent(Generic[V]):
    """The attributes of a message in both interfaces."""

    def __init__(self, delivery: Any, value_format: Format[Any]) -> None:
        self._delivery = delivery
        self._format = value_format
        message = delivery.message
        self.body: bytes = message.body
        self.headers = decode_table(message.headers)
        self.message_id: str = message.message_id
        self.content_type: str = message.content_type
        self.correlation_id: str = message.correlation_id
        self.reply_to: str = message.reply_to
        self.routing_key: str = message.routing_key
        self.priority: int = message.priority
        self.attempt: int = delivery.earlier_deliveries + 1

    @functools.cached_property
    def value(self) -> V:
        """The body in the worker's format. It is decoded here, so a malformed message fails like any other job."""
        try:
            return self._format.decode(self.body)
        except Exception as cause:
            raise VarveError("INVALID_VALUE", f"the message {self.message_id!r} does not decode: {cause}") from cause


class Message(MessageContent[V]):
    """A delivery, which any thread or task may settle once. As a block, it is acknowledged or on an exception retried.

    A PermanentError in the block rejects it. A settlement returns True when it is durable. False means
    that the message may be delivered again.
    """

    def __init__(self, delivery: Any, value_format: Format[Any], leases: Leases, results: ResultWatch) -> None:
        super().__init__(delivery, value_format)
        self._leases = leases
        self._results = results
        self._stream = leases.stream
        self._settled = False
        when_unreferenced(self, functools.partial(leases.forget, delivery.receipt))

    async def ack(self) -> bool:
        """Removes the message from the queue. If a record that the client has sent fails, it retries and raises."""
        await self._await_results()
        return await self._settle("ACKNOWLEDGE")

    async def _await_results(self) -> None:
        self._leases.connection.check_process()
        try:
            if not sending:  # A callback would wait for its own thread.
                await self._results.drain(Deadline(None))
            self._results.accept()
        except BaseException as error:
            await self._settle("RELEASE", timeout=cleanup_timeout(error))
            raise

    async def retry(self, delay: float | None = None) -> bool:
        """Returns the message to the queue after so many seconds, by default after the queue's back-off."""
        return await self._settle("RELEASE", _arguments.milliseconds("delay", delay))

    async def reject(self) -> bool:
        """Makes the message a dead letter. A queue without a target for dead letters drops it."""
        return await self._settle("REJECT")

    async def _settle(self, action: str, delay_ms: int | None = None, timeout: float | None = None) -> bool:
        self._leases.connection.check_process()
        self._mark_settled()
        settlement = pb.QueueSettlement(receipt=self._delivery.receipt, action=action, delay_ms=delay_ms)
        return await self._leases.settle(self._stream, settlement, timeout)

    def _mark_settled(self) -> None:
        if self._settled:
            raise RuntimeError("the message is already settled")
        self._settled = True

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        if self._settled:
            return
        if error is None:
            await self.ack()
        else:
            action = "REJECT" if isinstance(error, PermanentError) else "RELEASE"
            await self._settle(action, timeout=cleanup_timeout(error))


class Worker(Closable, Generic[V]):
    """Receives the messages of a queue, and renews their leases. Threads and tasks may share it."""

    def __init__(self, leases: Leases, value_format: Format[Any], results: Results) -> None:
        self._results = results
        self._leases = leases
        self._format = value_format
        when_unreferenced(self, leases.let_go)

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Message[V]:
        if message := await self.receive():
            return message
        raise StopAsyncIteration

    async def receive(self, timeout: float | None = None) -> Message[V] | None:
        """Returns None after the timeout or `stop`. No message comes while `prefetch` of them are unsettled."""
        return await self._receive(timeout, lambda: False)

    async def _receive(self, timeout: float | None, is_interrupted: Callable[[], object]) -> Message[V] | None:
        leases, deadline = self._leases, Deadline(timeout)

        def has_news() -> object:
            return leases.ready or leases.failure or leases.stopped or is_interrupted()

        leases.connection.check_process()
        while not leases.stopped and not is_interrupted():
            leases.want()
            with leases.lock:
                if delivery := leases.take():
                    return Message(delivery, self._format, leases, self._results.watch())
            leases.report_standstill()
            if not await leases.changed.until(has_news, min(deadline.left(), _CHECK_SECONDS)) and not deadline.left():
                break
        return None

    async def run(self, handler: Callable[[Message[V]], Awaitable[object]], *, concurrency: int = 1) -> None:
        """Handles each message and acknowledges it until `stop`, for up to `concurrency` at once.

        An exception is logged, and its message retried. A PermanentError rejects the message. `concurrency` must not
        exceed the worker's `prefetch`. If the handler returns a future, the worker waits for it.

        If a record that a handler has sent fails, only that handler's job fails. A record from elsewhere in the program
        fails all jobs in progress, which counts against their delivery limit, unless its sender waits for its future.
        """
        with logging_failure(self._leases.name), guarding_the_event_loop():
            _arguments.function("handler", handler, asynchronous=True)
            if _arguments.integer("concurrency", concurrency, 1) > self._leases.prefetch:
                raise ValueError(f"concurrency={concurrency} needs a worker with at least that prefetch, but it has "
                                 f"prefetch={self._leases.prefetch}")
            if concurrency > 1:
                await _ParallelRun(self, handler, concurrency).run()
            else:
                async for message in self:
                    await self._handle(handler, message)

    async def _handle(self, handler: Callable[[Message[V]], Awaitable[object]], message: Message[V]) -> None:
        try:
            with as_handler_call():
                message._results.ignore_other_handlers()
                async with message:
                    await _finish_future(await await_program("the handler", handler(message)))
        except Exception:
            log.exception("attempt %d of a job has failed in the %s", message.attempt, self._leases.name)

    def stop(self) -> None:
        """Ends the program's loop after the current message. A signal handler may call it."""
        self._leases.stop()

    async def close(self, timeout: float | None = None) -> None:
        """Returns the unsettled messages to the queue. A message that the program never got uses up no attempt."""
        if not self._leases.connection.forked:
            self.stop()
            await self._leases.close(Deadline(timeout).left())


class _ParallelRun(Generic[V]):
    """One `run` with several handlers. It receives a message only for an idle one."""

    def __init__(self, worker: Worker[V], handler: Callable[[Message[V]], Awaitable[object]], concurrency: int) -> None:
        self._worker = worker
        self._handler = handler
        self._concurrency = concurrency
        self._changed = worker._leases.changed
        self._pool = Pool(concurrency, self._work)
        self._running: set[Message[V]] = set()
        self._not_begun: set[Message[V]] = set()
        self._interruption: BaseException | None = None  # such as the SystemExit of a handler

    async def run(self) -> None:
        try:
            await self._dispatch()
            await self._changed.until(lambda: not self._running)
            if self._interruption:
                raise self._interruption
        except BaseException as error:
            await self._end_after(error)
            raise
        finally:
            self._pool.close()

    async def _dispatch(self) -> None:
        while True:
            await self._changed.until(lambda: len(self._running) < self._concurrency)
            message = await self._worker._receive(None, lambda: self._interruption)
            if not message:
                return
            self._not_begun.add(message)
            self._running.add(message)
            await self._pool.start(message, len(self._running))

    async def _work(self, message: Message[V]) -> None:
        try:
            self._not_begun.discard(message)
            await self._worker._handle(self._handler, message)
        except BaseException as interruption:
            self._interruption = interruption
        finally:
            self._running.discard(message)
            self._changed.notify()

    async def _end_after(self, error: BaseException) -> None:
        deadline = Deadline(cleanup_timeout(error))
        try:
            if isinstance(error, Exception):
                await self._pool.join(None)
        finally:
            self._pool.close()
        await self._pool.join(deadline.left())
        for message in list(self._not_begun):
            await message._settle("RELEASE", 0, cleanup_timeout(error))
