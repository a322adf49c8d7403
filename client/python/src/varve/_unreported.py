"""Decides which of a producer's failed records a flush raises."""

import collections
import weakref
from collections.abc import Mapping

from ._failures import FailedRecords, Failures
from ._futures import Outcome
from ._waiting import HandlerCall

_UNTOLD_FLUSHES = 16  # It bounds the memory for a sender that never flushes.


class Unreported:
    """The failures that the program has not seen. The caller of each method holds the connection's lock.

    A flush raises each failure to the first caller, and to the record's sender, who would otherwise assume success.
    A flush in a handler leaves out the records of other handlers, because its exception fails the handler's input.
    """

    def __init__(self) -> None:
        self._of_program = Failures()
        self._of_handlers = Failures()
        # For each thread or task, the failures of its records that only another one's flush has raised.
        self._untold: weakref.WeakKeyDictionary[object, list[Failures]] = weakref.WeakKeyDictionary()
        self._by_handler: weakref.WeakKeyDictionary[object, list[FailedRecords]] = weakref.WeakKeyDictionary()

    def add(self, outcome: Outcome, senders: Mapping[int, object]) -> dict[HandlerCall | None, FailedRecords]:
        """Takes the sender of each failed record of a batch, and returns those records by their handler."""
        groups: dict[HandlerCall | None, list[int]] = collections.defaultdict(list)
        for index, sender in senders.items():
            groups[sender if isinstance(sender, HandlerCall) else None].append(index)
        failed = {}
        for handler, indexes in groups.items():
            of_flush = self._of_handlers if handler else self._of_program
            records = failed[handler] = outcome.group_failures(indexes, of_flush)
            records.senders.update(senders[index] for index in indexes)
            of_flush.senders |= records.senders
            if handler:
                self._by_handler.setdefault(handler, []).append(records)
        return failed

    def is_empty(self) -> bool:
        return not (self._untold or self._of_program.has_unseen() or self._of_handlers.has_unseen())

    def raise_to(self, listener: object, closing: bool) -> None:
        """No flush follows a close, so a handler that closes the producer gets all failures."""
        total = Failures()
        for records in self._by_handler.get(listener, []):
            records.take_unreported(total)
        has_own = total.has_unseen()
        newest, self._of_program = self._of_program, Failures()
        due = [*self._untold.pop(listener, []), newest]
        for sender in newest.senders:
            if sender is not listener:
                self._remember(sender, newest)
        if closing or not isinstance(listener, HandlerCall):
            due.append(self._of_handlers)
            self._of_handlers = Failures()
        for failures in due:
            total.include(failures)
        total.raise_any(sent_by_others=not has_own and listener not in total.senders)

    def raise_own(self, handler: object) -> None:
        """Raises the unread failures of the records that this call of a handler has sent."""
        total = Failures()
        for records in self._by_handler.pop(handler, []):
            records.take_unread(total)
        total.raise_any()

    def _remember(self, sender: object, failures: Failures) -> None:
        unseen = [each for each in (*self._untold.get(sender, []), failures) if each.has_unseen()]
        self._untold[sender] = unseen[-_UNTOLD_FLUSHES:]
