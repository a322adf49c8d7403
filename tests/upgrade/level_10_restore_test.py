"""What restores and promotions store at feature level 10 stays readable, in a data directory and in a backup.

The sample is what a broker of 0.4.0, before its release, left when it was killed after `write_sample`.
Never write it again with a newer broker.
"""
import pathlib
import tarfile
import tempfile

import pytest
from varve_harness import Cluster

SAMPLE = pathlib.Path(__file__).resolve().parent / "golden/feature_level_10_restore.tar.xz"
GAP = 1000


def settings(store):
    return {"journal.file_bytes": "1MiB", "storage.reserve_bytes": "2MiB", "storage.dirty_budget_bytes": "32MiB",
            "object_store.url": f"file://{store}", "backup.interval": "0s", "backup.retention": "3650d"}


def write_sample():
    with tempfile.TemporaryDirectory() as store:
        with Cluster(1, settings(store)) as first:
            first.varve("topic", "create", "orders", "--set", "retention.ms=unlimited")
            first.api.produce("orders", ["old"])
            first.varve("backup", "now")
        restore = {"restore": f"file://{store}", "restore.offset_gap": GAP}
        with Cluster() as source, Cluster(1, {**settings(store), **restore}) as second:
            second.api.produce("orders", ["new"])
            source.varve("topic", "create", "moved", "--set", "retention.ms=unlimited")
            source.api.produce("moved", ["old"])
            second.varve("mirror", "create", "old", "--from", source.bootstrap, "--topics", "moved", "--wait")
            second.varve("mirror", "promote", "old", "--offset-gap", GAP)
            second.api.produce("moved", ["new"])
            second.varve("backup", "now")
            second[1].kill()
            with tarfile.open(SAMPLE, "x:xz") as archive:
                archive.add(second[1].data_dir, "data1")
                archive.add(store, "store")


@pytest.mark.parametrize("restored", [False, True])
def test_gaps_and_the_earlier_generation_are_still_known(make_cluster, tmp_path, restored):
    store = tmp_path / "store"
    # Only the recorded origins tell that the later generation follows the earlier one.
    source = {"restore": f"file://{store}", "restore.offset_gap": 0, "restore.point": "2100-01-01T00:00:00Z"}
    restore = source if restored else {}
    cluster = make_cluster(1, {**settings(store), **restore}, start=False)
    with tarfile.open(SAMPLE) as archive:
        for member in archive:
            if member.name.startswith("store"):
                archive.extract(member, tmp_path)
            elif not restored:
                archive.extract(member, cluster.directory)
    cluster.start()
    for topic in ("orders", "moved"):
        assert cluster.api.read(topic) == [(0, "old"), (GAP + 1, "new")]
        assert cluster.varve("consume", topic, "-g", topic, "--from", "start", "-n", 1).split() == ["old"]
        assert [each["lag_records"] for each in cluster.cli.json("group", "lag", topic)] == [1]
    others = cluster.cli.json("backup", "list")["other_generations"]
    assert [each["ancestor"] for each in others] == [True] * (2 if restored else 1)
