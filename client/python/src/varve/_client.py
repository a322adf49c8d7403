"""The client, which checks the options of producers, consumers and workers, and owns them."""

import atexit
import os
import uuid
import weakref
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime
from typing import Any, Self, TypeVar

from . import _arguments, _typing
from ._admin import Admin
from ._appends import AppendedRecords, Appender, NewRecord, encode_records, partition_of_key
from ._children import this_process
from ._closing import Closable
from ._connection import Connection
from ._consumer import Consumer
from ._enqueuer import Enqueuer
from ._environment import connection_options
from ._exit_status import fail_at_exit
from ._fetcher import Fetcher
from ._formats import Format, FormatChoice, FormatName, V, resolve
from ._keys import IndexedTopic
from ._leases import Leases
from ._ledger import Ledger
from ._ledger_state import LedgerState, S
from ._logging import backlog, log
from ._member import Member
from ._offsets import LogPosition, features_of, isolation
from ._producer import Producer
from ._queue_values import encode_table
from ._reader import Reader
from ._rebalances import Listener, Rebalances
from ._records import AppendTime, Record, Start, TopicPartition, decoder, encode_position
from ._results import Results
from ._security import Security, Tls
from ._send_buffer import SendBuffer
from ._transactions import TransactionSession
from ._waiting import Deadline, block
from ._wire import pb
from ._worker import Worker
from .errors import DeliveryError, UnavailableError, UnreadableError

Child = TypeVar("Child", bound=Closable)
_unclosed: set["Client"] = set()


class _AfterExitHandlers:
    """Closes the clients that exit handlers have created.

    Python never calls a handler that is registered so late. But it drops all handlers after the last one has run,
    while threads still work.
    """

    def __call__(self) -> None:
        pass

    def __del__(self) -> None:
        for client in _unclosed.copy():
            client._close_at_exit()


atexit.register(_AfterExitHandlers())


class Client(Admin, Closable):
    """A connection to a cluster, from the address of one broker or of several. Threads and tasks may share it.

    `token` may be a function, which is called for every request and from any thread, so it must cache its token.
    Open streams get a new token within 3 s. While the function raises, requests are retried.
    `timeout` is how many seconds a request is repeated. The client reads `password_file` again when a broker refuses
    its password, and repeats the request if the file has a new one.

    The client reads the TLS files again when a connection fails, and keeps the previous ones while the new ones are
    damaged or do not match. While it is in use, it asks for the brokers' addresses every minute. A log handler may
    use it. If a proxy keeps the connection for downloads open but forwards nothing on it, while the broker answers on
    other connections, a current grpcio notices that only after about two minutes.

    A slow transfer goes on for as long as the broker answers, and a frozen broker is noticed within 22 s. The
    partitions of a consumer can move before that, 10 s after its broker has frozen.

    A consumer, reader or worker that nothing refers to is closed in the background, without `on_revoked`. A worker
    stays while the program has an unsettled message of it, and a reference cycle delays the closing. Such a producer
    still sends its records, and such a client keeps its connection until the program ends.

    A record is safe once its future, a `flush` or a `close` says so. Nothing is promised for a process that ends
    earlier. The exit status 120, or 1 in a forked child of multiprocessing, can mean that a record has failed.

    In a signal handler or a finalizer, a call that would wait for the interrupted one raises RuntimeError.
    """

    def __init__(self, address: str | Sequence[str], *, tls: Tls | None = None, user: str | None = None,
                 password: str | None = None, password_file: str | os.PathLike[str] | None = None,
                 token: str | Callable[[], str] | None = None, timeout: float = _arguments.DEFAULT_TIMEOUT,
                 client_id: str = "varve-python", virtual_host: str = "/") -> None:
        security = Security(tls, user, password, token, password_file)
        super().__init__(Connection(address, security, client_id, timeout), virtual_host)
        # The client keeps only the working part of each child, which ends when the program drops the rest.
        self._children: dict[Closable, weakref.ref[Closable]] = {}
        self._results = Results(self._drain_producers, self._connection.lock)
        self._appender = Appender(self._connection)
        self._enqueuer = Enqueuer(self._connection)
        # An abandoned transaction stays open for longer than the default timeout.
        self._transaction_wait = None if timeout is _arguments.DEFAULT_TIMEOUT else self._connection.timeout
        atexit.register(self._close_at_exit)
        _unclosed.add(self)

    @classmethod
    def from_environment(cls, profile: str | None = None, *, address: str | Sequence[str] | None = None,
                         tls: Tls | None = None, user: str | None = None, password: str | None = None,
                         password_file: str | os.PathLike[str] | None = None,
                         token: str | Callable[[], str] | None = None, timeout: float = _arguments.DEFAULT_TIMEOUT,
                         client_id: str = "varve-python", virtual_host: str = "/") -> Self:
        """Takes the servers, TLS and the login from the VARVE_ variables or a profile, as the command line does.

        `profile` acts like the flag --profile, and the other options override both sources like their flags.
        """
        return cls(**connection_options(profile, address, tls, user, password, password_file, token), timeout=timeout,
                   client_id=client_id, virtual_host=virtual_host)

    async def __aenter__(self) -> Self:
        try:
            await self._connection.call("GetFeatures", required_features=["partition_by_key", "consumer_control"])
        except BaseException:
            await self.close(0)
            raise
        return self

    def _adopt(self, child: Child, working_part: Closable | None = None) -> Child:
        self._connection.check_open()
        self._children[working_part or child] = weakref.ref(child)
        return child

    def _forget(self, working_part: Closable) -> None:
        self._children.pop(working_part, None)
        if isinstance(working_part, Producer):
            this_process.buffers.discard(working_part._buffer)

    async def _drain_producers(self, deadline: Deadline) -> None:
        """Precedes each commit and acknowledgement. Otherwise a crash would lose the buffered results."""
        for child in self._children.copy():
            if (isinstance(child, Producer) and child._buffer.holds_commits
                    and not await child._buffer.drain(deadline.left())):
                raise UnavailableError("DEADLINE_EXCEEDED", "the commit waits for records that this client has sent",
                                       retryable=True)

    def set_password(self, password: str) -> None:
        """Uses another password from the next request on. Call it while both passwords are valid."""
        self._connection.security.set_password(password)

    @_typing.aio_producer
    def producer(self, *, value_format: FormatChoice = "bytes", key_format: FormatChoice = "bytes",
                 buffer_bytes: int = 32 << 20, delivery_timeout: float = 120, transactional_id: str | None = None,
                 transaction_timeout: float | None = None, holds_commits: bool = True) -> Producer[Any, Any]:
        """Returns a producer. With a `transactional_id`, it fences the earlier producers of that id.

        With `holds_commits=False`, its records neither delay nor fail a commit, an acknowledgement or a handler's call.
        """
        buffer = SendBuffer(self._connection, resolve(key_format), resolve(value_format),
                            _arguments.integer("buffer_bytes", buffer_bytes, 1),
                            _arguments.seconds("delivery_timeout", delivery_timeout),
                            self._results if holds_commits else None)
        session = None
        if transactional_id is not None:
            name = _arguments.name("transactional_id", transactional_id)
            timeout_ms = _arguments.milliseconds("transaction_timeout", transaction_timeout, 1, 900)
            session = TransactionSession(self._connection, buffer, name, timeout_ms)
            buffer.is_transactional = True
        elif transaction_timeout is not None:
            raise ValueError("transaction_timeout needs a transactional_id")
        for child, whole in self._children.copy().items():
            if isinstance(child, Producer) and not whole() and child._buffer.is_settled():
                self._forget(child)
        kept: Producer[Any, Any] = Producer(self._connection, buffer, session, self._forget)
        producer: Producer[Any, Any] = Producer(self._connection, buffer, session, lambda _: self._forget(kept))
        self._adopt(producer, kept)
        this_process.buffers.add(buffer)
        this_process.expect_termination()
        return producer

    @_typing.aio_consumer
    def consumer(self, *topics: str, group: str, pattern: str | None = None, start: Start = "start",
                 value_format: FormatChoice = "bytes", key_format: FormatChoice = "bytes",
                 auto_commit: bool | None = None,
                 on_unreadable: Callable[[UnreadableError], object] | None = None, read_uncommitted: bool = False,
                 member: str | None = None, progress_timeout: float = 300, buffer_bytes: int = 8 << 20,
                 on_assigned: Listener | None = None, on_revoked: Listener | None = None,
                 on_lost: Listener | None = None) -> Consumer[Any, Any]:
        """Returns a member of a consumer group. `start` applies to partitions without a committed offset."""
        if not topics and pattern is None:
            raise ValueError("a consumer needs a topic or a pattern")
        if not isinstance(start, str | datetime | AppendTime):
            raise TypeError('start must be "start", "end", a datetime or an AppendTime; use seek for an offset')
        _arguments.callbacks(on_unreadable=on_unreadable)
        # The broker would time whole replies. The member sees each record, so it applies the progress timeout itself.
        subscription = pb.Subscription(topics=[_arguments.name("topic", topic) for topic in topics],
                                       pattern=None if pattern is None else _arguments.name("pattern", pattern),
                                       progress_timeout_ms=1000 * _arguments.DAY)
        options = pb.ConsumeGroupOpen(
            group=_arguments.name("group", group), subscription=subscription, start=encode_position(start),
            member=None if member is None else _arguments.name("member", member),
            isolation=isolation(read_uncommitted),
            credit={"records": 20_000, "bytes": _arguments.integer("buffer_bytes", buffer_bytes, 1024, 64 << 20)},
            skip_unreadable=True, client_commits=True, confirm_revocations=True, required_features=["consumer_control"])
        options.required_features.extend(features_of([options.start]))
        membership = Member(self._connection, options, auto_commit,
                            _arguments.seconds("progress_timeout", progress_timeout, 1), self._results.watch(),
                            self._forget)
        rebalances = Rebalances(membership, on_assigned, on_revoked, on_lost)
        return self._adopt(Consumer(membership, resolve(key_format), resolve(value_format), on_unreadable, rebalances),
                           membership)

    @_typing.aio_reader
    def reader(self, topic: str, *, partitions: Iterable[int] | None = None,
               start: int | Start | Mapping[int, int | Start] = "start", stop_at_end: bool = False,
               value_format: FormatChoice = "bytes", key_format: FormatChoice = "bytes",
               on_unreadable: Callable[[UnreadableError], object] | None = None,
               read_uncommitted: bool = False, wait_for_transactions: bool = False) -> Reader[Any, Any]:
        """Returns a reader without a group. If `start` maps partitions to positions, the others begin at "start".

        With `stop_at_end`, it returns everything that was committed before it began, and first waits until the open
        transactions have ended. If the program has set the client's timeout, a longer wait raises UnavailableError.
        `wait_for_transactions` changes nothing.

        The reader waits out an outage, logs deleted records and goes on, and raises NotFoundError if its topic is
        deleted. With asyncio, it fixes its start and end when its block is entered, or else at its first read.
        """
        if wait_for_transactions and not stop_at_end:
            raise ValueError("wait_for_transactions needs stop_at_end; other readers wait for transactions anyway")
        _arguments.callbacks(on_unreadable=on_unreadable)
        numbers = None if partitions is None else sorted({_arguments.integer("partition", each) for each in partitions})
        starts = {}
        if isinstance(start, Mapping):
            starts = {_arguments.integer("partition", number): each for number, each in start.items()}
            start = "start"
        if numbers is not None and (not numbers or starts.keys() - numbers):
            raise ValueError("partitions must not be empty, and must include those that start names")
        fetcher = Fetcher(self._connection, _arguments.name("topic", topic), start, starts, numbers,
                          stop_at_end, self._transaction_wait, read_uncommitted, self._forget)
        return self._adopt(Reader(fetcher, resolve(key_format), resolve(value_format), on_unreadable), fetcher)

    def ledger(self, topic: str, *, partition: int, state: S, apply: Callable[[S, Record[Any, Any]], None],
               position: int = 0, value_format: FormatChoice = "bytes",
               key_format: FormatChoice = "bytes") -> Ledger[S]:
        """Returns a ledger that starts with a deep copy of `state`, which contains the records before `position`.

        `apply(state, record)` changes the state in place, and returns nothing. The ledger keeps a second copy of
        `state`, from which it rebuilds. Unless `position` is that of a snapshot, `read` and `change` refuse a topic
        whose retention deletes records.
        """
        self._connection.check_open()
        _arguments.function("apply", apply)
        formats = resolve(key_format), resolve(value_format)
        where = TopicPartition(_arguments.name("topic", topic), _arguments.integer("partition", partition))
        start = _arguments.integer("position", position, 0, _arguments.INT64_MAX)
        return Ledger(LedgerState(self._connection, where, state, start, apply, decoder(*formats)), self._appender,
                      *formats)

    def indexed_topic(self, topic: str, *, value_format: FormatChoice = "bytes", key_format: FormatChoice = "bytes",
                      partition: int | None = None) -> IndexedTopic:
        """Returns the reads by key and `send_once` of a topic with key.index=true.

        With `partition`, reads search only that one. Otherwise they also find the keys that moved when the topic grew.
        """
        self._connection.check_open()
        return IndexedTopic(self._connection, _arguments.name("topic", topic),
                            None if partition is None else _arguments.integer("partition", partition),
                            resolve(key_format), resolve(value_format))

    @_typing.aio_worker
    def worker(self, queue: str, *, value_format: FormatChoice = "bytes", prefetch: int = 1,
               lease: float = 30) -> Worker[Any]:
        """Returns a consumer of a queue, which holds at most `prefetch` unsettled messages."""
        request = pb.ConsumeQueueRequest(open={
            "prefetch": _arguments.integer("prefetch", prefetch, 1, 10_000),
            "lease_ms": round(1000 * _arguments.seconds("lease", lease, 1, 43_200)), **self._queue(queue)})
        leases = Leases(self._connection, request.open, self._forget)
        return self._adopt(Worker(leases, resolve(value_format), self._results), leases)

    async def append(self, topic: str, records: Iterable[Any], *, partition: int, expected_offset: int,
                     value_format: FormatChoice = "bytes", key_format: FormatChoice = "bytes") -> LogPosition:
        """Stores values or NewRecords together at `expected_offset`, and returns the position after them.

        Raises ConflictError, and stores nothing, if the partition ends elsewhere. Take `expected_offset` from
        `Reader.position` or from the previous append. An append is never part of a transaction. It is retried for the
        client's timeout, but for at most ten minutes.
        """
        self._connection.check_open()
        return await self._appender.append(
            _arguments.name("topic", topic), _arguments.integer("partition", partition),
            _arguments.integer("expected_offset", expected_offset, 0, _arguments.INT64_MAX),
            encode_records(records, resolve(key_format), resolve(value_format)))

    async def append_if_keys_unchanged(self, topic: str, records: Iterable[NewRecord], *, partition: int, since: int,
                                       value_format: FormatChoice = "bytes",
                                       key_format: FormatChoice = "bytes") -> AppendedRecords:
        """Stores records together, unless one of their keys was written at or after `since`.

        Raises ConflictError, and stores nothing, if one was or the leader cannot tell. Take `since` from
        `Reader.position`. Each key must belong to `partition`, as `partition_of_key` tells.
        """
        self._connection.check_open()
        return await self._appender.append_if_keys_unchanged(
            _arguments.name("topic", topic), _arguments.integer("partition", partition),
            _arguments.integer("since", since, 0, _arguments.INT64_MAX),
            encode_records(records, resolve(key_format), resolve(value_format)))

    async def partition_of_key(self, topic: str, key: Any, *, key_format: FormatChoice = "bytes") -> int:
        """Returns the partition in which producers put a key. Each call asks the cluster for the partition count."""
        if key is None:
            raise ValueError("a record without a key has no fixed partition")
        encoded = resolve(key_format).encode(key)
        reply = await self._connection.call("GetTopic", name=_arguments.name("topic", topic))
        return partition_of_key(encoded, reply.topic.partition_count)

    async def enqueue(self, queue: str, value: V, *, value_format: FormatName | Format[V] = "bytes",
                      headers: Mapping[str, Any] | None = None, message_id: str | None = None, priority: int = 0,
                      delay: float = 0, ttl: float | None = None, correlation_id: str = "", reply_to: str = "") -> None:
        """Sends a message, and returns when it is durable. A retry can duplicate it, unless the queue deduplicates.

        The default `message_id` is random, so that such a queue recognises the retry. The messages of threads or tasks
        that wait for the same queue share a call, and are retried if the task that makes it is cancelled.
        """
        chosen = resolve(value_format)
        message = pb.QueueMessage(
            body=chosen.encode(value), content_type=chosen.content_type, headers=encode_table(headers or {}),
            message_id=uuid.uuid4().hex if message_id is None else _arguments.name("message_id", message_id),
            priority=_arguments.integer("priority", priority, 0, 255), correlation_id=correlation_id, reply_to=reply_to,
            delay_ms=_arguments.milliseconds("delay", delay), ttl_ms=_arguments.milliseconds("ttl", ttl))
        await self._enqueuer.send(self._queue(queue), message)

    async def close(self, timeout: float | None = None) -> None:
        """Closes the consumers and workers, then the producers, and raises the first failure."""
        if failures := await self._close(timeout):
            raise failures[0]

    async def _close(self, timeout: float | None) -> list[BaseException]:
        if self._connection.forked:
            return []
        self._connection.check_may_await_records()
        deadline = None if timeout is None else Deadline(timeout)
        failures: list[BaseException] = []
        children = [whole() or working_part for working_part, whole in self._children.copy().items()]
        for child in sorted(children, key=lambda each: isinstance(each, Producer)):
            try:
                await child.close(deadline.left() if deadline else None)
            except Exception as error:
                if failures:
                    log.error("closing has failed: %s", error)
                failures.append(error)
            except BaseException as interruption:
                failures.insert(0, interruption)
                deadline = Deadline(0)
        self._connection.close()
        atexit.unregister(self._close_at_exit)
        _unclosed.discard(self)
        await backlog.flush(deadline.left() if deadline else self._connection.timeout)
        return failures

    def _close_at_exit(self) -> None:
        if self._connection.forked:
            return
        try:
            for child in self._children.copy():  # The interpreter does not wait for what other exit handlers have sent.
                if isinstance(child, Producer):
                    block(child._buffer.drain(None, only_late=True))
        finally:  # Ctrl-C may have ended that wait.
            if failures := block(self._close(2)):
                log.error("the program has ended without closing its client: %s", failures[0])
            if any(isinstance(each, DeliveryError | KeyboardInterrupt) for each in failures):
                fail_at_exit()
