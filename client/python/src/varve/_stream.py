"""Keeps the streaming call of a consumer or a worker alive, on threads that the program's work does not hold up."""

import abc
import copy
import logging
import queue
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import grpc

from . import _liveness
from ._broker import Broker
from ._calls import translated_errors
from ._closing import Closable
from ._connection import Connection, backoff
from ._logging import log, log_later
from ._threads import forbid_eventlet, holds, start_background
from ._waiting import Deadline, Signal, block
from ._wire import METHODS, pb
from .errors import UnavailableError, VarveError

_LONGEST_SILENCE_SECONDS = 300  # The largest reply needs this long at 1 Mbit/s.
_MOST_COMBINED = 1000
_HEARTBEAT_TIMEOUT_SECONDS = 30
_RENEWAL_SECONDS = 3
_RENEWAL_CALL_SECONDS = 5


class Stream:
    """One call. gRPC's sending thread also sends its heartbeats, and lets `combine` make requests of what waits."""

    def __init__(self, heartbeat: Callable[[], Any], interval: float,
                 combine: Callable[[list[Any]], Iterable[Any]], note_silence: Callable[[float], None]) -> None:
        self.answered = False
        self._combine = combine
        self._note_silence = note_silence
        self._heartbeat = heartbeat
        self._interval = interval
        self._outbox: queue.SimpleQueue[Any] = queue.SimpleQueue()
        self._last_reply = time.monotonic()
        self._overdue_checks = 0  # Unlike a clock, this count does not blame the broker for a pause of this process.
        self._failure: UnavailableError | None = None
        self._call: Any = None
        self._channel: Any = None
        self._broker: Broker | None = None
        self._login: list[tuple[str, str]] = []
        self._cancelled = False

    def send(self, request: Any) -> None:
        self._outbox.put(request)

    def half_close(self) -> None:
        self._outbox.put(None)

    def cancel(self) -> None:
        self._cancelled = True
        if self._broker and self._call is not None:
            self._broker.calls.soon(self._call.cancel)
        self.half_close()

    def _requests(self) -> Iterator[Any]:
        while True:
            heartbeat, began = Deadline(self._interval), time.monotonic()
            try:
                while heartbeat.left():
                    waiting = [self._outbox.get(timeout=heartbeat.left())]
                    while waiting[-1] is not None and len(waiting) < _MOST_COMBINED and not self._outbox.empty():
                        waiting.append(self._outbox.get())
                    yield from self._combine([each for each in waiting if each is not None])
                    if waiting[-1] is None:
                        return
            except queue.Empty:
                pass
            finally:
                if self.answered:
                    self._note_silence(time.monotonic() - began)
            self.send(self._heartbeat())

    async def watch(self, connection: Connection) -> None:
        """Ends a silent call, unless a slow link may still be carrying its next reply."""
        since = self._last_reply
        if not self._broker or time.monotonic() - since < _liveness.OVERDUE_SECONDS:
            return
        self._overdue_checks += 1
        try:
            if self._overdue_checks * _RENEWAL_SECONDS > _LONGEST_SILENCE_SECONDS:
                raise UnavailableError("UNAVAILABLE", f"{self._broker.address} has sent no reply for "
                                       f"{_LONGEST_SILENCE_SECONDS} s", retryable=True)
            await connection.liveness.check(self._broker, since, lambda: self._last_reply != since)
        except UnavailableError as error:
            self._failure = error
            self.cancel()

    async def renew(self, connection: Connection) -> None:
        """Any call with a newer token renews the streams of its connection."""
        if self._broker and not self._cancelled:
            await connection.refresh_brokers(self._broker)
            if (login := connection.metadata()) != self._login:
                with translated_errors(self._broker.address):
                    await self._broker.calls.unary(METHODS["WhoAmI"].bind(self._channel), pb.WhoAmIRequest(),
                                                   timeout=_RENEWAL_CALL_SECONDS, metadata=login)
                self._login = login

    def replies(self, connection: Connection, broker: Broker, method: str, promise_heartbeats: bool,
                parse: Callable[[bytes], Any]) -> Iterator[Any]:
        with broker.channel_for(method) as self._channel, translated_errors(broker.address):
            self._login, self._last_reply, self._broker = connection.metadata(), time.monotonic(), broker
            metadata = self._login + ([("varve-heartbeats", "true")] if promise_heartbeats else [])
            self._call = METHODS[method].bind(self._channel, parse)(self._requests(), metadata=metadata)
            if self._cancelled:
                self._call.cancel()
            try:
                for reply in self._call:
                    self.answered, self._last_reply, self._overdue_checks = True, time.monotonic(), 0
                    yield reply
            except grpc.RpcError:
                if self._failure:
                    raise self._failure from None
                if not self._cancelled:
                    raise


class Subscription(Closable):
    """Makes one call after another while it is wanted, until it is closed or fails permanently.

    `lock` guards all state, also that of subclasses, and is held in the abstract methods.
    """

    def __init__(self, connection: Connection, method: str, name: str, heartbeat_interval: float,
                 on_close: Callable[[Closable], None]) -> None:
        self.connection = connection
        self.name = name
        self.lock = threading.RLock()
        self.changed = Signal(self.lock, connection.lock)
        self.stream: Stream | None = None
        self.failure: VarveError | None = None
        self.closed = False
        self.wanted = False
        self.stopped = False
        self.unreferenced = False
        self._on_close = on_close
        self.promises_heartbeats = True  # The broker ends the call after 30 s without one.
        self.longest_silence: float = _HEARTBEAT_TIMEOUT_SECONDS  # After that, others get the partitions or messages.
        self._method = method
        self._heartbeat_interval = heartbeat_interval
        self._started = False
        self._outage: set[str] = set()  # the reasons of the failures since the log has said that it reconnects
        self._call_ended = Signal()

    @abc.abstractmethod
    def on_open(self) -> None:
        """Sends the first request."""

    @abc.abstractmethod
    def on_reply(self, reply: Any, /) -> None: ...

    @abc.abstractmethod
    def ends_outage(self, reply: Any, reasons: set[str], /) -> bool:
        """Returns whether the reply shows that failures with these reasons are over. It is called without the lock."""

    @abc.abstractmethod
    def on_end(self) -> None:
        """Drops what the call has delivered, because others may get it now."""

    @abc.abstractmethod
    def heartbeat(self) -> Any:
        """Returns a request. It is called without the lock."""

    def parse(self, content: bytes) -> Any:
        """Returns what `on_reply` gets. It is called without the lock."""
        return METHODS[self._method].reply.FromString(content)

    def combine(self, waiting: list[Any]) -> Iterable[Any]:
        """Returns the requests for what was sent since its last call. It is called without the lock."""
        return waiting

    def check(self) -> None:
        self.connection.check_process()
        if self.closed:
            raise RuntimeError(f"the {self.name} is closed")
        if self.failure:
            raise copy.copy(self.failure)

    def want(self) -> None:
        self.check()
        if not self.wanted:
            forbid_eventlet()
            with self.lock:
                self.wanted = True
                if not self._started:
                    self._started = True
                    self.start_threads()
            self.changed.notify()

    def stop(self) -> None:
        """Takes no lock, so a signal handler or a finalizer may call it."""
        self.stopped = True
        self.changed.notify()

    def let_go(self) -> None:
        """Notes that the program no longer refers to the consumer or worker. The threads then end the call."""
        if not self.connection.forked:
            self.unreferenced = True
            self.stop()
            if not self._started or self.failure:
                self._on_close(self)

    def start_threads(self) -> None:
        self.spawn(self._run)
        self.spawn(self._renew)

    def spawn(self, work: Callable[[], None]) -> None:
        """Runs a thread whose failure the program gets from its next call."""
        def run() -> None:
            try:
                work()
            except Exception as error:
                if not self.closed:
                    log.error("the %s has failed: %s", self.name, error, exc_info=not isinstance(error, VarveError))
                    self.failure = error if isinstance(error, VarveError) else VarveError("INTERNAL", repr(error))
                self.end_call()

        start_background(self.name, run)

    def send(self, **fields: Any) -> None:
        if self.stream:
            self.stream.send(METHODS[self._method].request(**fields))

    def half_close(self, stream: Stream) -> None:
        """Sends the last request of a call that ends cleanly."""
        stream.half_close()

    def end_call(self) -> None:
        with self.lock:
            stream, self.stream = self.stream, None
            if stream:
                self.on_end()
                stream.cancel()
        self._call_ended.notify()
        self.changed.notify()

    def is_over(self) -> bool:
        return self.closed or self.failure is not None

    def _run(self) -> None:
        failures = 0
        while block(self.changed.until(lambda: self.wanted or self.is_over())) and not self.is_over():
            stream = Stream(self.heartbeat, self._heartbeat_interval, self.combine, self._report_silence)
            login = self.connection.security.fixed_login()
            try:
                self._read(stream)
            except VarveError as error:
                replaced = self.connection.security.refuses_replaced_password(error, login)
                login_expired = stream.answered and error.reason == "UNAUTHENTICATED"
                if not error.retryable and not login_expired and not replaced:
                    raise
                if not self.closed and (stream.answered or failures % 10 == 0 or not self._outage):
                    log.warning("the %s reconnects after %s", self.name, error)
                self._outage.add(error.reason)
            self.end_call()
            failures = 1 if stream.answered else failures + 1
            block(self.changed.until(self.is_over, backoff(failures)))
        self._on_close(self)

    def _report_silence(self, seconds: float) -> None:
        """Takes the time between two heartbeats."""
        if seconds + self._heartbeat_interval / 2 > self.longest_silence:
            log_later(logging.WARNING, "the %s could send no heartbeat for %.1f s, so its work may be repeated; the "
                      "process was suspended or overloaded, or a C extension has held the GIL. Make such calls in "
                      "another process, or give a worker a longer lease", self.name, seconds)

    def _renew(self) -> None:
        """It has a thread of its own, because a slow token function must not delay heartbeats."""
        while not block(self._call_ended.until(self.is_over, _RENEWAL_SECONDS)):
            try:
                if stream := self.stream:
                    block(stream.watch(self.connection))
                    block(stream.renew(self.connection))
            except VarveError as error:
                log.info("the %s could not renew its login, and keeps trying: %s", self.name, error)

    def _read(self, stream: Stream) -> None:
        broker = block(self.connection.broker(Deadline(None)))
        with self.lock:
            if self.is_over() or not self.wanted:
                return
            self.stream = stream
            self.on_open()
        try:
            for reply in stream.replies(self.connection, broker, self._method, self.promises_heartbeats, self.parse):
                if self._outage and not self.closed and self.ends_outage(reply, self._outage):
                    self._outage.clear()
                    log.warning("the %s is connected to %s", self.name, broker.address)
                with self.lock:
                    if self.stream is stream:
                        self.on_reply(reply)
                self.changed.notify()
        except UnavailableError:
            self.connection.avoid(broker)
            raise
        finally:
            stream.cancel()

    async def close(self, timeout: float | None = None) -> None:
        """Lets the broker end the call, so that others get its partitions or messages at once."""
        with self.lock:
            self.closed = True
            if self.stream:
                self.half_close(self.stream)
        try:
            if not holds(self.lock) and not holds(self.connection.lock):
                await self.changed.until(lambda: not self.stream, min(Deadline(timeout).left(), 5))
        finally:
            self.end_call()
            self._on_close(self)
