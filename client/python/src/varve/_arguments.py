"""Checks of arguments, so that a mistake raises at the call that made it and not in a background thread."""

import inspect
from collections.abc import Callable
from typing import Any

INT32_MAX = 2**31 - 1
INT64_MAX = 2**63 - 1
DAY = 86_400


class DefaultSeconds(float):
    """Tells a default from the same value that a program has chosen."""


DEFAULT_TIMEOUT = DefaultSeconds(60)


def name(what: str, value: object) -> str:
    if not isinstance(value, str):
        raise TypeError(f"{what} must be a str, not {type(value).__name__}")
    if not value.encode():
        raise ValueError(f"{what} must not be empty")
    return value


def integer(what: str, value: object, least: int = 0, most: int = INT32_MAX) -> int:
    if not isinstance(value, int) or isinstance(value, bool):
        raise TypeError(f"{what} must be an int, not {type(value).__name__}")
    if not least <= value <= most:
        raise ValueError(f"{what} must be from {least} to {most}, not {value}")
    return value


def seconds(what: str, value: object, least: float = 0.001, most: float = DAY) -> float:
    if not isinstance(value, int | float):
        raise TypeError(f"{what} must be a number of seconds, not {type(value).__name__}")
    if not least <= value <= most:
        raise ValueError(f"{what} must be from {least} to {most} seconds, not {value}")
    return value


def milliseconds(what: str, value: float | None, least: float = 0, most: float = 3650 * DAY) -> int | None:
    """Converts an optional number of seconds for a request."""
    return None if value is None else round(1000 * seconds(what, value, least, most))


def function(what: str, value: object, asynchronous: bool = False) -> None:
    """A coroutine function that is called but not awaited would seem to have done its work."""
    if not callable(value) or asynchronous != any(map(inspect.iscoroutinefunction, (value, type(value).__call__))):
        raise TypeError(f"{what} must be {'an async' if asynchronous else 'a plain'} function, not {value!r}")


def callbacks(**options: Callable[[Any], object] | None) -> dict[str, Callable[[Any], object]]:
    """Returns the given ones, which may be plain or async functions."""
    for what, value in options.items():
        if value is not None and not callable(value):
            raise TypeError(f"{what} must be a function, not {value!r}")
    return {what: value for what, value in options.items() if value is not None}
