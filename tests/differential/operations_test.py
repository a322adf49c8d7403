"""Kafka and varve answer an operator's changes of settings and of the cluster's defaults alike."""
import itertools

import pytest
from kafka.record.default_records import DefaultRecordBatchBuilder

import references
from operator_calls import BROKER, TOPIC, as_configs
from varve_harness import wait_for
from wire_client import WireClient, error_codes

SET, DELETE, APPEND, SUBTRACT = range(4)
GROUP = 32
BUILT_IN = 5
INVALID_RECORD = 87


@pytest.fixture
def both(start_reference, cluster):
    with WireClient(start_reference(references.kafka)[0]) as kafka, WireClient(cluster.bootstrap) as varve:
        yield kafka, varve


def change(client, operation, name, value=None, kind=BROKER, resource=""):
    return error_codes(client.ask("IncrementalAlterConfigs", 1, resources=[{
        "resource_type": kind, "resource_name": resource,
        "configs": [{"name": name, "config_operation": operation, "value": value}]}]))


def produce(client, gzip, size):
    builder = DefaultRecordBatchBuilder(2, gzip, False, -1, -1, -1, 1 << 20)
    builder.append(0, None, None, b"x" * size, [])
    return error_codes(client.ask("Produce", 9, acks=-1, timeout_ms=30_000, topic_data=[
        {"name": "t", "partition_data": [{"index": 0, "records": bytes(builder.build())}]}]))


def describe(client, kind, name):
    configs = client.ask("DescribeConfigs", 4, include_synonyms=True,
                         resources=[{"resource_type": kind, "resource_name": name}])["results"][0]["configs"]
    return {each["name"]: each for each in configs}


def dynamic(client, kind, name):
    """The values that were set while running, and their synonyms of that kind. The built-in defaults differ."""
    return {key: (each["value"], each["config_source"], each["read_only"],
                  [(one["name"], one["value"], one["source"]) for one in each["synonyms"] if one["source"] <= 3])
            for key, each in describe(client, kind, name).items() if each["config_source"] <= 3}


def test_a_compressed_record_above_the_decompressed_limit_is_refused(both):
    def answers(client):
        assert not error_codes(client.ask("CreateTopics", 5, timeout_ms=30_000, topics=[
            {"name": "t", "num_partitions": 1, "replication_factor": 1,
             "configs": [{"name": "max.decompressed.message.bytes", "value": "1000"}]}]))
        wait_for(lambda: not produce(client, 0, 1), "the topic")
        return [produce(client, gzip, size) for gzip in (0, 1) for size in (900, 1100)]

    kafka, varve = map(answers, both)
    assert varve == kafka == [set(), set(), set(), {INVALID_RECORD}]


def test_defaults_have_the_same_names_sources_and_errors(both):
    kafka, varve = both
    for client in both:
        assert not error_codes(client.ask("CreateTopics", 5, timeout_ms=30_000, topics=[
            {"name": "t", "num_partitions": 1, "replication_factor": 1,
             "configs": [{"name": "retention.ms", "value": "5000"}]}]))
    shown = describe(varve, TOPIC, "t")
    defaults = {each["synonyms"][-1]["name"]: each["value"] for each in shown.values()
                if each["synonyms"] and each["synonyms"][-1]["source"] == BUILT_IN}
    defaults |= {"log.roll.ms": "9000", "log.retention.ms": "7000"}
    assert len(defaults) == 29
    cases = [*((SET, name, value) for name, value in defaults.items()),
             (SET, "log.retention.ms", "soon"), (SET, "log.retention.hours", "1"), (SET, "log.cleanup.policy", "no"),
             (DELETE, "log.preallocate"), (DELETE, "log.preallocate"), (SET, "message.max.bytes", "2000")]
    for case in cases:
        assert change(varve, *case) == change(kafka, *case), case
    wait_for(lambda: describe(kafka, TOPIC, "t")["max.message.bytes"]["value"] == "2000", "Kafka to apply them")
    for resource in [(TOPIC, "t"), (BROKER, ""), (BROKER, "1")]:
        assert dynamic(varve, *resource) == dynamic(kafka, *resource), resource


def test_settings_read_back_alike(both):
    written = {"max.message.bytes": "104857600", "cleanup.policy": "delete,compact", "retention.bytes": "-5",
               "retention.ms": "1", "segment.ms": str(2**63 - 1), "compression.zstd.level": "22",
               "compression.lz4.level": "17", "min.insync.replicas": "40000", "max.compaction.lag.ms": "100"}
    spelled = {"cleanup.policy": "delete, compact", "retention.ms": "05000", "min.cleanable.dirty.ratio": "1"}
    of_group = {"share.auto.offset.reset": "by_duration:pt1h", "consumer.session.timeout.ms": "50000"}
    markers = map(str, itertools.count(1))

    def compare():
        """Kafka's broker applies changes in order, but after it has answered."""
        marker = next(markers)
        assert not any(change(client, SET, "flush.ms", marker, TOPIC, "t") for client in both)
        wait_for(lambda: describe(both[0], TOPIC, "t").get("flush.ms", {}).get("value") == marker, "Kafka's broker")
        for resource in [(TOPIC, "t"), (BROKER, ""), (BROKER, "1")]:
            assert dynamic(both[1], *resource) == dynamic(both[0], *resource), resource

    for client in both:
        assert not change(client, SET, "min.insync.replicas", "1")  # Kafka starts with this default.
        assert not any(change(client, SET, name, value, GROUP, "g") for name, value in of_group.items())
        for topic, settings in [("t", written), ("spelled", spelled)]:
            configs = client.ask("CreateTopics", 5, timeout_ms=30_000, topics=[{
                "name": topic, "num_partitions": 1, "replication_factor": 1, "configs": as_configs(settings)
            }])["topics"][0]["configs"]
            assert {each["name"]: each["value"] for each in configs if each["config_source"] == 1} == settings
    compare()
    for case in [*((operation, "cleanup.policy", item, TOPIC, "t") for operation, item in [
                     (APPEND, "delete"), (SUBTRACT, "delete"), (APPEND, "delete"), (DELETE, None),
                     (APPEND, "compact")]),
                 (SET, "max.message.bytes", "0", TOPIC, "t"), (SET, "retention.bytes", "0", TOPIC, "t"),
                 (SET, "message.max.bytes", "50000000"), (APPEND, "log.cleanup.policy", "compact"),
                 (DELETE, "max.message.bytes", None, TOPIC, "t")]:
        assert not any(change(client, *case) for client in both), case
        compare()
    for client in both:
        assert {name: describe(client, GROUP, "g")[name]["value"] for name in of_group} == of_group
        assert not error_codes(client.ask("AlterConfigs", 2, resources=[
            {"resource_type": TOPIC, "resource_name": "t", "configs": as_configs(written)}]))
    compare()
    # By design, only Kafka changes the spelling.
    assert [[describe(client, TOPIC, "spelled")[name]["value"] for name in spelled] for client in both] == [
        ["delete,compact", "5000", "1.0"], list(spelled.values())]
