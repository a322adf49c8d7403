"""Gives the process a failing exit status from an exit handler.

Python ignores what such a handler raises, and `os._exit` would skip the other handlers and the buffers of open files.
But Python exits with 120 if its last flush of a standard stream fails, which is how it reports output that it has lost.
"""

import sys
from collections.abc import Callable
from typing import Any, TextIO, cast


class _StreamWithLoss:
    """Stands in for sys.stderr, whose failure Python does not print."""

    def __init__(self, stream: Any, is_due: Callable[[], bool]) -> None:
        self._is_due = is_due
        self._stream = stream
        self._reported = False

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)

    @property
    def closed(self) -> bool:
        return False  # Python does not flush a closed stream.

    def flush(self) -> None:
        if self._stream is not None:
            self._stream.flush()
        if not self._reported and self._is_due():
            self._reported = True
            raise OSError("records were not stored")


def fail_at_flush(is_due: Callable[[], bool]) -> None:
    sys.stderr = cast(TextIO, _StreamWithLoss(sys.stderr, is_due))


def fail_at_exit() -> None:
    fail_at_flush(sys.is_finalizing)
