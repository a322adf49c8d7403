"""Follower reads, replication throttles, group migration and the description of the quorum."""
import os
import time

import pytest
from operator_calls import (
    BROKER,
    RATE,
    TOPIC,
    alter,
    ask,
    create_on,
    is_moving,
    member_types,
    mix_protocols,
    start_in_racks,
    throttles,
)
from varve_harness import wait_for
from wire_client import WireClient, error_codes

OUT_OF_RANGE, UNKNOWN_PARTITION, NOT_LEADER, UNSUPPORTED_VERSION, INVALID_REQUEST = 1, 3, 6, 35, 42
FENCED_EPOCH, UNKNOWN_EPOCH = 74, 75


@pytest.fixture(scope="module")
def racks(make_shared_cluster):
    return start_in_racks(make_shared_cluster, cuttable=True)


def request(topic, offset=0, rack="r3", **fields):
    partitions = [{"fetch_offset": offset, "partition_max_bytes": 1 << 20}]
    return {"rack_id": rack, "isolation_level": 1, "topics": [{"topic": topic, "partitions": partitions}], **fields}


def only(response):
    return response["responses"][0]["partitions"][0]


def fetch(broker, *arguments, **fields):
    return only(ask(broker, "Fetch", 11, **request(*arguments, **fields)))


@pytest.fixture
def topic(racks, name):
    """Broker 1 leads it, and broker 3 serves its one record."""
    create_on(racks, name, [1, 2, 3])
    racks.api.produce(name, ["first"])
    wait_for(lambda: fetch(racks[1], name)["preferred_read_replica"] == 3 and fetch(racks[3], name)["records"],
             "a redirect to broker 3")
    return name


def test_a_consumer_reads_in_its_own_rack(racks, topic):
    assert racks.kcat("-C", "-t", topic, "-e", "-X", "client.rack=r3").split() == ["first"]
    assert not racks[1].metric("varve_records_out_total", topic=topic, api="kafka")
    for rack in ("", "r1", "elsewhere"):
        assert b"first" in fetch(racks[1], topic, rack=rack)["records"]
        assert b"first" in fetch(racks[3], topic, rack=rack)["records"]


def test_a_follower_serves_consumers_from_version_11_on(racks, topic):
    for version, replica, error in [(10, -1, NOT_LEADER), (11, -1, 0), (12, -1, 0), (12, 2, NOT_LEADER), (4, -2, 0)]:
        answer = only(ask(racks[3], "Fetch", version, **request(topic, rack="", replica_id=replica)))
        assert (answer["error_code"], bool(answer["records"])) == (error, not error), (version, replica)


def test_a_fetch_with_another_leader_epoch_does_not_wait(racks, topic):
    epoch = ask(racks[1], "Metadata", 9, topics=[{"name": topic}])["topics"][0]["partitions"][0]["leader_epoch"]
    waiting = request(topic, 1, "", min_bytes=1, max_wait_ms=600_000)
    for named, error in [(epoch - 1, FENCED_EPOCH), (epoch + 1, UNKNOWN_EPOCH)]:
        waiting["topics"][0]["partitions"][0]["current_leader_epoch"] = named
        assert [only(ask(racks[node], "Fetch", 12, **waiting))["error_code"] for node in (1, 3)] == [error] * 2


@pytest.mark.parametrize("node", [1, 2, 3], ids=["former leader", "next leader", "follower"])
def test_a_session_without_epochs_outlasts_a_transfer_of_leadership(racks, topic, node):
    wait_for(lambda: fetch(racks[node], topic, rack="")["records"], "the replica to serve")
    with WireClient(racks[node].kafka) as client:
        session = client.ask("Fetch", 12, **request(topic, 1, "", session_epoch=0))["session_id"]
        waiting = {"session_id": session, "min_bytes": 1, "max_wait_ms": 600_000}
        client.send("Fetch", 12, session_epoch=1, **waiting)
        racks.api.move_leader(topic, 2)
        racks.api.produce(topic, ["second"])
        response = client.response("Fetch", 12)
        assert not error_codes(response)
        wait_for(lambda: fetch(racks[node], topic, 1, "")["records"], "the commit")
        assert b"second" in only(client.ask("Fetch", 12, session_epoch=2, **waiting))["records"]


def test_a_commit_wakes_a_reader_on_a_follower(racks, topic):
    with WireClient(racks[3].kafka) as client:
        client.send("Fetch", 11, **request(topic, 1, min_bytes=1, max_wait_ms=600_000))
        racks.api.produce(topic, ["second"])
        assert b"second" in only(client.response("Fetch", 11))["records"]


@pytest.mark.parametrize("rack", ["r3", ""])
def test_a_follower_hides_open_and_aborted_transactions(racks, topic, rack):
    producer = racks.api.init_producer(topic)
    racks.api.produce(topic, ["undone"], producer=producer, transactional_id=topic)
    racks.api.produce(topic, ["later"])
    wait_for(lambda: fetch(racks[3], topic)["high_watermark"] == 3, "the follower to have all records")
    held = fetch(racks[3], topic, 1, rack)
    assert held["last_stable_offset"] == 1 and not held["records"]
    racks.api.end_transaction(topic, producer, commit=False)
    records = wait_for(lambda: fetch(racks[3], topic, 1, rack)["records"], "the abort")
    assert b"later" in records and b"undone" not in records


def test_only_the_leader_calls_an_offset_out_of_range(racks, topic):
    assert [fetch(racks[node], topic, 99)["error_code"] for node in (1, 3)] == [OUT_OF_RANGE, NOT_LEADER]


def test_the_leader_serves_a_consumer_that_returns_without_progress(racks, topic):
    with WireClient(racks[1].kafka) as client:
        first, second = (only(client.ask("Fetch", 11, **request(topic))) for _ in range(2))
    assert first["preferred_read_replica"] == 3 and not first["records"]
    assert second["preferred_read_replica"] == -1 and b"first" in second["records"]


def test_every_broker_describes_the_quorum(racks):
    def describe(broker, topic="__cluster_metadata"):
        return ask(broker, "DescribeQuorum", 2, topics=[{"topic_name": topic, "partitions": [{}]}])

    for broker in racks:
        response = describe(broker)
        quorum = response["topics"][0]["partitions"][0]
        ends = {each["replica_id"]: each["log_end_offset"] for each in quorum["current_voters"]}
        assert sorted(ends) == sorted(each["node_id"] for each in response["nodes"]) == [1, 2, 3]
        assert ends[quorum["leader_id"]] >= quorum["high_watermark"] > 0
    assert error_codes(describe(racks[1], "other")) == {UNKNOWN_PARTITION}


def test_config_resources_are_listed_by_type(racks, topic):
    def listed(*types):
        resources = ask(racks[2], "ListConfigResources", 1, resource_types=types)["config_resources"]
        return {each["resource_name"] for each in resources}

    assert listed(BROKER) == {"1", "2", "3"}
    assert topic in listed(TOPIC) and listed() == listed(TOPIC) | listed(BROKER)
    assert error_codes(ask(racks[2], "ListConfigResources", 1, resource_types=[3])) == {UNSUPPORTED_VERSION}


def start_throttled_move(cluster, topic, side, rate, sources, trimmed=False):
    """Moves a partition of 300 kB from each source to broker 3. A trimmed log is copied as a snapshot."""
    create_on(cluster, topic, *([node] for node in sources))
    for partition in range(len(sources)):
        for _ in range(5 if trimmed else 3):
            cluster.api.produce(topic, [os.urandom(100_000)], partition)
        if trimmed:
            cluster.api.call("DeleteRecords", items=[{"topic": topic, "partition": partition, "offset": 2}])
    node = 3 if side == "follower" else sources[0]
    assert not alter(cluster[2], TOPIC, topic, {f"{side}.replication.throttled.replicas": f"0:{node},1:{node}"})
    assert not alter(cluster[2], BROKER, node, {RATE.format(side): rate})
    started = time.monotonic()
    assert not error_codes(ask(cluster[2], "AlterPartitionReassignments", 0, topics=[{
        "name": topic, "partitions": [{"partition_index": i, "replicas": [3]} for i in range(len(sources))]}]))
    return started


@pytest.mark.parametrize(("side", "sources", "trimmed"), [("follower", [1, 2], False), ("leader", [1, 1], True)])
def test_the_moves_of_a_broker_share_its_rate(racks, name, side, sources, trimmed):
    started = start_throttled_move(racks, name, side, 200_000, sources, trimmed)
    wait_for(lambda: not is_moving(racks[2]), "the moves")
    assert time.monotonic() - started > 2.6


def test_removing_a_throttle_releases_a_waiting_move(racks, name):
    start_throttled_move(racks, name, "follower", 1, [1])
    wait_for(lambda: racks[3].call("DescribePartitions", topic=name).partitions, "the new replica")
    racks.api.produce(name, ["writes go on"])
    assert fetch(racks[3], name, rack="")["error_code"] == NOT_LEADER, "the new replica is not in sync"
    assert is_moving(racks[2])
    assert not alter(racks[1], BROKER, 3, {RATE.format("follower"): None})
    wait_for(lambda: not is_moving(racks[2]), "the move")


def test_a_cut_off_follower_sends_its_consumers_back(racks, topic):
    racks.isolate(3)
    try:
        wait_for(lambda: fetch(racks[3], topic)["error_code"] == NOT_LEADER, "the follower to refuse")
        assert fetch(racks[3], topic, rack="")["error_code"] == NOT_LEADER
        wait_for(lambda: any(fetch(racks[node], topic)["records"] for node in (1, 2)), "the leader to serve")
    finally:
        racks.heal()
    wait_for(lambda: fetch(racks[3], topic)["records"], "the follower to serve again")


def test_rates_are_checked_described_and_stored(cluster):
    broker, rate = cluster[1], RATE.format("leader")
    for settings in ({rate: -1}, {rate: "fast"}, {"log.retention.ms": 1}):
        assert alter(broker, BROKER, 1, settings) == {INVALID_REQUEST}
    assert not alter(broker, BROKER, "", {rate: 5}) and not alter(broker, BROKER, 1, {rate: 7})
    assert not alter(broker, BROKER, 1, {rate: 9}, validate_only=True)
    broker.restart()
    assert throttles(broker) == {rate: ("7", 2)}
    assert not alter(broker, BROKER, 1, {rate: None})
    assert throttles(broker) == throttles(broker, name="") == {rate: ("5", 3)}


def test_a_mixed_group_survives_a_restart_and_becomes_classic_again(cluster):
    broker = cluster[1]
    cluster.create_topic("orders", partitions=2)
    mix_protocols(broker, "g", "orders")
    broker.restart()
    assert wait_for(lambda: member_types(broker, "g"), "the group") == [0, 1]
    assert not error_codes(ask(broker, "ConsumerGroupHeartbeat", 1, group_id="g", member_id="modern", member_epoch=-1))
    wait_for(lambda: [each["group_type"] for each in ask(broker, "ListGroups", 5)["groups"]] == ["classic"],
             "the downgrade")
