"""The operations of a share group. Its members "a" to "c" each have a connection, and read KafkaDriver's topic."""
import itertools
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

from comparison import Op, View
from kafka_driver import Compactor, KafkaDriver, outcome
from kafka_reader import batches, visible_records
from varve_harness import wait_for
from wire_client import WireClient, error_codes

GROUP = 32  # The resource type.
SET, DELETE = range(2)
DYNAMIC = 8  # The source of a setting that a group has.
ACK_TYPES = {"g": 0, "a": 1, "r": 2, "j": 3, "n": 4, "?": 5}  # gap, accept, release, reject, renew, unknown
FINAL_EPOCH = -1
Position = tuple[int, int]  # A partition and an offset.
Range = tuple[int, int, str]  # The first offset, the last offset, and letters of ACK_TYPES.


@dataclass
class Member:
    id: str
    client: WireClient
    epoch: int = 0
    subscribed: bool = False  # Whether its subscription has the topic.
    assigned: list[int] = field(default_factory=list)
    session_epoch: int = 0
    held: set[Position] = field(default_factory=set)


def ranges(positions: Iterable[Position], types: str) -> dict[int, list[Range]]:
    """Joins neighbours into ranges, by partition. The letters of `types` repeat."""
    found: dict[int, list[Range]] = {}
    for (partition, offset), letter in zip(sorted(positions), itertools.cycle(types)):
        known = found.setdefault(partition, [])
        first, _, letters = known.pop() if known and known[-1][1] == offset - 1 else (offset, offset, "")
        known.append((first, offset, letters + letter if len(types) > 1 else letter))
    return found


def partitions_of(response: Any) -> list[dict[str, Any]]:
    return [each for topic in response["responses"] for each in topic["partitions"]]


def errors_of(response: Any) -> View:
    """Tells an error of the whole request from those of its partitions."""
    return {"error": response["error_code"]} | {
        f"partition_{key} {each['partition_index']}": each[key] for each in partitions_of(response)
        for key in ("error_code", "acknowledge_error_code") if each.get(key)}


class ShareDriver(KafkaDriver):
    def __init__(self, address: str, compactor: Compactor) -> None:
        super().__init__(address, compactor)
        self._address = address
        self._members: dict[str, Member] = {}
        self._topic_id = bytes(range(16))
        self._most_aborted = 0  # An upper bound of the topic's aborted records.
        self._letter_topic, self._letter_partitions = "dlq." + self._name, 0

    def apply(self, op: Op) -> View:
        view = super().apply(op)
        if op.name == "end":
            self._most_aborted = self._values
        if op.name in ("create", "grow", "delete"):
            found = self._ask("Metadata", 12, topics=[{"name": self._name}], allow_auto_topic_creation=False)
            if not error_codes(found):
                self._topic_id = found["topics"][0]["topic_id"]
            self._await_assignment()
        return view

    def state(self) -> View:
        """The assignors may differ, but each gives every partition a member and every subscriber a partition."""
        self._heartbeats()
        group = self._ask("ShareGroupDescribe", 1, group_ids=[self._name])["groups"][0]
        view: View = {"describe_error": group["error_code"], "group_state": group["group_state"]}
        for each in group["members"]:
            assigned = [topic for topic in each["assignment"]["topic_partitions"] if topic["partitions"]]
            view[f"member {each['member_id'][0]}"] = (
                each["client_id"], each["rack_id"], self._plain(each["subscribed_topic_names"]),
                self._plain(topic["topic_name"] for topic in assigned))
        return view | {"assigned": self._assigned()} | self._dead_letters()

    def close(self) -> None:
        for name in list(self._members):
            self._heartbeat(member := self._members.pop(name), FINAL_EPOCH)
            member.client.socket.close()
        self._ask("DeleteTopics", 5, topic_names=[self._letter_topic], timeout_ms=30_000)
        super().close()

    def _plain(self, topics: Iterable[str]) -> list[str]:
        return sorted(name.replace(self._name, "topic") for name in topics)

    def _member(self, name: str) -> Member:
        if name not in self._members:
            self._members[name] = Member(name + self._name[:21], WireClient(self._address, client_id=name))
        return self._members[name]

    def _heartbeat(self, member: Member, epoch: int, **fields: Any) -> Any:
        fields = {"group_id": self._name, "member_id": member.id, "member_epoch": epoch} | fields
        response = member.client.ask("ShareGroupHeartbeat", 1, **fields)
        if not response["error_code"]:
            member.epoch = max(response["member_epoch"], 0)
            if response["assignment"] or not member.epoch:
                topics = (response["assignment"] or {}).get("topic_partitions", [])
                member.assigned = [each for topic in topics for each in topic["partitions"]
                                   if topic["topic_id"] == self._topic_id]
        return response

    def _heartbeats(self) -> None:
        for member in self._members.values():
            if member.epoch:
                self._heartbeat(member, member.epoch)

    def _assigned(self) -> list[int]:
        return sorted({each for member in self._members.values() for each in member.assigned})

    def _await_assignment(self) -> None:
        """Kafka assigns a partition, and serves it, only after it has stored the partition's first state."""
        def complete() -> bool:
            self._heartbeats()
            return len(self._assigned()) == self._partition_count()

        if any(member.epoch and member.subscribed for member in self._members.values()):
            wait_for(complete, "every partition to have a member", 30, 0.02)

    def join(self, member: str = "a", topics: Sequence[str] = ("",), rack: str | None = None) -> View:
        """Joins, or changes the subscription. `topics` are suffixes of the topic's name."""
        sender = self._member(member)
        self._ask("ShareGroupDescribe", 1, group_ids=[self._name])  # Waits for the coordinator.
        self.configure("share.assignment.interval.ms", 0)
        response = self._heartbeat(sender, sender.epoch, rack_id=rack,
                                   subscribed_topic_names=[self._name + each for each in topics])
        if response["error_code"]:
            return outcome(response)
        sender.subscribed = "" in topics
        self._await_assignment()
        return outcome(response, "heartbeat_interval_ms") | {
            "own_id": response["member_id"] == sender.id, "has_assignment": response["assignment"] is not None}

    def heartbeat(self, member: str = "a", epoch: int | None = None, **fields: Any) -> View:
        """`fields` replace those of the request."""
        sender = self._member(member)
        response = self._heartbeat(sender, sender.epoch if epoch is None else epoch, **fields)
        return outcome(response) | {"left": response["member_epoch"] == FINAL_EPOCH}

    def leave(self, member: str = "a") -> View:
        """Does what a client does when it is closed."""
        self.end_session(member)
        view = self.heartbeat(member, FINAL_EPOCH)
        self.disconnect(member)
        self._await_assignment()
        return view

    def disconnect(self, member: str = "a") -> View:
        sender = self._member(member)
        sender.client.socket.close()
        sender.client = WireClient(self._address, client_id=member)
        return self._after_session(sender)

    def end_session(self, member: str = "a", types: str = "", fetch: bool = False) -> View:
        """The last request acknowledges all held records if it has `types`."""
        sender = self._member(member)
        if not sender.session_epoch:
            return {}
        acks = ranges(sender.held, types)
        return errors_of(self._request(sender, acks, fetch, share_session_epoch=FINAL_EPOCH)) | self._after_session(
            sender)

    def _after_session(self, sender: Member) -> View:
        if sender.session_epoch:
            self.idle(150)  # The broker releases the records in the background, and no request shows when it has.
        sender.session_epoch, sender.held = 0, set()
        return {}

    def idle(self, ms: int = 0) -> View:
        time.sleep(ms / 1000)
        return {}

    def _request(self, sender: Member, acks: dict[int, list[Range]], fetch: bool, version: int = 2,
                 topic_id: bytes = b"", **fields: Any) -> Any:
        """A ShareFetch, which by default acquires nothing, or a ShareAcknowledge."""
        partitions = [{"partition_index": partition, "acknowledgement_batches": [
            {"first_offset": first, "last_offset": last, "acknowledge_types": [ACK_TYPES[each] for each in types]}
            for first, last, types in wanted]} for partition, wanted in acks.items()]
        fields = {"group_id": self._name, "member_id": sender.id, "share_session_epoch": sender.session_epoch,
                  "topics": [{"topic_id": topic_id or self._topic_id, "partitions": partitions}] * bool(partitions),
                  "is_renew_ack": any("n" in types for wanted in acks.values() for _, _, types in wanted),
                  **({"max_bytes": 0} if fetch else {}), **fields}
        response = sender.client.ask("ShareFetch" if fetch else "ShareAcknowledge", version, **fields)
        if not response["error_code"]:
            sender.session_epoch = fields["share_session_epoch"] + 1
        return response

    def _fetch(self, sender: Member, partitions: Iterable[int], records: int, exact: bool) -> tuple[View, list[Any]]:
        """Returns the errors and the acquired records. It acknowledges offsets without a record, as clients do."""
        # Kafka's response is empty once after a trim, and whenever all the records that it acquired are aborted.
        for _ in range(3 + self._most_aborted // records):
            response = self._request(
                sender, {each: [] for each in partitions}, True, max_records=records, batch_size=records,
                share_acquire_mode=int(exact), min_bytes=1, max_bytes=1 << 20,
                max_wait_ms=10 if sender.session_epoch else 300)
            view, found, gaps = errors_of(response), [], []
            for each in partitions_of(response):
                values = {record.offset: record.value for _, batch in batches(each["records"] or b"")
                          if not batch.is_control_batch for record in batch}
                for acquired in each["acquired_records"]:
                    for offset in range(acquired["first_offset"], acquired["last_offset"] + 1):
                        if offset in values:
                            found.append((each["partition_index"], offset, acquired["delivery_count"], values[offset]))
                        else:
                            gaps.append((each["partition_index"], offset))
            if gaps:
                view |= errors_of(self._request(sender, ranges(gaps, "g"), False))
            if found or any(view.values()):
                break
        sender.held |= {each[:2] for each in found}
        return view | {"lock_ms": response["acquisition_lock_timeout_ms"]} if found else view, found

    def acquire(self, member: str = "a", records: int = 500, whole_batches: bool = False) -> View:
        """Joins if necessary. Fetches until it has `records` records or gets no more, or with `whole_batches` once."""
        sender = self._member(member)
        if not (sender.epoch and sender.subscribed) and (refused := self.join(member))["error"]:
            return refused
        view: View = {}
        acquired: list[Any] = []
        while len(acquired) < records:
            more, found = self._fetch(sender, range(self._partition_count()), records - len(acquired),
                                      not whole_batches)
            view, acquired = view | more, acquired + found
            if whole_batches or not found:
                break
        return view | {"acquired": sorted(acquired)}

    def ack(self, member: str = "a", types: str = "a", skip: int = 0, count: int = 500, fetch: bool = False) -> View:
        """Acknowledges some of the held records. The letters of `types` repeat."""
        sender = self._member(member)
        if not (chosen := sorted(sender.held)[skip:skip + count]):
            return {}
        view = errors_of(self._request(sender, ranges(chosen, types), fetch))
        if not any(view.values()):
            sender.held -= {each for each, letter in zip(chosen, itertools.cycle(types)) if letter != "n"}
        return view

    def request(self, member: str = "a", acks: Sequence[Range] = (), fetch: bool = False, partition: int = 0,
                **fields: Any) -> View:
        """Any request of a session, valid or not. `fields` replace those of the request."""
        return errors_of(self._request(self._member(member), {partition: list(acks)}, fetch, **fields))

    def forget(self, member: str = "a", partition: int = 0) -> View:
        """Takes a partition out of the session, and fetches from the others."""
        response = self._request(
            self._member(member), {}, True, max_records=500, batch_size=500, max_bytes=1 << 20, max_wait_ms=50,
            min_bytes=1, forgotten_topics_data=[{"topic_id": self._topic_id, "partitions": [partition]}])
        return errors_of(response) | {
            "served": [each["partition_index"] for each in partitions_of(response) if each["acquired_records"]]}

    def poison(self, offset: int = 0) -> View:
        """Works like a member that fails, and releases all it holds, whenever it gets the record at `offset`."""
        accepted, deliveries = [], 0
        while deliveries < 20 and (found := self.acquire(whole_batches=True).get("acquired")):
            offsets = [each[1] for each in found]
            deliveries += offset in offsets
            accepted += [] if offset in offsets else offsets
            self.ack(types="r" if offset in offsets else "a")
        return {"accepted": sorted(accepted), "deliveries": deliveries}

    def outlast(self, ms: int = 0, renew: bool = False) -> View:
        """Acquires records, waits for `ms`, and accepts them. It is one operation, so the locks are not ageing while
        the other broker has its turn."""
        view = self.acquire(records=2)
        for _ in range(5):
            self.idle(ms // 5)
            if renew:
                view["renewed"] = self.ack(types="n", count=1)
        return view | {"taken": self.acquire("b")["acquired"], "late": self.ack(count=1), "rest": self.ack("b")}

    def _settings(self) -> dict[str, tuple[str, bool]]:
        result = self._ask("DescribeConfigs", 4, resources=[{"resource_type": GROUP, "resource_name": self._name}])
        return {each["name"]: (each["value"], each["config_source"] == DYNAMIC)
                for each in result["results"][0]["configs"]}

    def settings(self) -> View:
        listed = self._ask("ListConfigResources", 1, resource_types=[GROUP])["config_resources"]
        return {f"setting {name}": value for name, value in self._settings().items()} | {
            "listed": self._name in [each["resource_name"] for each in listed]}

    def configure(self, name: str = "share.auto.offset.reset", value: object = None, operation: int = SET,
                  validate_only: bool = False) -> View:
        """Without a value, it deletes the setting. Kafka applies a change after it has answered."""
        before = self._settings().get(name)
        change = {"name": name, "config_operation": DELETE if value is None else operation,
                  "value": None if value is None else str(value)}
        view = outcome(self._ask("IncrementalAlterConfigs", 1, validate_only=validate_only, resources=[
            {"resource_type": GROUP, "resource_name": self._name, "configs": [change]}]))
        if not view["error"] and not validate_only and before and before != (change["value"], True) and (
                value is not None or before[1]):
            wait_for(lambda: self._settings()[name] != before, f"a new value of {name}", 30, 0.01)
            self.idle(20)
        return view | ({} if view["error"] else {"value": self._settings().get(name)})

    def quota(self, **others: float) -> View:
        """Sets a byte rate together with other quotas, reads the rate back, and removes them all."""
        def alter(remove: bool) -> View:
            return outcome(self._ask("AlterClientQuotas", 1, entries=[{
                "entity": [{"entity_type": "client-id", "entity_name": self._name}],
                "ops": [{"key": key, "value": value, "remove": remove}
                        for key, value in {"consumer_byte_rate": 1000, **others}.items()]}]))

        def rates() -> list[float]:
            found = self._ask("DescribeClientQuotas", 1, components=[{"entity_type": "client-id", "match": self._name}])
            return [each["value"] for entry in found["entries"] for each in entry["values"]
                    if each["key"] == "consumer_byte_rate"]

        if (view := alter(remove=False))["error"]:
            return view
        view |= {"rates": wait_for(rates, "the byte rate"), "removed": alter(remove=True)}
        wait_for(lambda: not rates(), "the removal of the byte rate")
        return view

    def create_dead_letter_topic(self, partitions: int = 1, prefix: str = "dlq.") -> View:
        name = self._letter_topic = prefix + self._name
        response = self._ask("CreateTopics", 7, topics=[{
            "name": name, "num_partitions": partitions, "replication_factor": 1,
            "configs": [{"name": "errors.deadletterqueue.group.enable", "value": "true"}]}])
        if not error_codes(response):
            self._letter_partitions = partitions
            wait_for(lambda: not any(self._read_letters(each)["error_code"] for each in range(partitions)), name)
        return outcome(response)

    def name_dead_letter_topic(self) -> View:
        return {"error": self.configure("errors.deadletterqueue.topic.name", self._letter_topic)["error"]}

    def _read_letters(self, partition: int) -> Any:
        wanted = [{"partition": partition, "fetch_offset": 0, "partition_max_bytes": 1 << 20}]
        return self._ask("Fetch", 12, topics=[{"topic": self._letter_topic, "partitions": wanted}])[
            "responses"][0]["partitions"][0]

    def _dead_letters(self) -> View:
        """Neither broker promises their order."""
        name = self._name.encode()
        return {f"dead_letters {partition}": sorted(
            ([(key, value.replace(name, b"name")) for key, value in each.headers], each.key, each.value)
            for each in visible_records(self._read_letters(partition), 0)[0])
            for partition in range(self._letter_partitions)}

    def offsets(self, partitions: Sequence[int] | None = None, suffix: str = "") -> View:
        """Without `partitions`, it asks for all that the group has."""
        topics = partitions and [{"topic_name": self._name + suffix, "partitions": partitions}]
        group = self._ask("DescribeShareGroupOffsets", 1, groups=[{"group_id": self._name, "topics": topics}])
        return outcome(group) | {
            f"{key} {each['partition_index']}": each[key] for topic in group["groups"][0]["topics"]
            for each in topic["partitions"] for key in ("start_offset", "lag")}

    def alter_offset(self, offset: int = 0, partition: int = 0, suffix: str = "") -> View:
        return errors_of(self._ask("AlterShareGroupOffsets", 0, group_id=self._name, topics=[{
            "topic_name": self._name + suffix,
            "partitions": [{"partition_index": partition, "start_offset": offset}]}]))

    def delete_offsets(self, suffix: str = "") -> View:
        response = self._ask("DeleteShareGroupOffsets", 0, group_id=self._name,
                             topics=[{"topic_name": self._name + suffix}])
        return {"error": response["error_code"], "topic_errors": error_codes(response["responses"])}

    def list_group(self, types: Sequence[str] = (), states: Sequence[str] = ()) -> View:
        groups = self._ask("ListGroups", 5, types_filter=types, states_filter=states)["groups"]
        return {"listed": [(each["group_type"], each["protocol_type"], each["group_state"])
                           for each in groups if each["group_id"] == self._name]}

    def join_classic(self) -> View:
        return outcome(self._ask("JoinGroup", 9, group_id=self._name, session_timeout_ms=30_000,
                                 rebalance_timeout_ms=30_000, protocol_type="consumer", protocols=[{"name": "range"}]))

    def join_consumer(self, leave: bool = False) -> View:
        """Joins or leaves with the protocol of KIP-848."""
        fields = {} if leave else {"subscribed_topic_names": [self._name], "topic_partitions": [],
                                   "rebalance_timeout_ms": 30_000}
        response = self._ask("ConsumerGroupHeartbeat", 1, group_id=self._name, member_id="consumer",
                             member_epoch=-leave, **fields)
        return outcome(response, *["heartbeat_interval_ms"] * (not leave))

    def describe_consumers(self) -> View:
        return outcome(self._ask("ConsumerGroupDescribe", 1, group_ids=[self._name]))
