"""Writes the batches of one topic, with one call in flight, by the broker's rules for `partition_by_key`."""

import collections
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from ._arguments import INT32_MAX
from ._connection import Attempts, Connection
from ._futures import Failures, Outcome
from ._waiting import Deadline
from ._wire import pb, result_errors
from .errors import UnavailableError, VarveError

RECORD_OVERHEAD = 32  # The most that a record takes in a stored batch besides its key, value and headers.
_BATCH_OVERHEAD = 61
# The broker refuses a partition's whole batch for these, although most of its records may be fine.
_CAUSED_BY_SOME = {"BATCH_TOO_LARGE", "REQUEST_TOO_LARGE", "INVALID_VALUE", "INVALID_TIMESTAMP", "INVALID_BATCH"}
_NEEDS_NEW_ID = {"PRODUCER_STATE_LOST", "PRODUCER_FENCED", "OUT_OF_ORDER_SEQUENCE"}
_NEEDS_METADATA = {"UNKNOWN_TOPIC", "UNKNOWN_PARTITION", "BATCH_TOO_LARGE"}


@dataclass
class Identity:
    """A producer id and epoch, with the next sequence of each topic. Each transaction has its own."""

    producer_id: int
    producer_epoch: int
    transactional_id: str = ""
    sequences: collections.Counter[str] = field(default_factory=collections.Counter)
    failures: Failures = field(default_factory=Failures)  # of a transaction, whether or not the program saw them

    def fields(self) -> dict[str, Any]:
        return {"transactional_id": self.transactional_id, "producer_id": self.producer_id,
                "producer_epoch": self.producer_epoch}


class Batch:
    """Consecutive records of a topic. Either the broker chooses all their partitions (`by_key`), or none."""

    def __init__(self, outcome: Outcome, by_key: bool, transaction: Identity | None, deadline: Deadline) -> None:
        self.outcome = outcome
        self.by_key = by_key
        self.transaction = transaction
        self.deadline = deadline
        self.request = pb.ProduceRequest()  # Usually the batch is sent whole, and then its records are not copied.
        self.records = self.request.items.add().records.records
        self.partitions: dict[int, int] = {}
        self.size = 0
        self.started = False
        self.results: Any = {}
        self.errors: dict[int, VarveError] = {}


def _keyed_errors(results: Any) -> dict[int, VarveError]:
    """The protocol spells out each error once. Its repetitions have no details, and refer to it "as record N"."""
    errors = result_errors(results)
    for index in errors:
        status = results[index].error
        first = status.message.rpartition(" ")[2]
        if not status.details and first.isdecimal():
            errors[index] = errors.get(int(first), errors[index])
    return errors


class TopicWriter:
    """Only one thread at a time may use it."""

    def __init__(self, connection: Connection, topic: str) -> None:
        self._connection = connection
        self._topic = topic
        self._identity: Identity | None = None
        self._partition_count = 0
        self._max_batch_bytes = 0

    async def write(self, batch: Batch) -> None:
        """Gives every record of the batch a result or an error, unless the batch is abandoned meanwhile."""
        await self._write(batch, range(len(batch.records)), batch.size)

    async def _write(self, batch: Batch, indexes: Sequence[int], size: int) -> None:
        if not indexes or batch.outcome.done:
            return
        try:
            identity = await self._prepare(batch)
        except VarveError as error:
            error.outcome = "NOT_APPLIED"
            batch.errors.update(dict.fromkeys(indexes, error))
            return
        if len(indexes) > 1 and size + _BATCH_OVERHEAD > self._max_batch_bytes:
            return await self._write_halves(batch, indexes)
        errors = await self._send(batch, indexes, identity)
        reasons = {error.reason for error in errors.values()}
        if reasons & _NEEDS_NEW_ID:
            self._identity = None
        if reasons & _NEEDS_METADATA:
            self._partition_count = 0
        # Only records that are certainly not in the log may get new sequences.
        again = {index for index, error in errors.items()
                 if len(errors) > 1 and error.reason in _CAUSED_BY_SOME and error.outcome == "NOT_APPLIED"}
        batch.errors.update({index: error for index, error in errors.items() if index not in again})
        await self._write_halves(batch, sorted(again))

    async def _write_halves(self, batch: Batch, indexes: Sequence[int]) -> None:
        middle = len(indexes) // 2
        for half in indexes[:middle], indexes[middle:]:
            await self._write(batch, half, sum(batch.records[index].ByteSize() + RECORD_OVERHEAD for index in half))

    async def _prepare(self, batch: Batch) -> Identity:
        if not batch.deadline.left():
            raise UnavailableError("DEADLINE_EXCEEDED", "the record was not sent within delivery_timeout",
                                   retryable=True)
        if not self._partition_count:
            topic = (await self._connection.call("GetTopic", batch.deadline.left(), name=self._topic)).topic
            self._partition_count = topic.partition_count
            self._max_batch_bytes = topic.config.max_batch_bytes or 1 << 20
        if batch.transaction:
            return batch.transaction
        if not self._identity or self._identity.sequences[self._topic] + len(batch.records) > INT32_MAX:
            reply = await self._connection.call("InitProducer", batch.deadline.left())
            self._identity = Identity(reply.producer_id, reply.producer_epoch)
        return self._identity

    def _request(self, batch: Batch, groups: dict[int | None, Sequence[int]], identity: Identity) -> Any:
        """Builds a request with one item for each group. Its sequences are never used again, whatever its outcome."""
        if len(groups.get(None, ())) == len(batch.records):
            request = batch.request
        else:
            request = pb.ProduceRequest()
            for partition, indexes in groups.items():
                request.items.add(partition=partition).records.records.extend(batch.records[each] for each in indexes)
        request.MergeFrom(pb.ProduceRequest(
            topic=self._topic, transactional_id=identity.transactional_id, partition_by_key=batch.by_key,
            partition_count=self._partition_count if batch.by_key else 0, required_features=["partition_by_key"]))
        for item in request.items:
            item.records.MergeFrom(pb.PlainRecords(
                producer_id=identity.producer_id, producer_epoch=identity.producer_epoch,
                first_sequence=identity.sequences[self._topic], sequence_may_skip=True))
        identity.sequences[self._topic] += sum(map(len, groups.values()))
        return request

    async def _send(self, batch: Batch, indexes: Sequence[int], identity: Identity) -> dict[int, VarveError]:
        """Repeats one request unchanged, and returns the errors of the records that no attempt has stored."""
        groups = _group_by_partition(batch, indexes)
        request = self._request(batch, groups, identity)
        attempts = Attempts(self._connection, batch.deadline)
        while True:
            try:
                reply = await attempts.call("Produce", request)
                if len(reply.results) != len(indexes if batch.by_key else groups):
                    raise VarveError("INTERNAL", "the broker's reply lacks results", outcome="UNKNOWN")
                self._partition_count = reply.partition_count or self._partition_count
                errors = _read_keyed(batch, indexes, reply) if batch.by_key else _read_items(batch, groups, reply)
            except VarveError as error:
                errors = dict.fromkeys(indexes, error)
            errors = {index: error for index, error in errors.items() if index not in batch.results}
            if not await attempts.should_repeat(list(errors.values())) or batch.outcome.done:
                return errors


def _group_by_partition(batch: Batch, indexes: Sequence[int]) -> dict[int | None, Sequence[int]]:
    if batch.by_key:
        return {None: indexes}
    groups: dict[int | None, list[int]] = {}
    for index in indexes:
        groups.setdefault(batch.partitions[index], []).append(index)
    return dict(groups)


def _read_keyed(batch: Batch, indexes: Sequence[int], reply: Any) -> dict[int, VarveError]:
    """Stores the results of a reply that has one for each record, and returns its errors."""
    errors = _keyed_errors(reply.results)
    if not errors and len(indexes) == len(batch.records):
        batch.results = reply.results
    else:
        batch.results.update({index: reply.results[at] for at, index in enumerate(indexes) if at not in errors})
    return {indexes[at]: error for at, error in errors.items()}


def _read_items(batch: Batch, groups: dict[int | None, Sequence[int]], reply: Any) -> dict[int, VarveError]:
    """Stores the results of a reply that has one for each partition, and returns its errors."""
    refused = result_errors(reply.results)
    errors: dict[int, VarveError] = {}
    for at, (partition, indexes) in enumerate(groups.items()):
        if at in refused:
            errors.update(dict.fromkeys(indexes, refused[at]))
            continue
        for offset, index in enumerate(indexes, reply.results[at].base_offset):
            batch.results[index] = pb.ProduceResult(partition=partition, base_offset=offset)
    return errors
