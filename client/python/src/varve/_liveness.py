"""Tells a slow transfer from a broker that is frozen or gone.

gRPC shows no progress within a message. While a transfer is overdue, the client therefore probes the broker on the
control connection, and keeps waiting for as long as the broker answers.
"""

import math
import time
from collections.abc import Awaitable, Callable
from typing import Any

from ._broker import Broker
from ._waiting import Deadline
from .errors import UnavailableError, VarveError

OVERDUE_SECONDS = 11.0  # A stream gets a reply at least every 10 s.
CHECK_SECONDS = 3.0
PROBE_SECONDS = 8.0
_MEMORY_SECONDS = 60

# Returns the GetClusterReply of the broker itself, or through it that of the given node.
Probe = Callable[[Broker, int | None], Awaitable[Any]]


class Liveness:
    """All transfers of a client share its checks. Two threads may check at once, which does no harm."""

    def __init__(self, probe: Probe, disconnect: Callable[[Broker], None]) -> None:
        self._probe = probe
        self._disconnect = disconnect
        self._next_check = Deadline(0)
        self._unresponsive: dict[int, Deadline] = {}  # by node, for as long as another failed probe is no news
        self._loss_time = -math.inf
        self._loss = ""

    async def check(self, broker: Broker, since: float, has_ended: Callable[[], bool]) -> None:
        """Raises if a transfer that has been silent since that monotonic time must be repeated."""
        if not self._next_check.left():
            self._next_check = Deadline(CHECK_SECONDS)
            await self._check_cluster(broker, has_ended)
        if self._loss_time > since and not has_ended():
            raise UnavailableError("UNAVAILABLE", self._loss, outcome="UNKNOWN", retryable=True)

    async def _check_cluster(self, broker: Broker, has_ended: Callable[[], bool]) -> None:
        try:
            cluster = await self._probe(broker, None)
        except UnavailableError:
            self._note_loss(f"{broker.address} does not answer")
            self._disconnect(broker)
            return
        except VarveError:  # A refused login says nothing about the transfer.
            return
        # A load balancer may have given the transfer to any broker, and the one that answers may be cut off.
        for node in [each.node for each in cluster.brokers if each.node != cluster.answering_node]:
            if has_ended() or await self._has_fallen_silent(broker, node):
                return

    async def _has_fallen_silent(self, broker: Broker, node: int) -> bool:
        try:
            await self._probe(broker, node)
        except VarveError as error:
            known = self._unresponsive.get(node)
            self._unresponsive[node] = Deadline(_MEMORY_SECONDS)
            if error.retryable and not (known and known.left()):
                self._note_loss(f"broker {node} does not answer through {broker.address}")
                return True
        else:
            self._unresponsive.pop(node, None)
        return False

    def _note_loss(self, message: str) -> None:
        self._loss, self._loss_time = message, time.monotonic()
