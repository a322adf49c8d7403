"""What the tests of one file share, when a helper function needs it and so cannot take a fixture."""
import contextlib
import functools
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")
CLEANUP = contextlib.ExitStack()  # The plugin closes it after the last test of each file.


def until_file_ends(context: contextlib.AbstractContextManager[T]) -> T:  # check-allow(vocabulary): Python calls it so
    return CLEANUP.enter_context(context)


def once_per_file(make: Callable[..., T]) -> Callable[..., T]:
    """Like functools.cache, but the next file gets new results."""
    @functools.cache
    @functools.wraps(make)
    def cached(*arguments: object) -> T:
        CLEANUP.callback(cached.cache_clear)
        return make(*arguments)

    return cached
