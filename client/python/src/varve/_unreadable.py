"""Decides whether a consumer or reader passes a record or a gap that it cannot return."""

from collections.abc import Callable

from ._waiting import call_program
from ._logging import log
from .errors import GapError, UnreadableError

_Place = tuple[type[UnreadableError], str, int, int]


def _place(error: UnreadableError) -> _Place:
    return type(error), error.topic, error.partition, error.offset


def skip_gaps(error: UnreadableError) -> None:
    """For `on_unreadable`: passes every gap, also where the position belongs to another log, but no record."""
    if not isinstance(error, GapError):
        raise error


def was_deleted(error: UnreadableError) -> bool:
    return isinstance(error, GapError) and "log_start" in error.details


async def may_pass(error: UnreadableError, on_unreadable: Callable[[UnreadableError], object] | None,
                   by_default: bool) -> bool:
    """Lets the program's function decide, if there is one. It logs each gap that is passed."""
    if on_unreadable:
        await call_program("on_unreadable", on_unreadable, error)
    elif not by_default:
        return False
    if isinstance(error, GapError):
        log.error("records are missing, and %s (%s)", error.message, error.reason)
    return True


class Unreadables:
    """A loop that raises has left its group, so a `skip` after it takes effect when the same error comes again."""

    def __init__(self, on_unreadable: Callable[[UnreadableError], object] | None) -> None:
        self._on_unreadable = on_unreadable
        self._raised: _Place | None = None
        self._skipped: set[_Place] = set()

    async def may_pass(self, error: UnreadableError) -> bool:
        if _place(error) in self._skipped:
            self._skipped.discard(_place(error))
            return await may_pass(error, None, by_default=True)
        # After a recovery has lost records, the broker names the offset from which the group has processed nothing.
        was_lost = isinstance(error, GapError) and "divergent_offset" in error.details
        return await may_pass(error, self._on_unreadable, was_deleted(error) or was_lost)

    def note_raised(self, error: UnreadableError | None) -> None:
        # A handler may have raised an error that it has made itself, which names no record.
        self._raised = _place(error) if error and hasattr(error, "offset") else None

    def skip_raised(self) -> None:
        if self._raised is None:
            raise RuntimeError("there is nothing to skip, because the last read has raised no UnreadableError")
        self._skipped.add(self._raised)
        self._raised = None
