"""A group's lag is what it still has to do, and the records that it loses are counted."""
import contextlib
import time

import confluent_kafka
import pytest
from varve_harness import wait_for
from wire_client import WireClient


@pytest.fixture(scope="module")
def trio(make_shared_cluster):
    return make_shared_cluster(3, {"shards": 1, "rebalance.auto": False})


def metric(cluster, name, group):
    values = [value for broker in cluster.running()
              if (value := broker.metric(f"varve_group_{name}", group=group)) is not None]
    return sum(values) if values else None


def await_lag(cluster, group, records):
    def seen():
        rows = cluster.cli.json("group", "lag", group)
        return metric(cluster, "lag_records", group), sum(row["lag_records"] or 0 for row in rows)

    wait_for(lambda: seen() == (records, records), f"a lag of {records}", seen=seen, pause=0.2)


def await_lost(cluster, group, records):
    def seen():
        return metric(cluster, "records_lost_total", group)

    wait_for(lambda: seen() == records, f"{records} lost records", seen=seen, pause=0.2)


def commit(cluster, group, topic, offset):
    cluster.api.call("CommitOffsets", group=group, offsets=[{"topic": topic, "partition": 0, "offset": offset}])


def trim(cluster, topic, before):
    cluster.api.call("DeleteRecords", items=[{"topic": topic, "partition": 0, "offset": before}])


@contextlib.contextmanager
def kafka_member(cluster, group, topic, start, settings=None):
    """All members have librdkafka's default client.id."""
    consumer = confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": group,
                                         "auto.offset.reset": start, "enable.auto.commit": False, **(settings or {})})
    with contextlib.closing(consumer):
        consumer.subscribe([topic])
        yield consumer


def await_first_fetch(member: confluent_kafka.Consumer, topic: str, partition: int = 0) -> None:
    """librdkafka asks for the end 100 ms after an assignment. Only the answer to a fetch fills this cache."""
    asked = confluent_kafka.TopicPartition(topic, partition)
    wait_for(lambda: member.get_watermark_offsets(asked, cached=True)[1] >= 0, "the first fetch")


def join(client, name):
    # The broker counts what has happened in the millisecond of a join as later than the join.
    last = time.time_ns() // 1_000_000
    wait_for(lambda: time.time_ns() // 1_000_000 > last, "the next millisecond", pause=0.001)
    wait_for(lambda: client.ask("ConsumerGroupHeartbeat", 1, group_id=name, member_id="m", topic_partitions=[],
                                rebalance_timeout_ms=60_000, subscribed_topic_names=[name])["error_code"] == 0,
             "the join")


def fetch(client, topic, offset):
    """Reads one batch."""
    asked = {"partition": 0, "fetch_offset": offset, "partition_max_bytes": 1}
    client.ask("Fetch", 4, replica_id=-1, max_bytes=1, topics=[{"topic": topic, "partitions": [asked]}])


def test_a_kafka_group_that_began_at_the_end_owes_only_new_records(trio, name):
    trio.create_topic(name, 3)
    for partition in range(3):
        trio.api.produce(name, ["old"] * 10, partition)
    with kafka_member(trio, f"{name}-history", name, "earliest") as other:
        # A first fetch that arrived after the join below would pass for that member's.
        records = []
        wait_for(lambda: records.extend(other.consume(30, 0.2)) or len(records) == 30, "another group's read")
    with kafka_member(trio, name, name, "latest") as member:
        wait_for(lambda: member.poll(0.2) or len(member.assignment()) == 3, "the assignment")
        await_lag(trio, name, 0)
        assert metric(trio, "lag_seconds", name) == 0
        await_first_fetch(member, name, 1)
        trio.api.produce(name, ["new"] * 2, 1)
        await_lag(trio, name, 2)


def test_a_kafka_member_owes_nothing_that_arrived_between_its_join_and_an_assignment(trio, name):
    added = f"{name}-added"
    for topic in name, added:
        trio.create_topic(topic)
    with kafka_member(trio, name, name, "latest") as member:
        wait_for(lambda: member.poll(0.2) or member.assignment(), "the first assignment")
        trio.api.produce(added, ["old"] * 5)
        member.subscribe([name, added])
        wait_for(lambda: member.poll(0.2) or len(member.assignment()) == 2, "the second assignment")
        await_lag(trio, name, 0)
        await_first_fetch(member, added)
        trio.api.produce(added, ["new"] * 2)
        await_lag(trio, name, 2)
        member.get_watermark_offsets(confluent_kafka.TopicPartition(added, 0))
        await_lag(trio, name, 2)


def test_a_kafka_member_that_hangs_on_its_first_record_has_lag(trio, name):
    trio.create_topic(name, 3)
    for partition in range(3):
        trio.api.produce(name, ["old"] * 10, partition)
    with kafka_member(trio, name, name, "earliest") as member:
        wait_for(lambda: member.poll(0.2), "the first record")
        await_lag(trio, name, 30)
        assert metric(trio, "lag_seconds", name) > 0


@pytest.mark.parametrize("first", ["nothing", "asks for the end", "reads at the end"])
def test_a_kafka_member_that_seeks_and_hangs_has_lag_from_there(shared_cluster, name, first):
    cluster = shared_cluster
    cluster.create_topic(name)
    cluster.api.produce(name, ["old"] * 10)
    with WireClient(cluster[1].kafka, client_id=name) as member:
        join(member, name)
        if first == "asks for the end":
            member.ask("ListOffsets", 1, replica_id=-1,
                       topics=[{"name": name, "partitions": [{"partition_index": 0, "timestamp": -1}]}])
        elif first == "reads at the end":
            fetch(member, name, 10)
        fetch(member, name, 4)
        await_lag(cluster, name, 6)


def test_a_reader_that_goes_on_is_not_taken_for_a_member_with_its_client_id(shared_cluster, name):
    cluster = shared_cluster
    cluster.create_topic(name)
    for _ in range(3):
        cluster.api.produce(name, ["old"])
    with WireClient(cluster[1].kafka, client_id=name) as other, WireClient(cluster[1].kafka, client_id=name) as member:
        fetch(other, name, 0)
        join(member, name)
        fetch(other, name, 1)
        fetch(member, name, 2)
        await_lag(cluster, name, 1)


def test_a_new_kafka_group_that_keeps_failing_on_its_first_record_has_lag(trio, name):
    trio.create_topic(name)
    trio.api.produce(name, ["old"] * 10)
    for _ in range(2):
        with kafka_member(trio, name, name, "earliest") as member:
            wait_for(lambda: member.poll(0.01), "the first record", pause=0)
    await_lag(trio, name, 10)


def test_a_kafka_group_without_a_commit_owes_nothing_that_its_next_member_skips(trio, name):
    trio.create_topic(name)
    trio.api.produce(name, ["old"] * 10)
    for _ in range(2):
        with kafka_member(trio, name, name, "earliest") as member:
            wait_for(lambda: member.poll(0.2), "the first record")
    await_lag(trio, name, 10)
    with kafka_member(trio, name, name, "latest") as member:
        wait_for(lambda: member.poll(0.2) or member.assignment(), "the assignment")
        await_lag(trio, name, 0)


def test_aborted_records_after_the_last_commit_are_no_lag(trio, name):
    trio.create_topic(name)
    trio.api.produce(name, ["old"])
    commit(trio, name, name, 1)
    producer = confluent_kafka.Producer({"bootstrap.servers": trio.bootstrap, "transactional.id": name})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce(name, b"aborted")
    assert producer.flush(60) == 0
    await_lag(trio, name, 1)
    producer.abort_transaction(60)
    await_lag(trio, name, 0)


def await_stored_start(cluster, group, topic):
    """Only a stored start can count a loss. Deletes the first record of partition 0."""
    trim(cluster, topic, 1)
    await_lost(cluster, group, 1)


def test_a_member_that_hung_until_it_had_to_leave_keeps_its_lag(trio, name):
    trio.create_topic(name)
    trio.api.produce(name, ["old"] * 10)
    settings = {"max.poll.interval.ms": 6000, "session.timeout.ms": 6000}
    with kafka_member(trio, name, name, "earliest", settings) as member:
        wait_for(lambda: member.poll(0.2), "the first record")
        wait_for(lambda: metric(trio, "members", name) == 0, "the member to leave", pause=0.5)
        await_lag(trio, name, 10)


def test_a_new_leader_knows_the_lag_of_a_member_that_hangs(trio, name):
    trio.create_topic(name, replicas=3)
    trio.api.produce(name, ["old"] * 10)
    with kafka_member(trio, name, name, "earliest") as member:
        wait_for(lambda: member.poll(0.2), "the first record")
        await_stored_start(trio, name, name)
        trio.api.move_leader(name, trio.api.leader(name).node % 3 + 1)
        await_lag(trio, name, 9)


def test_groups_with_one_client_id_keep_their_own_lag_and_losses(trio, name):
    trio.create_topic(name)
    trio.api.produce(name, ["old"] * 10)
    with kafka_member(trio, f"{name}-end", name, "latest") as at_end:
        wait_for(lambda: at_end.poll(0.2) or at_end.assignment(), "the assignment")
        await_first_fetch(at_end, name)
        with kafka_member(trio, name, name, "earliest") as at_start:
            wait_for(lambda: at_start.poll(0.2), "the first record")
            await_lag(trio, name, 10)
            await_lag(trio, f"{name}-end", 0)
            await_stored_start(trio, name, name)
            assert metric(trio, "records_lost_total", f"{name}-end") == 0


def test_a_member_of_the_consumer_protocol_owes_the_old_records_once_it_reads_the_start(shared_cluster, name):
    cluster = shared_cluster
    cluster.create_topic(name)
    cluster.api.produce(name, ["old"] * 10)
    with WireClient(cluster[1].kafka, client_id=name) as member:
        join(member, name)
        cluster.api.produce(name, ["new"])
        await_lag(cluster, name, 1)
        fetch(member, name, 0)
        await_lag(cluster, name, 11)


def test_a_native_group_that_began_at_the_end_has_no_lag(trio, name):
    trio.create_topic(name, 2)
    trio.api.produce(name, ["old"] * 10)
    member = trio.spawn([trio.cli.program, "consume", name, "--group", name, "--from", "end"])
    wait_for(lambda: metric(trio, "members", name), "the member")
    await_lag(trio, name, 0)
    member.terminate()


@pytest.mark.parametrize("protocol", ["native", "kafka"])
def test_a_live_group_owes_a_topic_that_no_member_reads_until_it_gives_it_up(trio, name, protocol):
    former = f"{name}-former"
    for topic, records in (former, 10), (name, 3):
        trio.create_topic(topic)
        trio.api.produce(topic, ["x"] * records)
        commit(trio, name, topic, 1)
    with contextlib.ExitStack() as stack:
        if protocol == "native":
            trio.api.call("Heartbeat", group=name, member="m", session=1,
                          subscription={"topics": [name], "session_timeout_ms": 120_000})
        else:
            member = stack.enter_context(kafka_member(trio, name, name, "earliest"))
            wait_for(lambda: member.poll(0.2), "a record")
        await_lag(trio, name, 11)
        trim(trio, former, 4)
        await_lost(trio, name, 3)
        refused = trio.cli.attempt("group", "delete-offsets", name, "--topic", name, "--yes")
        assert refused.returncode != 0 and "subscribes to the topic" in refused.stderr
        if protocol == "native":
            trio.varve("group", "delete-offsets", name, "--topic", former, "--yes")
        else:
            def delete_at(broker):
                with WireClient(broker.kafka) as client:
                    return client.ask("OffsetDelete", 0, group_id=name,
                                      topics=[{"name": former, "partitions": [{"partition_index": 0}]}])["error_code"]

            assert 0 in [delete_at(broker) for broker in trio]
        await_lag(trio, name, 2)


def test_a_slow_leader_does_not_take_the_lag_away(trio, name):
    trio.create_topic(name, replicas=1)
    trio.api.produce(name, ["x"] * 3)
    leader = trio.api.leader(name)
    for number in range(8):
        commit(trio, f"{name}-{number}", name, 1)
    coordinator, group = wait_for(lambda: next((
        (broker, f"{name}-{number}") for broker in trio for number in range(8)
        if broker is not leader and broker.metric("varve_group_lag_records", group=f"{name}-{number}") == 2), None),
        "a group of another broker")
    leader.freeze()
    try:
        assert coordinator.metric("varve_group_lag_records", group=group) == 2
    finally:
        leader.thaw()


def lost_records(cluster, group):
    return [(one["details"]["source"], int(one["details"]["records"]))
            for each in cluster.cli.json("cluster", "events", "--group", group)["events"]
            if each["event"] == "group_records_lost" for one in each["occurrences"]]


def test_a_group_without_members_reports_one_loss_and_the_rest_when_it_returns(shared_cluster, name):
    cluster = shared_cluster
    cluster.create_topic(name)
    cluster.api.produce(name, ["x"] * 100)
    commit(cluster, name, name, 10)
    trim(cluster, name, 30)
    await_lost(cluster, name, 20)
    assert lost_records(cluster, name) == [(f"{name}/0", 20)]
    trim(cluster, name, 50)
    await_lag(cluster, name, 50)
    cluster.api.call("Heartbeat", group=name, member="m", session=1, subscription={"topics": [name]})
    await_lost(cluster, name, 40)


def test_a_kafka_group_that_skips_and_commits_at_once_has_lost_records(trio, name):
    topics = [f"{name}-{node}" for node in (1, 2, 3)]  # Two of them are not at the coordinator.
    for node, topic in enumerate(topics, 1):
        trio.create_topic(topic, replicas=3)
        trio.api.move_leader(topic, node)
        trio.api.produce(topic, ["x"] * 100)
        commit(trio, name, topic, 10)
    await_lag(trio, name, 270)
    for topic in topics:
        trim(trio, topic, 60)
    with kafka_member(trio, name, topics[0], "earliest") as member:
        member.subscribe(topics)
        records = []
        wait_for(lambda: records.extend(member.consume(200, 0.2)) or len(records) == 120, "the remaining records")
        member.commit(asynchronous=False)
        await_lag(trio, name, 0)
        await_lost(trio, name, 150)
    assert sorted(lost_records(trio, name)) == [(f"{topic}/0", 50) for topic in topics]
