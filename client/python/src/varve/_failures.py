"""The errors of sent records, and the count of those that the program has not seen."""

import collections
import weakref

from ._error_table import UNKNOWN_OUTCOME_ADVICE
from .errors import AccessError, DeliveryError, FencedError, NotFoundError, UnavailableError, VarveError


class AccessDeliveryError(DeliveryError, AccessError):
    """The user may not write the record."""


class FencedDeliveryError(DeliveryError, FencedError):
    """The record's producer was fenced."""


class NotFoundDeliveryError(DeliveryError, NotFoundError):
    """The record's topic or partition does not exist."""


class UnavailableDeliveryError(DeliveryError, UnavailableError):
    """No broker has stored the record in time."""


_CLASS_OF_CAUSE: dict[type[VarveError], type[DeliveryError]] = {
    AccessError: AccessDeliveryError,
    FencedError: FencedDeliveryError,
    NotFoundError: NotFoundDeliveryError,
    UnavailableError: UnavailableDeliveryError,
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
    """Counts the failed records since the last flush. It keeps one error of each kind, so it stays small."""

    def __init__(self, of_handlers: bool = False) -> None:
        self.of_handlers = of_handlers  # Calls of handlers have sent the records.
        self._unseen: collections.Counter[tuple[str, str, str]] = collections.Counter()
        self._examples: dict[tuple[str, str, str], VarveError] = {}
        self.senders: weakref.WeakSet[object] = weakref.WeakSet()  # the threads and tasks that sent the records
        self.told: weakref.WeakSet[object] = weakref.WeakSet()  # those whose flush has raised the failures
        self.untold_senders = 0  # It includes those that have ended.

    def add_sender(self, sender: object) -> None:
        if sender not in self.senders:
            self.senders.add(sender)
            self.untold_senders += 1

    def tell(self, listener: object) -> None:
        self.told.add(listener)
        if listener in self.senders:
            self.untold_senders -= 1

    def add(self, topic: str, error: VarveError, count: int = 1) -> None:
        kind = (topic, error.reason, error.outcome)
        self._unseen[kind] += count
        self._examples.setdefault(kind, error)

    def include(self, other: "Failures") -> None:
        self._unseen += other._unseen
        self._examples = other._examples | self._examples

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
    """Failed records of one batch, by their index. It updates each count of them when the program sees one.

    The connection's lock guards it.
    """

    def __init__(self, topic: str, errors: dict[int, VarveError], seen: set[int]) -> None:
        self._topic = topic
        self._errors = errors
        self._seen = seen
        # A callback cannot stop a commit, so these are seen only in the producer's count.
        self._only_called_back: set[int] = set()
        self.counted_in: list[Failures] = []  # The producer's count is the first.
        self.senders: weakref.WeakSet[object] = weakref.WeakSet()

    def has_unseen(self) -> bool:
        return len(self._errors) > len(self._seen) - len(self._only_called_back)

    def count_in(self, failures: Failures) -> None:
        self.counted_in.append(failures)
        for index, error in self._errors.items():
            failures.add(self._topic, error, 0 if index in self._seen and index not in self._only_called_back else 1)

    def set_called_back(self, index: int) -> None:
        if index not in self._seen:
            self._seen.add(index)
            self._only_called_back.add(index)
            self.counted_in[0].add(self._topic, self._errors[index], -1)

    def confirm_called_back(self, index: int) -> None:
        if index in self._only_called_back:
            self._only_called_back.remove(index)
            for failures in self.counted_in[1:]:
                failures.add(self._topic, self._errors[index], -1)

    def set_seen(self, index: int, seen: bool) -> None:
        self.confirm_called_back(index)
        if seen != (index in self._seen):
            self._seen ^= {index}
            for failures in self.counted_in:
                failures.add(self._topic, self._errors[index], -1 if seen else 1)

    def report_in(self, report: Failures, also_called_back: bool = False) -> None:
        """Adds the unseen errors to what their sender is about to get, which makes them seen."""
        for index, error in self._errors.items():
            if index not in self._seen or (also_called_back and index in self._only_called_back):
                report.add(self._topic, error)
            self.set_seen(index, True)
