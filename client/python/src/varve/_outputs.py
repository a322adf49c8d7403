"""Attributes the failure of a sent record to the input of `run` whose handler has sent it."""

from ._failures import FailedRecords, Failures
from ._member import Member
from ._schedule import Job
from ._waiting import HandlerCall
from .errors import DeliveryError


class FailedOutputs:
    """The calls with outputs that have failed unread. They hold back the member's commits until the loop takes them."""

    def __init__(self, member: Member) -> None:
        self.member = member
        self.calls: dict[InputCall, list[FailedRecords]] = {}  # The connection's lock guards it.

    def next_ended(self) -> "InputCall | None":
        """A handler that still runs may read the result itself."""
        if not self.calls:
            return None
        with self.member.connection.lock:
            return next((call for call in self.calls if call.ended), None)

    def take(self, call: "InputCall") -> DeliveryError | None:
        """Returns the error of the call's unread failures, which hold back nothing from then on."""
        report = Failures()
        with self.member.connection.lock:
            for records in self.calls.pop(call, ()):
                records.take_unread(report)
        try:
            report.raise_any()
        except DeliveryError as error:
            return error
        return None


class InputCall(HandlerCall):
    """One attempt. The outputs of one that has failed concern nobody, because the next attempt sends its own."""

    handled: Job | None = None

    def __init__(self, outputs: FailedOutputs) -> None:
        super().__init__(outputs.member.results)
        self._outputs = outputs

    def note_failure(self, records: FailedRecords) -> None:
        self._outputs.calls.setdefault(self, []).append(records)
        self._outputs.member.changed.notify()
