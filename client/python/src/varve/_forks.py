"""Makes a fork wait until gRPC has shut down, and refuses clients in a child in which gRPC cannot work.

gRPC begins to shut down when its last channel closes, and takes up to about a second on threads of its own. A fork
meanwhile can hang or abort either process. After that time, both can start gRPC anew.
"""

import contextlib
import os
import time
from pathlib import Path

import grpc

from ._logging import log
from ._waiting import Deadline

_SHUTDOWN_SECONDS = 10
_CHECK_SECONDS = 0.01
_THREADS = Path("/proc/self/task")
# gRPC has no call that tells whether it runs. Linux cuts a thread's name to 15 characters.
_THREAD_PREFIXES = (b"grpc_", b"event_engine", b"lifeguard", b"timer_manager", b"default-executo", b"resolver-execut")


def _keeps_its_poller() -> bool:
    """Early releases never close their epoll descriptor, so processes that inherit it take each other's events."""
    release = tuple(map(int, grpc.__version__.split(".")[:2]))
    return release < (1, 60) and _THREADS.is_dir() and os.environ.get("GRPC_POLL_STRATEGY") != "poll"


def _is_grpc_running() -> bool:
    for thread in _THREADS.iterdir() if _THREADS.is_dir() else ():
        with contextlib.suppress(OSError):  # The thread has ended.
            if (thread / "comm").read_bytes().startswith(_THREAD_PREFIXES):
                return True
    return False


class _Channels:
    """Knows which channels of the package are open. It is thread-safe without a lock."""

    def __init__(self) -> None:
        self._open: set[int] = set()
        self._shutdown = Deadline(0)
        self._is_shared = False  # Another library keeps gRPC running, so it does not shut down.
        self._process_with_poller: int | None = None

    def check_usable(self) -> None:
        if self._process_with_poller not in (None, os.getpid()):
            raise RuntimeError("this process was forked after a varve client had been used, and grpcio "
                               f"{grpc.__version__} can hang after that; install grpcio 1.60 or later, export "
                               'GRPC_POLL_STRATEGY=poll, or use the start method "spawn" of multiprocessing')

    def note_opened(self, channel: object) -> None:
        self._open.add(id(channel))
        if _keeps_its_poller():
            self._process_with_poller = os.getpid()

    def note_closed(self, channel: object) -> None:
        self._shutdown = Deadline(_SHUTDOWN_SECONDS)
        self._open.discard(id(channel))

    def await_shutdown(self) -> None:
        if self._is_shared or not self._shutdown.left():
            return
        while not self._open and _is_grpc_running():
            if not self._shutdown.left():
                self._is_shared = True
                log.warning("gRPC still runs at this fork, although all varve clients are closed, so it may not work "
                            'in the child; close its other channels, or use the start method "spawn"')
                return
            time.sleep(_CHECK_SECONDS)


channels = _Channels()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=channels.await_shutdown)
