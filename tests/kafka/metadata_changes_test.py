"""What Metadata tells clients after a broker's clean stop, and after a topic was created again."""
import pytest

from varve_harness import wait_for
from wire_client import WireClient, error_codes


@pytest.fixture(scope="module")
def three(make_shared_cluster):
    return make_shared_cluster(3, {"rebalance.auto": False}, racks=True)


def listed(client):
    return [each["node_id"] for each in client.ask("Metadata", 9, topics=[])["brokers"]]


def controller_of(cluster):
    with WireClient(cluster[1].kafka) as client:
        return client.ask("Metadata", 9, topics=[])["controller_id"]


@pytest.mark.parametrize(("software", "key_type", "expected"), [
    ("librdkafka", 1, [1, 2, 3]), ("librdkafka", 0, [1, 2]), ("apache-kafka-java", 1, [1, 2])])
def test_only_a_transactional_producer_of_librdkafka_sees_a_stopped_broker(three, software, key_type, expected):
    with WireClient(three[1].kafka) as client:
        client.ask("ApiVersions", 3, client_software_name=software, client_software_version="1")
        client.ask("FindCoordinator", 1, key="key", key_type=key_type)
        three.await_healthy()
        three[3].stop()
        try:
            assert listed(client) == expected
        finally:
            three[3].start()
        wait_for(lambda: listed(client) == [1, 2, 3], "the broker to be listed again")


def test_a_recreated_topic_begins_above_the_epochs_of_its_predecessor(three, name):
    def ask(api, version, **fields):
        with WireClient(three.running()[0].kafka) as client:
            return client.ask(api, version, **fields)

    def change(api, version, **fields):
        assert not error_codes(ask(api, version, timeout_ms=30_000, **fields))

    def partitions(topic, count):
        def led():
            found = ask("Metadata", 9, topics=[{"name": topic}], allow_auto_topic_creation=False)
            return not error_codes(found) and len(found["topics"][0]["partitions"]) == count and found

        return wait_for(led, "leaders")["topics"][0]["partitions"]

    def create(topic, count):
        change("CreateTopics", 7, topics=[{"name": topic, "num_partitions": count, "replication_factor": 3}])
        return [each["leader_epoch"] for each in partitions(topic, count)]

    three.await_healthy()
    first = create(name, 2)
    change("DeleteTopics", 5, topic_names=[name])
    second = create(name, 1)
    assert min(second) > max(first)
    change("DeleteTopics", 5, topic_names=[name])
    # Another broker becomes the controller between the deletion and the creation.
    former = controller_of(three)
    three[former].stop()
    three[former].start()
    three.await_healthy()
    assert controller_of(three) != former
    create(name, 1)
    change("CreatePartitions", 3, topics=[{"name": name, "count": 2}])
    third = partitions(name, 2)
    assert min(each["leader_epoch"] for each in third) > max(second)
    with WireClient(three[third[0]["leader_id"]].kafka) as leader:
        end = leader.ask("OffsetForLeaderEpoch", 4,
                         topics=[{"topic": name, "partitions": [{"leader_epoch": second[0]}]}])
    assert end["topics"][0]["partitions"][0]["end_offset"] == 0
    assert max(create(f"{name}-other", 1)) < min(second)
