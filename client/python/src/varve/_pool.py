"""Runs the handlers of a consumer or worker: as tasks under asyncio, and otherwise on threads."""

import asyncio
import contextvars
import queue
import threading
from collections.abc import Callable, Coroutine
from typing import Any, Generic, TypeVar

from ._waiting import Deadline, Signal, block, blocking

Item = TypeVar("Item")
_CHECK_SECONDS = 0.05


class Pool(Generic[Item]):
    """The caller has at most `size` items running. One blocking item at a time runs on the caller's own thread.

    The threads are daemons, so that a handler that hangs cannot keep an interrupted program alive.
    """

    def __init__(self, size: int, work: Callable[[Item], Coroutine[Any, Any, None]]) -> None:
        self._size = size
        self._work = work
        self._tasks: set[asyncio.Task[None]] = set()
        self._threads = 0
        self._busy_threads: set[int] = set()
        self._items: queue.SimpleQueue[tuple[contextvars.Context, Item] | None] = queue.SimpleQueue()
        self._closed = False
        self._ended = Signal()

    async def start(self, item: Item, running: int) -> None:
        if not blocking:
            task = asyncio.create_task(self._work_unless_closed(item))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)
        elif self._size == 1:
            await self._work(item)
        else:
            if self._threads < running:
                self._threads += 1
                threading.Thread(target=self._serve, name=f"varve handler {self._threads}", daemon=True).start()
            self._items.put((contextvars.copy_context(), item))

    async def _work_unless_closed(self, item: Item) -> None:
        if not self._closed:
            await self._work(item)

    def _serve(self) -> None:
        while entry := self._items.get():
            context, item = entry
            context.run(self._run, item)

    def _run(self, item: Item) -> None:
        self._busy_threads.add(threading.get_ident())
        try:
            block(self._work_unless_closed(item))
        finally:
            self._busy_threads.discard(threading.get_ident())
            self._ended.notify()

    def close(self) -> None:
        """Cancels the tasks, and drops the items that have not begun. A thread ends after its item."""
        self._closed = True
        for task in self._tasks:
            task.cancel()
        for _ in range(self._threads):
            self._items.put(None)

    async def join(self, timeout: float | None) -> None:
        """Waits for the items that run. A count would not do, because a signal handler's exception can falsify it."""
        def is_idle() -> bool:
            return not self._busy_threads and all(task.done() for task in self._tasks)

        deadline = Deadline(timeout)
        while not is_idle() and deadline.left():
            await self._ended.until(is_idle, min(deadline.left(), _CHECK_SECONDS))
