"""Kafka's API returns a setting as it was written, and varve says where another value acts."""
import pytest
from operator_calls import BROKER, TOPIC, alter, as_configs, ask
from varve_harness import wait_for
from wire_client import error_codes

OF_TOPIC, OF_CLUSTER = 1, 3
APPEND, SUBTRACT = 2, 3
INVALID_CONFIG = 40
# Each has the written value, and the one that acts.
ADJUSTED = {"max.message.bytes": ("104857600", "33554432"), "segment.bytes": ("1024", "65536"),
            "internal.segment.bytes": ("100", "65536"), "compression.zstd.level": ("22", "19"),
            "compression.lz4.level": ("17", "12"), "max.compaction.lag.ms": ("5000", "9000")}
EQUIVALENT = {"cleanup.policy": "delete, compact", "retention.bytes": "-5", "retention.ms": str(2**63 - 1),
              "min.compaction.lag.ms": "09000", "min.cleanable.dirty.ratio": "1", "preallocate": "TRUE"}
WRITTEN = {name: written for name, (written, _) in ADJUSTED.items()} | EQUIVALENT
DEFAULTS = {"message.max.bytes": "50000000", "log.cleanup.policy": "delete,compact"}
INHERITED = {"max.message.bytes": "50000000", "cleanup.policy": "delete,compact"}


def values_from(source, configs):
    return {each["name"]: each["value"] for each in configs if each["config_source"] == source}


def create(broker, topic, settings, **options):
    """Returns the topic's own settings in the response."""
    return values_from(OF_TOPIC, ask(broker, "CreateTopics", 5, timeout_ms=30_000, **options, topics=[{
        "name": topic, "num_partitions": 1, "replication_factor": -1, "configs": as_configs(settings)
    }])["topics"][0]["configs"])


def shown(broker, name, kind=TOPIC, source=OF_TOPIC):
    configs = ask(broker, "DescribeConfigs", 4, include_synonyms=True,
                  resources=[{"resource_type": kind, "resource_name": name}])["results"][0]["configs"]
    assert all(each["synonyms"][0]["value"] == each["value"] for each in configs if each["config_source"] == source)
    return values_from(source, configs)


def notes(cluster):
    return sorted(each["cause"] for each in cluster.cli.json("doctor")["notes"] if each["code"] == "setting_adjusted")


def test_every_broker_returns_what_was_written_also_after_a_restart(make_cluster):
    cluster = make_cluster(3)
    for broker in cluster:
        assert create(broker, "t", WRITTEN, validate_only=True) == WRITTEN
        assert create(broker, f"t{broker.node}", WRITTEN) == WRITTEN
    assert not alter(cluster[2], BROKER, "", DEFAULTS)
    cluster.create_topic("plain")
    for broker in cluster:
        broker.kill()
    cluster.start()
    wait_for(lambda: all(shown(each, "plain", source=OF_CLUSTER) == INHERITED for each in cluster), "the metadata")
    for broker in cluster:
        assert shown(broker, "t1") == WRITTEN
        assert shown(broker, "", BROKER, OF_CLUSTER) == shown(broker, str(broker.node), BROKER, OF_CLUSTER) == DEFAULTS


def test_a_change_replaces_only_the_texts_that_it_names(shared_cluster, name):
    broker = shared_cluster[1]
    create(broker, name, {"segment.ms": "1"})
    assert not error_codes(ask(broker, "AlterConfigs", 2, resources=[
        {"resource_type": TOPIC, "resource_name": name, "configs": as_configs(WRITTEN)}]))
    assert shown(broker, name) == WRITTEN
    assert not alter(broker, TOPIC, name, {"max.message.bytes": 99_000_000, "segment.bytes": None})
    expected = WRITTEN | {"max.message.bytes": "99000000"}
    del expected["segment.bytes"]
    assert shown(broker, name) == expected
    shared_cluster.varve("topic", "alter", name, "--set", "max.batch.bytes=32MiB",
                         "--set", "cleanup.policy=compact,delete")
    assert shown(broker, name) == expected | {"max.message.bytes": "33554432", "cleanup.policy": "compact,delete"}
    assert alter(broker, TOPIC, name, {"retention.ms": "5000".zfill(65)}) == {INVALID_CONFIG}


def test_an_integer_may_have_a_plus_sign(cluster):
    broker, plain = cluster[1], {"retention.ms": "5000", "compression.zstd.level": "5", "flush.ms": "0"}
    assert create(broker, "t", {name: f"+{value}" for name, value in plain.items()}) == plain
    assert not alter(broker, TOPIC, "t", {"retention.ms": " +6000"})
    for wrong in ("+", "+-1", "++5000", "+ 5000"):
        assert alter(broker, TOPIC, "t", {"retention.ms": wrong}) == {INVALID_CONFIG}
    assert shown(broker, "t") == plain | {"retention.ms": "6000"}
    assert not alter(broker, BROKER, "", {"log.retention.ms": "+7000"})
    assert shown(broker, "", BROKER, OF_CLUSTER) == {"log.retention.ms": "7000"}


@pytest.mark.parametrize(("before", "operation", "item", "after"), [
    ("delete", APPEND, "compact", "delete,compact"), ("compact", APPEND, "delete", "compact,delete"),
    ("delete,compact", APPEND, "delete", "delete,compact"), ("delete,compact", SUBTRACT, "delete", "compact")])
def test_a_list_keeps_its_order(shared_cluster, name, before, operation, item, after):
    create(shared_cluster[1], name, {"cleanup.policy": before})
    assert not error_codes(ask(shared_cluster[1], "IncrementalAlterConfigs", 1, resources=[{
        "resource_type": TOPIC, "resource_name": name,
        "configs": [{"name": "cleanup.policy", "config_operation": operation, "value": item}]}]))
    assert shown(shared_cluster[1], name) == {"cleanup.policy": after}


def test_the_log_and_doctor_name_the_values_that_act(cluster):
    broker = cluster[1]
    create(broker, "large", WRITTEN)
    broker.await_log("max.message.bytes=104857600 acts as 33554432")
    assert not alter(broker, TOPIC, "large", {"max.message.bytes": 99_000_000})
    broker.await_log("max.message.bytes=99000000 acts as 33554432")
    assert not alter(broker, TOPIC, "large", WRITTEN) and not alter(broker, BROKER, "", DEFAULTS)
    create(broker, "plain", EQUIVALENT)
    create(broker, "short", {"retention.ms": "1"})
    causes = ", ".join(f"{name}={written} acts as {acts}" for name, (written, acts) in sorted(ADJUSTED.items()))
    assert notes(cluster) == ["in the topic defaults, max.message.bytes=50000000 acts as 33554432",
                              f'in topic "large", {causes}', 'in topic "short", retention.ms=1 acts as 1000']
    acting = {name: acts for name, (_, acts) in ADJUSTED.items()}
    described = cluster.api.call("GetTopic", name="large").topic.settings
    assert {each.name: each.value for each in described if each.name in acting} == acting
    assert not alter(broker, TOPIC, "large", acting) and not alter(broker, TOPIC, "short", {"retention.ms": None})
    assert not alter(broker, BROKER, "", {"message.max.bytes": None})
    assert not notes(cluster)


def test_restores_and_mirrors_keep_what_was_written(make_cluster, tmp_path):
    url = f"file://{tmp_path}"
    source, copy = make_cluster(1, {"object_store.url": url}), make_cluster()
    create(source[1], "own", WRITTEN)
    create(source[1], "plain", {})
    assert not alter(source[1], BROKER, "", DEFAULTS)
    source.varve("backup", "now")
    assert not alter(source[1], BROKER, "", dict.fromkeys(DEFAULTS))
    for topic, expected in [("own", WRITTEN), ("plain", INHERITED)]:
        source.varve("topic", "restore", topic, "--as", f"{topic}-restored")
        assert shown(source[1], f"{topic}-restored") == expected
    copy.varve("mirror", "create", "old", "--from", source.bootstrap, "--topics", "own|plain", "--wait")
    assert len(notes(copy)) == 1, "the copied defaults need no note"
    copy.varve("mirror", "promote", "old")
    assert shown(copy[1], "own").items() >= WRITTEN.items()
    source[1].stop()
    assert shown(make_cluster(1, {"restore": url, "restore.offset_gap": 0})[1], "own") == WRITTEN
