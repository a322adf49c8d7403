"""Tells a bad record from an outage of what the handler needs, such as its database."""

import math
from dataclasses import dataclass
from typing import NamedTuple

from ._logging import log
from .errors import PermanentError

OutageErrors = type[Exception] | tuple[type[Exception], ...] | None

LONGEST_BACKOFF = 60
# When so many records fail in a row, earlier evidence against others is doubtful too.
_LONG_STREAK = 10
# Quick failures can precede the slower successes of one wave of calls, which is no outage.
_SHORTEST_OUTAGE = 1.0
# Retries find the end of an outage, so they come at most this far apart, and at least that far.
_LONGEST_UNCOUNTED_PAUSE = 5.0
_SHORTEST_UNCOUNTED_PAUSE = 0.1
# Outages come in bursts. For twice the length of one, but at most this long, no turn begins.
_LONGEST_WARINESS = 60.0
_LONGEST_WAIT_FOR_TURN = 600


def check_outage_errors(outage: object) -> None:
    classes = () if outage is None else outage if isinstance(outage, tuple) else (outage,)
    if not all(isinstance(each, type) and issubclass(each, Exception) for each in classes):
        raise TypeError(f"outage must be an exception class or a tuple of them, not {outage!r}")


def is_reported_outage(error: BaseException, outage: OutageErrors) -> bool:
    return isinstance(error, outage or ()) and not isinstance(error, PermanentError)


@dataclass(slots=True)
class _Series:
    first_failure: int
    began: float
    records: int = 0
    successes_at_end: int | None = None
    length: float = 0
    outage: bool = False
    cleared: bool = False  # It was an outage, and one of its records has succeeded since.


@dataclass(slots=True)
class History:
    """What the rule knows about one record. The loop keeps it until the record is finished."""

    attempts: int = 0  # that have failed
    counted: int = 0  # of those. A loop may set it, if the broker counts the attempts.
    lost_if_given_up: bool = False  # Only evidence against it makes a failure count.
    is_bad: bool = False  # Its last failure is known to be no outage.
    series: _Series | None = None  # Only the rule uses the fields from here on.
    failure: int = 0  # the number of the failure with which it joined that series
    streak: int = 0
    turn: int = 0


class Verdict(NamedTuple):
    counts: bool
    gives_up: bool = False  # The record has failed for good.
    pause: float = 0  # until the next attempt
    outage_began: bool = False


class OutageRule:
    """Decides whether a failed attempt counts against its record, and when the next one is due.

    Each loop has one. It is pure and not thread-safe. libvarve has the same rule in outage_rule.h.

    An outage that the handler reports never counts. If the loop has declared that it reports them, every other failure
    does. The rest of the rule is for loops without that declaration.

    Failures with no success of a later call between them form a series. There is evidence against a record once a call
    that began after its failure has succeeded, and as many calls as its series has records. Such a record uses up its
    retries as usual. The others take turns: the first may be given up at once, the second 1 s later, and each further
    one waits five times as long, up to ten minutes.

    A loop must excuse an attempt that fails during a stop, a pause or a rebalance.
    """

    def __init__(self, retries: int, backoff: float, reports_outages: bool = False) -> None:
        self.backoff = backoff
        self.reports_outages = reports_outages
        self._retries = retries
        self._failures = self._successes = self._latest_success = 0
        self._series: _Series | None = None  # that has not ended
        # A streak has the records without evidence that have failed since the last success of any call.
        self._streak, self._streak_records, self._streak_began = 1, 0, 0.0
        self._turn = 1
        self._turn_expires = self._next_turn = self._wary_until = self._last_uncounted_retry = -math.inf
        self._given_up = 0  # without evidence, in this series

    @property
    def in_outage(self) -> bool:
        return self._series is not None and self._series.outage

    def begin(self) -> int:
        """Orders a call among the failures. Call it just before the handler, on any thread."""
        return self._failures

    def succeed(self, call: int, record: History | None, now: float) -> bool:
        """Takes the result of `begin`, and returns whether an outage has ended.

        Each record whose last failure did not count is then due `backoff` after that failure, if that is earlier.
        """
        outage_ended = False
        if (series := self._series) and call >= series.first_failure:
            outage_ended = series.outage
            series.successes_at_end, series.length = self._successes, now - series.began
            if outage_ended and self._streak_records >= _LONG_STREAK:
                self._be_wary_after(series, now)
            self._series, self._given_up, self._next_turn = None, 0, self._wary_until
            self._turn += 1
            self._turn_expires = self._last_uncounted_retry = -math.inf
        self._successes += 1
        if call > self._latest_success:
            self._latest_success = call
        if self._streak_records:
            self._streak, self._streak_records = self._streak + 1, 0
        if record and (own := record.series) and own.outage and not own.cleared:
            own.cleared = True
            self._be_wary_after(own, now)
        return outage_ended

    def _be_wary_after(self, outage: _Series, now: float) -> None:
        """It is only for an outage that a few bad records cannot explain, since it delays their successors."""
        self._wary_until = max(self._wary_until, now + min(2 * outage.length, _LONGEST_WARINESS))
        self._next_turn = max(self._next_turn, self._wary_until)

    def fail(self, record: History, permanent: bool, now: float, random: float) -> Verdict:
        """`random` is from 0 to 1."""
        record.attempts += 1
        if permanent:
            record.counted += 1
            return Verdict(counts=True, gives_up=True)
        record.is_bad = self.reports_outages
        if record.is_bad:
            return self._count(record, random)
        series = self._note_failure(record, now)
        if ((self._has_evidence(record) and self._streak_records < _LONG_STREAK)
                or self._counts_without_evidence(record, now)):
            return self._count(record, random)
        return self._await_recovery(record, series, self._streak_began, now, random)

    def report_outage(self, record: History, now: float, random: float) -> Verdict:
        """Takes the place of `fail` if the handler has reported an outage."""
        record.attempts += 1
        record.is_bad = False
        series = self._extend_series(now)
        return self._await_recovery(record, series, series.began, now, random)

    def excuse(self, record: History, now: float, random: float) -> Verdict:
        """Takes the place of `fail` if the loop knows that the record is not to blame."""
        record.attempts += 1
        record.is_bad = False
        return Verdict(counts=False, pause=self._uncounted_pause(record, now, random))

    def _count(self, record: History, random: float) -> Verdict:
        record.counted += 1
        if record.counted > self._retries:
            return Verdict(counts=True, gives_up=True)
        return Verdict(counts=True, pause=self._pause_after(record.counted, random))

    def _await_recovery(self, record: History, series: _Series, since: float, now: float, random: float) -> Verdict:
        began = now - since >= _SHORTEST_OUTAGE and not series.outage
        series.outage |= began
        return Verdict(counts=False, pause=self._uncounted_pause(record, now, random), outage_began=began)

    def _has_evidence(self, record: History) -> bool:
        series = record.series
        return (series is not None and not series.cleared and series.successes_at_end is not None
                and self._latest_success >= record.failure
                and self._successes - series.successes_at_end >= series.records)

    def _extend_series(self, now: float) -> _Series:
        self._failures += 1
        self._series = self._series or _Series(self._failures, now)
        return self._series

    def _note_failure(self, record: History, now: float) -> _Series:
        series = self._extend_series(now)
        if record.series is None or record.series.cleared:
            record.series, record.failure = series, self._failures
            series.records += 1
        if not self._has_evidence(record) and record.streak != self._streak:
            record.streak = self._streak
            if not self._streak_records:
                self._streak_began = now
            self._streak_records += 1
        return series

    def _counts_without_evidence(self, record: History, now: float) -> bool:
        if record.lost_if_given_up:
            return False
        last = record.counted >= self._retries
        if not last and self._streak_records < _LONG_STREAK and not self.in_outage:
            return True
        if now < self._next_turn or (record.turn != self._turn and now < self._turn_expires):
            return False
        record.turn = self._turn = self._turn + 1
        if last:
            self._next_turn, self._turn_expires = now + min(5 ** self._given_up, _LONGEST_WAIT_FOR_TURN), -math.inf
            self._given_up += 1
        else:  # The record may never come back, as after a rebalance.
            self._turn_expires = now + 2 * self._pause_after(record.counted + 1, 0) + _LONGEST_UNCOUNTED_PAUSE
        return True

    def _pause_after(self, failures: int, random: float) -> float:
        return min(self.backoff * 2.0 ** min(failures - 1, 64), LONGEST_BACKOFF) * (1 + random / 5)

    def _uncounted_pause(self, record: History, now: float, random: float) -> float:
        pause = min(max(self._pause_after(record.attempts, random), _SHORTEST_UNCOUNTED_PAUSE),
                    max(_LONGEST_UNCOUNTED_PAUSE, self.backoff))
        if not self.in_outage:
            return pause
        # However many records wait, the database that is coming back gets ten retries a second.
        self._last_uncounted_retry = max(self._last_uncounted_retry + _SHORTEST_UNCOUNTED_PAUSE, now)
        return max(pause, self._last_uncounted_retry - now)


def log_outage(loop: str, last_failure: BaseException) -> None:
    log.error("no call of the handler succeeds, so the %s treats this as an outage and keeps retrying", loop,
              exc_info=last_failure)


def log_end_of_outage(loop: str) -> None:
    log.warning("the handler succeeds again, so the outage has ended for the %s", loop)
