"""The settings that hold for the cluster, as the command line, the doctor and Kafka's clients see them."""
import json
import re
import shlex

from operator_calls import BROKER, alter, ask
from varve_harness import wait_for
from wire_client import error_codes

OF_CLUSTER, STATIC, INVALID_REQUEST = 3, 4, 42


def shown(cluster, name):
    return next((each["value"], each["source"]) for each in cluster.cli.json("cluster", "settings")
                if each["name"] == name)


def differences(cluster):
    cluster.await_healthy()
    return [each["cause"] for each in cluster.cli.json("doctor")["notes"] if each["code"] == "setting_differs"]


def described(broker, setting):
    config, = ask(broker, "DescribeConfigs", 4, resources=[
        {"resource_type": BROKER, "resource_name": str(broker.node), "configuration_keys": [setting]}
    ])["results"][0]["configs"]
    return config["value"], config["config_source"]


def test_a_file_that_would_delete_restore_points_is_reported_with_a_command_that_asks(make_cluster, tmp_path):
    cluster = make_cluster(1, {"object_store.url": tmp_path.as_uri(), "backup.interval": "0s",
                               "backup.retention": "90d"})
    for _ in range(2):
        cluster.varve("backup", "now")
    cluster.configure({"backup.retention": "1s"})
    cluster[1].restart()
    cluster[1].await_log("varve cluster settings --set backup.retention=1s")
    assert shown(cluster, "backup.retention") == ("90d", "files")
    cause, = differences(cluster)
    command = shlex.split(re.search("varve (cluster settings .*)", cause)[1])
    wait_for(lambda: "2 of 2 restore points" in cluster.cli.attempt(*command, "--dry-run").stderr, "the points to age")
    cluster.varve(*command, code=2)
    assert len(cluster.api.call("ListRestorePoints").points) == 2
    cluster.varve(*command, "--yes")
    wait_for(lambda: len(cluster.api.call("ListRestorePoints").points) == 1, "the older point to expire")
    assert not differences(cluster)


def test_brokers_that_differ_in_a_setting_of_their_own_are_reported(make_cluster):
    cluster = make_cluster(3, start=False)
    cluster[1].settings["amqp.max_message_bytes"] = "16384KiB"  # This is the default.
    for node in 1, 3:
        cluster[node].settings["kafka.reauthenticate_after"] = "1h"
    cluster.start()
    cause = "kafka.reauthenticate_after is 1h on nodes 1, 3, but 0s on node 2"
    wait_for(lambda: [each.split(";")[0] for each in differences(cluster)] == [cause], "the note")
    cluster[2].await_log("broker=2 setting=kafka.reauthenticate_after in_cluster=1h in_configuration=0s")
    cluster[2].settings["kafka.reauthenticate_after"] = "60m"
    cluster[2].restart()
    wait_for(lambda: not differences(cluster), "the note to end")


def test_a_controller_without_the_object_store_reports_that_the_backup_stands_still(make_cluster, tmp_path):
    cluster = make_cluster(3, {"object_store.url": tmp_path.as_uri()})
    cluster.cli.await_success("backup", "now")
    for node in 2, 3:
        cluster[node].settings["object_store.url"] = None
        cluster[node].restart()
    cluster[1].stop()
    cause = "makes no restore points: object_store.url is empty on nodes 2, 3, but set on node 1"

    def reported():
        report = json.loads(cluster.cli.attempt("doctor", "-o", "json").stdout or "{}")
        return any(each["code"] == "backup_failing" and cause in each["cause"] for each in report.get("conditions", []))

    wait_for(reported, "the controller's report")


def test_kafka_clients_see_and_change_the_same_values_on_every_broker(make_cluster):
    cluster = make_cluster(3, {"kafka.offsets_retention": "30d"})
    assert described(cluster[1], "offsets.retention.minutes") == ("43200", STATIC)
    assert not alter(cluster[2], BROKER, "", {"offsets.retention.minutes": 86400, "log.retention.ms": 604800000})
    cluster.varve("cluster", "settings", "--set", "kafka.auto_create_partitions=3")
    for broker in cluster:
        wait_for(lambda: described(broker, "num.partitions") == ("3", OF_CLUSTER), "the value")  # noqa: B023
    assert shown(cluster, "kafka.offsets_retention") == ("60d", "operator")
    cluster.kcat("-P", "-t", "made", stdin="x\n")
    assert cluster.api.call("GetTopic", name="made").topic.partition_count == 3
    for entity, bad in [("2", {"num.partitions": 2}), ("", {"offsets.retention.minutes": 2**62}),
                        ("", {"num.partitions": 0}), ("", {"security.authentication": "off"})]:
        assert list(alter(cluster[2], BROKER, entity, bad)) == [INVALID_REQUEST], bad
    assert not alter(cluster[2], BROKER, "", {"offsets.retention.minutes": None})
    assert described(cluster[2], "offsets.retention.minutes") == ("43200", STATIC)
    assert not error_codes(ask(cluster[2], "AlterConfigs", 2,
                               resources=[{"resource_type": BROKER, "resource_name": ""}]))
    assert described(cluster[2], "num.partitions") == ("1", STATIC)


def test_logins_change_without_a_restart_and_only_with_the_right_to_change_users(make_cluster):
    cluster = make_cluster(1, start=False, login=True)
    cluster.configure({"security.authentication": "optional"})
    cluster.start()
    cluster.varve("user", "create", "tuner", "--password-stdin", stdin="a password of the tuner\n")
    cluster.varve("acl", "allow", "tuner", "--cluster", "--alter-configs")
    tuner = cluster.command_line(("tuner", "a password of the tuner"))
    assert tuner.attempt("cluster", "settings", "--set", "rebalance.auto=false").returncode == 0
    for change in ("--set=security.authentication=off", "--set=restore.sources=file:///etc",
                   "--unset=security.allow_plaintext_passwords"):
        refused = tuner.attempt("cluster", "settings", change, "--yes")
        assert "lacks the right alter on the cluster" in refused.stderr, refused
    assert cluster.api.call("WhoAmI").authentication == "optional"
    cluster.varve("cluster", "settings", "--set", "security.authentication=required")
    assert cluster.api.call("WhoAmI").authentication == "required"
    cluster.configure({"security.authentication": None})
    cluster[1].restart()
    assert cluster.api.call("WhoAmI").authentication == "required"
    cluster.configure({"security.authentication": "required"})
    cluster[1].restart()
    cluster.varve("cluster", "settings", "--set", "security.authentication=optional", code=2)
    weakened = cluster.cli.attempt("cluster", "settings", "--set", "security.authentication=optional", "--yes")
    assert weakened.returncode == 0 and "keeps enforcing it" in weakened.stderr, weakened
    assert cluster.api.call("WhoAmI").authentication == "required"
