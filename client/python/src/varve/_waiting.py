"""Waiting, which is the only difference between the blocking and the asyncio interface.

Every operation that waits is a coroutine. Under asyncio its waits suspend the task. Under `block` the same waits block
the thread, so the coroutine runs to its end in one step, without an event loop. A coroutine must never wait while it
holds a lock.
"""

import asyncio
import contextlib
import contextvars
import inspect
import queue
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from typing import TYPE_CHECKING, Any, Protocol, TypeVar

from ._threads import ThreadFlag, forbid_holding

if TYPE_CHECKING:
    from ._failures import FailedRecords

T = TypeVar("T")
# Python handles a signal that the kernel gave to another thread only when the main thread wakes up.
_LONGEST_BLOCK = 0.5
_CUTOFF_CHECK_SECONDS = 0.05
blocking = ThreadFlag()


def block(operation: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine of this package on the calling thread."""
    before = bool(blocking)
    try:
        blocking.assign(True)
        operation.send(None)
    except StopIteration as finished:
        return finished.value
    finally:
        blocking.assign(before)
    raise AssertionError("a blocking operation has suspended itself")


class UnawaitedError(TypeError):
    """A function of the program has not done its work, and calling it again would not help."""


def refuse_coroutine(what: str, result: object) -> None:
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise UnawaitedError(f"{what} has returned a generator, whose code has not run; it must not use yield")
    if isinstance(result, map | filter):
        raise UnawaitedError(f"{what} has returned a {type(result).__name__} object, whose function has not run; "
                             "use a loop")
    if inspect.iscoroutine(result):
        result.close()
        raise UnawaitedError(f"{what} has returned a coroutine, but runs without an event loop that could await it")


async def call_program(what: str, function: Callable[[T], object], argument: T) -> object:
    """Returns the result of a handler or callback, and only when that has done its work."""
    if blocking:
        with blocking.set_to(False):  # The function may run an event loop of its own.
            refuse_coroutine(what, result := function(argument))
    elif inspect.isawaitable(result := function(argument)):
        return await await_program(what, result)
    else:
        refuse_coroutine(what, result)
    return result


async def await_program(what: str, work: Awaitable[object]) -> object:
    """A cancellation of something that the program awaits is its failure, and must not end the caller in silence."""
    try:
        while inspect.iscoroutine(result := await work):
            work = result
    except asyncio.CancelledError as error:
        if not blocking and (task := asyncio.current_task()) and not task.cancelling():
            raise RuntimeError(f"{what} has awaited something that was cancelled") from error
        raise
    refuse_coroutine(what, result)
    return result


class SeparateCaller:
    """Stands for one piece of a thread's work, which cannot answer for the records that the other pieces have sent."""

    ended = False


class InputWatch(Protocol):
    """Holds back the commit or the acknowledgement of a call's input while a record of that call has failed."""

    def note(self, handler: "HandlerCall", records: "FailedRecords") -> None: ...

    def dismiss(self, handler: "HandlerCall") -> None: ...


class HandlerCall(SeparateCaller):
    """A handler's work on one record or message. The failures of other such calls do not concern it."""

    buffers: frozenset[Any] = frozenset()  # each SendBuffer that has got a record of this call
    exceeded_buffer = False  # A record has not waited for space.
    refusal: Exception | None = None  # the first exception of the call's Output
    returned = False  # The handler has succeeded, and may send nothing more.

    def __init__(self, watch: InputWatch) -> None:
        self.watch: InputWatch | None = watch

    def note_failure(self, records: "FailedRecords") -> None:
        """Follows the note in its watch."""


separate_caller: contextvars.ContextVar[SeparateCaller | None] = contextvars.ContextVar("caller", default=None)


@contextlib.contextmanager
def _acting_as(piece: SeparateCaller) -> Iterator[None]:
    token = separate_caller.set(piece)
    try:
        piece.ended = False
        yield
    finally:
        piece.ended = True
        separate_caller.reset(token)


# check-allow(vocabulary): a name of the standard library
def as_separate_caller() -> contextlib.AbstractContextManager[None]:
    return _acting_as(SeparateCaller())


@contextlib.contextmanager
def as_handler_call(call: HandlerCall) -> Iterator[None]:
    try:
        with _acting_as(call):
            yield
    except BaseException:
        if call.watch:
            call.watch.dismiss(call)
        raise


def current_separate_caller() -> SeparateCaller | None:
    """A task inherits the context of the handler that has started it, but acts for itself after that handler's end."""
    piece = separate_caller.get()
    return None if piece is None or piece.ended else piece


def blocking_caller() -> object:
    piece = separate_caller.get()  # Every `send` comes here, so this saves the call of `current_separate_caller`.
    return threading.current_thread() if piece is None or piece.ended else piece


def caller() -> object:
    """Returns the thread, task or `SeparateCaller` that runs the current coroutine."""
    return blocking_caller() if blocking else current_separate_caller() or asyncio.current_task()


class Deadline:
    """The end of a timeout in seconds. None never ends."""

    def __init__(self, timeout: float | None) -> None:
        if timeout is not None and not timeout >= 0:
            raise ValueError(f"timeout must be at least 0 seconds, not {timeout!r}")
        self._end = float("inf") if timeout is None else time.monotonic() + timeout

    def left(self) -> float:
        return max(self._end - time.monotonic(), 0)


class CutoffError(Exception):
    """A wait has ended early. It is no VarveError, so that no call is repeated after it."""


cutoff: contextvars.ContextVar[Callable[[], bool] | None] = contextvars.ContextVar("cutoff", default=None)


@contextlib.contextmanager
def cutting_off_when(is_over: Callable[[], bool]) -> Iterator[None]:
    """Makes each wait within the block raise CutoffError once `is_over`. The block must run no code of the program."""
    token = cutoff.set(is_over)
    try:
        yield
    finally:
        cutoff.reset(token)


class Signal:
    """Wakes the threads and tasks that wait for some state. Any thread or signal handler may call `notify`.

    The thread that changes the state needs `locks`, so waiting raises if the caller has interrupted their holder.
    """

    def __init__(self, *locks: threading.RLock) -> None:
        self._locks = locks
        self._waiters: set[Callable[[], None]] = set()

    def notify(self) -> None:
        for wake in self._waiters.copy():
            wake()

    async def until(self, condition: Callable[[], object], timeout: float | None = None) -> bool:
        """Returns whether the condition became true in time."""
        deadline = Deadline(timeout)
        waiter: _ThreadWaiter | _TaskWaiter = _ThreadWaiter() if blocking else _TaskWaiter()
        try:
            self._waiters.add(waiter.wake)
            while not condition():
                if not deadline.left():
                    return False
                for lock in self._locks:
                    forbid_holding(lock)
                if (is_over := cutoff.get()) and is_over():
                    raise CutoffError
                await waiter.wait(min(deadline.left(), _CUTOFF_CHECK_SECONDS) if is_over else deadline.left())
            return True
        finally:
            self._waiters.discard(waiter.wake)


class _ThreadWaiter:
    def __init__(self) -> None:
        self._wakeups: queue.SimpleQueue[None] = queue.SimpleQueue()

    def wake(self) -> None:
        self._wakeups.put(None)

    async def wait(self, seconds: float) -> None:
        with contextlib.suppress(queue.Empty):
            self._wakeups.get(timeout=min(seconds, _LONGEST_BLOCK))


class _TaskWaiter:
    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._event = asyncio.Event()
        self._woken = False  # Each wake-up of the loop costs a system call.

    def wake(self) -> None:
        if not self._woken:
            self._woken = True
            with contextlib.suppress(RuntimeError):  # The loop may have been closed.
                self._loop.call_soon_threadsafe(self._event.set)

    async def wait(self, seconds: float) -> None:
        timer = self._loop.call_later(seconds, self._event.set)
        try:
            await self._event.wait()
        finally:
            timer.cancel()
            self._event.clear()
            self._woken = False


class Turns:
    """Lets other tasks run, and a cancellation arrive, during a loop whose calls never have to wait."""

    def __init__(self) -> None:
        self._next = 0.0

    async def share(self) -> None:
        if time.monotonic() >= self._next and not blocking:
            await asyncio.sleep(0)
            self._next = time.monotonic() + 0.005
