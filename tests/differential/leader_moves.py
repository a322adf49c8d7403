"""Creates topics and moves their leaders through the Kafka protocol, on varve and on Kafka alike."""
from collections.abc import Sequence
from typing import Any

from varve_harness import wait_for
from wire_client import WireClient, error_codes

NODES = (1, 2, 3)


def led_by(leader: int) -> list[int]:
    return [leader, *(node for node in NODES if node != leader)]


def create_topic(address: str, name: str, leaders: Sequence[int]) -> bytes:
    """Creates a partition on all three brokers for each of `leaders`. Returns the topic's id."""
    assignments = [{"partition_index": index, "broker_ids": led_by(node)} for index, node in enumerate(leaders)]
    with WireClient(address) as client:
        response = client.ask("CreateTopics", 7, timeout_ms=30_000, topics=[
            {"name": name, "num_partitions": -1, "replication_factor": -1, "assignments": assignments}])
    assert not error_codes(response), response
    return bytes(response["topics"][0]["topic_id"])


def route(client: WireClient, topic: str, partition: int = 0) -> dict[str, Any]:
    """The partition as Metadata describes it, or nothing if the broker does not know it yet."""
    (found,) = client.ask("Metadata", 9, topics=[{"name": topic}], allow_auto_topic_creation=False)["topics"]
    return next((each for each in found["partitions"] if each["partition_index"] == partition), {})


def move_leader(address: str, topic: str, partition: int, leader: int) -> None:
    """Makes `leader` the first replica and elects it."""
    with WireClient(address) as client:
        def leads() -> bool:
            now = route(client, topic, partition)
            if now.get("replica_nodes") != led_by(leader):
                client.ask("AlterPartitionReassignments", 0, timeout_ms=30_000, topics=[
                    {"name": topic, "partitions": [{"partition_index": partition, "replicas": led_by(leader)}]}])
            elif now["leader_id"] != leader:
                client.ask("ElectLeaders", 1, timeout_ms=30_000,
                           topic_partitions=[{"topic": topic, "partitions": [partition]}])
            else:
                return True
            return False

        wait_for(leads, f"broker {leader} to lead", pause=0.1)
