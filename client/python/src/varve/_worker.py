"""The worker of a queue, and its messages."""

import asyncio
import concurrent.futures
import contextlib
import functools
import threading
import time
from collections.abc import Awaitable, Callable, Iterator
from typing import Any, Generic, NamedTuple, Self, overload

from . import _arguments
from ._closing import Closable, cleanup_timeout, when_unreferenced
from ._failures import is_of_other_senders
from ._formats import Format, V
from ._futures import SendFuture
from ._handler_output import Output, OutputProducer, with_output
from ._handling import is_outage_of_cluster
from ._job_triage import EXCUSED, JobTriage, Release, attempt_of
from ._leases import Leases
from ._logging import log, logging_failure
from ._outage import OutageErrors, check_outage_errors, is_reported_outage, log_end_of_outage, log_outage
from ._pool import Pool
from ._queue_values import decode_table
from ._results import Results, ResultWatch
from ._send_buffer import finish_sends
from ._stats import Counters
from ._threads import sending
from ._signals import guarding_the_event_loop
from ._waiting import CutoffError, Deadline, HandlerCall, as_handler_call, await_program, blocking, cutting_off_when
from ._wire import pb
from .errors import PermanentError, VarveError

_CHECK_SECONDS = 1
_QUICK_JOB_SECONDS = 0.01  # A longer job is worth a round trip, which keeps a crash of the next one from repeating it.
_STOP_SECONDS = 5  # how long `run` waits for the brokers to confirm a job that ends during a stop


class WorkerStats(NamedTuple):
    """What a worker has counted since it was created."""

    failures: int  # calls of the handler of `run` that have failed
    retries: int  # calls of that handler for a message that had failed
    rejections: int  # by `run` or by the program


async def _finish_future(result: object) -> None:
    """Waits for work that a handler has passed on. The acknowledgement itself waits for sent records."""
    if isinstance(result, SendFuture) or not isinstance(result, asyncio.Future | concurrent.futures.Future):
        return
    if blocking:
        result.result()
    else:
        await await_program("the handler", asyncio.wrap_future(result))


def _release_outside_run(error: BaseException) -> Release:
    return EXCUSED if is_of_other_senders(error) else Release()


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
        self.attempt: int = attempt_of(delivery)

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

    _quick_until = 0.0  # `run` need not wait for the broker if the job succeeds before this time.

    def __init__(self, delivery: Any, value_format: Format[Any], leases: Leases, results: ResultWatch,
                 counters: Counters) -> None:
        super().__init__(delivery, value_format)
        self._leases = leases
        self._results = results
        self._stream = leases.stream
        self._counters = counters
        self._settled_by = ""  # the action
        self._release_after: Callable[[BaseException], Release] = _release_outside_run  # `run` replaces these two.
        self._waiting: Callable[[], Any] = contextlib.nullcontext
        when_unreferenced(self, functools.partial(leases.forget, delivery.receipt))

    async def _start(self) -> None:
        try:
            await self._leases.report_start(self._stream, self._delivery)
        except BaseException as error:  # The program never gets the message, so nobody else would settle it.
            await self._settle("RELEASE", timeout=cleanup_timeout(error), uncounted=True)
            raise

    async def ack(self) -> bool:
        """Removes the message from the queue. If a record that the client has sent fails, it retries and raises."""
        await self._await_results()
        return await self._settle("ACKNOWLEDGE")

    async def _ack_finished_job(self) -> None:
        await self._await_results()
        self._check_unsettled()
        if time.monotonic() < self._quick_until and self._leases.settle_if_more_are_ready(
                self._stream, pb.QueueSettlement(receipt=self._delivery.receipt, action="ACKNOWLEDGE")):
            self._settled_by = "ACKNOWLEDGE"
        else:
            await self._settle("ACKNOWLEDGE")

    async def _await_results(self) -> None:
        self._leases.connection.check_process()
        try:
            if not sending:  # A callback would wait for its own thread.
                with self._waiting():
                    await self._results.drain(Deadline(None))
            self._results.accept()
        except BaseException as error:
            await self._release(error)
            raise

    async def _release(self, error: BaseException) -> None:
        self._check_unsettled()
        how = self._release_after(error)
        await self._settle("RELEASE", how.delay_ms, cleanup_timeout(error), how.uncounted)

    async def retry(self, delay: float | None = None) -> bool:
        """Returns the message to the queue after so many seconds, by default after the queue's back-off."""
        return await self._settle("RELEASE", _arguments.milliseconds("delay", delay))

    async def reject(self) -> bool:
        """Makes the message a dead letter."""
        return await self._settle("REJECT")

    async def _settle(self, action: str, delay_ms: int | None = None, timeout: float | None = None,
                      uncounted: bool = False) -> bool:
        self._leases.connection.check_process()
        self._check_unsettled()
        self._settled_by = action
        if action == "REJECT":
            self._counters.add("dead_letters")
        settlement = pb.QueueSettlement(receipt=self._delivery.receipt, action=action, delay_ms=delay_ms,
                                        uncounted=uncounted)
        with contextlib.suppress(CutoffError), self._waiting():
            return await self._leases.settle(self._stream, settlement, timeout)
        log.warning("the %s has stopped before it could settle a message, which may be delivered again",
                    self._leases.name)
        return False

    def _check_unsettled(self) -> None:
        if self._settled_by:
            raise RuntimeError("the message is already settled")

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        if self._settled_by:
            return
        if error is None:
            await self._ack_finished_job()
        elif isinstance(error, PermanentError):
            await self.reject()
        else:
            await self._release(error)


class Worker(Closable, Generic[V]):
    """Receives the messages of a queue, and renews their leases. Threads and tasks may share it."""

    def __init__(self, leases: Leases, value_format: Format[Any], results: Results) -> None:
        self._results = results
        self._leases = leases
        self._format = value_format
        self._counters = Counters()
        self._judges: dict[OutageErrors, _Judge] = {}  # Threads that call `run` alike share what they learn.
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
                delivery = leases.take()
                message = delivery and Message(delivery, self._format, leases, self._results.watch(), self._counters)
            if message:
                await message._start()
                return message
            leases.report_standstill()
            if not await leases.changed.until(has_news, min(deadline.left(), _CHECK_SECONDS)) and not deadline.left():
                break
        return None

    @overload
    async def run(self, handler: Callable[[Message[V]], Awaitable[object]], *, concurrency: int = ...,
                  outage: OutageErrors = ...) -> None: ...
    @overload
    async def run(self, handler: Callable[[Message[V], Output[Any, Any]], Awaitable[object]], *, concurrency: int = ...,
                  outage: OutageErrors = ..., output: OutputProducer) -> None: ...
    async def run(self, handler: Callable[..., Awaitable[object]], *, concurrency: int = 1, outage: OutageErrors = None,
                  output: OutputProducer | None = None) -> None:
        """Handles each message and acknowledges it until `stop`, for up to `concurrency` at once.

        An exception is logged, and its message retried. A PermanentError rejects the message. `concurrency` must not
        exceed the worker's `prefetch`. If the handler returns a future, the worker waits for it.

        After a job of less than 10 ms, the next prefetched one starts before the broker has confirmed the
        acknowledgement. So a crash can repeat up to `prefetch` such jobs.

        `outage` names the exceptions that mean that something the handler needs is away, as in an `except` clause. They
        use up no attempt, nor does a retryable VarveError, and every other exception does. Without `outage`, the worker
        assumes an outage while no call succeeds, and lets only a few messages use up their attempts. It slows down
        during an outage. A failure during a stop uses up no attempt.

        With a producer as `output`, it calls `handler(message, output)`. If a record fails that a handler has sent
        through that `Output` or on its own thread or task, only that handler's job fails. Any job may be the cause of
        another record. If that fails and its future is unread, the jobs in progress come again, and use up no attempt.
        """
        with logging_failure(self._leases.name), guarding_the_event_loop():
            _arguments.function("handler", handler, asynchronous=True)
            if _arguments.integer("concurrency", concurrency, 1) > self._leases.prefetch:
                raise ValueError(f"concurrency={concurrency} needs a worker with at least that prefetch, but it has "
                                 f"prefetch={self._leases.prefetch}")
            check_outage_errors(outage)
            handler = with_output(handler, output)
            judge = self._judges.setdefault(outage, _Judge(self._leases, self._counters, outage))
            if concurrency > 1:
                await _ParallelRun(self, handler, judge, concurrency).run()
            else:
                while message := await self._next_job(judge, lambda: False):
                    await self._handle(handler, judge, message)
            await self._leases.await_confirmations(_STOP_SECONDS)

    async def _next_job(self, judge: "_Judge", is_interrupted: Callable[[], object]) -> Message[V] | None:
        while wait := judge.take_turn():
            if await self._leases.changed.until(lambda: self._leases.stopped or is_interrupted(), wait):
                break
        return await self._receive(None, is_interrupted)

    async def _handle(self, handler: Callable[[Message[V]], Awaitable[object]], judge: "_Judge",
                      message: Message[V]) -> None:
        with judge.call(message), as_handler_call(HandlerCall(message._results)):
            message._quick_until = time.monotonic() + _QUICK_JOB_SECONDS
            async with message:
                await _finish_future(await await_program("the handler", handler(message)))
                await finish_sends(self._leases.connection)

    def stats(self) -> WorkerStats:
        """Returns what the worker has counted."""
        counted = self._counters.stats()
        return WorkerStats(counted.failures, counted.retries, counted.dead_letters)

    def stop(self) -> None:
        """Ends the program's loop after the current message. A signal handler may call it."""
        self._leases.stop()

    async def close(self, timeout: float | None = None) -> None:
        """Returns the unsettled messages to the queue. A message that the program never got uses up no attempt."""
        if not self._leases.connection.forked:
            self.stop()
            await self._leases.close(Deadline(timeout).left())


class _Judge:
    """Lets the triage decide about the failures of `run`, and counts and logs them. Any thread may use it."""

    def __init__(self, leases: Leases, counters: Counters, outage: OutageErrors) -> None:
        self._leases = leases
        self._counters = counters
        self._outage = outage
        self._lock = threading.Lock()
        self._triage = JobTriage(reports_outages=outage is not None)

    def take_turn(self) -> float:
        with self._lock:
            return self._triage.take_turn(time.monotonic())

    @contextlib.contextmanager
    def call(self, message: Message[Any]) -> Iterator[None]:
        """Encloses a call of the handler and the settlement of its message. No Exception leaves the block."""
        with self._lock:
            job = self._triage.begin(message._delivery)
        if job.is_retry:
            self._counters.add("retries")
        release = Release()

        def release_after(error: BaseException) -> Release:
            nonlocal release
            if self._leases.stopped or isinstance(error, KeyboardInterrupt | asyncio.CancelledError):
                release = Release(uncounted=True)
            elif is_of_other_senders(error):
                with self._lock:
                    release = self._triage.excuse(job)
            elif isinstance(error, Exception):
                judge = self._triage.report_outage if self._is_outage(error) else self._triage.fail
                with self._lock:
                    release = judge(job, time.monotonic())
            return release

        message._release_after = release_after
        message._waiting = functools.partial(cutting_off_when, self._stop_timer())
        try:
            yield
        except Exception as error:
            self._note_failure(job.attempt, release, error)
        with self._lock:
            if message._settled_by == "REJECT":
                self._triage.forget(job)
            outage_ended = message._settled_by == "ACKNOWLEDGE" and self._triage.succeed(job, time.monotonic())
        if outage_ended:
            log_end_of_outage(self._leases.name)

    def _is_outage(self, error: Exception) -> bool:
        return self._outage is not None and (is_reported_outage(error, self._outage) or is_outage_of_cluster(error))

    def _note_failure(self, attempt: int, release: Release, error: Exception) -> None:
        self._counters.add("failures")
        if release.outage_began:
            log_outage(self._leases.name, error)
        elif is_of_other_senders(error):
            log.error("a job of the %s will come again without using up an attempt, because a record that another "
                      "thread or task has sent was not stored: %s; let that sender read the record's future, or "
                      "create an unrelated producer with holds_commits=False", self._leases.name, error)
        elif release.uncounted:
            log.info("a job has failed in the %s, which uses up no attempt", self._leases.name, exc_info=error)
        else:
            log.error("attempt %d of a job has failed in the %s", attempt, self._leases.name, exc_info=error)

    def _stop_timer(self) -> Callable[[], bool]:
        """The time runs from the first wait that sees the stop, since the handler may have taken any time."""
        deadline: Deadline | None = None

        def is_over() -> bool:
            nonlocal deadline
            if deadline is None and self._leases.stopped:
                deadline = Deadline(_STOP_SECONDS)
            return deadline is not None and not deadline.left()

        return is_over


class _ParallelRun(Generic[V]):
    """One `run` with several handlers. It receives a message only for an idle one."""

    def __init__(self, worker: Worker[V], handler: Callable[[Message[V]], Awaitable[object]], judge: _Judge,
                 concurrency: int) -> None:
        self._worker = worker
        self._handler = handler
        self._judge = judge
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
            message = await self._worker._next_job(self._judge, lambda: self._interruption)
            if not message:
                return
            self._not_begun.add(message)
            self._running.add(message)
            await self._pool.start(message, len(self._running))

    async def _work(self, message: Message[V]) -> None:
        try:
            self._not_begun.discard(message)
            await self._worker._handle(self._handler, self._judge, message)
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
            await message._settle("RELEASE", timeout=cleanup_timeout(error), uncounted=True)
