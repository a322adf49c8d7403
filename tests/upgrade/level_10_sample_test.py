"""The fields of feature level 10 stay readable.

The sample is what four brokers of 0.4.0, before its release, left when they were killed after `write_sample`.
Never write it again with a newer broker.
"""
import pathlib
import shutil
import tarfile

from varve_harness import Cluster, wait_for

SAMPLE = pathlib.Path(__file__).resolve().parent / "golden/feature_level_10.tar.xz"
SETTINGS = {"journal.file_bytes": "1MiB", "storage.reserve_bytes": "2MiB", "storage.dirty_budget_bytes": "32MiB"}
RECORDS = [f"{number:>1000}" for number in range(50)]


def plan(cluster):
    return cluster.cli.json("cluster", "rebalance", "--dry-run")


def write_sample():
    with Cluster(3, SETTINGS) as cluster, tarfile.open(SAMPLE, "x:xz") as archive:
        cluster.create_topic("orders", 2)
        for partition in range(2):
            for record in RECORDS:
                cluster.api.produce("orders", [record], partition)
        cluster[3].stop()
        archive.add(cluster[3].data_dir, "retired3")
        cluster[3].wipe()
        cluster[3].start()
        cluster.await_healthy()
        cluster.varve("cluster", "rebalance", "--rate", "100", "--max-disk-use", "99")
        cluster.add_broker().start()
        wait_for(lambda: plan(cluster)["active_moves"] == 1, "a move", pause=0.3)
        cluster.varve("cluster", "rebalance", "--pause")
        cluster.create_topic("single", replicas=1)
        cluster.varve("broker", "maintenance", 2, "on", "--wait")
        for broker in cluster:
            broker.kill()
            archive.add(broker.data_dir, f"data{broker.node}")


def test_a_paused_move_maintenance_and_a_retired_directory_are_still_known(make_cluster):
    cluster = make_cluster(4, SETTINGS, start=False)
    with tarfile.open(SAMPLE) as archive:
        archive.extractall(cluster.directory)
    cluster.start()
    cluster.varve("broker", "confirm-clock")  # The sample may have been down for more than three days.
    cluster.await_conditions("in_maintenance")
    found = plan(cluster)
    assert (found["paused"], found["rate"], found["max_disk_use"]) == (True, 100, 99)
    active = [move for move in found["moves"] if move["active"]]
    assert [(move["reason"], move["to_nodes"].count(4)) for move in active] == [("balance", 1)]
    assert [broker["maintenance"] for broker in cluster.cli.json("broker", "list")] == [False, True, False, False]
    assert [value for _, value in cluster.api.read("orders", 1)] == RECORDS

    cluster.varve("broker", "maintenance", 2, "off")
    cluster.varve("cluster", "rebalance", "--resume", "--rate", "off", "--wait")
    cluster.await_healthy()  # The single replica was chosen.

    cluster[3].stop()
    shutil.rmtree(cluster[3].data_dir)
    (cluster.directory / "retired3").rename(cluster[3].data_dir)
    cluster[3].launch()
    assert cluster[3].await_exit() == 11 and "retired this data directory" in cluster[3].log()
