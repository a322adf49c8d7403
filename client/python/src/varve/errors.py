"""The exceptions. Wrong arguments raise TypeError or ValueError instead, and calls in a wrong state RuntimeError."""

from collections.abc import Mapping


class VarveError(Exception):
    """A failure that a broker or the client has reported.

    `reason` is a stable name such as "UNKNOWN_TOPIC". `outcome` tells whether the request took effect: "NOT_APPLIED",
    "APPLIED" or "UNKNOWN". `retryable` tells whether it may succeed later. `details` has the broker's other metadata.
    """

    def __init__(self, reason: str, message: str, *, outcome: str = "NOT_APPLIED", retryable: bool = False,
                 details: Mapping[str, str] | None = None) -> None:
        super().__init__(reason, message)
        self.reason = reason
        self.message = message
        self.outcome = outcome
        self.retryable = retryable
        self.details = dict(details or {})

    def __str__(self) -> str:
        advice = self.details.get("advice")
        return f"{self.reason}: {self.message}" + (f". {advice}" if advice else "")


class PermanentError(Exception):
    """A handler raises it for a record or message that no retry can help, which then becomes a dead letter at once."""


class UnavailableError(VarveError):
    """No broker has served the request in time."""


class AccessError(VarveError):
    """The login has failed, or the user lacks a right."""


class NotFoundError(VarveError):
    """The topic, partition, group or queue does not exist."""


class AlreadyExistsError(VarveError):
    """The topic exists, or the queue exists with other settings."""


class FencedError(VarveError):
    """A newer instance uses this transactional id or member name, so this one must stop."""


class ConflictError(VarveError):
    """The condition of an append has failed, so it has stored nothing. Read up to `end_offset`, and decide again."""

    @property
    def end_offset(self) -> int:
        return int(self.details["log_end"])


class UnknownOutcomeError(VarveError):
    """A write may have taken effect. The reason is OUTCOME_UNKNOWN, and `details["cause"]` may name what ended it.

    The records of an append may be at the expected offset, or with a condition on keys, anywhere from there on.
    """


class DeliveryError(VarveError):
    """`count` records have failed. The reason and `__cause__` are those of one of them.

    The error of a single record's future is also an instance of its cause's class, such as NotFoundError.
    """

    count: int
    _sent_by_others = False  # No failed record is known to come from the handler, thread or task that gets the error.


class TransactionAbortedError(VarveError):
    """A temporary failure, such as a rebalance, has aborted the transaction.

    Repeat its work. If it had a consumer, poll that again first, because it has gone back.
    """


class UnreadableError(VarveError):
    """The consumer cannot return the next record of a partition. It raises this again until `skip` or `seek`."""

    topic: str
    partition: int
    offset: int


class DecodeError(UnreadableError):
    """The record at `offset` does not have the consumer's format. `key` and `value` are its bytes."""

    key: bytes | None
    value: bytes | None


class GapError(UnreadableError):
    """The records at the position are gone, or it belongs to another log. Reading can continue at `offset`."""
