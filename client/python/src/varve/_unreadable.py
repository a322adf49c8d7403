"""Decides whether a consumer passes a record or a gap that it cannot return."""

from collections.abc import Callable

from ._waiting import call_program
from ._logging import log
from .errors import GapError, UnreadableError

_Place = tuple[type[UnreadableError], str, int, int]


def _place(error: UnreadableError) -> _Place:
    return type(error), error.topic, error.partition, error.offset


def skip_gaps(error: UnreadableError) -> None:
    """For `on_unreadable`: goes on after a gap, but still raises a malformed record or makes it a dead letter."""
    if not isinstance(error, GapError):
        raise error
    log.warning("skipping to offset %d of topic %r, partition %d: %s", error.offset, error.topic, error.partition,
                error.message)


class Unreadables:
    """A loop that raises has left its group, so a `skip` after it takes effect when the same error comes again."""

    def __init__(self, on_unreadable: Callable[[UnreadableError], object] | None) -> None:
        self._on_unreadable = on_unreadable
        self._raised: _Place | None = None
        self._skipped: set[_Place] = set()

    async def may_pass(self, error: UnreadableError) -> bool:
        if _place(error) in self._skipped:
            self._skipped.discard(_place(error))
            return True
        if self._on_unreadable:
            await call_program("on_unreadable", self._on_unreadable, error)
        return self._on_unreadable is not None

    def note_raised(self, error: UnreadableError | None) -> None:
        # A handler may have raised an error that it has made itself, which names no record.
        self._raised = _place(error) if error and hasattr(error, "offset") else None

    def skip_raised(self) -> None:
        if self._raised is None:
            raise RuntimeError("there is nothing to skip, because the last read has raised no UnreadableError")
        self._skipped.add(self._raised)
        self._raised = None
