"""Plain records under used sequences, and plain records that fit their topic only when compressed."""
import json
import random
import urllib.request
import uuid

import pytest
from varve_harness import Refused, wait_for

RECORD = {"key": b"k", "value": b"", "headers": [{"key": "h", "value": b"1"}], "timestamp_ms": 1_700_000_000_000}


@pytest.fixture(scope="module")
def brokers(make_shared_cluster):
    return make_shared_cluster(3)


def new_topic(cluster, *settings):
    name = uuid.uuid4().hex
    cluster.create_topic(name, settings=dict(each.split("=") for each in settings))
    return name


def send(cluster, topic, producer, records):
    item = {"records": {"records": records, "producer_id": producer[0], "producer_epoch": producer[1]}}
    return cluster.api.call("Produce", topic=topic, items=[item], partition_by_key=True, partition_count=1).results[0]


def refusal(call, *arguments, **options):
    with pytest.raises(Refused) as caught:
        call(*arguments, **options)
    return caught.value.reason, caught.value.metadata["outcome"], caught.value.metadata.get("next_sequence")


@pytest.mark.parametrize("codec", ["producer", "zstd"])
def test_only_equal_records_count_as_a_retry(brokers, codec):
    topic, me = new_topic(brokers, f"compression.type={codec}"), brokers.api.init_producer()
    brokers.api.produce(topic, ["of another producer"])
    records = [{"value": b"dated by the broker"}, RECORD]
    send(brokers, topic, me, records)
    for change in ({"key": b"j"}, {"value": b"x"}, {"value": None}, {"key": b"", "value": b"k"}, {"headers": []},
                   {"headers": [{"key": "h", "value": b"2"}]}, {"timestamp_ms": RECORD["timestamp_ms"] + 1}):
        other = [records[0], RECORD | change]
        assert refusal(send, brokers, topic, me, other) == ("OUT_OF_ORDER_SEQUENCE", "NOT_APPLIED", "2"), change
    assert refusal(send, brokers, topic, me, [RECORD]) == ("OUT_OF_ORDER_SEQUENCE", "NOT_APPLIED", "2")
    retry = send(brokers, topic, me, records)
    assert (retry.duplicate, retry.base_offset, brokers.api.offset(topic, "end")) == (True, 1, 3)


def test_a_retry_succeeds_although_the_broker_has_replaced_its_timestamps(brokers):
    topic, me = new_topic(brokers, "message.timestamp.type=LogAppendTime"), brokers.api.init_producer()
    send(brokers, topic, me, [RECORD])
    assert send(brokers, topic, me, [RECORD]).duplicate


def test_a_transaction_can_go_on_at_the_sequence_that_the_error_names(brokers):
    api, topic = brokers.api, new_topic(brokers)
    me = {"producer": api.init_producer("till"), "transactional_id": "till"}
    api.produce(topic, ["debit"], **me)
    assert api.produce(topic, ["debit"], **me).duplicate
    *_, next_sequence = refusal(api.produce, topic, ["fee"], **me)
    api.produce(topic, ["fee"], sequence=int(next_sequence), **me)
    api.end_transaction("till", me["producer"], commit=True)
    assert wait_for(lambda: api.read(topic), "the marker") == [(0, "debit"), (1, "fee")]


def test_the_broker_claims_only_what_it_has_compared(brokers):
    api, topic, me = brokers.api, new_topic(brokers), brokers.api.init_producer()

    def refused(values, sequence):
        return refusal(api.produce, topic, values, producer=me, sequence=sequence)

    for sequence in range(0, 12, 2):
        api.produce(topic, ["a", "b"], producer=me, sequence=sequence)
    assert refused(["a", "b"], 0) == ("DUPLICATE_SEQUENCE", "UNKNOWN", "12")
    assert refused(["b"], 3) == ("DUPLICATE_SEQUENCE", "APPLIED", "12")
    assert refused(["a"], 3) == ("OUT_OF_ORDER_SEQUENCE", "NOT_APPLIED", "12")
    api.call("DeleteRecords", items=[{"topic": topic, "partition": 0, "offset": 5}])
    assert refused(["a", "b"], 2) == ("DUPLICATE_SEQUENCE", "UNKNOWN", "12")
    assert api.produce(topic, ["a", "b"], producer=me, sequence=4).duplicate


def test_json_gets_the_refusal_from_every_broker(brokers):
    topic, me = new_topic(brokers), brokers.api.init_producer()
    brokers.api.produce(topic, ["a"], producer=me)
    item = {"partition": 0, "records": {"records": [{"valueText": "b"}], "producerId": me[0]}}
    body = json.dumps({"topic": topic, "items": [item]}).encode()
    for broker in brokers:
        url = f"http://{broker.http}/v1/LogService/Produce"
        try:
            reply = urllib.request.urlopen(urllib.request.Request(url, body, {"Content-Type": "application/json"}))
        except urllib.error.HTTPError as error:
            reply = error
        with reply:
            text = reply.read().decode()
        assert "next sequence is 1" in text and "first_sequence must grow" in text, text


def test_the_size_limit_applies_after_compression(brokers):
    api, large, me = brokers.api, "x" * 1_600_000, brokers.api.init_producer()
    for codec in "gzip", "snappy", "lz4", "zstd":
        topic = new_topic(brokers, f"compression.type={codec}")
        api.produce(topic, [large], producer=me)
        assert api.produce(topic, [large], producer=me).duplicate
        assert api.read(topic) == [(0, large)]
    assert refusal(api.produce, topic, [random.Random(1).randbytes(1_600_000)])[0] == "BATCH_TOO_LARGE"
    assert refusal(api.produce, new_topic(brokers), [large])[0] == "BATCH_TOO_LARGE"
    limited = new_topic(brokers, "compression.type=zstd", "max.decompressed.message.bytes=1500000")
    assert refusal(api.produce, limited, [large])[0] == "INVALID_BATCH"


def test_a_new_or_restarted_leader_compares_too(brokers):
    api, topic, me = brokers.api, new_topic(brokers), brokers.api.init_producer()
    api.produce(topic, ["a"], producer=me)
    first = api.leader(topic)

    def check():
        assert api.produce(topic, ["a"], producer=me).duplicate
        assert refusal(api.produce, topic, ["b"], producer=me) == ("OUT_OF_ORDER_SEQUENCE", "NOT_APPLIED", "1")

    first.kill()
    check()
    first.start()
    api.move_leader(topic, first.node)
    check()
