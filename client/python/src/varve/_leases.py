"""The Consume call of a worker: its deliveries, their leases and their settlements."""

import collections
import itertools
import logging
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from ._closing import Closable
from ._connection import Connection
from ._logging import log, log_later
from ._stream import Stream, Subscription
from ._waiting import Deadline
from ._wire import pb, result_errors
from .errors import VarveError

_START_REPORT_SECONDS = 1
_UNSETTLED = "the %s could not settle a message, which may be delivered again: %s"


@dataclass(eq=False, slots=True)
class _Report:
    """The start or the settlement of a delivery. The reports that wait for the sending thread share a request."""

    receipt: str
    settlement: Any = None
    needs_reply: bool = True
    answered: bool = False
    error: VarveError | None = None


class Leases(Subscription):
    """Every heartbeat renews all leases, so a job may take any time.

    After `stop`, the call ends as soon as the program has no message left that it could settle.
    """

    def __init__(self, connection: Connection, options: Any, on_close: Callable[[Closable], None]) -> None:
        super().__init__(connection, "Consume", f"worker of queue {options.queue!r}", min(options.lease_ms / 4000, 3),
                         on_close)
        # A job that holds the GIL stops the heartbeats. It must still have the time of a longer lease.
        self.promises_heartbeats = options.lease_ms <= 30_000
        self.longest_silence = options.lease_ms / 1000
        self.ready: collections.deque[Any] = collections.deque()
        self.prefetch: int = options.prefetch
        self._options = options
        options.reports_starts = True
        self._opened: Stream | None = None
        self._receipts: set[str] = set()
        self._taken: set[str] = set()  # the receipts of the unsettled messages that the program refers to
        self._seen: set[str] = set()  # those of all unsettled messages that it has got
        self._standstill: Deadline | None = None  # It runs from the last message that the program has got.
        self._ids = itertools.count(1)
        self._asked: dict[int, list[_Report]] = {}  # by the id of their request
        self._unconfirmed: set[_Report] = set()  # the settlements that nobody waits for

    def on_open(self) -> None:
        self.send(open=self._options)
        self._opened = self.stream
        self._leave_if_finished()

    def take(self) -> Any:
        """Returns the next delivery, or None. The caller holds the lock, and must call `forget` later."""
        if not self.ready or self.closed:
            return None
        self._taken.add(self.ready[0].receipt)
        if self.stopped:  # This check comes second, because `stop` takes no lock.
            self.forget(self.ready[0].receipt)
            return None
        self._seen.add(self.ready[0].receipt)
        self._standstill = Deadline(self._options.lease_ms / 1000)
        return self.ready.popleft()

    async def report_start(self, stream: Stream | None, delivery: Any) -> None:
        """Makes the delivery count as an attempt if the program crashes.

        A crash can lose the report, so for a message that may have caused one, it waits for the broker's reply.
        """
        if delivery.uncounted_deliveries:
            await self._ask(stream, _Report(delivery.receipt), _START_REPORT_SECONDS)
        elif stream:
            stream.send(_Report(delivery.receipt, needs_reply=False))

    def report_standstill(self) -> None:
        """Logs once if the program asks for messages while its unsettled ones have filled the prefetch for a lease."""
        with self.lock:
            if len(self._seen) < self.prefetch or not self._standstill or self._standstill.left():
                return
            self._standstill, dropped = None, len(self._seen - self._taken)
        log.log(logging.ERROR if dropped else logging.WARNING,
                "the %s gets no messages, because its prefetch of %d is full of unsettled ones, of which the program "
                "has dropped %d. Settle every message, also after an exception, as `with message:` does", self.name,
                self.prefetch, dropped)

    def forget(self, receipt: str) -> None:
        self._taken.discard(receipt)
        self._leave_if_finished()

    def stop(self) -> None:
        super().stop()
        self._leave_if_finished()

    def _leave_if_finished(self) -> None:
        if self.stopped and not self._taken and (stream := self.stream):
            self.half_close(stream)

    def half_close(self, stream: Stream) -> None:
        """Names the messages that the program has got, so that the others use up no attempt."""
        if stream is self._opened:  # No request may precede `open`. Otherwise `on_open` calls this again.
            stream.send(pb.ConsumeQueueRequest(settle={"leaving": {"seen_receipts": list(self._seen)}}))
            stream.half_close()

    def is_over(self) -> bool:
        return super().is_over() or (self.stopped and not self.stream)

    def heartbeat(self) -> Any:
        request = pb.ConsumeQueueRequest()
        request.settle.SetInParent()
        for receipt in self._receipts.copy():
            request.settle.settlements.add(receipt=receipt, action="RENEW")
        return request

    def combine(self, waiting: list[Any]) -> Iterator[Any]:
        for kind, run in itertools.groupby(waiting, type):
            items = list(run)
            yield from [self._request_of(items)] if kind is _Report else items

    def _request_of(self, reports: list[_Report]) -> Any:
        """The broker takes a request's starts before its settlements."""
        number = 0
        if any(each.needs_reply for each in reports):
            self._asked[number := next(self._ids)] = reports
        return pb.ConsumeQueueRequest(settle={
            "id": number, "started_receipts": [each.receipt for each in reports if each.settlement is None],
            "settlements": [each.settlement for each in reports if each.settlement is not None]})

    def _note_answers(self, reports: list[_Report], results: Any) -> None:
        settlements = [each for each in reports if each.settlement is not None]
        for index, error in result_errors(results).items():
            settlements[index].error = error
            if settlements[index] in self._unconfirmed:
                log_later(logging.WARNING, _UNSETTLED, self.name, error)
        for report in reports:
            report.answered = True
        self._unconfirmed.difference_update(settlements)

    def on_reply(self, reply: Any) -> None:
        for delivery in reply.deliveries.deliveries:
            self._receipts.add(delivery.receipt)
            self.ready.append(delivery)
        if reports := self._asked.pop(reply.settled.id, None):
            self._note_answers(reports, reply.settled.results)
        if reply.HasField("expired"):
            self._receipts.difference_update(reply.expired.receipts)
            self._seen.difference_update(reply.expired.receipts)
            self.ready = collections.deque(each for each in self.ready if each.receipt in self._receipts)

    def ends_outage(self, reply: Any, reasons: set[str]) -> bool:
        """A broker also opens the call while it cannot reach the queue's leader."""
        return bool(reply.HasField("deliveries" if "QUEUE_SESSION_ENDED" in reasons else "opened"))

    def on_end(self) -> None:
        self.ready.clear()
        self._taken.clear()
        self._seen.clear()
        self._receipts.clear()
        self._asked.clear()
        if self._unconfirmed:
            log_later(logging.WARNING, _UNSETTLED, self.name, "its broker did not answer")
            self._unconfirmed.clear()

    def _send_report(self, stream: Stream | None, report: _Report) -> bool:
        """Returns False if that call has ended. The caller holds the lock."""
        if not stream or self.stream is not stream:
            return False
        if report.settlement is not None:
            self._receipts.discard(report.receipt)
        stream.send(report)
        if report.settlement is not None:
            self._seen.discard(report.receipt)
            self.forget(report.receipt)
        return True

    async def _ask(self, stream: Stream | None, report: _Report, timeout: float) -> None:
        with self.lock:
            self._send_report(stream, report)
        await self.changed.until(lambda: report.answered or self.stream is not stream, timeout)

    async def settle(self, stream: Stream | None, settlement: Any, timeout: float | None) -> bool:
        """Returns whether the broker has confirmed the settlement of a delivery of that call."""
        await self._ask(stream, report := _Report(settlement.receipt, settlement), timeout or self.connection.timeout)
        if not (error := report.error) and report.answered:
            return True
        if error and not error.retryable and error.reason != "UNKNOWN_DELIVERY":
            raise error
        log.warning(_UNSETTLED, self.name, error or "its broker did not answer")
        return False

    def settle_if_more_are_ready(self, stream: Stream | None, settlement: Any) -> bool:
        """Sends a settlement without waiting, and logs its failure. Returns False if it has done nothing."""
        with self.lock:
            if not self.ready or self.stopped:
                return False
            if sent := self._send_report(stream, report := _Report(settlement.receipt, settlement)):
                self._unconfirmed.add(report)
            return sent

    async def await_confirmations(self, timeout: float) -> None:
        """Waits for the settlements of `settle_if_more_are_ready`."""
        await self.changed.until(lambda: not self._unconfirmed, timeout)
