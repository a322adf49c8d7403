"""Makes gRPC calls out of the reach of signal handlers.

Python runs a signal handler on the main thread, between any two instructions. One that raises inside grpcio can leave a
lock of the channel held, after which the calls of all other threads hang. The main thread therefore hands each use of
a channel or call to another thread, and only waits for its result.
"""

import _thread
import contextlib
import contextvars
import functools
import queue
import sys
import threading
import weakref
from collections.abc import Callable, Iterator
from typing import Any

import grpc

from ._threads import uses_eventlet, uses_greenlets
from ._waiting import Signal, blocking
from ._wire import call_error
from .errors import UnavailableError


@contextlib.contextmanager
def translated_errors(address: str) -> Iterator[None]:
    try:
        yield
    except grpc.RpcError as error:
        raise call_error(error, address) from None
    except ValueError as error:  # Another thread has closed the channel.
        raise UnavailableError("UNAVAILABLE", f"{address}: {error}", retryable=True) from None


def _must_hand_over() -> bool:
    """No other thread runs once the interpreter is finalizing.

    A signal handler can interrupt any greenlet, so another one is no safer, and gevent's queues wake no real thread.
    """
    return threading.current_thread() is threading.main_thread() and not sys.is_finalizing() and not uses_greenlets()


def _start_thread(function: Callable[..., object], *arguments: object) -> bool:
    """Unlike Thread.start, this takes no lock that an interruption could leave held."""
    try:
        _thread.start_new_thread(function, arguments)
    except RuntimeError:  # Python 3.12 may start no thread once the main thread has ended.
        return False
    return True


def _run_unlisted(job: Callable[[], object]) -> None:
    """threading.current_thread() lists our threads as ones that nobody can join, before 3.13 for ever."""
    job()
    if sys.version_info < (3, 13):
        getattr(threading, "_active", {}).pop(threading.get_ident(), None)


def _has_main_thread_ended() -> bool:
    if sys.version_info < (3, 13):  # An interruption of is_alive() would mark the thread as ended.
        return bool(getattr(threading, "_SHUTTING_DOWN", False))
    return not threading.main_thread().is_alive()


def _serve(jobs: "queue.SimpleQueue[Any]", end: object) -> None:
    while (job := jobs.get()) is not end:
        _run_unlisted(job)
        del job  # It may refer to the owner of the queue.


class _Proxy:
    """Runs the main thread's jobs in their order. Its thread starts with the first, and ends once it is dropped."""

    def __init__(self) -> None:
        self._jobs: queue.SimpleQueue[Any] | None = None

    def submit(self, job: Callable[[], object]) -> None:
        if not self._jobs:
            jobs: queue.SimpleQueue[Any] = queue.SimpleQueue()
            if not _start_thread(_serve, jobs, weakref.ref(self, jobs.put)):
                job()
                return
            self._jobs = jobs
        self._jobs.put(functools.partial(contextvars.copy_context().run, job))  # Tracing finds its span there.


class Outcome:
    """What a call returns or raises on some thread."""

    def __init__(self, address: str) -> None:
        self.finished = Signal()
        self._address = address
        self._results: list[Any] = []
        self._errors: list[BaseException] = []

    def done(self) -> bool:
        return bool(self._results or self._errors)

    def result(self) -> Any:
        if self._errors:
            raise self._errors.pop()  # Kept here, it would form a cycle with its traceback.
        return self._results[0]

    def attempt(self, work: Callable[[], object]) -> None:
        """Keeps only a failure."""
        try:
            with translated_errors(self._address):
                work()
        except BaseException as error:
            self._errors.append(error)
        if self.done():
            self.finished.notify()

    def take_from(self, work: Callable[[], object]) -> None:
        self.attempt(lambda: self._results.append(work()))


class Calls:
    """The calls to one broker. It is thread-safe, and turns gRPC's errors into the package's."""

    def __init__(self, address: str) -> None:
        self._address = address
        self._prompt = _Proxy()  # for jobs that never wait
        self._idle: list[_Proxy] = []

    def soon(self, job: Callable[[], object]) -> None:
        """Runs a job that neither waits nor raises."""
        if _must_hand_over():
            self._prompt.submit(job)
        else:
            job()

    async def run(self, work: Callable[[], object]) -> Any:
        """Runs a blocking function. If the caller is interrupted, it goes on, and its result is dropped."""
        if not _must_hand_over():
            with translated_errors(self._address):
                return work()
        proxy, outcome = self._idle.pop() if self._idle else _Proxy(), Outcome(self._address)
        proxy.submit(lambda: outcome.take_from(work))
        await outcome.finished.until(outcome.done)
        self._idle.append(proxy)
        return outcome.result()

    async def unary(self, method: Any, request: Any, **options: Any) -> Any:
        """Makes a short call. For a blocking caller it is cheaper than `started`, which needs a thread."""
        if blocking:
            return await self.run(lambda: method(request, **options))
        with self.started(method, request, **options) as outcome:
            await outcome.finished.until(outcome.done)
            return outcome.result()

    @contextlib.contextmanager
    def started(self, method: Any, request: Any, **options: Any) -> Iterator[Outcome]:
        """Starts a unary call. The end of the block cancels it if the caller is a task or the running main thread.

        Other callers do without grpcio's futures, which leave the channel stuck if their thread cannot start. Their
        call ends with its deadline or its channel.
        """
        def call_and_wait() -> None:
            outcome.take_from(lambda: method(request, **options))

        def start() -> None:
            calls.append(method.future(request, **options))
            calls[0].add_done_callback(finish)

        def finish(call: Any) -> None:
            calls.clear()  # Its finalizer would swallow a signal handler's exception on the main thread.
            outcome.take_from(call.result)

        def cancel() -> None:
            for call in calls.copy():
                call.cancel()

        calls: list[Any] = []
        outcome = Outcome(self._address)
        if blocking and (not _must_hand_over() or _has_main_thread_ended()):
            if uses_eventlet() or not _start_thread(contextvars.copy_context().run, _run_unlisted, call_and_wait):
                call_and_wait()
            yield outcome
            return
        try:
            self.soon(lambda: outcome.attempt(start))
            yield outcome
        finally:
            if not outcome.done():
                self.soon(cancel)
