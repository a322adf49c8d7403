"""Produce with partition_by_key. Kafka's own client says where each key belongs."""
import pytest
from kafka.partitioner.default import murmur2
from varve_harness import Refused, rpc, wait_for

KEYS = [f"key-{number}" for number in range(12)]


def partition_of(key, count=3):
    return (murmur2(key.encode()) & 0x7fffffff) % count


def item(keys, producer=None, sequence=0, **fields):
    """Each record has its key as its value."""
    records = {"records": [{"key": key and key.encode(), "value": (key or "-").encode()} for key in keys], **fields}
    if producer:
        records.update(producer_id=producer[0], producer_epoch=producer[1], first_sequence=sequence)
    return {"records": records}


def produce(broker, topic, *items, **fields):
    return broker.call("Produce", 30, topic=topic, items=items, partition_by_key=True,
                       required_features=["partition_by_key"], **fields)


def reasons(reply):
    errors = [result.error for result in reply.results]
    first = [errors[int(each.message.split()[-1])] if each.code and not each.details else each for each in errors]
    return [rpc.refusal(error).reason for error in first]


def places(reply):
    assert not any(reasons(reply)), reply
    return [(result.partition, result.base_offset) for result in reply.results]


def stored(cluster, topic, count=3):
    return [[value for _, value in cluster.api.read(topic, partition)] for partition in range(count)]


def divided(keys, count=3):
    return [[key for key in keys if partition_of(key, count) == partition] for partition in range(count)]


@pytest.fixture(scope="module")
def trio(make_shared_cluster):
    return make_shared_cluster(3)


@pytest.fixture
def topic(trio, name):
    trio.create_topic(name, partitions=3, replicas=3)
    return name


def test_each_record_reaches_the_partition_of_its_key_from_any_broker(trio, topic):
    keys = [*KEYS, None, *KEYS, None]
    for broker in trio:
        reply = produce(broker, topic, item(keys[:5]), item(keys[5:]))
        logs = [dict(trio.api.read(topic, partition)) for partition in range(3)]
        assert [logs[partition][offset] for partition, offset in places(reply)] == [key or "-" for key in keys]
        assert reply.results[12].partition == reply.results[25].partition and reply.partition_count == 3
    assert [[key for key in log if key != "-"] for log in stored(trio, topic)] == divided(KEYS * 6)


def test_a_refused_request_has_a_small_reply_and_its_halves_append_nothing_twice(trio, topic):
    hot, cold = (keys[0] for keys in divided(KEYS)[:2])
    keys, producer = ([hot] * 9 + [cold]) * 1000, trio.api.init_producer()
    trio.api.call("AlterTopic", name=topic, set=[{"name": "max.message.bytes", "value": "100000"}])
    wait_for(lambda: all(each.call("GetTopic", name=topic).topic.config.max_batch_bytes == 100000 for each in trio),
             "the limit to arrive")
    refused = produce(trio[1], topic, item(keys, producer), partition_count=3)
    assert reasons(refused) == (["BATCH_TOO_LARGE"] * 9 + [""]) * 1000 and refused.ByteSize() < 500_000
    for first in 0, 5000:
        half = produce(trio[1], topic, item(keys[first:first + 5000], producer, first), partition_count=3)
        assert reasons(half) == ([""] * 9 + ["OUT_OF_ORDER_SEQUENCE"]) * 500
    assert stored(trio, topic) == divided(keys)


def test_a_retry_appends_only_what_a_refusal_left_out(trio, topic):
    producer, first = trio.api.init_producer(), divided(KEYS)[0]
    request = item([*first * 50, *KEYS], producer)
    trio.api.call("AlterTopic", name=topic, set=[{"name": "max.message.bytes", "value": "1024"}])
    wait_for(lambda: all(each.call("GetTopic", name=topic).topic.config.max_batch_bytes == 1024 for each in trio),
             "the limit to arrive")
    refused = produce(trio[1], topic, request, partition_count=3)
    assert reasons(refused) == ["" if result.partition else "BATCH_TOO_LARGE" for result in refused.results]
    trio.api.call("AlterTopic", name=topic, set=[{"name": "max.message.bytes", "value": "100000"}])
    wait_for(lambda: not any(reasons(produce(trio[2], topic, request, partition_count=3))), "the retry to succeed")
    assert stored(trio, topic) == divided([*first * 50, *KEYS])


def test_an_overtaken_request_is_no_duplicate(trio, topic):
    producer = trio.api.init_producer()
    places(produce(trio[1], topic, item(KEYS, producer, 12), partition_count=3))
    late = produce(trio[1], topic, item(KEYS, producer, 0), partition_count=3)
    assert set(reasons(late)) == {"OUT_OF_ORDER_SEQUENCE"}
    assert stored(trio, topic) == divided(KEYS)


def test_a_transaction_counts_for_the_topic(trio, topic):
    producer = trio.api.init_producer(topic)
    for commit in False, True:
        for sequence, key in enumerate(KEYS):
            for broker in trio[1], trio[2]:
                places(produce(broker, topic, item([key], producer, sequence), partition_count=3,
                               transactional_id=topic))
        producer = trio.api.end_transaction(topic, producer, commit)
    trio.api.init_producer(topic)  # This waits for the markers.
    assert stored(trio, topic) == divided(KEYS)


@pytest.mark.parametrize(("fields", "reason", "words"), [
    ({"items": []}, "INVALID_REQUEST", "no items"),
    ({"items": [item([])]}, "INVALID_REQUEST", "plain records"),
    ({"items": [{"partition": 0, "batch": b"x"}]}, "INVALID_REQUEST", "plain records"),
    ({"items": [item(["k"] * 10_001)]}, "REQUEST_TOO_LARGE", "10001 records"),
    ({"items": [item(KEYS, (7, 0))], "partition_count": 0}, "INVALID_REQUEST", "partition_count"),
    ({"items": [item(KEYS, (7, 0)), item(KEYS)]}, "INVALID_REQUEST", "only item"),
    ({"items": [item(KEYS, (7, 0), 2**31 - 12)]}, "INVALID_REQUEST", "InitProducer"),
    ({"items": [item(KEYS, (7, 0), -1)]}, "INVALID_REQUEST", "InitProducer"),
    ({"items": [item(KEYS, sequence_may_skip=True)]}, "INVALID_REQUEST", "producer_id"),
    ({"partition_by_key": False}, "INVALID_REQUEST", "requires partition_by_key"),
    ({"partition_count": 4}, "UNKNOWN_PARTITION", "has 3 partitions"),
    ({"topic": "none"}, "UNKNOWN_TOPIC", "none"),
])
def test_a_bad_request_is_refused_as_a_whole(trio, fields, reason, words):
    if not any(each.name == "refusals" for each in trio.api.call("ListTopics").topics):
        trio.create_topic("refusals", partitions=3)
    request = {"topic": "refusals", "items": [item(KEYS)], "partition_by_key": True, "partition_count": 3} | fields
    with pytest.raises(Refused) as caught:
        trio[1].call("Produce", **request)
    assert caught.value.reason == reason and words in caught.value.message
    assert stored(trio, "refusals") == [[], [], []]


def test_a_retry_survives_a_failover_and_new_partitions(trio, topic):
    producer, keys = trio.api.init_producer(), [*KEYS, None]
    first = produce(trio[1], topic, item(keys, producer), partition_count=3)
    trio.api.call("AddPartitions", name=topic, partitions=5)
    wait_for(lambda: all(each.call("GetTopic", name=topic).topic.partition_count == 5 for each in trio), "5 partitions")
    leader = trio.api.leader(topic)
    leader.kill()
    other = trio[leader.node % 3 + 1]
    again = produce(other, topic, item(keys, producer), partition_count=3)
    assert places(again) == places(first) and all(result.duplicate for result in again.results)
    later = produce(other, topic, item(KEYS, producer, len(keys)), partition_count=again.partition_count)
    assert [partition for partition, _ in places(later)] == [partition_of(key, 5) for key in KEYS]
    assert sum(map(len, stored(trio, topic, 5))) == len(keys) + len(KEYS)
    leader.start()
