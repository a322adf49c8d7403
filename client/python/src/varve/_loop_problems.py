"""Tells a program that its own loop never commits, or does not get past a record."""

import time

from ._logging import log
from ._records import AnyRecord, describe

_LONG_SECONDS = 60
_FIRST_PAUSE_SECONDS = 0.01
_LONGEST_PAUSE_SECONDS = 1.0


class CommitReminder:
    """Logs one error if a consumer without the option auto_commit returns records, and nothing ever commits."""

    def __init__(self, name: str, wanted: bool) -> None:
        self._name = name
        self._wanted = wanted
        self._first_records: float | None = None

    def note_records(self) -> None:
        now = time.monotonic()
        if self._first_records is None:
            self._first_records = now
        elif now - self._first_records >= _LONG_SECONDS:
            self.remind()

    def note_commit(self) -> None:
        self._wanted = False

    def remind(self) -> None:
        if self._wanted and self._first_records is not None:
            self._wanted = False
            log.error("the %s has returned records and committed none, so the group will get them again; call commit() "
                      "when they are processed, use run(handler), or pass auto_commit=True (auto_commit=False turns "
                      "this message off)", self._name)


class RepeatedRecord:
    """Slows down and reports a loop that ends at the same record again and again."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._record: tuple[object, ...] = ()
        self._times = 0
        self._next_report = 0.0

    def note(self, record: AnyRecord) -> float:
        """Takes the first record that is returned again, and returns for how long the read should wait."""
        self._times = self._times + 1 if record[:3] == self._record else 1
        self._record = record[:3]
        if self._times == 1:
            log.warning("the %s returns %s again, because a loop has left it unfinished", self._name, describe(record))
            return 0
        if (now := time.monotonic()) >= self._next_report:
            self._next_report = now + _LONG_SECONDS
            log.error("the %s does not get past %s: a loop has ended at it %d times, so it is unfinished; to pass it, "
                      "catch the exception inside the loop and do not break", self._name, describe(record), self._times)
        return min(_FIRST_PAUSE_SECONDS * 2.0 ** min(self._times - 2, 16), _LONGEST_PAUSE_SECONDS)
