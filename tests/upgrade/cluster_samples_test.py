"""Clusters and backups of old feature levels open whole when all their brokers start with this version."""
import pathlib
import shutil
import tarfile

import pytest
from cluster_samples import (
    GOLDEN,
    LEVELS,
    QUORUM,
    SMALL_FILES,
    check_orders,
    level_of,
    nodes_of,
    stopped_sample,
    unpack,
)
from varve_harness import SOURCE, Cluster, program, run, wait_for


def await_highest_level(cluster: Cluster) -> None:
    wait_for(lambda: level_of(cluster) == cluster[1].metric("varve_max_feature_level"), "the highest level")


def lag(cluster: Cluster) -> int:
    return sum(each["lag_records"] for each in cluster.cli.json("group", "lag", "readers"))


def conditions(cluster: Cluster) -> str:
    return cluster.cli.attempt("doctor", "-o", "json").stdout


def check_quorum_queue(cluster: Cluster, level: int) -> None:
    """Only a queue from level 7 on has the default delivery limit of 20."""
    with cluster.amqp() as connection:
        channel = connection.channel()
        channel.queue_declare("jobs", durable=True, arguments=QUORUM)

        def fail_once() -> str | None:
            for name in "jobs", "dead":
                method, _, body = channel.basic_get(name)
                if method:
                    assert body == b"failing"
                    channel.basic_reject(method.delivery_tag, requeue=True)
                    return name
            return None

        assert [wait_for(fail_once, "a delivery") for _ in range(25)][-1] == ("jobs" if level < 7 else "dead")


@pytest.mark.parametrize("level", LEVELS)
def test_three_brokers_open_whole(make_cluster, level):
    cluster = stopped_sample(make_cluster, level)
    cluster.start()
    await_highest_level(cluster)
    check_orders(cluster)
    assert [value for _, value in cluster.api.read("payments")] == ["committed"]
    assert cluster.api.read("single") == [(0, "moved")]
    cluster.api.produce("orders", ["new"])
    assert cluster.varve("consume", "orders", "-g", "readers", "--from", "start", "-n", 1) == "new\n"
    if level >= 5:
        check_quorum_queue(cluster, level)
    if level >= 8:
        assert cluster.cli.json("backup", "now")["complete"]
        cluster.varve("backup", "verify")
    # The old release could not record that somebody chose the single replica.
    wait_for(lambda: "single_replica" in conditions(cluster), "the warning", pause=0.3)
    cluster.varve("topic", "alter", "single", "--replication", 1)
    wait_for(lambda: "single_replica" not in conditions(cluster), "the end of the warning", pause=0.3)


@pytest.mark.parametrize("level", [1, 5])
def test_rebalancing_leaves_a_partition_that_was_moved_by_hand(make_cluster, level):
    cluster = stopped_sample(make_cluster, level)
    for broker in cluster:
        broker.settings["rack"] = f"zone{broker.node}"
    cluster.start()
    by_hand = nodes_of(cluster, "single")[0]
    cluster.varve("cluster", "rebalance", "--wait")
    plan = cluster.cli.json("cluster", "rebalance", "--dry-run")
    assert plan["pinned"] == [{"topic": "single", "partition": 0}]
    assert [broker["rack"] for broker in plan["brokers"]] == ["zone1", "zone2", "zone3"]
    placed = nodes_of(cluster, "single")
    assert placed[0] == by_hand and sorted(placed) == [[1], [1], [2], [2], [3], [3]]


def test_a_cluster_from_before_logins_gets_its_administrator(make_cluster):
    cluster = stopped_sample(make_cluster, 1)
    cluster.require_login()
    cluster.start()
    assert [user["name"] for user in cluster.cli.json("user", "list")] == ["admin"]
    check_orders(cluster)


def test_a_cluster_of_level_8_takes_no_empty_location_for_its_store(make_cluster):
    cluster = stopped_sample(make_cluster, 8)
    store = cluster.directory / "store"
    mounted = store.rename(store.with_name("unmounted"))
    store.mkdir()
    for _ in range(2):
        cluster.start()
        assert "varve backup adopt" in cluster.cli.attempt("backup", "now").stderr
        assert not [path for path in store.rglob("*") if path.is_file()]
        cluster.kill()
    shutil.copytree(mounted, store, dirs_exist_ok=True)
    cluster.start()
    assert cluster.cli.json("backup", "now")["complete"]


def test_a_gap_that_was_not_recorded_is_found_in_the_epochs(make_cluster):
    cluster = make_cluster(1, SMALL_FILES, start=False)
    unpack("feature_level_9_restored", cluster.directory)
    cluster[1].settings["data_dir"] = cluster.directory / "restored"
    cluster.start()
    after_gap, _ = cluster.api.read("orders")[-1]
    assert after_gap > 1000
    cluster.varve("group", "reset", "readers", "--topic", "orders", "--partition", 0, "--to", 3, "--yes")
    assert lag(cluster) == 3
    cluster.varve("topic", "trim", "orders", "--partition", 0, "--before", after_gap - 1, "--yes")
    wait_for(lambda: lag(cluster) == 1, "the lag without the trimmed records")


def test_the_only_survivor_of_an_old_cluster_is_recovered(make_cluster):
    cluster = stopped_sample(make_cluster, 5)
    run([program("VARVED"), "recover", cluster[1].data_dir, "--lost-brokers", "2,3", "--accept-loss"])
    cluster[1].start()
    assert level_of(cluster) == 11
    cluster.cli.await_success("partition", "recover", "orders", "--accept-loss")
    check_orders(cluster)


def test_a_second_survivor_of_an_old_cluster_keeps_its_replicas(make_cluster):
    cluster = stopped_sample(make_cluster, 5)
    run([program("VARVED"), "recover", cluster[1].data_dir, "--lost-brokers", "3", "--accept-loss"])
    for node in 1, 2:
        cluster[node].launch()
    for node in 1, 2:
        cluster[node].await_ready()
    check_orders(cluster)


def test_a_directory_that_an_old_release_has_recovered_goes_on_alone(make_cluster):
    cluster = stopped_sample(make_cluster, 9)
    unpack("feature_level_9_recovered", cluster.directory)
    cluster[1].settings["data_dir"] = cluster.directory / "recovered"
    cluster[1].start()
    check_orders(cluster)
    cluster[2].launch()
    assert cluster[2].await_exit() in (10, 11) and "recovered without this broker" in cluster[2].log()


BACKUPS = ["8", "8_cluster", "9", "9_access", "9_cluster", "9_defaults", "9_mirror", "9_share", "10_restore",
           "10_share"]
# Two stores have several histories, and one has users.
CHOICES = {"9": {"restore.branch": "5cabb346"}, "10_restore": {"restore.point": "2100-01-01T00:00:00Z"},
           "9_access": {"security.anonymous_rights": "all"}}


def restore_held(make_cluster, store: pathlib.Path, **settings: str) -> Cluster:
    """`varve cluster prepare` gives every broker upgrade.hold."""
    cluster = make_cluster(1, {"upgrade.hold": True, "restore": f"file://{store}", "restore.offset_gap": 0,
                               "object_store.url": f"file://{store}", **settings})
    assert cluster[1].metric("varve_cluster_feature_level") == 11
    return cluster


@pytest.mark.parametrize("sample", BACKUPS)
def test_an_old_backup_is_restored_despite_the_hold(make_cluster, tmp_path, sample):
    with tarfile.open(GOLDEN / f"feature_level_{sample}.tar.xz") as archive:
        archive.extractall(tmp_path, [member for member in archive if member.name.startswith("store")])
    cluster = restore_held(make_cluster, tmp_path / "store", **CHOICES.get(sample, {}))
    if sample.endswith("cluster"):
        check_orders(cluster)
    cluster.create_topic("new")
    cluster.api.produce("new", ["record"], key=b"key")
    cluster[1].restart()
    assert cluster.api.read("new") == [(0, "record")]


def test_the_oldest_backup_is_restored_despite_the_hold(make_cluster, tmp_path):
    store = shutil.copytree(SOURCE / "tests/server/object_storage/backup/golden/v1", tmp_path / "store")
    cluster = restore_held(make_cluster, store)
    assert any(cluster.api.read(topic.name) for topic in cluster.api.call("ListTopics").topics)
    assert cluster.cli.json("cluster", "finalize-upgrade")["previous_feature_level"] == 11
