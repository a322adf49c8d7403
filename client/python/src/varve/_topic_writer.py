"""Writes the batches of one topic, with one call in flight.

The client chooses the partitions, because `partition_by_key` costs the brokers more than the hash costs here. It has
one sequence counter for the topic, and never uses a sequence again, whatever became of its record.
"""

import collections
import heapq
import random
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from ._arguments import INT32_MAX
from ._connection import Attempts, Connection
from ._error_table import BLAMES_RECORD
from ._failures import Failures
from ._futures import Outcome
from ._murmur2 import key_hashes
from ._unknown_outcome import error_of_write
from ._waiting import Deadline
from ._wire import Serialized, pb, status_error
from .errors import UnavailableError, VarveError

# A record's key, value and timestamp, a serialized PlainRecord with its headers, its size, its partition if the program
# has chosen one, and the `id` of its sender. Python's collector stops visiting a tuple that has only such values.
Entry = tuple[bytes | None, bytes | None, int, bytes, int, int | None, int]
_SIZE: Final = 4
_SENDER: Final = 6

# Each partition's part of a batch has a fixed cost at the brokers, so a topic with many partitions gets larger batches.
_BATCH_RECORDS, _RECORDS_PER_PARTITION = 10_000, 50
_METADATA_SECONDS = 10
_RECORD_OVERHEAD = 16  # A record can be so much larger in a stored batch than in a request.
_BATCH_OVERHEAD = 61
_RUN_BYTES = 32 << 10  # So many bytes of consecutive records without a key share a partition.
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
    """Consecutive records of a topic, for any of its partitions."""

    def __init__(self, outcome: Outcome, transaction: Identity | None, deadline: Deadline) -> None:
        self.outcome = outcome
        self.transaction = transaction
        self.deadline = deadline
        self.entries: list[Entry] = []
        self.senders: dict[int, object] = {}  # the threads and tasks that sent the records, by their `id`
        self.size = 0  # in a request
        self.memory = 0
        self.started = False
        self.late = False  # The main thread had ended when this batch began.
        self.daemon = False  # The process does not stay alive for this batch.
        self.errors: dict[int, VarveError] = {}

    def sender_of(self, index: int) -> object:
        return self.senders[self.entries[index][_SENDER]]


class TopicWriter:
    """Only one thread at a time may use it. A part is a list of the indexes of some records of one partition."""

    def __init__(self, connection: Connection, topic: str) -> None:
        self.batch_records = _BATCH_RECORDS  # the most for a batch; any thread may read it
        self._connection = connection
        self._topic = topic
        self._identity: Identity | None = None
        self._metadata_valid = Deadline(0)
        self._partition_count = 0
        self._max_batch_bytes = 0
        self._loads: list[tuple[int, float, int]] = []  # a heap of bytes without a key, a tiebreaker and a partition

    async def write(self, batch: Batch) -> None:
        """Gives every record of the batch a result or an error, unless the batch is abandoned meanwhile."""
        await self._write(batch, range(len(batch.entries)))
        # The topic may have been recreated with fewer partitions, or a partition may have forgotten the producer.
        curable = {"UNKNOWN_PARTITION", *(() if batch.transaction else _NEEDS_NEW_ID)}
        refused = sorted(index for index, error in batch.errors.items()
                         if error.reason in curable and error.outcome == "NOT_APPLIED")
        if refused:
            for index in refused:
                del batch.errors[index]
            await self._write(batch, refused)

    async def _write(self, batch: Batch, indexes: Sequence[int]) -> None:
        try:
            identity = await self._prepare(batch)
        except VarveError as error:
            error.outcome = "NOT_APPLIED"
            batch.errors.update(dict.fromkeys(indexes, error))
            return
        waiting = {partition: self._cut_to_size(batch, part)
                   for partition, part in self._divide(batch, indexes).items()}
        while waiting and not batch.outcome.done:
            parts = {partition: queue.pop(0) for partition, queue in waiting.items()}
            for partition, refusal in (await self._send(batch, parts, identity)).items():
                waiting[partition][:0] = self._after_refusal(batch, parts[partition], refusal)
                if refusal.reason in _NEEDS_NEW_ID and refusal.outcome == "NOT_APPLIED":  # Later parts must not pass.
                    batch.errors.update({index: refusal for part in waiting.pop(partition) for index in part})
            waiting = {partition: queue for partition, queue in waiting.items() if queue}

    async def _prepare(self, batch: Batch) -> Identity:
        if not batch.deadline.left():
            raise _too_late()
        if not self._metadata_valid.left():
            topic = (await self._connection.call("GetTopic", batch.deadline.left(), name=self._topic)).topic
            self._partition_count = topic.partition_count
            self.batch_records = max(_BATCH_RECORDS, _RECORDS_PER_PARTITION * topic.partition_count)
            self._max_batch_bytes = topic.config.max_batch_bytes or 1 << 20
            self._metadata_valid = Deadline(_METADATA_SECONDS)
        if batch.transaction:
            return batch.transaction
        if not self._identity or self._identity.sequences[self._topic] > INT32_MAX // 2:  # Sequences do not wrap.
            reply = await self._connection.call("InitProducer", batch.deadline.left())
            self._identity = Identity(reply.producer_id, reply.producer_epoch)
        return self._identity

    def _divide(self, batch: Batch, indexes: Sequence[int]) -> dict[int, list[int]]:
        count, run_bytes = self._partition_count, 0
        if len(self._loads) != count:
            self._loads = sorted((0, random.random(), partition) for partition in range(count))
        parts = collections.defaultdict(list)
        entries = [batch.entries[index] for index in indexes]
        hashes = iter(key_hashes([key for key, _, _, _, _, partition, _ in entries
                                  if partition is None and key is not None]))
        for index, (key, _, _, _, size, partition, _) in zip(indexes, entries, strict=True):
            if partition is None and key is not None:
                partition = next(hashes) % count
            elif partition is None:
                partition = self._loads[0][2]
                run_bytes += size + _RECORD_OVERHEAD
                if run_bytes >= _RUN_BYTES:
                    self._end_run(run_bytes)
                    run_bytes = 0
            parts[partition].append(index)
        self._end_run(run_bytes)
        return parts

    def _end_run(self, size: int) -> None:
        """Gives the next records without a key to the partition that has got the fewest bytes of them."""
        load, tiebreaker, partition = self._loads[0]
        heapq.heapreplace(self._loads, (load + size, tiebreaker, partition))

    def _cut_to_size(self, batch: Batch, part: list[int]) -> list[list[int]]:
        entries = batch.entries
        size = sum([entries[index][_SIZE] for index in part]) + _RECORD_OVERHEAD * len(part) + _BATCH_OVERHEAD
        if len(part) == 1 or size <= self._max_batch_bytes:
            return [part]
        return [each for half in _halves(part) for each in self._cut_to_size(batch, half)]

    def _after_refusal(self, batch: Batch, part: list[int], error: VarveError) -> list[list[int]]:
        """Returns the parts to send instead. Only records that are certainly not in the log may get new sequences."""
        if error.reason in _NEEDS_NEW_ID:
            self._identity = None
        if error.reason in _NEEDS_METADATA:
            self._metadata_valid = Deadline(0)
        if len(part) > 1 and error.reason in BLAMES_RECORD and error.outcome == "NOT_APPLIED":
            return _halves(part)
        batch.errors.update(dict.fromkeys(part, error_of_write(error)))
        return []

    def _request(self, batch: Batch, parts: dict[int, list[int]], identity: Identity, sequence: int) -> Serialized:
        request = pb.ProduceRequest(topic=self._topic, transactional_id=identity.transactional_id,
                                    required_features=["partition_by_key"])  # It includes sequence_may_skip.
        header = pb.PlainRecords(producer_id=identity.producer_id, producer_epoch=identity.producer_epoch,
                                 first_sequence=sequence, sequence_may_skip=True)
        for partition, part in parts.items():
            add = request.items.add(partition=partition, records=header).records.records.add
            for key, value, timestamp_ms, headers, _, _, _ in map(batch.entries.__getitem__, part):
                record = add()  # Keyword arguments would take longer than these assignments.
                record.timestamp_ms = timestamp_ms
                if key is not None:
                    record.key = key
                if value is not None:
                    record.value = value
                if headers:
                    record.MergeFromString(headers)
        return Serialized(request)

    async def _send(self, batch: Batch, parts: dict[int, list[int]], identity: Identity) -> dict[int, VarveError]:
        """Repeats each part under the same sequences until it is stored, and returns the errors of the others."""
        if not batch.deadline.left():
            return dict.fromkeys(parts, _too_late())
        sequence = identity.sequences[self._topic]
        identity.sequences[self._topic] += max(map(len, parts.values()))
        attempts = Attempts(self._connection, batch.deadline)
        errors: dict[int, VarveError] = {}
        while True:
            try:
                reply = await attempts.call("Produce", self._request(batch, parts, identity, sequence))
                for (partition, part), result in zip(parts.items(), reply.results, strict=True):
                    if result.HasField("error"):
                        errors[partition] = status_error(result.error)
                    else:
                        errors.pop(partition, None)
                        batch.outcome.stored.append((part, partition, result.base_offset))
            except VarveError as error:
                errors.update(dict.fromkeys(parts, error))
            failed = [partition for partition in parts if partition in errors]
            if not await attempts.should_repeat([errors[partition] for partition in failed]) or batch.outcome.done:
                return errors
            parts = {partition: parts[partition] for partition in failed if errors[partition].retryable}


def _halves(part: list[int]) -> list[list[int]]:
    return [part[:len(part) // 2], part[len(part) // 2:]]


def _too_late() -> VarveError:
    return UnavailableError("DEADLINE_EXCEEDED", "the record was not sent within delivery_timeout", retryable=True)
