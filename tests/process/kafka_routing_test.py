"""What brokers tell Kafka clients about each other while one is cut off, dead or behind."""
import pytest
from varve_harness import wait_for
from wire_client import WireClient


def metadata(broker):
    with WireClient(broker.kafka) as client:
        return client.ask("Metadata", 9, topics=[{"name": "orders"}])


def partition(broker):
    return metadata(broker)["topics"][0]["partitions"][0]


def listed(broker):
    return [each["node_id"] for each in metadata(broker)["brokers"]]


def is_disconnected(client, api, **fields):
    try:
        client.ask(api, 1, **fields)
    except (AssertionError, ConnectionError, EOFError):
        return True
    return False


@pytest.fixture
def three(make_cluster):
    cluster = make_cluster(3, {"rebalance.auto": False}, cuttable=True)
    cluster.create_topic("orders", replicas=3, settings={"segment.bytes": 65536})
    wait_for(lambda: all(listed(each) == [1, 2, 3] and len(partition(each)["isr_nodes"]) == 3 for each in cluster),
             "all brokers to know each other")
    return cluster


def test_a_cut_off_broker_names_the_others_and_sends_clients_away(three):
    three.isolate(1)
    wait_for(lambda: len(partition(three[1])["offline_replicas"]) == 2, "broker 1 to notice the cut")
    assert listed(three[1]) == [1, 2, 3]
    with WireClient(three[1].kafka) as first, WireClient(three[1].kafka) as second:
        wait_for(lambda: is_disconnected(first, "Metadata"), "a disconnect after Metadata")
        wait_for(lambda: is_disconnected(second, "FindCoordinator", key="g"), "a disconnect after FindCoordinator")


def test_a_dead_broker_is_fenced_at_once_and_leaves_metadata_last_for_transactional_librdkafka(three):
    three[3].kill()
    wait_for(lambda: partition(three[1])["offline_replicas"] == [3], "broker 1 to notice the death")
    assert listed(three[1]) == [1, 2, 3]
    with WireClient(three[1].kafka) as client:
        described = client.ask("DescribeCluster", 2, include_fenced_brokers=True)["brokers"]
    assert {each["broker_id"]: each["is_fenced"] for each in described}[3]
    wait_for(lambda: listed(three[1]) == [1, 2], "the broker to leave Metadata", seconds=20, pause=0.3)
    with WireClient(three[1].kafka) as client:
        client.ask("ApiVersions", 3, client_software_name="librdkafka", client_software_version="2")
        assert len(client.ask("Metadata", 9)["brokers"]) == 2
        client.ask("FindCoordinator", 1, key="key", key_type=1)
        assert len(client.ask("Metadata", 9)["brokers"]) == 3


def test_the_last_broker_still_serves_its_unreplicated_partition(three):
    three.create_topic("local", replicas=1)
    last = three.api.leader("local")
    for broker in three:
        if broker is not last:
            broker.kill()
    wait_for(lambda: len(partition(last)["offline_replicas"]) == 2, "the broker to notice that it is alone")
    three.kcat("-P", "-t", "local", "-m", 60, stdin="written\n")
    assert three.kcat("-C", "-t", "local", "-e", "-m", 60).split() == ["written"]


def test_a_returning_replica_is_in_sync_only_when_it_has_caught_up(three):
    three[3].stop()
    for _ in range(12):
        three.api.produce("orders", [bytes(500_000)])
    # The replica now needs a copy of the segment files, which recovery_rate holds back.
    three.api.call("DeleteRecords", items=[{"topic": "orders", "offset": 3}])
    three[3].settings["recovery_rate"] = "1KiB"
    three[3].start()

    def all_report(in_sync):
        return all(sorted(each["isr_nodes"]) == in_sync and not each["offline_replicas"]
                   for each in map(partition, three))

    wait_for(lambda: all_report([1, 2]), "broker 3 to be live and out of sync")
    three[3].settings["recovery_rate"] = 0
    three[3].restart()
    wait_for(lambda: all_report([1, 2, 3]), "broker 3 to be in sync")
