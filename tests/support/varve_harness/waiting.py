"""Waiting for a condition, which tests do instead of sleeping."""
import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")
# The limit of a wait that names none. It only ends a hang, so a slow machine must not reach it.
HANG_SECONDS = 300


def wait_for(condition: Callable[[], T | None], what: str, seconds: float = HANG_SECONDS, pause: float = 0.05,
             seen: Callable[[], object] | None = None) -> T:
    """Returns the first true result of `condition`, or fails with "timed out waiting for WHAT" and what `seen` says."""
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        if time.monotonic() >= deadline:
            raise AssertionError(f"timed out waiting for {what}" + (f"; there is {seen()}" if seen else ""))
        time.sleep(pause)
    return result
