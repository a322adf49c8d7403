"""Logging that cannot deadlock with a handler that uses the client.

Such a handler holds its lock while it waits for a background thread. Those threads therefore leave their log records
to a thread that nothing else waits for.
"""

import atexit
import collections
import contextlib
import logging
import os
import threading
from collections.abc import Iterator

from ._threads import background
from ._waiting import Signal, block

_MAX_BACKLOG = 10_000
_FLUSH_SECONDS = 2
_THREAD_NAME = "varve log"
_public = logging.getLogger("varve")


class _Backlog:
    """It has a thread while it has records."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self._lock = threading.RLock()
        self._records: collections.deque[logging.LogRecord] = collections.deque()
        self._dropped = 0
        self._emptied = Signal()
        self._thread: threading.Thread | None = None

    def add(self, record: logging.LogRecord) -> None:
        with self._lock:
            if len(self._records) < _MAX_BACKLOG:
                self._records.append(record)
            else:
                self._dropped += 1
            if self._thread:
                return
            # A sending thread passes on that it is no daemon. A child of multiprocessing runs no exit handlers.
            thread = self._thread = threading.Thread(target=self._run, name=_THREAD_NAME)
        try:
            thread.start()
        except RuntimeError:  # The interpreter is exiting.
            self._run()

    def _run(self) -> None:
        while True:
            with self._lock:
                if not self._records:
                    self._thread = None
                    self._emptied.notify()
                    return
                record, dropped, self._dropped = self._records.popleft(), self._dropped, 0
            try:
                _public.handle(record)
                if dropped:
                    _public.warning("%d log messages were dropped, because a log handler was blocked", dropped)
            except (Exception, SystemExit):
                logging.Handler().handleError(record)

    async def flush(self, timeout: float = _FLUSH_SECONDS) -> None:
        await self._emptied.until(lambda: not self._thread, min(timeout, _FLUSH_SECONDS))


class _Logger(logging.Logger):
    """Passes its records to the logger "varve"."""

    def isEnabledFor(self, level: int) -> bool:
        # A handler's own calls must not log, or each failure to ship a message would make another one.
        return _public.isEnabledFor(level) and not is_log_thread(threading.current_thread())

    def handle(self, record: logging.LogRecord) -> None:
        (backlog.add if background else _public.handle)(record)


def is_log_thread(caller: object) -> bool:
    return isinstance(caller, threading.Thread) and caller.name == _THREAD_NAME


def log_later(level: int, message: str, *arguments: object) -> None:
    """Serves the calls that a log handler may make itself, which would otherwise recurse."""
    with background.set_to(True):
        log.log(level, message, *arguments, stacklevel=2)


@contextlib.contextmanager
def logging_failure(name: str) -> Iterator[None]:
    """Surrounds a loop, because nobody may ever ask the task or future that runs it for its exception."""
    try:
        yield
    except Exception as error:
        log.error("the loop of the %s has ended with %r", name, error, exc_info=error)
        raise


backlog = _Backlog()
log = _Logger("varve")
atexit.register(lambda: block(backlog.flush()))
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=backlog.reset)
