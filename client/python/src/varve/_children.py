"""Keeps the end of a child of multiprocessing from losing records in silence.

A parent ends its daemonic children with SIGTERM, also when it leaves the block of a Pool in the ordinary way.
A forked child ends with `os._exit`, so no exit handler can set its status.
"""

import contextlib
import logging
import multiprocessing
import os
import re
import signal
import threading
import time
from pathlib import Path
from types import FrameType
from typing import Any, Protocol

from ._exit_status import fail_at_flush
from ._logging import backlog, log, log_later
from ._threads import has_program_ended, holds, start_background, uses_greenlets
from ._waiting import Deadline, block, blocking
from .errors import DeliveryError

_DRAIN_SECONDS = 10
_LOG_SECONDS = 2
_EXIT_SECONDS = 1
_CHECK_SECONDS = 0.01


class _Buffer(Protocol):
    """A producer's SendBuffer."""

    _lock: Any

    async def drain(self, timeout: float | None, /) -> object: ...

    def count_pending(self) -> int: ...

    def raise_unseen_failures(self, *, closing: bool) -> None: ...


def _has_default_action() -> bool:
    """Python does not know the handlers of C extensions."""
    with contextlib.suppress(OSError):
        caught = re.search(rb"SigCgt:\s*(\w+)", Path("/proc/self/status").read_bytes())
        if caught and int(caught[1], 16) >> (signal.SIGTERM - 1) & 1:
            return False
    return signal.getsignal(signal.SIGTERM) is signal.SIG_DFL


def _is_main_thread() -> bool:
    return threading.current_thread() is threading.main_thread()


class _Child:
    """It is the handler of SIGTERM. It takes no lock, and does nothing in a main process.

    Python runs a handler only when the main thread gets to it, which may be never, and the parent waits for its child
    without a timeout. So a thread learns of the signal from the wakeup descriptor, does the work, and ensures the end.
    """

    def __init__(self) -> None:
        self._pipe: tuple[int, int] | None = None
        self.reset()

    def reset(self) -> None:
        """Follows a fork, which the thread does not survive."""
        if self._pipe:
            if (other := signal.set_wakeup_fd(-1)) != self._pipe[1]:
                signal.set_wakeup_fd(other)
            if self.handles(signal.SIGTERM):
                signal.signal(signal.SIGTERM, signal.SIG_DFL)
        self.buffers: set[_Buffer] = set()  # those of the open producers
        self._pipe = None
        self._decided = self._warned = self._drained = self._checks_exit = False

    def handles(self, number: int) -> bool:
        handler: object = signal.getsignal(number)
        return handler is self

    def expect_termination(self) -> None:
        """Leaves alone a program that deals with signals itself. Only the main thread can set a handler."""
        if self._decided or not multiprocessing.current_process().daemon or not _is_main_thread():
            return
        self._decided = True
        if os.name != "posix" or uses_greenlets() or not _has_default_action():
            return
        reading, writing = os.pipe()
        os.set_blocking(writing, False)
        if (other := signal.set_wakeup_fd(writing, warn_on_full_buffer=False)) != -1:
            signal.set_wakeup_fd(other)
            os.close(reading)
            os.close(writing)
            return
        self._pipe = reading, writing
        start_background("termination", lambda: self._await_termination(reading))
        signal.signal(signal.SIGTERM, self)

    def note_sending(self) -> None:
        """With "spawn", a producer that a module creates at its import is older than the child's daemon flag."""
        self.expect_termination()
        if not self._pipe and not self._warned and multiprocessing.current_process().daemon:
            self._warned = True
            if _has_default_action():
                log_later(logging.WARNING, "this daemonic process loses its pending records when its parent or pool "
                          "ends; call flush at the end of each job")

    def __call__(self, number: int, frame: FrameType | None) -> None:
        """Holds up the program, unless sending needs a lock that it has."""
        if not self._pipe or not self.handles(number):  # A later handler of the program has called this.
            return
        with contextlib.suppress(OSError):  # An event loop may have taken over the wakeup descriptor.
            os.write(self._pipe[1], bytes([number]))
        if not self._drained and any(holds(each._lock) for each in self.buffers.copy()):
            return
        try:
            deadline = Deadline(_DRAIN_SECONDS + _LOG_SECONDS)
            while not self._drained and deadline.left():
                time.sleep(_CHECK_SECONDS)
        finally:
            signal.signal(number, signal.SIG_DFL)
            os.kill(os.getpid(), number)

    def _await_termination(self, reading: int) -> None:
        while signal.SIGTERM not in (numbers := os.read(reading, 64)) or not self.handles(signal.SIGTERM):
            if not numbers:
                return
        try:
            deadline, buffers = Deadline(_DRAIN_SECONDS), self.buffers.copy()
            for buffer in buffers:
                block(buffer.drain(deadline.left()))
            if lost := sum(each.count_pending() for each in buffers):
                log.error("%d records may be lost, because this process was terminated before they were stored", lost)
            block(backlog.flush(_LOG_SECONDS))
        finally:
            self._drained = True
            os.kill(os.getpid(), signal.SIGTERM)  # Only the main thread can restore the default action.
            time.sleep(_EXIT_SECONDS)
            os.kill(os.getpid(), signal.SIGKILL)

    def note_failure(self) -> None:
        """A forked child flushes the standard streams after its threads have ended, and exits with 1 if that fails."""
        if (not self._checks_exit and multiprocessing.parent_process()
                and multiprocessing.get_start_method(allow_none=True) != "spawn"):
            self._checks_exit = True
            fail_at_flush(self._ends_with_loss)

    def _ends_with_loss(self) -> bool:
        if not _is_main_thread() or not has_program_ended():
            return False
        try:
            with blocking.set_to(True):
                for buffer in self.buffers.copy():
                    buffer.raise_unseen_failures(closing=True)
        except DeliveryError:
            return True
        return False


this_process = _Child()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=this_process.reset)
