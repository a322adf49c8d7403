"""Answers, limits and settings on which Kafka applications rely."""
import time

import confluent_kafka
import pytest
from kafka.record.default_records import DefaultRecordBatchBuilder
from kafka.record.memory_records import MemoryRecordsBuilder
from varve_harness import wait_for
from wire_client import WireClient, error_codes

HOUR_MS = 3_600_000
INVALID_TIMESTAMP, INVALID_PRODUCER_EPOCH, INVALID_PRODUCER_ID_MAPPING = 32, 47, 49
OUT_OF_ORDER_SEQUENCE_NUMBER, INVALID_TRANSACTION_TIMEOUT, INVALID_RECORD = 45, 50, 87


@pytest.fixture
def client(shared_cluster):
    with WireClient(shared_cluster.bootstrap) as connection:
        yield connection


def ask_coordinator(client, api, version, **fields):
    def answer():
        response = client.ask(api, version, **fields)
        return not error_codes(response) & {14, 15, 16, 51} and response

    return wait_for(answer, "the coordinator")


def init_producer(client, name, timeout_ms=60_000):
    return ask_coordinator(client, "InitProducerId", 0, transactional_id=name, transaction_timeout_ms=timeout_ms)


def produce(client, topic, records):
    """Takes pairs of key and hours from now. Returns the error code and the records that it blames."""
    builder = MemoryRecordsBuilder(2, 0, 65536)
    for key, hours in records:
        builder.append(int(time.time() * 1000) + hours * HOUR_MS, key, b"value", [])
    builder.close()
    response = client.ask("Produce", 8, acks=-1, timeout_ms=30_000,
                          topic_data=[{"name": topic, "partition_data": [{"records": bytes(builder.buffer())}]}])
    result = response["responses"][0]["partition_responses"][0]
    return result["error_code"], [each["batch_index"] for each in result["record_errors"]]


def deliver(producer, topic, *values):
    codes = {}
    for value in values:
        producer.produce(topic, value,
                         on_delivery=lambda error, sent: codes.update({len(sent): error and error.name()}))
    assert producer.flush(60) == 0
    return [codes[len(value)] for value in values]


@pytest.mark.parametrize("offset", [-2, -1, -2**63, 2**63 - 1])
def test_a_committed_offset_reads_back_unchanged(shared_cluster, client, name, offset):
    shared_cluster.create_topic(name)
    topics = [{"name": name, "partitions": [{"committed_offset": offset}]}]
    assert not error_codes(ask_coordinator(client, "OffsetCommit", 2, group_id=name, topics=topics))
    fetched = client.ask("OffsetFetch", 2, group_id=name)
    assert fetched["topics"][0]["partitions"][0]["committed_offset"] == offset
    assert name in shared_cluster.varve("group", "describe", name)


def test_records_without_a_key_are_named(shared_cluster, client, name):
    shared_cluster.create_topic(name, settings={"cleanup.policy": "compact"})
    assert produce(client, name, [(b"a", 0), (None, 0), (b"", 0), (None, 0)]) == (INVALID_RECORD, [1, 3])


def test_timestamp_limits_are_enforced(shared_cluster, client, name):
    shared_cluster.create_topic(name, settings={"message.timestamp.before.max.ms": 3 * HOUR_MS,
                                                "message.timestamp.after.max.ms": 5 * HOUR_MS})
    assert produce(client, name, [(None, -2), (None, 4)]) == (0, [])
    assert produce(client, name, [(None, 0), (None, -4)]) == (INVALID_TIMESTAMP, [1])
    assert produce(client, name, [(None, 6), (None, 0)]) == (INVALID_TIMESTAMP, [0])


@pytest.mark.parametrize("api, fields", [("AddOffsetsToTxn", {"group_id": "g"}), ("EndTxn", {"committed": True})])
def test_a_foreign_producer_id_differs_from_an_old_epoch(client, name, api, fields):
    old = init_producer(client, name)
    init_producer(client, name)
    codes = [ask_coordinator(client, api, 0, transactional_id=name, producer_id=old["producer_id"] + shift,
                             producer_epoch=old["producer_epoch"], **fields)["error_code"] for shift in (0, 12345)]
    assert codes == [INVALID_PRODUCER_EPOCH, INVALID_PRODUCER_ID_MAPPING]


def test_an_idempotent_producer_outlives_its_topic(shared_cluster, name):
    producer = confluent_kafka.Producer({"bootstrap.servers": shared_cluster.bootstrap, "enable.idempotence": True})
    for _ in range(2):
        shared_cluster.create_topic(name)
        assert deliver(producer, name, b"value") == [None]
        shared_cluster.api.call("DeleteTopic", name=name)


def test_a_kip890_transaction_must_start_at_sequence_0(shared_cluster, client, name):
    shared_cluster.create_topic(name)
    producer = init_producer(client, name)
    for sequence, expected in ((1, {OUT_OF_ORDER_SEQUENCE_NUMBER}), (0, set())):
        builder = DefaultRecordBatchBuilder(2, 0, True, producer["producer_id"], producer["producer_epoch"],
                                            sequence, 1024)
        builder.append(0, None, None, b"value", [])
        topics = [{"name": name, "partition_data": [{"records": bytes(builder.build())}]}]
        response = client.ask("Produce", 12, transactional_id=name, acks=-1, timeout_ms=30_000, topic_data=topics)
        assert error_codes(response) == expected


def test_the_last_stable_offset_is_never_below_the_log_start(shared_cluster, client, name):
    shared_cluster.create_topic(name)
    producer = confluent_kafka.Producer({"bootstrap.servers": shared_cluster.bootstrap, "transactional.id": name})
    producer.init_transactions(60)
    producer.begin_transaction()
    assert deliver(producer, name, b"open", b"still open") == [None, None]
    shared_cluster.api.call("DeleteRecords", items=[{"topic": name, "offset": 1}])
    found = client.ask("ListOffsets", 2, isolation_level=1, topics=[{"name": name, "partitions": [{"timestamp": -1}]}])
    assert found["topics"][0]["partitions"][0]["offset"] == 1


def test_an_oversized_record_fails_alone(shared_cluster, name):
    shared_cluster.create_topic(name)
    producer = confluent_kafka.Producer({"bootstrap.servers": shared_cluster.bootstrap, "message.max.bytes": 50 << 20})
    assert deliver(producer, name, bytes(17 << 20), b"small") == ["MSG_SIZE_TOO_LARGE", None]


def test_a_transaction_may_last_an_hour_by_default(client, name):
    assert init_producer(client, name, HOUR_MS)["error_code"] == 0
    assert init_producer(client, name, HOUR_MS + 1)["error_code"] == INVALID_TRANSACTION_TIMEOUT


def test_broker_settings_are_described_under_kafkas_names(make_cluster):
    cluster = make_cluster(1, {"rack": "east", "kafka.reauthenticate_after": "60s", "kafka.idle_timeout": "5m",
                               "kafka.offsets_retention": "2h", "kafka.max_transaction_timeout": "24h"})
    expected = {"broker.rack": "east", "connections.max.reauth.ms": "60000", "connections.max.idle.ms": "300000",
                "offsets.retention.minutes": "120", "transaction.max.timeout.ms": "86400000"}
    with WireClient(cluster.bootstrap) as client:
        resource = {"resource_type": 4, "resource_name": "1", "configuration_keys": list(expected)}
        described = client.ask("DescribeConfigs", 1, resources=[resource])["results"][0]["configs"]
        assert {each["name"]: each["value"] for each in described} == expected
        assert init_producer(client, "job", 24 * HOUR_MS)["error_code"] == 0
