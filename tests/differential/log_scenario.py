"""Asks about one partition after leader moves, a trim, a stop and a restart, with every version of the APIs."""
from collections.abc import Mapping
from typing import Any

from kafka.record.default_records import DefaultRecordBatchBuilder

from leader_moves import NODES, create_topic, move_leader, route
from transcript import Transcript
from varve_harness import wait_for
from wire_client import error_codes

TIME = 1_700_000_000_000
UNKNOWN_ID = bytes(range(1, 17))
SPECIAL_TIMES = {"latest": (-1, 1), "earliest": (-2, 1), "largest time": (-3, 7), "earliest local": (-4, 8),
                 "latest tiered": (-5, 9), "earliest pending upload": (-6, 11)}  # with their first versions


def batch(at: int = 0, count: int = 2, producer: tuple[int, int] = (-1, -1), sequence: int = -1,
          transactional: bool = False, size: int = 5) -> bytes:
    builder = DefaultRecordBatchBuilder(2, 0, transactional, *producer, sequence, 4 << 20)
    for index in range(count):
        builder.append(index, TIME + at + index, b"key", b"v" * size, [("header", b"value")])
    return bytes(builder.build())


class Topic:
    """Builds the requests for a topic with one partition, in a form that fits every version."""

    def __init__(self, name: str, topic_id: bytes) -> None:
        self.name, self.id = name, topic_id

    @classmethod
    def create(cls, out: Transcript, name: str) -> "Topic":
        topic = cls(name, create_topic(out.addresses[1], name, [1]))
        out.name("topic", topic.id, name)
        return topic

    def settle(self, out: Transcript, leader: int, running: tuple[int, ...] = NODES) -> int:
        """Moves the leader, and waits until it serves and all brokers agree. Returns the leader epoch."""
        def agreed() -> list[int]:
            routes = [route(out.client(node), self.name) for node in running]
            same = all(each.get("leader_id") == leader and sorted(each["isr_nodes"]) == list(running)
                       and each["replica_nodes"][0] == leader
                       and each["leader_epoch"] == routes[0]["leader_epoch"] for each in routes)
            serves = same and not error_codes(out.client(leader).ask("ListOffsets", 5, **self.list_offset(-1)))
            return [routes[0]["leader_epoch"]] if serves else []

        move_leader(out.addresses[1], self.name, 0, leader)
        return wait_for(agreed, f"all brokers to know that {leader} leads")[0]

    def produce(self, records: bytes | None, partition: int = 0, **more: Any) -> dict[str, Any]:
        return {"acks": -1, "timeout_ms": 30_000, **more, "topic_data": [
            {"name": self.name, "topic_id": self.id, "partition_data": [{"index": partition, "records": records}]}]}

    def fetch(self, offset: int, **partition: Any) -> dict[str, Any]:
        return {"topics": [{"topic": self.name, "topic_id": self.id, "partitions": [
            {"fetch_offset": offset, "partition_max_bytes": 1 << 20, **partition}]}]}

    def list_offset(self, timestamp: int, **partition: Any) -> dict[str, Any]:
        return {"replica_id": -1, "timeout_ms": 30_000,
                "topics": [{"name": self.name, "partitions": [{"timestamp": timestamp, **partition}]}]}

    def epoch_end(self, epoch: int, **partition: Any) -> dict[str, Any]:
        return {"replica_id": -1,
                "topics": [{"topic": self.name, "partitions": [{"leader_epoch": epoch, **partition}]}]}


class LogScenario:
    def __init__(self, out: Transcript, brokers: Mapping[int, Any]) -> None:
        self.out, self.brokers = out, brokers
        self.topic = Topic.create(out, "log")
        self.running: tuple[int, ...] = NODES
        self.epochs: list[int] = []
        self.leader = self.start = self.end = 0

    def run(self) -> None:
        self.lead(1)
        self.survey("empty log")
        self.write(2)
        self.survey("first leader")
        self.lead(2)
        self.write(2)
        self.survey("second leader")
        self.lead(3)
        self.survey("leader without records")
        self.write(2)
        self.trim("first trim", 5)
        self.survey("trimmed within a batch")
        self.stop(3)
        self.lead(1)
        self.survey("broker 3 stopped")
        self.write(1)
        self.brokers[3].start()
        self.running = NODES
        self.lead(3)
        self.write(1)
        self.survey("restarted broker leads")
        self.trim("second trim", 8)
        self.survey("trimmed to an epoch's start")
        self.trim("third trim", self.end)
        self.lead(2)
        self.survey("trimmed to the end")
        self.fetch_session()
        self.refusals()

    def lead(self, leader: int) -> None:
        if len(self.running) == len(NODES):  # Kafka elects only a replica that is in sync.
            wait_for(lambda: len(route(self.out.client(1), "log").get("isr_nodes", [])) == 3, "all replicas in sync")
        self.leader = leader
        self.epochs.append(self.topic.settle(self.out, leader, self.running))
        self.out.name("epoch", self.epochs[-1], f"number {len(self.epochs)}")

    def stop(self, node: int) -> None:
        self.out.disconnect(node)
        self.brokers[node].stop()
        self.running = tuple(each for each in NODES if each != node)

    def write(self, batches: int) -> None:
        for _ in range(batches):
            self.out.ask(f"write offset {self.end}", self.leader, "Produce", 13, **self.topic.produce(batch(self.end)))
            self.end += 2

    def trim(self, step: str, offset: int) -> None:
        self.start = offset
        self.out.ask_all(step, self.leader, "DeleteRecords", timeout_ms=30_000,
                         topics=[{"name": "log", "partitions": [{"offset": offset}]}])

    def await_bounds(self, node: int) -> None:
        def knows() -> bool:
            response = self.out.client(node).ask("Fetch", 12, **self.topic.fetch(self.end))
            (found,) = response["responses"][0]["partitions"]
            return bool((found["log_start_offset"], found["high_watermark"]) == (self.start, self.end))

        wait_for(knows, f"broker {node} to know the bounds of the log")

    def survey(self, stage: str) -> None:
        out, topic, leader, epoch = self.out, self.topic, self.leader, self.epochs[-1]
        out.stage = stage
        follower = next(node for node in self.running if node != leader)
        for node in self.running:
            self.await_bounds(node)
        for role, node in (("leader", leader), ("follower", follower)):
            out.ask_all(f"{role} describes the topic", node, "Metadata", topics=[{"name": "log"}])
            for name, offset in (("start", self.start), ("end", self.end), ("beyond the end", self.end + 1),
                                 ("before the start", self.start - 1)):
                out.ask_all(f"{role} reads {name}", node, "Fetch", **topic.fetch(offset))
            out.ask_all(f"{role} reads committed", node, "Fetch", isolation_level=1, **topic.fetch(self.start))
            # Kafka's first epoch is 0, which has no predecessor.
            claims = {"current": epoch, "future": epoch + 1} | ({"former": self.epochs[-2]} if self.epochs[1:] else {})
            for name, claimed in claims.items():
                step, claim = f"{role} with the {name} epoch", {"current_leader_epoch": claimed}
                out.ask_all(step, node, "Fetch", 9, **topic.fetch(self.end, **claim))
                out.ask_all(step, node, "ListOffsets", 4, **topic.list_offset(-1, **claim))
                out.ask_all(step, node, "OffsetForLeaderEpoch", **topic.epoch_end(epoch, **claim))
        out.ask_all("follower is written to", follower, "Produce", **topic.produce(batch()))
        out.ask_all("consumer in the leader's rack", leader, "Fetch", 11, rack_id=f"zone{leader}",
                    **topic.fetch(self.start))
        for name, (timestamp, first) in SPECIAL_TIMES.items():
            out.ask_all(name, leader, "ListOffsets", first, **topic.list_offset(timestamp))
        for at in sorted({self.start, self.start + 1, max(self.start, self.end - 1), self.end}):
            out.ask_all(f"time {at}", leader, "ListOffsets", **topic.list_offset(TIME + at))
        asked = {f"epoch {number}": each for number, each in enumerate(self.epochs, 1)}
        for name, each in (asked | {"no epoch": -1, "a future epoch": epoch + 1}).items():
            out.ask_all(f"end of {name}", leader, "OffsetForLeaderEpoch", **topic.epoch_end(each))
        for name, each in asked.items():
            out.ask_all(f"reader at the end with {name}", leader, "Fetch", 12,
                        **topic.fetch(self.end, last_fetched_epoch=each, current_leader_epoch=epoch))

    def fetch_session(self) -> None:
        """A session sees a new record, a redirect to another rack, and a leader move."""
        out, topic = self.out, self.topic
        out.stage = "fetch session"
        first, epoch = self.leader, self.epochs[-1]
        session = out.ask("open", first, "Fetch", 17, session_epoch=0,
                          **topic.fetch(self.end, current_leader_epoch=epoch))["session_id"]
        out.name("session", session, "of the consumer")
        out.ask("idle", first, "Fetch", 17, session_id=session, session_epoch=1)
        self.write(1)
        out.ask("new record", first, "Fetch", 17, session_id=session, session_epoch=2)
        out.ask("wrong epoch", first, "Fetch", 17, session_id=session, session_epoch=9)
        out.ask("unknown session", first, "Fetch", 17, session_id=session ^ 1 << 20, session_epoch=1)

        def redirected() -> Any:
            response = out.connect(first).ask("Fetch", 17, rack_id="zone3", **topic.fetch(self.start))
            return response["responses"][0]["partitions"][0]["preferred_read_replica"] == 3 and response

        out.record("consumer in another rack", "Fetch", 17, wait_for(redirected, "a redirect to broker 3"))
        self.lead(1)
        wait_for(lambda: error_codes(out.client(first).ask("ListOffsets", 5, **topic.list_offset(-1))), "a follower")
        out.ask("leader has moved", first, "Fetch", 17, session_id=session, session_epoch=3)
        out.ask("close", first, "Fetch", 17, session_id=session, session_epoch=-1)

    def refusals(self) -> None:
        out, topic, leader = self.out, self.topic, self.leader
        out.stage = "refusals"
        for step, asked, index in (("unknown topic", Topic("missing", UNKNOWN_ID), 0), ("unknown partition", topic, 1)):
            out.ask_all(step, leader, "Produce", **asked.produce(batch(), index))
            out.ask_all(step, leader, "Fetch", **asked.fetch(0, partition=index))
            out.ask_all(step, leader, "ListOffsets", **asked.list_offset(-1, partition_index=index))
            out.ask_all(step, leader, "OffsetForLeaderEpoch", **asked.epoch_end(0, partition=index))
        for name in ("missing", "bad name"):
            out.ask_all(name, leader, "Metadata", 4, topics=[{"name": name}], allow_auto_topic_creation=False)
        for step, topic_id in (("by id", topic.id), ("unknown id", UNKNOWN_ID)):
            out.ask_all(step, leader, "Metadata", 12, topics=[{"topic_id": topic_id}])
        out.ask_all("operations", leader, "Metadata", 8, topics=[{"name": "log"}],
                    include_cluster_authorized_operations=True, include_topic_authorized_operations=True)
        good = batch()
        for step, request in (("wrong acks", topic.produce(good, acks=2)),
                              ("wrong checksum", topic.produce(good[:-1] + b"!")),
                              ("two batches", topic.produce(good + good)),
                              ("too large", topic.produce(batch(count=1, size=(1 << 20) + 1000)))):
            out.ask(step, leader, "Produce", 8, **request)
            out.ask(step, leader, "Produce", 13, **request)
        out.ask_all("accepted", leader, "Produce", **topic.produce(good))
        out.ask_all("trim beyond the end", leader, "DeleteRecords", timeout_ms=30_000,
                    topics=[{"name": "log", "partitions": [{"offset": 1000}]}])
        for software in ("fields", "bad name"):
            out.ask_all(f"software {software}", leader, "ApiVersions", client_software_name=software,
                        client_software_version="1")
