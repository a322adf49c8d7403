"""A small gRPC client that finds the right broker of a cluster."""
import contextlib
import time
from collections.abc import Callable, Sequence
from typing import Any

from . import rpc
from .broker import Broker
from .errors import Refused
from .waiting import wait_for

Producer = tuple[int, int]  # The ID and the epoch.
WITH_RESULTS = ("Produce", "Fetch", "ListOffsets", "DeleteRecords", "CommitOffsets")


class Api:
    """The `options` of each method go to `call`: `_for`, `_timeout` or request fields, such as `isolation`."""

    def __init__(self, running: Callable[[], list[Broker]]) -> None:
        self._running = running
        self._last: Broker | None = None

    def call(self, method: str, /, _for: float = 60, _timeout: float = 10, **fields: Any) -> Any:
        """Repeats a request at one broker after another for `_for` seconds, until one accepts it or refuses it for
        good. An error in the first result of a reply counts as a refusal."""
        deadline = time.monotonic() + _for
        while True:
            brokers = self._running()
            assert brokers, "no broker is running"
            broker = self._last if self._last and self._last in brokers else brokers[0]
            try:
                reply = broker.call(method, _timeout, **fields)
                if method in WITH_RESULTS and reply.results and reply.results[0].error.code:
                    raise rpc.refusal(reply.results[0].error)
                return reply
            except Refused as error:
                if not error.retryable or time.monotonic() > deadline:
                    raise
                named = [each for each in brokers
                         if each.grpc == error.metadata.get("leader_address") and each is not broker]
                self._last = named[0] if named else brokers[(brokers.index(broker) + 1) % len(brokers)]
                time.sleep(0.01 if named else 0.1)

    def produce(self, topic: str, values: Sequence[str | bytes | None], partition: int = 0, key: bytes | None = None,
                producer: Producer | None = None, sequence: int = 0, **options: Any) -> Any:
        """Writes one batch. Without a producer, a retry can write it twice."""
        records: dict[str, Any] = {"records": [
            {"key": key, "value": value.encode() if isinstance(value, str) else value} for value in values]}
        if producer:
            records.update(producer_id=producer[0], producer_epoch=producer[1], first_sequence=sequence)
        items = [{"partition": partition, "records": records}]
        return self.call("Produce", topic=topic, items=items, **options).results[0]

    def init_producer(self, transactional_id: str = "", **options: Any) -> Producer:
        reply = self.call("InitProducer", transactional_id=transactional_id, **options)
        return reply.producer_id, reply.producer_epoch

    def end_transaction(self, transactional_id: str, producer: Producer, commit: bool, **options: Any) -> Producer:
        reply = self.call("EndTransaction", transactional_id=transactional_id, producer_id=producer[0],
                          producer_epoch=producer[1], commit=commit, **options)
        return reply.producer_id, reply.producer_epoch

    def fetch(self, topic: str, offset: int, partition: int = 0, **options: Any) -> Any:
        partitions = [{"topic": topic, "partition": partition, "offset": offset}]
        return self.call("Fetch", partitions=partitions, plain_records=True, **options).results[0]

    def offset(self, topic: str, position: str, partition: int = 0, **options: Any) -> int:
        """The position is "start" or "end"."""
        items = [{"topic": topic, "partition": partition, "position": {position: True}}]
        return int(self.call("ListOffsets", items=items, **options).results[0].offset)

    def read(self, topic: str, partition: int = 0, **options: Any) -> list[tuple[int, str]]:
        """The offset and the value of every record in a partition."""
        offset, end = (self.offset(topic, position, partition, **options) for position in ("start", "end"))
        records: list[tuple[int, str]] = []

        def read_more() -> bool:
            nonlocal offset
            result = self.fetch(topic, offset, partition, **options)
            records.extend((record.offset, record.value.decode()) for record in result.records)
            offset = result.next_offset
            return offset >= end

        wait_for(read_more, f"offset {end} of {topic}/{partition}", pause=0.005)
        return records

    def leader(self, topic: str, partition: int = 0, among: Sequence[Broker] = ()) -> Broker:
        """Waits until a broker serves the partition, and returns it."""
        def serves(broker: Broker) -> bool:
            try:
                described = broker.call("DescribePartitions", 5, topic=topic).partitions
            except Refused:
                return False
            return any(each.partition == partition and each.serving for each in described)

        return wait_for(lambda: next(filter(serves, among or self._running()), None),
                        f"a leader of {topic}/{partition}", pause=0.1)

    def move_leader(self, topic: str, node: int, partition: int = 0) -> None:
        def moved() -> bool:
            leader = self.leader(topic, partition)
            if leader.node != node:
                with contextlib.suppress(Refused):
                    leader.call("TransferLeader", topic=topic, partition=partition, to_node=node)
            return leader.node == node

        wait_for(moved, f"broker {node} to lead {topic}/{partition}", pause=0.1)
