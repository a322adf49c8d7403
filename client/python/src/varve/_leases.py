"""The Consume call of a worker: its deliveries, their leases and their settlements."""

import collections
import itertools
import logging
from collections.abc import Callable
from typing import Any

from ._closing import Closable
from ._connection import Connection
from ._logging import log
from ._stream import Stream, Subscription
from ._waiting import Deadline
from ._wire import pb, status_error

_START_REPORT_SECONDS = 1


class Leases(Subscription):
    """Every heartbeat renews all leases, so a job may take any time.

    After `stop`, the call ends as soon as the program has no message left that it could settle.
    """

    def __init__(self, connection: Connection, options: Any, on_close: Callable[[Closable], None]) -> None:
        super().__init__(connection, "Consume", f"worker of queue {options.queue!r}", min(options.lease_ms / 4000, 3),
                         on_close)
        # A job that holds the GIL stops the heartbeats. It must still have the time of a longer lease.
        self.promises_heartbeats = options.lease_ms <= 30_000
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
        self._answers: dict[int, Any] = {}  # the awaited replies, or None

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
            await self._ask(stream, _START_REPORT_SECONDS, started_receipts=[delivery.receipt])
        elif stream:
            stream.send(pb.ConsumeQueueRequest(settle={"started_receipts": [delivery.receipt]}))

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

    def on_reply(self, reply: Any) -> None:
        for delivery in reply.deliveries.deliveries:
            self._receipts.add(delivery.receipt)
            self.ready.append(delivery)
        if reply.settled.id in self._answers:
            self._answers[reply.settled.id] = reply.settled
        if reply.HasField("expired"):
            self._receipts.difference_update(reply.expired.receipts)
            self._seen.difference_update(reply.expired.receipts)
            self.ready = collections.deque(each for each in self.ready if each.receipt in self._receipts)

    def on_end(self) -> None:
        self.ready.clear()
        self._taken.clear()
        self._seen.clear()
        self._receipts.clear()

    async def _ask(self, stream: Stream | None, timeout: float, *, settled: Any = None, **request: Any) -> list[Any]:
        """Returns the results of a request on that call, or none if the broker has not answered."""
        number = next(self._ids)
        try:
            with self.lock:
                self._answers[number] = None
                if self.stream is stream:
                    if settled:
                        self._receipts.discard(settled.receipt)
                    self.send(settle={"id": number, "settlements": [settled] if settled else [], **request})
                    if settled:
                        self._seen.discard(settled.receipt)
                        self.forget(settled.receipt)
            await self.changed.until(lambda: self._answers[number] is not None or self.stream is not stream, timeout)
        finally:
            with self.lock:
                answer = self._answers.pop(number, None)
        return [] if answer is None else list(answer.results)

    async def settle(self, stream: Stream | None, settlement: Any, timeout: float | None) -> bool:
        """Returns whether the broker has confirmed the settlement of a delivery of that call."""
        results = await self._ask(stream, timeout or self.connection.timeout, settled=settlement)
        if results and not results[0].HasField("error"):
            return True
        error = status_error(results[0].error) if results else None
        if error and not error.retryable and error.reason != "UNKNOWN_DELIVERY":
            raise error
        log.warning("the %s could not settle a message, which may be delivered again: %s", self.name,
                    error or "its broker did not answer")
        return False
