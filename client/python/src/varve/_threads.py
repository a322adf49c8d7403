"""The package's threads as part of the program's process."""

import contextlib
import functools
import os
import sys
import threading
import time
from collections.abc import Callable, Iterator

_BLOCKED_CALL_SECONDS = 30


class ThreadFlag:
    """A flag for each thread. Unlike a `threading.local`, it also works if gevent patches after the import."""

    def __init__(self) -> None:
        self._threads: set[int] = set()
        if hasattr(os, "register_at_fork"):
            os.register_at_fork(after_in_child=lambda: self._threads.intersection_update({threading.get_ident()}))

    def __bool__(self) -> bool:
        return threading.get_ident() in self._threads

    def on_any_thread(self) -> bool:
        return bool(self._threads)

    def assign(self, value: bool) -> None:
        (self._threads.add if value else self._threads.discard)(threading.get_ident())

    @contextlib.contextmanager
    def set_to(self, value: bool) -> Iterator[None]:
        before = bool(self)
        try:
            self.assign(value)
            yield
        finally:
            self.assign(before)


class ProgramCalls(ThreadFlag):
    """Marks the sending threads that run a function of the program, which may wait for any lock."""

    def __init__(self) -> None:
        super().__init__()
        self._began: dict[int | None, float] = {}

    def assign(self, value: bool) -> None:
        super().assign(value)
        if value:
            self._began[threading.get_ident()] = time.monotonic()
        else:
            self._began.pop(threading.get_ident(), None)

    def forbid_blocked(self, thread: threading.Thread | None) -> None:
        """Python does not tell who holds a lock, so only time distinguishes a deadlock from a slow function."""
        now = time.monotonic()
        if thread and now - self._began.get(thread.ident, now) > _BLOCKED_CALL_SECONDS:
            raise RuntimeError(f"a future's callback or the token function has held up the {thread.name} for "
                               f"{_BLOCKED_CALL_SECONDS} s; do not wait for records under a lock that it needs, or "
                               "pass a timeout if it is only slow")


background = ThreadFlag()  # The program may be waiting for this thread.
sending = ThreadFlag()  # Pending records are waiting for this thread.
calling_program = ProgramCalls()


def start_background(name: str, work: Callable[[], object], daemon: bool = True) -> threading.Thread:
    def run() -> None:
        with background.set_to(True):
            work()

    thread = threading.Thread(target=run, name=f"varve {name}", daemon=daemon)
    thread.start()
    return thread


def has_program_ended() -> bool:
    """Returns whether only this package's threads can still keep the process alive."""
    return not threading.main_thread().is_alive() and not any(
        each.is_alive() and not each.daemon and not each.name.startswith("varve ") for each in threading.enumerate())


def holds(lock: threading.RLock) -> bool:
    """A signal handler or a finalizer can start while its thread holds a lock of this package."""
    return lock._is_owned()  # type: ignore[attr-defined]


def forbid_holding(lock: threading.RLock) -> None:
    if holds(lock):
        raise RuntimeError("this call would wait for a call of varve that it has interrupted; in a signal handler, "
                           "only call stop(), set a flag or raise an exception")


@functools.cache
def _init_gevent() -> None:
    from grpc.experimental import gevent
    gevent.init_gevent()


def adapt_to_gevent() -> None:
    """Must precede the first channel. Otherwise a waiting call of gRPC would stop every greenlet."""
    if (monkey := sys.modules.get("gevent.monkey")) and monkey.is_module_patched("threading"):
        _init_gevent()


def uses_eventlet() -> bool:
    return bool((patcher := sys.modules.get("eventlet.patcher")) and patcher.is_monkey_patched("thread"))


def uses_greenlets() -> bool:
    """Returns whether gevent or eventlet has replaced the threads or queues of the standard library."""
    monkey = sys.modules.get("gevent.monkey")
    return bool(monkey and any(map(monkey.is_module_patched, ("threading", "queue")))) or uses_eventlet()


def forbid_eventlet() -> None:
    if uses_eventlet():
        raise RuntimeError("gRPC does not support eventlet, so reading would freeze the process; use gevent or threads")
