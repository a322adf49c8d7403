"""Keeps the exception of a program's signal handler out of asyncio's own code.

Python runs a signal handler between any two instructions. If its `sys.exit` interrupts asyncio while that wakes a task,
the task never runs again, and `asyncio.run` waits for it for ever. A loop with many handlers wakes tasks all the time.
"""

import asyncio
import contextlib
import signal
import threading
from collections.abc import Callable, Iterator
from types import FrameType

from ._children import this_process
from ._waiting import blocking

_SIGNALS_THAT_END = (signal.SIGINT, signal.SIGTERM)
_MODULES_OF_THE_EVENT_LOOP = ("asyncio", "selectors", "_weakrefset")

_Handler = Callable[[int, FrameType | None], object]


def _raise(error: BaseException) -> None:
    raise error


def _guard(handler: _Handler, loop: asyncio.AbstractEventLoop) -> _Handler:
    def guarded(number: int, frame: FrameType | None) -> None:
        try:
            handler(number, frame)
        except (SystemExit, KeyboardInterrupt) as error:
            package = frame.f_globals.get("__name__", "").partition(".")[0] if frame else ""
            if package not in _MODULES_OF_THE_EVENT_LOOP or not loop.is_running():
                raise
            loop.call_soon_threadsafe(_raise, error)  # It leaves the event loop from there.

    return guarded


@contextlib.contextmanager
def guarding_the_event_loop() -> Iterator[None]:
    """Within the block, the program's handlers still run at once. Only their exit may wait for the loop's next turn."""
    replaced: list[tuple[signal.Signals, _Handler, _Handler]] = []
    try:
        if not blocking and threading.current_thread() is threading.main_thread():
            for number in _SIGNALS_THAT_END:
                # asyncio's own handlers raise nothing, and installing one again would change its flags.
                own = signal.getsignal(number)
                if callable(own) and not _is_of_asyncio(own) and not this_process.handles(number):
                    replaced.append((number, own, guarded := _guard(own, asyncio.get_running_loop())))
                    signal.signal(number, guarded)
        yield
    finally:
        for number, own, guarded in replaced:
            if signal.getsignal(number) is guarded:
                signal.signal(number, own)


def _is_of_asyncio(handler: _Handler) -> bool:
    function = getattr(handler, "func", handler)  # asyncio.run installs a functools.partial.
    return str(getattr(function, "__module__", "")).startswith(("asyncio.", "uvloop"))
