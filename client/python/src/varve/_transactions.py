"""Transactions: the state of a transactional id, and the block that commits or aborts."""

import threading
from collections.abc import Awaitable, Callable
from typing import Any, Protocol

from ._closing import cleanup_timeout
from ._connection import Connection
from ._logging import log
from ._member import Member
from ._send_buffer import SendBuffer
from ._topic_writer import Identity
from ._unknown_outcome import error_of_abort, reason_behind
from ._waiting import Deadline
from .errors import AccessError, DeliveryError, FencedError, NotFoundError, VarveError

_IDLE_SECONDS = 10
_OUTSIDE = "a producer with a transactional_id sends only inside `with producer.transaction():`"
# A partition also answers PRODUCER_FENCED after a timeout. Only the coordinator knows whether there is a new instance.
_TEMPORARY = {"TRANSACTION_ABORTED", "PARTITION_NOT_HELD", "PRODUCER_FENCED"}


class TransactionSession:
    """One instance of a transactional id. It registers again only if the id has expired, and so has no successor."""

    def __init__(self, connection: Connection, buffer: SendBuffer, name: str, timeout_ms: int | None) -> None:
        self.connection = connection
        self.buffer = buffer
        self.in_use = threading.Lock()
        self.closed = False
        self._name = name
        self._timeout_ms = timeout_ms
        self._identity: Identity | None = None
        self._unfinished = False
        self._recently_used = Deadline(_IDLE_SECONDS)
        buffer.refuse(_OUTSIDE)

    async def identity(self) -> Identity:
        if not self._identity:
            reply = await self.connection.call("InitProducer", transactional_id=self._name,
                                               transaction_timeout_ms=self._timeout_ms)
            self._identity = Identity(reply.producer_id, reply.producer_epoch, self._name)
        return self._identity

    async def _has_expired(self) -> bool:
        try:
            await self.connection.call("DescribeTransaction", transactional_id=self._name)
        except (AccessError, NotFoundError) as error:
            return error.reason == "UNKNOWN_TRANSACTION"
        return False

    async def prepare(self) -> Identity:
        """Registers, and ends a transaction whose end was not confirmed."""
        if (self._unfinished or not self._recently_used.left()) and await self._has_expired():
            self._identity, self._unfinished = None, False
        if self._unfinished:
            await self.resolve()
        self._recently_used = Deadline(_IDLE_SECONDS)
        return await self.identity()

    async def begin(self) -> None:
        identity = await self.prepare()
        if self.closed:
            raise RuntimeError("the producer is closed")
        self._unfinished = True
        self.buffer.accept(identity)

    async def end(self, commit: bool, timeout: float | None = None) -> None:
        identity = await self.identity()
        reply = await self.connection.call("EndTransaction", timeout, commit=commit, **identity.fields())
        self._identity, self._unfinished = Identity(reply.producer_id, reply.producer_epoch, self._name), False

    async def resolve(self, timeout: float | None = None) -> None:
        """Aborts the transaction, unless a commit whose reply was lost has succeeded."""
        try:
            await self.end(False, timeout)
        except VarveError as error:
            if error.reason != "TRANSACTION_COMMITTED":
                raise
            await self.end(True, timeout)


class _Consumer(Protocol):
    _member: Member

    def _forbid_during_run(self, what: str) -> None: ...


class Transaction:
    """Every way out but a confirmed commit rewinds the consumer, because its next commit would pass the records."""

    def __init__(self, session: TransactionSession, consumer: _Consumer | None,
                 add_offsets: Callable[[dict[str, Any]], Awaitable[None]] | None = None) -> None:
        self._session = session
        self._add_offsets = add_offsets  # for `transform`, which rewinds its consumer by itself
        self._consumer = consumer  # It stays in its group only while something refers to it.
        self._member = consumer._member if consumer else None
        self._commit_sent = False

    async def __aenter__(self) -> None:
        self._session.connection.check_open()
        if self._consumer:
            self._consumer._forbid_during_run("commit in a transaction of its own")
        if self._member and self._member.in_transaction:  # This one would commit the other's offsets.
            raise RuntimeError("the consumer already belongs to an open transaction")
        if not self._session.in_use.acquire(blocking=False):
            if self._member:
                self._member.return_to_commit()
            raise RuntimeError("the producer already has an open transaction")
        try:
            if self._member:
                self._member.set_in_transaction(True)
            await self._session.begin()
        except BaseException:
            if self._member:
                self._member.return_to_commit()
            self._release()
            raise

    async def __aexit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        self._session.connection.check_process()
        try:
            self._session.buffer.refuse(_OUTSIDE)
            if error is None:
                await self._commit()
        except BaseException as failure:
            await self._abort(failure)
            self._raise_if_repeatable(failure)
            raise
        else:
            if error is not None:
                await self._abort(error)
            if isinstance(error, DeliveryError):  # The block has called flush.
                self._raise_if_repeatable(error)
        finally:
            self._release()

    async def _commit(self) -> None:
        identity = await self._session.identity()
        await self._session.buffer.drain(None)
        identity.failures.raise_any()
        has_records = identity.sequences.total() > 0
        commit = await self._member.commit_in_transaction(identity.fields(), has_records) if self._member else None
        if self._add_offsets:
            await self._add_offsets(identity.fields())
        self._commit_sent = True
        await self._session.end(True)
        if self._member and commit:
            self._member.mark_committed(commit)

    async def _abort(self, cause: BaseException) -> None:
        if self._member:
            self._member.return_to_commit()
        self._session.buffer.abandon("TRANSACTION_ABORTED", "the record's transaction was aborted")
        self._session.buffer.forget_failures()  # The block raises in their place.
        try:
            await self._session.resolve(cleanup_timeout(cause))
        except VarveError as error:
            if isinstance(error, FencedError) and isinstance(cause, VarveError):
                if self._commit_sent:
                    error.outcome = cause.outcome
                raise error from cause
            log.warning("the abort of a transaction was not confirmed: %s", error)

    def _raise_if_repeatable(self, cause: BaseException) -> None:
        if not isinstance(cause, VarveError):
            return
        if self._commit_sent:
            repeatable = cause.reason == "TRANSACTION_ABORTED"
        else:
            repeatable = cause.retryable or reason_behind(cause) in _TEMPORARY
        if repeatable:
            log.warning("a transaction was aborted: %s", cause.message)
            raise error_of_abort(cause, "the transaction was aborted", retryable=True) from cause

    def _release(self) -> None:
        self._commit_sent = False
        if self._member:
            self._member.set_in_transaction(False)
        self._session.in_use.release()
