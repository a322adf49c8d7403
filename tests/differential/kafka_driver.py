"""The Kafka operations of a sequence. They act on one topic, one group and a few producers, through raw requests."""
import time
import uuid
from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from kafka.record.default_records import DefaultRecordBatchBuilder

from comparison import Op, View
from kafka_reader import visible_records
from references import KAFKA_ROLL_MS
from varve_harness import wait_for
from wire_client import WireClient, error_codes

PARTITIONS = range(3)
COMMITTED = ("committed_offset", "committed_leader_epoch", "metadata")
READS = {"fetch", "list_offset", "leader_epoch", "describe", "fetch_offset", "describe_group"}
UNKNOWN_TOPIC = 3
TRANSIENT = {5, 6, 14, 15, 16, 51}  # No leader or coordinator yet, or the last transaction is still ending.
# Takes the topic, and a function that appends a record and returns its offset. Compacts all that precedes the record.
Compactor = Callable[[str, Callable[[], int]], None]


@dataclass
class Producer:
    transactional_id: str | None = None
    id: int = -1
    epoch: int = -1
    classic: bool = True  # Whether it uses the transaction protocol from before KIP-890.
    began: bool = False  # Whether it has added anything to its transaction.
    sequences: Counter[int] = field(default_factory=Counter)
    sent: list[tuple[int, bytes]] = field(default_factory=list)

    def identity(self, prefix: str = "") -> dict[str, Any]:
        return {prefix + "transactional_id": self.transactional_id, prefix + "producer_id": self.id,
                prefix + "producer_epoch": self.epoch}


def outcome(response: Any, *fields: str) -> View:
    """The error of a response, or else the named fields."""
    error = min(error_codes(response), default=0)
    return {"error": error} | ({} if error else {name: response[name] for name in fields})


class KafkaDriver:
    def __init__(self, address: str, compactor: Compactor) -> None:
        self._client, self._compactor = WireClient(address), compactor
        self._name = uuid.uuid4().hex  # Of the topic and of the group.
        self._origin = int(time.time() * 1000) - 10_000  # Operations and views count milliseconds from here.
        self._producers = {"": Producer()}
        self._batch_ends: dict[int, dict[int, int]] = defaultdict(dict)  # By partition and offset, as produced.
        self._values = self._compactions = 0
        self._compacted = self._only_read = False
        for key_type in (0, 1):
            self._ask("FindCoordinator", 3, key=self._name, key_type=key_type)

    def apply(self, op: Op) -> View:
        self._only_read = op.name in READS
        if op.name != "init" and (op["producer"] or "") not in self._producers:
            return {}
        view = getattr(self, op.name)(**op.arguments)
        if view.get("error") == 0 and op.name in ("produce", "add_partition", "commit", "end"):
            self._producers[op["producer"] or ""].began = op.name != "end"
        return view

    def state(self) -> View:
        view: View = {}
        if self._only_read:
            return view
        for partition in range(self._partition_count()):
            start = view[f"start {partition}"] = self.list_offset(partition, -2).get("offset", 0)
            view |= {f"{key} {partition}": value for key, value in self.fetch(partition, start, True).items()}
        for topic in self._ask("OffsetFetch", 7, group_id=self._name)["topics"]:
            view |= {f"{key} {each['partition_index']}": each[key] for each in topic["partitions"] for key in COMMITTED}
        return view

    def close(self) -> None:
        with self._client:
            self._ask("DeleteTopics", 5, topic_names=[self._name], timeout_ms=30_000)

    def _ask(self, api: str, version: int, /, **fields: Any) -> Any:
        """Retries as a client would. An error that persists is the result."""
        deadline = time.monotonic() + 30
        while error_codes(response := self._client.ask(api, version, **fields)) & TRANSIENT:
            if time.monotonic() > deadline:
                break
            time.sleep(0.02)
        return response

    def _topic(self, partition: int, **fields: Any) -> list[dict[str, Any]]:
        return [{"name": self._name, "partitions": [{"partition_index": partition, **fields}]}]

    def _partition_count(self) -> int:
        response = self._ask("Metadata", 12, topics=[{"name": self._name}], allow_auto_topic_creation=False)
        return len(response["topics"][0]["partitions"])

    def _resized(self, response: Any, count: int) -> View:
        """Kafka's controller answers before its broker has applied the change."""
        expected = [0 if each < count else UNKNOWN_TOPIC for each in PARTITIONS]
        if not error_codes(response):
            wait_for(lambda: self._partition_count() == count
                     and [self.list_offset(each)["error"] for each in PARTITIONS] == expected, f"{count} partitions")
        return outcome(response)

    def create(self, partitions: int = 1, policy: str = "delete") -> View:
        response = self._ask("CreateTopics", 7, topics=[{
            "name": self._name, "num_partitions": partitions, "replication_factor": 1,
            "configs": [{"name": "cleanup.policy", "value": policy}]}])
        if not error_codes(response):
            self._compacted = "compact" in policy
        return self._resized(response, partitions)

    def grow(self, partitions: int = 2) -> View:
        topics = [{"name": self._name, "count": partitions}]
        return self._resized(self._ask("CreatePartitions", 3, topics=topics, timeout_ms=30_000), partitions)

    def delete(self) -> View:
        self._batch_ends.clear()
        return self._resized(self._ask("DeleteTopics", 5, topic_names=[self._name], timeout_ms=30_000), 0)

    def produce(self, partition: int = 0, keys: Sequence[str | None] = "a", tombstone: bool = False, at: int = 0,
                gzip: bool = False, headers: bool = False, producer: str = "", skip: int = 0) -> View:
        """Writes one batch with a record for each key. `skip` leaves out sequence numbers."""
        sender = self._producers[producer]
        if sender.transactional_id and sender.classic and (added := self.add_partition(partition, producer))["error"]:
            return added
        sequence = sender.sequences[partition] + skip if producer else -1
        builder = DefaultRecordBatchBuilder(2, int(gzip), bool(sender.transactional_id), sender.id, sender.epoch,
                                            sequence, 1 << 20)
        for index, key in enumerate(keys):
            self._values += 1
            value = str(self._values).encode().ljust(100 * gzip)  # The builder compresses only what gets smaller.
            builder.append(index, self._origin + at + index % 2, None if key is None else key.encode(),
                           None if tombstone else value, [("h", b"1"), ("h", None), ("", b"")] if headers else [])
        batch = bytes(builder.build())
        view = self._send(sender, partition, batch)
        if not view["error"]:
            sender.sequences[partition] = sequence + len(keys)
            sender.sent.append((partition, batch))
            end = view["base_offset"] + len(keys)
            self._batch_ends[partition] |= dict.fromkeys(range(view["base_offset"], end), end)
        return view

    def resend(self, producer: str = "", back: int = 1) -> View:
        """Repeats an acknowledged batch, as if its response had been lost."""
        sender = self._producers[producer]
        return self._send(sender, *sender.sent[-back]) if back <= len(sender.sent) else {}

    def _send(self, sender: Producer, partition: int, batch: bytes) -> View:
        data = [{"name": self._name, "partition_data": [{"index": partition, "records": batch}]}]
        result = self._ask("Produce", 11 if sender.classic else 12, transactional_id=sender.transactional_id, acks=-1,
                           timeout_ms=30_000, topic_data=data)["responses"][0]["partition_responses"][0]
        blamed = [each["batch_index"] for each in result["record_errors"]]
        return outcome(result, "base_offset", "log_start_offset") | {"record_errors": blamed}

    def fetch(self, partition: int = 0, offset: int = 0, committed: bool = False, max_bytes: int = 1 << 20) -> View:
        """Reads to the end. "stale" has the offsets at which a Fetch returned only records of earlier batches."""
        records, stale = [], []
        while True:
            wanted = [{"partition": partition, "fetch_offset": offset, "partition_max_bytes": max_bytes}]
            result = self._ask("Fetch", 12, isolation_level=int(committed), topics=[
                {"topic": self._name, "partitions": wanted}])["responses"][0]["partitions"][0]
            found, position = visible_records(result, offset)
            if found and self._batch_ends[partition].get(found[-1].offset, position) <= offset:
                stale.append(offset)
            records += [(each.offset, each.key, each.value and each.value.rstrip(), each.timestamp - self._origin,
                         *each.headers) for each in found if each.offset >= offset]
            at_end = position >= result["last_stable_offset" if committed else "high_watermark"]
            if at_end or position == offset:
                return outcome(result, "high_watermark", "last_stable_offset", "log_start_offset") | {
                    "records": records, "at_end": at_end, "stale": stale}
            offset = position

    def list_offset(self, partition: int = 0, at: int = -1, committed: bool = False) -> View:
        """`at` is a time, or -1 for the end, -2 for the start and -3 for the largest timestamp."""
        if at == -3 and self.list_offset(partition, -2).get("offset"):
            return {}  # Kafka would also consider deleted records.
        topics = self._topic(partition, timestamp=at if at < 0 else self._origin + at)
        result = self._ask("ListOffsets", 7, replica_id=-1, isolation_level=int(committed),
                           topics=topics)["topics"][0]["partitions"][0]
        return outcome(result, "offset") | {"timestamp": max(result["timestamp"] - self._origin, -1)}

    def leader_epoch(self) -> View:
        topic = self._ask("Metadata", 12, topics=[{"name": self._name}], allow_auto_topic_creation=False)["topics"][0]
        return {f"leader_epoch {each['partition_index']}": each["leader_epoch"] for each in topic["partitions"]}

    def config_resources(self) -> View:
        def names(kind: int) -> list[str]:
            listed = self._ask("ListConfigResources", 1, resource_types=[kind])["config_resources"]
            return [each["resource_name"] for each in listed]

        return {"topic_listed": self._name in names(2), "brokers": len(names(4)), "loggers": len(names(8))}

    def delete_records(self, partition: int = 0, offset: int = -1) -> View:
        if sum(each.began for each in self._producers.values() if each.transactional_id) > 1:
            return {}  # With two open transactions, Kafka's last stable offset can fall below its log start offset.
        response = self._ask("DeleteRecords", 2, topics=self._topic(partition, offset=offset), timeout_ms=30_000)
        return outcome(response["topics"][0]["partitions"][0], "low_watermark")

    def compact(self) -> View:
        """Compacts partition 0, unless a transaction is open. The time of the appended record makes Kafka start a
        segment, and must be less than an hour ahead."""
        start, stable, end = (self.list_offset(0, *query).get("offset") for query in ([-2], [-1, True], [-1]))
        if not self._compacted or start == end or stable != end or self._compactions >= 8:
            return {}
        self._compactions += 1
        at = self._compactions * (KAFKA_ROLL_MS + 100_000)
        self._compactor(self._name, lambda: self.produce(keys="z", at=at)["base_offset"])
        return {"compacted_below": end}

    def init(self, producer: str = "p", transactional: bool = False, classic: bool = False, resume: bool = False,
             timeout_ms: int = 600_000) -> View:
        """Starts an instance of a producer. The instance that it replaces stays available as "old NAME"."""
        old = self._producers.get(producer)
        new = Producer(f"{self._name}-{producer}" if transactional else None, classic=classic)
        if old and resume:
            new.id, new.epoch = old.id, old.epoch
        response = self._ask("InitProducerId", 4 if classic else 5, transaction_timeout_ms=timeout_ms, **new.identity())
        if response["error_code"]:
            return outcome(response)
        new.id, new.epoch = response["producer_id"], response["producer_epoch"]
        self._producers[producer] = new
        if old:
            self._producers[f"old {producer}"] = old
        return {"error": 0, "supersedes": bool(old and old.id == new.id and old.epoch < new.epoch)}

    def add_partition(self, partition: int = 0, producer: str = "") -> View:
        sender = self._producers[producer]
        if not (sender.transactional_id and sender.classic):
            return {}
        return outcome(self._ask("AddPartitionsToTxn", 3, **sender.identity("v3_and_below_"),
                                 v3_and_below_topics=[{"name": self._name, "partitions": [partition]}]))

    def end(self, producer: str = "", abort: bool = False, even_empty: bool = False) -> View:
        sender = self._producers[producer]
        if not sender.transactional_id or not (sender.began or even_empty):
            return {}
        response = self._ask("EndTxn", 3 if sender.classic else 5, committed=not abort, **sender.identity())
        if not response["error_code"]:
            sender.sent.clear()
            if not sender.classic:
                sender.id, sender.epoch = response["producer_id"], response["producer_epoch"]
                sender.sequences.clear()
        wait_for(lambda: "Prepare" not in self.describe(producer).get("transaction_state", ""), "the markers")
        return outcome(response)

    def describe(self, producer: str = "") -> View:
        if not (name := self._producers[producer].transactional_id):
            return {}
        result = self._ask("DescribeTransactions", 0, transactional_ids=[name])["transaction_states"][0]
        topics = {each["topic"]: sorted(each["partitions"]) for each in result["topics"]}
        return outcome(result, "transaction_state", "transaction_timeout_ms") | {
            "partitions": topics.pop(self._name, []), "other_topics": sorted(topics)}

    def commit(self, partition: int = 0, offset: int = 1, metadata_bytes: int | None = 0, epoch: int = -1,
               generation: int = -1, producer: str = "") -> View:
        """Commits an offset of the group, in the producer's transaction if it has one."""
        if (metadata_bytes or 0) > 4096 and self.describe_group()["error"]:
            return {}  # Kafka refuses this, but keeps a group in memory that only some of its APIs show.
        sender = self._producers[producer]
        topics = self._topic(partition, committed_offset=offset, committed_leader_epoch=epoch,
                             committed_metadata=None if metadata_bytes is None else "m" * metadata_bytes)
        if not sender.transactional_id:
            return outcome(self._ask("OffsetCommit", 8, group_id=self._name, topics=topics,
                                     generation_id_or_member_epoch=generation))
        fields = {"group_id": self._name, **sender.identity()}
        if sender.classic and (added := outcome(self._ask("AddOffsetsToTxn", 3, **fields)))["error"]:
            return added
        return outcome(self._ask("TxnOffsetCommit", 3 if sender.classic else 5, topics=topics, **fields))

    def fetch_offset(self, partition: int = 0, stable: bool = False) -> View:
        response = self._ask("OffsetFetch", 7, group_id=self._name, require_stable=stable,
                             topics=[{"name": self._name, "partition_indexes": [partition]}])
        return outcome(response if response["error_code"] else response["topics"][0]["partitions"][0], *COMMITTED)

    def delete_offset(self, partition: int = 0) -> View:
        return outcome(self._ask("OffsetDelete", 0, group_id=self._name, topics=self._topic(partition)))

    def describe_group(self) -> View:
        return outcome(self._ask("DescribeGroups", 6, groups=[self._name])["groups"][0], "group_state", "protocol_type")

    def delete_group(self) -> View:
        return outcome(self._ask("DeleteGroups", 2, groups_names=[self._name]))
