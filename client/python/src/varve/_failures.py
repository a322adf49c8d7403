"""The errors of sent records, and the count of those that the program has not seen."""

import collections
import weakref

from ._error_table import UNKNOWN_OUTCOME_ADVICE
from ._unknown_outcome import UnansweredError
from .errors import (AccessError, DeliveryError, FencedError, NotFoundError, UnavailableError, UnknownOutcomeError,
                     VarveError)


class AccessDeliveryError(DeliveryError, AccessError):
    """The user may not write the record."""


class FencedDeliveryError(DeliveryError, FencedError):
    """The record's producer was fenced."""


class NotFoundDeliveryError(DeliveryError, NotFoundError):
    """The record's topic or partition does not exist."""


class UnavailableDeliveryError(DeliveryError, UnavailableError):
    """No broker has stored the record in time."""


class UnknownOutcomeDeliveryError(DeliveryError, UnknownOutcomeError):
    """The record may be stored."""


class UnansweredDeliveryError(UnavailableDeliveryError, UnansweredError):
    """No broker has answered in time, and the record may be stored."""


_CLASS_OF_CAUSE: dict[type[VarveError], type[DeliveryError]] = {
    AccessError: AccessDeliveryError,
    FencedError: FencedDeliveryError,
    NotFoundError: NotFoundDeliveryError,
    UnavailableError: UnavailableDeliveryError,
    UnknownOutcomeError: UnknownOutcomeDeliveryError,
    UnansweredError: UnansweredDeliveryError,
}


def make_outcome_unknown(error: VarveError) -> None:
    """Replaces the advice of a refusal, which may say to retry. An aborted transaction has no effect in any case."""
    if error.outcome == "NOT_APPLIED" and error.reason != "TRANSACTION_ABORTED":
        error.details["advice"] = UNKNOWN_OUTCOME_ADVICE
    error.outcome = "UNKNOWN"


def record_error(cause: VarveError) -> DeliveryError:
    """Returns a new exception for a future, because records share errors, and each raise extends a traceback."""
    error = _CLASS_OF_CAUSE.get(type(cause), DeliveryError)(cause.reason, cause.message, outcome=cause.outcome,
                                                            retryable=cause.retryable, details=cause.details)
    error.count, error.__cause__ = 1, cause
    return error


def is_of_other_senders(error: BaseException) -> bool:
    """Such a failure brings the input back, because it may be its cause, but uses up none of its attempts."""
    return isinstance(error, DeliveryError) and error._sent_by_others


def delivery_error(count: int, cause: VarveError) -> DeliveryError:
    """It lacks the class of its cause, or a program that retries after UnavailableError would pass lost records."""
    error = DeliveryError(cause.reason, f"{count} record{'s' if count > 1 else ''} failed: {cause.message}",
                          outcome=cause.outcome, retryable=cause.retryable, details=cause.details)
    error.count, error.__cause__ = count, cause
    if cause.retryable:  # The cause's advice is to retry, and the program could only repeat stored records too.
        error.details["advice"] = ("Check the cluster with 'varve doctor'. Other records are stored, so repeat only "
                                   "those whose own future reports the outcome NOT_APPLIED.")
    return error


class Failures:
    """Counts the failed records since the last flush or commit. It keeps one error of each kind, so it stays small."""

    def __init__(self) -> None:
        self._unseen: collections.Counter[tuple[str, str, str]] = collections.Counter()
        self._examples: dict[tuple[str, str, str], VarveError] = {}
        self.senders: weakref.WeakSet[object] = weakref.WeakSet()  # the threads and tasks that sent the records

    def add(self, topic: str, error: VarveError, count: int = 1) -> None:
        kind = (topic, error.reason, error.outcome)
        self._unseen[kind] += count
        self._examples.setdefault(kind, error)

    def include(self, other: "Failures") -> None:
        self._unseen += other._unseen
        self._examples = other._examples | self._examples
        self.senders |= other.senders

    def has_unseen(self) -> bool:
        return self._unseen.total() > 0

    def raise_any(self, sent_by_others: bool = False) -> None:
        errors = [self._examples[kind] for kind in +self._unseen]
        if errors:
            error = delivery_error(self._unseen.total(), min(errors, key=lambda each: each.retryable))
            if any(each.outcome != error.outcome for each in errors):
                make_outcome_unknown(error)
            error._sent_by_others = sent_by_others
            raise error


class FailedRecords:
    """Failed records of one batch, by their index. It keeps each count of them up to date.

    A commit passes a record once the program has read its own result. A flush also leaves out a record that it has
    raised to its handler, or that a callback has got. The connection's lock guards this class.
    """

    def __init__(self, topic: str, errors: dict[int, VarveError], read: set[int], of_flush: Failures) -> None:
        self._topic = topic
        self._errors = errors
        self._read = read
        self._reported = set(read)
        self._of_flush = of_flush
        self._of_commits: list[Failures] = []
        self.senders: weakref.WeakSet[object] = weakref.WeakSet()
        self._count_unread(of_flush)

    def has_unread(self) -> bool:
        return len(self._errors) > len(self._read)

    def _count_unread(self, failures: Failures) -> None:
        for index, error in self._errors.items():
            failures.add(self._topic, error, 0 if index in self._read else 1)

    def count_for_commit(self, failures: Failures) -> None:
        self._of_commits.append(failures)
        self._count_unread(failures)
        failures.senders |= self.senders

    def set_reported(self, index: int, reported: bool) -> None:
        if (reported or index in self._read) != (index in self._reported):
            self._reported ^= {index}
            self._of_flush.add(self._topic, self._errors[index], -1 if index in self._reported else 1)

    def set_read(self, index: int, read: bool) -> None:
        if read != (index in self._read):
            self._read ^= {index}
            for failures in self._of_commits:
                failures.add(self._topic, self._errors[index], -1 if read else 1)
        self.set_reported(index, read)

    def take_unreported(self, report: Failures) -> None:
        """Adds to what a flush of their handler raises."""
        for index, error in self._errors.items():
            if index not in self._reported:
                report.add(self._topic, error)
                self.set_reported(index, True)

    def take_unread(self, report: Failures) -> None:
        """Adds to the failure of their handler's call, which answers for them from then on."""
        self._count_unread(report)
        for index in self._errors:
            self.set_read(index, True)
