"""Chooses a broker, and repeats unary calls. Any broker serves any call, so the client needs only one at a time."""

import contextlib
import functools
import logging
import os
import random
import re
import threading
import time
import weakref
from collections.abc import Sequence
from typing import Any

import grpc

from . import _arguments, _liveness
from ._broker import Broker, Traffic, traffic_of, upload_size
from ._calls import translated_errors
from ._failures import make_outcome_unknown
from ._forks import channels
from ._logging import log_later
from ._security import Security, metadata_value
from ._threads import adapt_to_gevent, forbid_holding, sending
from ._unknown_outcome import error_of_change
from ._waiting import Deadline, Signal, cutoff
from ._wire import METHODS, pb, result_errors
from .errors import AccessError, UnavailableError, VarveError

_PROBE_SECONDS = 5.0
_LONGEST_PROBE_SECONDS = 40.0
_BROKER_LIST_SECONDS = 60.0
_FIRST_ATTEMPT_SECONDS = 5.0
_SLOWEST_BYTES_PER_SECOND = 40_000  # This is a third of 1 Mbit/s, because other traffic shares the link.
_LIST_WITH_ERRORS = {"FetchOffsets": "offsets", "ReadKeys": ""}  # For other methods it is "results".
_CHANGES = {"CreateTopic", "DeleteTopic", "CreateQueue", "DeleteQueue", "CommitOffsets", "EndTransaction"}
_READS_BY_KEY = ("ReadKeys", "ReadKeyHistory")
_FORKED = ("this process was forked while a varve client was open, and gRPC does not survive that; create clients only "
           'after the fork, or use the start method "spawn" of multiprocessing')
_open: "weakref.WeakSet[Connection]" = weakref.WeakSet()
_inherited: list["Connection"] = []  # A child must not even destroy the channels of its parent.


def _after_fork() -> None:
    for connection in _open:
        connection.forked = True
        _inherited.append(connection)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
if grpc.__version__.startswith("1.51."):
    # Debian 13's build has this experiment on. Its poller never stops, so a fork would hang in the parent.
    os.environ.setdefault("GRPC_EXPERIMENTS", "-posix_event_engine_enable_polling")


def parse_addresses(addresses: str | Sequence[str]) -> list[str]:
    if not isinstance(addresses, list | tuple) or not addresses:
        addresses = _arguments.name("address", addresses).strip().removesuffix(",").split(",")
    parsed = []
    for address in addresses:
        match = re.fullmatch(r"([\w.-]+|\[[\w:.%]+\])(?::(\d{1,5}))?", _arguments.name("address", address).strip())
        if not match or not 0 < int(match[2] or 1) < 65536:
            raise ValueError(f'an address must be HOST or HOST:PORT, such as "localhost:9640", not {address!r}')
        parsed.append(f"{match[1]}:{match[2] or 9640}")
    return parsed


class Connection:
    """The channels of one client. It is thread-safe."""

    def __init__(self, addresses: str | Sequence[str], security: Security, client_id: str, timeout: float) -> None:
        if _inherited:
            raise RuntimeError(_FORKED)
        channels.check_usable()
        self.timeout = _arguments.seconds("timeout", timeout)
        self.forked = False
        adapt_to_gevent()
        self._given = parse_addresses(addresses)
        if not all(map(security.allows, self._given)):
            raise ValueError("a password or token needs tls=varve.Tls(...), unless the address is a loopback address")
        self.security = security
        self._metadata = [("varve-forward", "true"), ("varve-item-errors", "true"),
                          ("varve-client-id", metadata_value("client_id", client_id))]
        self._closing = Signal()
        # It guards the fields below and the client's producers. A signal handler could take several in any order.
        self.lock = threading.RLock()
        self._closed = False
        self._candidates = list(self._given)  # The address that failed last is at the end.
        self._brokers: dict[str, Broker] = {}
        self._current: Broker | None = None
        self._cluster_id: bytes | None = None
        self._probe_seconds = _PROBE_SECONDS
        self._broker_list_valid = Deadline(0)
        self.liveness = _liveness.Liveness(self._probe_liveness, self.disconnect)
        _open.add(self)

    def check_process(self) -> None:
        """Must precede the use of any lock, which another thread may have held at a fork."""
        if self.forked:
            raise RuntimeError(_FORKED)

    def check_open(self) -> None:
        self.check_process()
        if self._closed:
            raise RuntimeError("the client is closed")

    def check_may_await_records(self) -> None:
        if sending:
            raise RuntimeError("a future's callback must not wait for other records, because it holds them up")
        forbid_holding(self.lock)

    def metadata(self) -> list[tuple[str, str]]:
        return self._metadata + self.security.metadata()

    async def broker(self, deadline: Deadline) -> Broker:
        """Returns the current broker, or else the first one that answers."""
        self.check_open()
        if current := self._current:
            await self.refresh_brokers(current, deadline.left() / 2)
            return current
        problems, seconds, timed_out = [], self._probe_seconds, False
        for address in list(self._candidates):
            try:
                return await self._probe(address, min(seconds, deadline.left()))
            except VarveError as error:
                if isinstance(error, AccessError) and address in self._given:
                    raise
                problems.append(error.message)
                timed_out |= error.reason == "DEADLINE_EXCEEDED"
            if not deadline.left():
                break
        if timed_out:  # A loaded broker may need longer for every handshake.
            self._probe_seconds = min(2 * seconds, _LONGEST_PROBE_SECONDS)
        # An address that refuses and has never worked is probably wrong, so the caller learns of it at once.
        raise UnavailableError("UNAVAILABLE", "no broker answers: " + "; ".join(problems),
                               retryable=timed_out or self._cluster_id is not None,
                               details={"advice": "Check that varved runs, the address of its gRPC port, and TLS."})

    async def _probe(self, address: str, seconds: float) -> Broker:
        with self.lock:
            self.check_open()
            if address not in self._brokers:
                open_channel = functools.partial(self.security.open_channel, address, seconds)
                self._brokers[address] = Broker(address, open_channel, self.lock)
            broker = self._brokers[address]
        try:
            cluster = await self.call_once(broker, "GetCluster", pb.GetClusterRequest(), seconds)
            # Behind NAT or a tunnel, an advertised address can lead to another cluster.
            if address not in self._given and cluster.cluster_id != self._cluster_id:
                raise UnavailableError("FOREIGN_CLUSTER", f"{address} belongs to another cluster")
        except UnavailableError:
            self.disconnect(broker)
            raise
        self._learn_brokers(cluster)
        with self.lock:
            self._current, self._probe_seconds = broker, _PROBE_SECONDS
        log_later(logging.DEBUG, "using the broker at %s", address)
        return broker

    async def refresh_brokers(self, broker: Broker, seconds: float = _PROBE_SECONDS) -> None:
        """Asks for the cluster's brokers now and then, because all known ones may be replaced in time."""
        if not self._broker_list_valid.left():
            self._broker_list_valid = Deadline(_BROKER_LIST_SECONDS)
            with contextlib.suppress(VarveError):  # The caller's own request will meet the same problem.
                request = pb.GetClusterRequest()
                cluster = await self.call_once(broker, "GetCluster", request, min(seconds, _PROBE_SECONDS))
                if broker.address in self._given or cluster.cluster_id == self._cluster_id:
                    self._learn_brokers(cluster)

    def _learn_brokers(self, cluster: Any) -> None:
        advertised = [each.address for each in cluster.brokers if each.address and self.security.allows(each.address)]
        with self.lock:
            if advertised or not self._cluster_id:  # A broker that is starting may not know its cluster yet.
                known = self._given + advertised
                self._candidates = [each for each in dict.fromkeys(self._candidates + known) if each in known]
                self._cluster_id = cluster.cluster_id
            self._broker_list_valid = Deadline(_BROKER_LIST_SECONDS)

    def avoid(self, broker: Broker) -> None:
        """Makes the next call try the other brokers first."""
        with self.lock:
            self._candidates = sorted(self._candidates, key=lambda address: address == broker.address)
            if self._current is broker:
                self._current = None

    def disconnect(self, broker: Broker) -> None:
        """Also ends all calls at that broker."""
        with self.lock:
            self.avoid(broker)
            if self._brokers.get(broker.address) is broker:
                del self._brokers[broker.address]
        broker.close()

    async def call_once(self, broker: Broker, method: str, request: Any, seconds: float) -> Any:
        login = self.security.fixed_login()
        try:
            return await self._call_once(broker, method, request, seconds)
        except AccessError as error:
            if not self.security.refuses_replaced_password(error, login) or error.outcome != "NOT_APPLIED":
                raise
        return await self._call_once(broker, method, request, seconds)

    async def _call_once(self, broker: Broker, method: str, request: Any, seconds: float) -> Any:
        with broker.channel_for(method, upload_size(method, request)) as channel, translated_errors(broker.address):
            bound = METHODS[method].bind(channel)
            is_short = traffic_of(method) is Traffic.CONTROL or seconds <= _liveness.OVERDUE_SECONDS
            if is_short and not cutoff.get():  # No cutoff could end a call that blocks its thread.
                return await broker.calls.unary(bound, request, timeout=seconds, metadata=self.metadata())
            with broker.calls.started(bound, request, timeout=seconds, metadata=self.metadata()) as call:
                since, pause = time.monotonic(), _liveness.OVERDUE_SECONDS
                while not await call.finished.until(call.done, pause):
                    await self.liveness.check(broker, since, call.done)
                    pause = _liveness.CHECK_SECONDS
                return call.result()

    async def _probe_liveness(self, broker: Broker, node: int | None) -> Any:
        metadata = self.security.metadata() + ([] if node is None else [("varve-broker", str(node))])
        with broker.channel_for("GetCluster") as channel, translated_errors(broker.address):
            return await broker.calls.unary(METHODS["GetCluster"].bind(channel), pb.GetClusterRequest(),
                                            timeout=_liveness.PROBE_SECONDS, metadata=metadata)

    async def call(self, method: str, timeout: float | None = None, /, **fields: Any) -> Any:
        """Repeats a call until neither it nor one of its results has a retryable error."""
        request = METHODS[method].request(**fields)
        attempts = Attempts(self, Deadline(self.timeout if timeout is None else timeout))
        delay: VarveError | None = None  # why a read by key has to wait
        while True:
            try:
                reply = await attempts.call(method, request)
                results = getattr(reply, _LIST_WITH_ERRORS.get(method, "results"), ())
                errors = [each for each in result_errors(results).values() if each.retryable]
            except VarveError as error:
                errors = [error]
            if not errors:
                return reply
            if method in _READS_BY_KEY and errors[0].reason == "OFFSET_NOT_AVAILABLE":
                delay = errors[0]
            if not await attempts.should_repeat(errors):
                if method in _CHANGES:
                    raise error_of_change(errors[0])
                # A timeout at the very end would hide the cause that the brokers have named.
                raise delay if delay and errors[0].reason == "DEADLINE_EXCEEDED" else errors[0]

    async def pause(self, seconds: float) -> None:
        await self._closing.until(lambda: self._closed, seconds)

    def close(self) -> None:
        with self.lock:
            self._closed = True
            brokers = list(self._brokers.values())
        self._closing.notify()
        for broker in brokers:
            self.disconnect(broker)
        _open.discard(self)


def backoff(failures: int) -> float:
    """Returns the pause after so many failures in a row, which grows from about 50 ms to 1 s."""
    return min(0.025 * 2 ** min(failures, 6), 1) * random.uniform(0.7, 1)


class Attempts:
    """The attempts of one request. The first is short, so that a frozen broker does not use up the whole timeout.

    An upload also gets the time that a slow link needs for it and for the uploads ahead of it.
    """

    def __init__(self, connection: Connection, deadline: Deadline) -> None:
        self._connection = connection
        self._deadline = deadline
        self._patience = 1.0
        self._failures = 0
        self._maybe_applied = False
        self._broker: Broker | None = None

    async def call(self, method: str, request: Any) -> Any:
        self._broker = await self._connection.broker(self._deadline)
        seconds = _FIRST_ATTEMPT_SECONDS
        if size := upload_size(method, request):
            seconds += (self._broker.uploading + size) / _SLOWEST_BYTES_PER_SECOND
        seconds = min(self._patience * seconds, self._deadline.left())
        return await self._connection.call_once(self._broker, method, request, seconds)

    async def should_repeat(self, errors: Sequence[VarveError]) -> bool:
        """Takes the errors of an attempt, and pauses before the next one.

        A refusal says nothing about an earlier attempt whose reply was lost, so it then gets the outcome UNKNOWN.
        """
        if self._maybe_applied:
            for error in errors:
                make_outcome_unknown(error)
        self._maybe_applied = any(error.outcome != "NOT_APPLIED" for error in errors)
        cause = next((error for error in errors if error.retryable), None)
        if cause is None:
            return False
        if self._broker and (isinstance(cause, UnavailableError) or cause.reason == "NOT_LEADER"):
            self._connection.avoid(self._broker)
        if cause.reason in ("DEADLINE_EXCEEDED", "QUOTA_EXCEEDED"):
            self._patience *= 1.5
        self._failures += 1
        pause = backoff(self._failures)
        if self._deadline.left() <= 2 * pause:  # An attempt without time would hide the cause behind a timeout.
            return False
        log_later(logging.WARNING if self._failures % 10 == 0 else logging.INFO, "repeating a call after %s", cause)
        await self._connection.pause(pause)
        return True
