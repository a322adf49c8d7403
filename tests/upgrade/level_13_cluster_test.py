"""The cluster's settings, revocations and indexed topics at feature level 13 stay readable.

The sample is what a broker of 0.8.0, before its release, left when it was killed after `write_sample`.
Never write it again with a newer broker.
"""
import json
import pathlib
import tarfile

from varve_harness import Cluster

SAMPLE = pathlib.Path(__file__).resolve().parent / "golden/feature_level_13_cluster_state.tar.xz"
SETTINGS = {"journal.file_bytes": "1MiB", "storage.reserve_bytes": "2MiB", "storage.dirty_budget_bytes": "32MiB"}
USERS = json.dumps({"users": [{"name": "gone", "password": "secret"}]})
PAYMENTS = "".join(f"account-{number}:{number}\n" for number in range(20))


def pay(cluster):
    return json.loads(cluster.varve("produce", "payments", "--id", "p", "--key-separator", ":", "-o", "json",
                                    stdin=PAYMENTS))


def write_sample():
    """The topic has grown after its records were stored, and an imported user has been deleted."""
    with Cluster(1, SETTINGS, login=True) as cluster, tarfile.open(SAMPLE, "x:xz") as archive:
        cluster.varve("cluster", "settings", "--set", "rebalance.dead_after=2h")
        cluster.varve("definitions", "import", "-", stdin=USERS)
        cluster.varve("user", "delete", "gone", "--yes")
        cluster.create_topic("payments", 2, settings={"key.index": "true", "retention.ms": -1})
        pay(cluster)
        cluster.varve("consume", "payments", "--group", "bank", "-e")
        cluster.varve("topic", "add-partitions", "payments", "--partitions", 5, "--yes")
        cluster[1].restart()
        cluster[1].kill()
        archive.add(cluster[1].data_dir, "data1")


def test_settings_revocations_ids_and_offsets_are_kept(make_cluster):
    cluster = make_cluster(1, SETTINGS, start=False, login=True)
    with tarfile.open(SAMPLE) as archive:
        archive.extractall(cluster.directory)
    cluster.start()
    assert {each["name"]: each["value"] for each in cluster.cli.json("cluster", "settings")
            if each["source"] == "operator"} == {"rebalance.dead_after": "2h"}
    report = json.loads(cluster.cli.attempt("definitions", "import", "-", "-o", "json", stdin=USERS).stdout)
    assert [each["name"] for each in report["not_carried_over"]] == ["gone"]
    assert pay(cluster)["duplicates"] == 20
    assert cluster.varve("key", "history", "payments", "account-7") == "7\n"
    assert cluster.varve("consume", "payments", "--group", "bank", "-e") == ""
