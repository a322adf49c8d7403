"""Kafka's topic settings have their effect."""
import random
import time

import pytest
from kafka.record.memory_records import MemoryRecordsBuilder
from varve_harness import Refused, wait_for
from varve_harness.api import Api
from wire_client import WireClient

CODECS = ["uncompressed", "gzip", "snappy", "lz4", "zstd"]
MESSAGE_TOO_LARGE, NOT_ENOUGH_REPLICAS, NOT_ENOUGH_REPLICAS_AFTER_APPEND, INVALID_TIMESTAMP = 10, 19, 20, 32
TEXT = " ".join(map(str, random.Random(1).choices(range(1000), k=80_000)))


def produce(broker, topic, value=b"value", acks=-1, codec="uncompressed", age_ms=0):
    builder = MemoryRecordsBuilder(2, CODECS.index(codec), 1 << 30)
    builder.append(int(time.time() * 1000) - age_ms, None, value, [])
    builder.close()
    with WireClient(broker.kafka) as client:
        response = client.ask("Produce", 8, acks=acks, timeout_ms=30_000,
                              topic_data=[{"name": topic, "partition_data": [{"records": bytes(builder.buffer())}]}])
    return response["responses"][0]["partition_responses"][0]["error_code"]


def stored_batch(cluster, topic, offset):
    with WireClient(cluster.bootstrap) as client:
        response = client.ask("Fetch", 11, replica_id=-1, max_bytes=1, topics=[
            {"topic": topic, "partitions": [{"fetch_offset": offset, "partition_max_bytes": 1}]}])
    return response["responses"][0]["partitions"][0]["records"]


@pytest.mark.parametrize("codec", CODECS)
def test_batches_are_stored_in_the_codec_of_their_topic(shared_cluster, name, codec):
    cluster = shared_cluster
    cluster.create_topic(name, settings={"compression.type": codec})
    for sent in CODECS:
        assert produce(cluster[1], name, TEXT.encode(), codec=sent) == 0
    producer = cluster.api.init_producer()
    assert [cluster.api.produce(name, [TEXT], producer=producer).base_offset for _ in range(2)] == [5, 5]
    assert {CODECS[stored_batch(cluster, name, offset)[22] & 7] for offset in range(6)} == {codec}
    read = cluster.kcat("-C", "-t", name, "-c", 6, "-X", "check.crcs=true").splitlines()
    assert [value == TEXT for value in read] == [True] * 6


@pytest.mark.parametrize("codec, levels", [("gzip", (1, 9)), ("lz4", (1, 12)), ("zstd", (-5, 9))])
def test_a_higher_level_compresses_better(shared_cluster, name, codec, levels):
    sizes = []
    for level in levels:
        topic = f"{name}{level}"
        shared_cluster.create_topic(topic, settings={"compression.type": codec, f"compression.{codec}.level": level})
        shared_cluster.api.produce(topic, [TEXT])
        sizes.append(len(stored_batch(shared_cluster, topic, 0)))
    assert sizes[0] > sizes[1]


def test_the_size_limit_holds_after_recompression(shared_cluster, name):
    shared_cluster.create_topic(name, settings={"compression.type": "uncompressed"})
    assert produce(shared_cluster[1], name, bytes(2 << 20), codec="gzip") == MESSAGE_TOO_LARGE


def test_the_timestamp_difference_is_the_default_of_both_bounds(shared_cluster, name):
    shared_cluster.create_topic(name, settings={"message.timestamp.difference.max.ms": 600_000})
    assert [produce(shared_cluster[1], name, age_ms=age) for age in (-900_000, 0, 900_000)] == [
        INVALID_TIMESTAMP, 0, INVALID_TIMESTAMP]
    with WireClient(shared_cluster.bootstrap) as client:
        (result,) = client.ask("DescribeConfigs", 1, resources=[{
            "resource_type": 2, "resource_name": name,
            "configuration_keys": ["message.timestamp.before.max.ms", "message.timestamp.after.max.ms"]}])["results"]
    assert [each["value"] for each in result["configs"]] == ["600000", "600000"]


def test_retention_follows_the_internal_segment_size(shared_cluster, name):
    shared_cluster.create_topic(name, settings={"internal.segment.bytes": 100, "retention.bytes": 1})
    for _ in range(3):
        shared_cluster.api.produce(name, [TEXT])
    wait_for(lambda: shared_cluster.api.offset(name, "start") > 0, "a segment to be deleted")


def test_tiered_storage_is_refused_without_an_object_store(shared_cluster, name):
    done = shared_cluster.cli.attempt("topic", "create", name, "--set", "remote.storage.enable=true")
    assert done.returncode != 0 and "object_store.url" in done.stderr


def test_min_insync_replicas_counts_as_at_most_the_replication_factor(shared_cluster, name):
    shared_cluster.create_topic(name, replicas=1, settings={"min.insync.replicas": 2})
    assert produce(shared_cluster[1], name) == 0


def test_nothing_is_acknowledged_with_fewer_replicas_than_the_topic_asks_for(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("all", replicas=3, settings={"min.insync.replicas": 3})
    producer = cluster.api.init_producer()
    cluster.api.produce("all", ["first"], producer=producer)
    leader = cluster.api.leader("all")
    follower = next(cluster[node] for node in (3, 2) if cluster[node] is not leader)
    follower.freeze()

    def refused_before_the_append():
        broker = cluster.api.leader("all", among=[each for each in cluster if each is not follower])
        end = cluster.api.offset("all", "end")
        code = produce(broker, "all")
        assert code != 0
        if code in (NOT_ENOUGH_REPLICAS, NOT_ENOUGH_REPLICAS_AFTER_APPEND):
            assert cluster.api.offset("all", "end") - end == (code == NOT_ENOUGH_REPLICAS_AFTER_APPEND)
        return code == NOT_ENOUGH_REPLICAS and broker

    leader = wait_for(refused_before_the_append, "NOT_ENOUGH_REPLICAS")
    with pytest.raises(Refused, match="min.insync.replicas"):
        Api(lambda: [leader]).produce("all", ["second"], producer=producer, sequence=1, _for=0)
    assert produce(leader, "all", b"acks=1", acks=1) == 0
    follower.thaw()
    cluster.api.produce("all", ["second"], producer=producer, sequence=1)
    assert [value for _, value in cluster.api.read("all") if value != "value"] == ["first", "acks=1", "second"]


def test_only_a_topic_that_allows_unclean_elections_continues_after_a_loss(make_cluster):
    cluster = make_cluster(3)
    for topic, allowed in (("clean", "false"), ("unclean", "true")):
        cluster.create_topic(topic, partitions=3, replicas=2, settings={"unclean.leader.election.enable": allowed})
    producer = cluster.api.init_producer()
    for partition in range(3):
        cluster.api.produce("unclean", ["before"], partition, producer=producer)
    cluster.await_conditions("two_replicas")
    cluster[3].wipe()
    cluster[3].start()
    for partition in range(3):
        cluster.api.produce("unclean", ["after"], partition, producer=producer, sequence=1)
        assert cluster.api.read("unclean", partition) == [(0, "before"), (1, "after")]
    wait_for(lambda: "clean/" in cluster.varve("partition", "recover", "clean"), "the other topic to be listed")
