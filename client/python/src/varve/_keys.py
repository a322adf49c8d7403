"""The calls of an indexed topic: reads by key, and records that are stored once."""

import collections
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from . import _arguments
from ._appends import NewRecord, encode_records, partition_of_key
from ._connection import Connection
from ._formats import Format
from ._offsets import LogPosition
from ._records import AnyRecord, Record, decoder, headers_of
from ._unknown_outcome import error_of_write
from ._waiting import Deadline
from ._wire import pb, result_errors
from .errors import VarveError

MOST_KEYS = 10_000
MOST_KEY_BYTES = 32 << 10
REQUEST_BYTES = 1 << 20  # A list is divided so that a request has about this size.
_MOST_RECORDS = 1000
_MOST_SEARCHES = 100_000
_FIRST_KEYS = 100  # The brokers limit the keys of a call times the partitions, of which a topic may have 10,000.


class StoredOnce(NamedTuple):
    """Where the record with an id is. A `duplicate` was there already, maybe from an earlier attempt of this call."""

    partition: int
    offset: int
    duplicate: bool


class LoadedKey(NamedTuple):
    """A key's latest record, and the `partition` and `since` with which `append_if_keys_unchanged` replaces it."""

    record: AnyRecord | None
    partition: int
    position: LogPosition


class IndexedTopic:
    """A topic with key.index=true. Threads and tasks may share it.

    A read has every committed record that was acknowledged before it began. It waits while its key has a record in an
    open transaction, or while the index is being built, and raises the cause at the client's timeout.
    """

    def __init__(self, connection: Connection, topic: str, partition: int | None, key_format: Format[Any],
                 value_format: Format[Any]) -> None:
        self._connection = connection
        self._topic = topic
        self._partition = partition
        self._formats = key_format, value_format
        self._decode = decoder(key_format, value_format) or (lambda record: record)

    def _encode_key(self, key: Any) -> bytes:
        if key is None:
            raise ValueError("a record without a key cannot be read by key")
        return self._formats[0].encode(key)

    def _record_of(self, stored: Any) -> AnyRecord:
        plain = stored.record
        return self._decode(Record(self._topic, stored.partition, plain.offset, plain.key,
                                   plain.value if plain.HasField("value") else None, plain.timestamp_ms,
                                   headers_of(plain)))

    def _latest_of(self, result: Any) -> AnyRecord | None:
        return self._record_of(result.latest) if result.HasField("latest") else None

    async def _read_keys(self, keys: Iterable[bytes], deadline: Deadline) -> Any:
        return await self._connection.call("ReadKeys", deadline.left(), topic=self._topic, allow_omitted=True,
                                           keys=[pb.KeyToRead(key=key, partition=self._partition) for key in keys])

    async def latest(self, key: Any) -> AnyRecord | None:
        """Returns None if the key has no record, or if the latest one is a tombstone."""
        return (await self.load(key)).record

    async def load(self, key: Any) -> LoadedKey:
        """Returns the latest record with its position, for a conditional append."""
        encoded = self._encode_key(key)
        reply = await self._read_keys([encoded], Deadline(self._connection.timeout))
        own = reply.positions[partition_of_key(encoded, len(reply.positions))]
        return LoadedKey(self._latest_of(reply.results[0]), own.partition,
                         LogPosition(own.position.offset, own.position.leader_epoch, own.position.topic_id))

    async def latest_of_each(self, keys: Iterable[Any]) -> list[AnyRecord | None]:
        """Returns what `latest` would for each key, with few calls."""
        if isinstance(keys, str | bytes | bytearray):
            raise TypeError(f"keys must be a list of keys, not {type(keys).__name__}")
        waiting = collections.deque(enumerate(map(self._encode_key, keys)))
        records: list[AnyRecord | None] = [None] * len(waiting)
        deadline, most = Deadline(self._connection.timeout), _FIRST_KEYS
        while waiting:
            asked: list[tuple[int, bytes]] = []
            size = 0
            while waiting and len(asked) < most and size < REQUEST_BYTES:
                asked.append(waiting.popleft())
                size += len(asked[-1][1])
            reply = await self._read_keys((key for _, key in asked), deadline)
            omitted = []
            for (index, key), result in zip(asked, reply.results, strict=True):
                records[index] = self._latest_of(result)
                if result.omitted:
                    omitted.append((index, key))
            waiting.extendleft(reversed(omitted))
            most = min(2 * (len(asked) - len(omitted)), MOST_KEYS, _MOST_SEARCHES // len(reply.positions))
        return records

    async def history(self, key: Any, *, limit: int | None = None) -> list[AnyRecord]:
        """Returns the key's last `limit` records that the topic still has, with tombstones, oldest first."""
        left = _arguments.INT64_MAX if limit is None else _arguments.integer("limit", limit, 0, _arguments.INT64_MAX)
        encoded, deadline = self._encode_key(key), Deadline(self._connection.timeout)
        records: list[AnyRecord] = []
        token = ""
        while left:
            page = await self._connection.call("ReadKeyHistory", deadline.left(), topic=self._topic, key=encoded,
                                               partition=self._partition, page_size=min(left, _MOST_RECORDS),
                                               page_token=token)
            records += map(self._record_of, page.records)
            token = page.next_page_token
            left = left - len(page.records) if token else 0
        return records[::-1]

    async def send_once(self, id: str, value: Any, *, key: Any = None, headers: Any = None,
                        timestamp_ms: int | None = None) -> StoredOnce:
        """Stores the record unless the topic has one with this id and key, and returns when it is durable.

        After any error, any process may send it again. Consumers see the id as the header varve-id.
        """
        record = NewRecord(value, key=key, headers=headers, timestamp_ms=timestamp_ms)
        return (await self.send_each_once([(id, record)]))[0]

    async def send_each_once(self, records: Iterable[tuple[str, Any]]) -> list[StoredOnce]:
        """Takes pairs of an id and a value or NewRecord. A key's records keep their order.

        It raises the first failure. Other records may then be stored, so send them all again.
        """
        waiting = collections.deque(
            pb.IdentifiedRecord(id=_arguments.name("id", id_), record=encode_records([each], *self._formats).records[0])
            for id_, each in records)
        deadline = Deadline(self._connection.timeout)
        stored: list[StoredOnce] = []
        while waiting:
            sent: list[Any] = []
            size = 0
            while waiting and len(sent) < _MOST_RECORDS and size < REQUEST_BYTES:
                sent.append(waiting.popleft())
                size += sent[-1].ByteSize()
            stored += await self._send_once(sent, deadline, len(stored))
        return stored

    async def _send_once(self, records: Sequence[Any], deadline: Deadline, first: int) -> list[StoredOnce]:
        try:
            reply = await self._connection.call("ProduceOnce", deadline.left(), topic=self._topic, records=records)
            for index, refusal in result_errors(reply.results).items():
                refusal.add_note(f"It concerns record {first + index}, whose id is {records[index].id!r}.")
                raise refusal
        except VarveError as last:
            if (error := error_of_write(last)).outcome != "UNKNOWN":
                raise
            error.details["advice"] = "Send the record again with the same id and key, which stores it once."
            raise error from last
        return [StoredOnce(result.partition, result.offset, result.duplicate) for result in reply.results]
