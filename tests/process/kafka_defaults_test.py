"""The cluster's defaults for topics, two replicas and followers, as Kafka clients and the command line see them."""
import pytest
from operator_calls import BROKER, TOPIC, alter, ask, create_on
from varve_harness import wait_for
from wire_client import error_codes

OF_TOPIC, OF_CLUSTER, BUILT_IN = 1, 3, 5
REPLICA_NOT_AVAILABLE, INVALID_REQUEST, LOG_DIR_NOT_FOUND = 9, 42, 57


@pytest.fixture(scope="module")
def three(make_shared_cluster):
    return make_shared_cluster(3, {"rebalance.auto": False})


def sources(broker, kind, name, setting):
    """The synonyms of a setting, of which the first must be the value that is described."""
    configs = ask(broker, "DescribeConfigs", 4, include_synonyms=True, resources=[
        {"resource_type": kind, "resource_name": name, "configuration_keys": [setting]}])["results"][0]["configs"]
    synonyms = [(each["name"], each["value"], each["source"]) for config in configs for each in config["synonyms"]]
    assert [(each["value"], each["config_source"]) for each in configs] == [each[1:] for each in synonyms[:1]]
    return synonyms


def test_kafka_clients_change_a_default_and_see_each_source(three, name):
    broker = three[2]
    three.create_topic(name)
    built_in, week = ("log.retention.ms", "-1", BUILT_IN), ("log.retention.ms", "604800000", OF_CLUSTER)
    assert not alter(broker, BROKER, "", {"log.retention.ms": 604800000})
    assert sources(broker, TOPIC, name, "retention.ms") == [week, built_in]
    assert sources(broker, BROKER, "2", "log.retention.ms") == [week, built_in]
    assert sources(broker, BROKER, "", "log.retention.ms") == [week]
    assert not alter(broker, TOPIC, name, {"retention.ms": 5000})
    assert sources(broker, TOPIC, name, "retention.ms") == [("retention.ms", "5000", OF_TOPIC), week, built_in]
    assert not alter(broker, TOPIC, name, {"retention.ms": None})
    assert sources(broker, TOPIC, name, "retention.ms") == [week, built_in]
    for entity, bad in [("", {"log.retention.ms": "soon"}), ("", {"log.retention.hours": 1}),
                        ("2", {"log.retention.ms": 5000})]:
        assert list(alter(broker, BROKER, entity, bad)) == [INVALID_REQUEST]
    assert not error_codes(ask(broker, "AlterConfigs", 2, resources=[{"resource_type": BROKER, "resource_name": ""}]))
    assert sources(broker, TOPIC, name, "retention.ms") == [built_in]


def test_the_command_line_asks_before_a_default_deletes_records(cluster):
    cluster.create_topic("full")
    cluster.create_topic("empty")
    cluster.create_topic("own", settings={"retention.ms": -1})
    for topic in ("full", "own"):
        cluster.api.produce(topic, ["old"])
    cluster.varve("topic", "defaults", "--set", "max.message.bytes=2KiB")
    for more, code in [((), 2), (("--dry-run",), 0)]:
        done = cluster.cli.attempt("topic", "defaults", "--set", "retention.ms=1s", *more)
        assert done.returncode == code and done.stderr.count("would lose") == 1 and '"full"' in done.stderr, done
    assert [(each["name"], each["value"]) for each in cluster.cli.json("topic", "defaults")
            if each["source"] == "cluster"] == [("max.message.bytes", "2048")]
    assert cluster.cli.attempt("produce", "empty", stdin=str(list(range(9000)))).returncode != 0
    cluster.varve("topic", "defaults", "--set", "retention.ms=1s", "--yes")
    assert "1000 (cluster default)" in cluster.varve("topic", "describe", "full")
    wait_for(lambda: cluster.api.offset("full", "start") == 1, "retention")
    assert cluster.api.read("own") == [(0, "old")]


def test_a_backup_has_the_defaults_and_a_restored_topic_escapes_later_ones(make_cluster, tmp_path):
    url = f"file://{tmp_path}"
    cluster = make_cluster(1, {"object_store.url": url})
    cluster.varve("topic", "defaults", "--set", "retention.ms=7d")
    cluster.create_topic("orders")
    cluster.api.produce("orders", ["kept"])
    cluster.varve("backup", "now")
    cluster.varve("topic", "defaults", "--set", "retention.ms=1d", "--yes")
    cluster.varve("topic", "restore", "orders", "--as", "copy")
    assert sources(cluster[1], TOPIC, "copy", "retention.ms")[0] == ("retention.ms", "604800000", OF_TOPIC)
    cluster.varve("backup", "now")
    cluster[1].stop()
    restored = make_cluster(1, {"restore": url, "restore.offset_gap": 0})
    assert sources(restored[1], TOPIC, "orders", "retention.ms")[0] == ("log.retention.ms", "86400000", OF_CLUSTER)


def test_inherited_tiering_has_the_checks_of_a_topics_own(make_cluster, tmp_path):
    cluster = make_cluster(1, {"object_store.url": f"file://{tmp_path}"})
    broker = cluster[1]
    cluster.create_topic("orders")
    assert not alter(broker, BROKER, "", {"log.remote.storage.enable": "true"})
    assert error_codes(ask(broker, "AlterConfigs", 2, resources=[{"resource_type": BROKER, "resource_name": ""}]))
    assert not alter(broker, BROKER, "", {"log.remote.log.delete.on.disable": "true"})
    assert alter(broker, BROKER, "", {"log.cleanup.policy": "compact"})
    assert alter(broker, TOPIC, "orders", {"cleanup.policy": "compact"})
    assert not alter(broker, TOPIC, "orders", {"cleanup.policy": "compact", "remote.storage.enable": "false"})


def test_a_tiered_topic_is_restored_under_a_default_of_compaction(make_cluster, tmp_path):
    cluster = make_cluster(1, {"object_store.url": f"file://{tmp_path}"})
    cluster.create_topic("orders", settings={"remote.storage.enable": "true"})
    cluster.api.produce("orders", ["kept"])
    cluster.varve("backup", "now")
    cluster.varve("topic", "delete", "orders", "--yes")
    cluster.varve("topic", "defaults", "--set", "cleanup.policy=compact")
    cluster.varve("topic", "restore", "orders", "--offset-gap", 0)
    assert sources(cluster[1], TOPIC, "orders", "cleanup.policy")[0][1] == "delete"


def test_a_restore_from_damaged_metadata_respects_the_defaults(make_cluster, tmp_path):
    url = f"file://{tmp_path}"
    cluster = make_cluster(1, {"object_store.url": url, "backup.interval": "0s"})
    cluster.varve("topic", "defaults", "--set", "cleanup.policy=compact", "--set", "retention.bytes=1MiB")
    cluster.create_topic("table", settings={"retention.ms": 1000})
    cluster.varve("backup", "now")
    intact = set(tmp_path.glob("backup/*/packs/*"))
    cluster.create_topic("events", settings={"cleanup.policy": "delete", "retention.bytes": -1})
    cluster.varve("backup", "now")
    for pack in set(tmp_path.glob("backup/*/packs/*")) - intact:
        pack.unlink()
    cluster.varve("topic", "defaults", "--unset", "cleanup.policy", "--yes")
    cluster.varve("topic", "restore", "table", "--as", "later", "--accept-loss", code=8)
    assert sources(cluster[1], TOPIC, "later", "cleanup.policy")[0][1] == "compact"
    cluster[1].stop()
    restored = make_cluster(1, {"restore": url, "restore.offset_gap": 0, "restore.accept_loss": True})
    assert [sources(restored[1], TOPIC, topic, setting)[0][1] for topic in ("table", "events")
            for setting in ("cleanup.policy", "retention.bytes")] == ["compact", "-1", "delete", "-1"]


def test_settings_that_a_lost_pack_may_have_changed_delete_nothing(make_cluster, tmp_path):
    url = f"file://{tmp_path}"
    cluster = make_cluster(1, {"object_store.url": url, "backup.interval": "0s"})
    cluster.varve("topic", "defaults", "--set", "retention.ms=3600000")
    cluster.create_topic("inherits")
    cluster.create_topic("own", settings={"retention.bytes": 1_000_000})
    cluster.create_topic("table", settings={"cleanup.policy": "compact"})
    cluster.varve("backup", "now")
    intact = set(tmp_path.glob("backup/*/packs/*"))
    cluster.varve("topic", "defaults", "--set", "retention.ms=7200000")
    cluster.api.call("AlterTopic", name="own", set=[{"name": "retention.bytes", "value": "-1"}])
    cluster.api.call("AlterTopic", name="table", set=[{"name": "cleanup.policy", "value": "delete"}])
    cluster.varve("backup", "now")
    cluster[1].stop()
    for pack in set(tmp_path.glob("backup/*/packs/*")) - intact:
        pack.unlink()
    restored = make_cluster(1, {"restore": url, "restore.offset_gap": 0, "restore.accept_loss": True})

    def value(topic, setting):
        return int(sources(restored[1], TOPIC, topic, setting)[0][1])

    assert value("inherits", "retention.ms") == value("own", "retention.bytes") == -1
    assert value("table", "min.compaction.lag.ms") > 10**11
    for subject, setting in [("the topic defaults", "retention.ms=3600000"), ("own", "retention.bytes=1000000"),
                             ("table", "min.compaction.lag.ms=0")]:
        restored[1].await_log(f"{subject}: later settings or defaults may be lost, so no record is deleted until you "
                              f"set these again: {setting}")
    restored.varve("topic", "defaults", "--set", "retention.ms=7200000", "--yes")
    wait_for(lambda: value("inherits", "retention.ms") == 7_200_000, "the default")


def test_two_replicas_are_reported_with_the_cure(three, name):
    cure = f"varve topic alter {name} --replication 3"
    assert cure in three.cli.attempt("topic", "create", name, "--replication", 2).stderr
    assert cure in three.cli.attempt("topic", "describe", name).stderr
    three.await_conditions("two_replicas")
    assert cure not in three.cli.attempt(*cure.split()[1:]).stderr
    three.await_healthy()


def test_a_kafka_request_for_two_replicas_and_a_generous_limit_survives_a_broker(three, name):
    created = ask(three[2], "CreateTopics", 5, timeout_ms=30_000, topics=[{
        "name": name, "num_partitions": 1, "replication_factor": 2,
        "configs": [{"name": "max.message.bytes", "value": "2147483647"},
                    {"name": "min.insync.replicas", "value": "2"}]}])["topics"][0]
    assert (created["error_code"], created["replication_factor"]) == (0, 3)
    assert sources(three[2], TOPIC, name, "max.message.bytes")[0][1] == "2147483647"
    three.api.leader(name).kill()
    three.api.produce(name, ["without one broker"])
    three.start()
    three.await_healthy()


def test_a_follower_answers_the_tools_that_name_it(three, name):
    create_on(three, name, [1, 2, 3])
    three.create_topic(name + "-single", replicas=1)
    producer = three.api.init_producer(name)
    three.api.produce(name, ["open"], producer=producer, transactional_id=name)

    def open_transactions():
        topics = ask(three[3], "DescribeProducers", 0, topics=[{"name": name, "partition_indexes": [0]}])["topics"]
        return [each["current_txn_start_offset"] for each in topics[0]["partitions"][0]["active_producers"]]

    def place(broker, topic, path=None):
        path = path or ask(broker, "DescribeLogDirs", 4)["results"][0]["log_dir"]
        return list(error_codes(ask(broker, "AlterReplicaLogDirs", 2, dirs=[
            {"path": path, "topics": [{"name": topic, "partitions": [0]}]}])))

    wait_for(lambda: open_transactions() == [0], "the follower's producers")
    fetched = ask(three[3], "Fetch", 12, replica_id=-2, max_bytes=1000,
                  topics=[{"topic": name, "partitions": [{"partition_max_bytes": 1000}]}])
    assert b"open" in fetched["responses"][0]["partitions"][0]["records"]
    assert place(three[3], name, "/other") == [LOG_DIR_NOT_FOUND]
    assert sorted(place(each, name + "-single") for each in three) == [[], *[[REPLICA_NOT_AVAILABLE]] * 2]
