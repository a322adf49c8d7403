"""Waiting, which is the only difference between the blocking and the asyncio interface.

Every operation that waits is a coroutine. Under asyncio its waits suspend the task. Under `block` the same waits block
the thread, so the coroutine runs to its end in one step, without an event loop. A coroutine must never wait while it
holds a lock.
"""

import asyncio
import contextlib
import queue
import threading
import time
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

T = TypeVar("T")
# Python handles a signal that the kernel gave to another thread only when the main thread wakes up.
_LONGEST_BLOCK = 0.5


class _Mode(threading.local):
    blocking = False


mode = _Mode()


def block(operation: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine of this package on the calling thread."""
    before = mode.blocking
    try:
        mode.blocking = True
        operation.send(None)
    except StopIteration as finished:
        return finished.value
    finally:
        mode.blocking = before
    raise AssertionError("a blocking operation has suspended itself")


def caller() -> object:
    """Returns the thread or task that runs the current coroutine."""
    return threading.current_thread() if mode.blocking else asyncio.current_task()


class Deadline:
    """The end of a timeout in seconds. None never ends."""

    def __init__(self, timeout: float | None) -> None:
        if timeout is not None and not timeout >= 0:
            raise ValueError(f"timeout must be at least 0 seconds, not {timeout!r}")
        self._end = float("inf") if timeout is None else time.monotonic() + timeout

    def left(self) -> float:
        return max(self._end - time.monotonic(), 0)


class Signal:
    """Wakes the threads and tasks that wait for some state. Any thread or signal handler may call `notify`."""

    def __init__(self) -> None:
        self._waiters: set[Callable[[], None]] = set()

    def notify(self) -> None:
        for wake in self._waiters.copy():
            wake()

    async def until(self, condition: Callable[[], object], timeout: float | None = None) -> bool:
        """Returns whether the condition became true in time."""
        deadline = Deadline(timeout)
        waiter: _ThreadWaiter | _TaskWaiter = _ThreadWaiter() if mode.blocking else _TaskWaiter()
        try:
            self._waiters.add(waiter.wake)
            while not condition():
                if not deadline.left():
                    return False
                await waiter.wait(deadline.left())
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

    def wake(self) -> None:
        with contextlib.suppress(RuntimeError):  # The loop may have been closed.
            self._loop.call_soon_threadsafe(self._event.set)

    async def wait(self, seconds: float) -> None:
        timer = self._loop.call_later(seconds, self._event.set)
        try:
            await self._event.wait()
        finally:
            timer.cancel()
            self._event.clear()


class Turns:
    """Lets other tasks run, and a cancellation arrive, during a loop whose calls never have to wait."""

    def __init__(self) -> None:
        self._next = 0.0

    async def share(self) -> None:
        if not mode.blocking and time.monotonic() >= self._next:
            await asyncio.sleep(0)
            self._next = time.monotonic() + 0.005


async def unary(method: Any, request: Any, **options: Any) -> Any:
    """Makes one gRPC call, which ends when the caller is interrupted or cancelled."""
    if mode.blocking:
        return method(request, **options)
    call, finished = method.future(request, **options), Signal()
    try:
        call.add_done_callback(lambda _: finished.notify())
        await finished.until(call.done)
        return call.result()
    finally:
        call.cancel()
