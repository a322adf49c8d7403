"""Records go when the topic's settings say so, and Kafka consumers get across the gaps."""
import contextlib

import confluent_kafka
import kafka
import pytest
from kafka.record import MemoryRecords
from varve_harness import wait_for
from wire_client import WireClient

COMPACT_SOON = {"cleanup.policy": "compact", "max.compaction.lag.ms": 1000}


def fetch(cluster, topic, offset, committed=False, max_bytes=1 << 20, version=4):
    """Returns the offsets of the records and markers in one response."""
    with WireClient(cluster.bootstrap) as client:
        partitions = [{"fetch_offset": offset, "partition_max_bytes": max_bytes}]
        response = client.ask("Fetch", version, max_bytes=max_bytes, isolation_level=int(committed),
                              topics=[{"topic": topic, "partitions": partitions}])
    offsets, data = [], response["responses"][0]["partitions"][0]["records"]
    for batch in iter(MemoryRecords(data).next_batch, None):
        assert batch.validate_crc()
        offsets += [record.offset for record in batch]
    assert offsets or not data, "kafka-python 2.0 fails on a response whose batches are all empty"
    return offsets


def test_a_fetch_in_a_gap_returns_a_later_record(shared_cluster, name):
    shared_cluster.create_topic(name, settings=COMPACT_SOON)
    shared_cluster.api.produce(name, ["first"], key=b"cold")
    for _ in range(3):
        shared_cluster.api.produce(name, ["update"] * 3, key=b"hot")
    wait_for(lambda: len(shared_cluster.api.read(name)) == 2, "compaction")
    assert [fetch(shared_cluster, name, offset, max_bytes=1) for offset in range(10)] == [[0]] + [[9]] * 9
    assert fetch(shared_cluster, name, 1) == [9]
    with contextlib.closing(kafka.KafkaConsumer(name, bootstrap_servers=shared_cluster.bootstrap, api_version=(2, 0),
                                                auto_offset_reset="earliest", consumer_timeout_ms=60_000)) as consumer:
        assert [next(consumer).offset for _ in range(2)] == [0, 9]


@pytest.mark.parametrize("commits", [[True], [True, False], [False], [False, True]], ids=str)
def test_a_consumer_reaches_an_end_that_was_compacted_away(shared_cluster, name, commits):
    shared_cluster.create_topic(name, settings={"cleanup.policy": "compact"})
    for commit in commits:
        shared_cluster.varve("produce", name, "value", "--key", "key", "--transactional-id", name,
                             *([] if commit else ["--abort"]))
    end = 2 * len(commits)
    wait_for(lambda: shared_cluster.api.offset(name, "end") == end, "the last marker")
    passes = shared_cluster[1].metric("varve_compactions_total")
    shared_cluster.varve("topic", "compact", name)
    wait_for(lambda: shared_cluster[1].metric("varve_compactions_total") > passes, "compaction")
    for offset in range(end):
        assert fetch(shared_cluster, name, offset, committed=True)[-1] >= offset

    partition, values = confluent_kafka.TopicPartition(name, 0, 0), []
    settings = {"bootstrap.servers": shared_cluster.bootstrap, "group.id": name, "check.crcs": True}
    with contextlib.closing(confluent_kafka.Consumer(settings)) as consumer:
        def at_end():
            if (record := consumer.poll(0.1)) is not None:
                values.append(record.value())
            return consumer.position([partition])[0].offset == end

        consumer.assign([partition])
        wait_for(at_end, "the consumer's position to reach the end")
    assert values == [b"value"] * sum(commits)


def test_only_clients_that_hide_markers_get_one_for_an_expired_tombstone(cluster):
    topics = {"empty": [], "kept": [(0, "value")]}
    for topic, kept in topics.items():
        cluster.create_topic(topic, settings={"cleanup.policy": "compact", "delete.retention.ms": 0})
        cluster.api.produce(topic, ["value"], key=b"kept" if kept else b"deleted")
        cluster.api.produce(topic, [None], key=b"deleted")
        cluster.varve("topic", "compact", topic)
    wait_for(lambda: cluster[1].metric("varve_compactions_total") >= 2
             and cluster[1].metric("varve_compaction_waiting_bytes") == 0, "the first passes")
    cluster[1].restart()  # The entry of the new term lets the tombstones expire.

    def expired():
        for topic in topics:
            cluster.varve("topic", "compact", topic)
        return {topic: cluster.api.read(topic) for topic in topics} == topics

    wait_for(expired, "the tombstones to expire", pause=0.5)
    assert [fetch(cluster, "kept", 0, version=version) for version in (4, 10, 11)] == [[0], [0], [0, 1]]
    assert [fetch(cluster, "empty", 0, version=version) for version in (4, 11)] == [[], [1]]


@pytest.mark.parametrize("settings", [
    {"max.compaction.lag.ms": 1000, "min.compaction.lag.ms": 1000},
    {"max.compaction.lag.ms": 3000, "segment.ms": 1000},
    {"min.cleanable.dirty.ratio": 0, "segment.ms": 1000},
], ids="+".join)
def test_a_deleted_value_goes_although_little_of_the_log_is_new(shared_cluster, name, settings):
    api = shared_cluster.api
    shared_cluster.create_topic(name, settings={"cleanup.policy": "compact", **settings})
    api.produce(name, ["old", "x" * 200_000], key=b"other")
    wait_for(lambda: len(api.read(name)) == 1, "the first pass")
    api.produce(name, ["an address", None], key=b"customer")
    wait_for(lambda: [offset for offset, _ in api.read(name)] == [1, 3], "the deleted value to go")


def test_retention_bounds_the_age_of_records_under_a_trickle(shared_cluster, name):
    shared_cluster.create_topic(name, settings={"retention.ms": 1000})

    def trimmed():
        shared_cluster.api.produce(name, ["login"])
        return shared_cluster.api.offset(name, "start") > 0

    wait_for(trimmed, "the first records to expire")
