"""The one place that decides the error of a write that may have taken effect. libvarve has it in status_mapping.h."""

from ._error_table import BLAMES_RECORD, UNKNOWN_OUTCOME_ADVICE
from .errors import TransactionAbortedError, UnavailableError, UnknownOutcomeError, VarveError


class UnansweredError(UnknownOutcomeError, UnavailableError):
    """No broker has answered in time, and the write may have taken effect."""


def error_of_write(last: VarveError) -> VarveError:
    """Returns the final error of a write, given that of its last attempt with the outcome of all attempts.

    An unknown outcome gets the reason OUTCOME_UNKNOWN, and the detail "cause" keeps the other reason. The records of
    an aborted transaction have no effect in any case.
    """
    if last.outcome != "UNKNOWN" or isinstance(last, UnknownOutcomeError):
        return last
    if last.reason == "TRANSACTION_ABORTED":
        last.outcome = "NOT_APPLIED"
        return last
    message, details = last.message, last.details | {"advice": UNKNOWN_OUTCOME_ADVICE}
    if last.reason != "OUTCOME_UNKNOWN":
        message = f"the write may have taken effect; it ended with {last.reason}: {message}"
        details["cause"] = last.reason
    # The refusal of a batch that could not be split says nothing against most of its records.
    retryable = last.retryable or last.reason in BLAMES_RECORD
    error = (UnansweredError if retryable or isinstance(last, UnavailableError) else UnknownOutcomeError)(
        "OUTCOME_UNKNOWN", message, outcome="UNKNOWN", retryable=retryable, details=details)
    error.__cause__ = last
    for note in getattr(last, "__notes__", ()):
        error.add_note(note)
    return error


def error_of_change(last: VarveError) -> VarveError:
    """The same for a commit or an administrative change. A lasting refusal, such as TOPIC_EXISTS, keeps its reason."""
    return error_of_write(last) if last.retryable else last


def error_of_abort(cause: VarveError, what: str, retryable: bool) -> TransactionAbortedError:
    """The abort has settled the outcome of whatever has caused it."""
    reason = "TRANSACTION_ABORTED" if cause.reason == "OUTCOME_UNKNOWN" else cause.reason
    return TransactionAbortedError(reason, f"{what}: {cause.message}", retryable=retryable)


def reason_behind(error: VarveError) -> str:
    """Returns the cause of an unknown outcome, and the reason of any other error."""
    return error.details.get("cause", error.reason) if error.reason == "OUTCOME_UNKNOWN" else error.reason
