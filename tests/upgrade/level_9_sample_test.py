"""The data directory and the object store of feature level 9 stay readable.

The sample is what one broker left when it was killed after `write_sample`.
The broker was of commit 78aa67a0. Never write it again with a newer broker. It was written with:

    VARVED=... VARVE=... PYTHONPATH=tests/support python3 tests/upgrade/level_9_sample_test.py
"""
import pathlib
import shutil
import tarfile
import tempfile

import pytest
from varve_harness import Cluster, wait_for

SAMPLE = pathlib.Path(__file__).resolve().parent / "golden/feature_level_9.tar.xz"


def settings(store):
    return {"journal.file_bytes": "4MiB", "object_store.url": f"file://{store}", "backup.interval": "0s"}


def values(cluster, topic="orders"):
    return [value for _, value in cluster.api.read(topic)]


def back_up(cluster, value):
    cluster.api.produce("orders", [value])
    cluster.varve("backup", "now")


def write_sample():
    with tempfile.TemporaryDirectory() as store, Cluster(1, settings(store)) as cluster:
        assert cluster.cli.json("cluster", "describe")["feature_level"] == 9
        cluster.create_topic("orders", settings={"retention.ms": -1})
        back_up(cluster, "shared")
        cluster[1].stop()
        with Cluster(1, settings(store), start=False) as clone:
            shutil.copytree(cluster[1].data_dir, clone[1].data_dir, dirs_exist_ok=True)
            clone.start()
            back_up(clone, "cloned")
        cluster.start()
        back_up(cluster, "original")
        back_up(cluster, "latest")
        wait_for((cluster[1].data_dir / "clock").exists, "the clock file")
        assert list(pathlib.Path(store).rglob("identity-*"))
        assert cluster.cli.json("backup", "list")["other_branches"]
        cluster[1].kill()
        with tarfile.open(SAMPLE, "x:xz") as archive:
            archive.add(cluster[1].data_dir, "data1")
            archive.add(store, "store")


@pytest.fixture
def sample(make_cluster, tmp_path):
    cluster = make_cluster(1, settings(tmp_path / "store"), start=False)
    with tarfile.open(SAMPLE) as archive:
        for member in archive:
            archive.extract(member, tmp_path if member.name.startswith("store") else cluster.directory)
    assert (cluster[1].data_dir / "clock").exists()
    cluster.start()
    return cluster


def test_the_cluster_knows_its_store_and_continues_its_own_branch(sample, tmp_path):
    assert values(sample) == ["shared", "original", "latest"]
    sample.varve("backup", "verify")
    back_up(sample, "new")
    listing = sample.cli.json("backup", "list")
    assert len(listing["points"]) == 4 and len(listing["other_branches"]) == 1
    [identity] = tmp_path.rglob("identity-*")
    identity.unlink()
    assert "varve backup adopt" in sample.cli.attempt("backup", "now").stderr


def test_the_other_branch_can_be_restored(sample, make_cluster, tmp_path):
    [branch] = sample.cli.json("backup", "list")["other_branches"]
    restored = make_cluster(1, {"restore": f"file://{tmp_path}/store", "restore.branch": branch["id"]})
    assert values(restored) == ["shared", "cloned"]


def test_the_manifest_knows_the_offsets_of_a_lost_last_pack(sample, tmp_path):
    [pack] = (path for path in tmp_path.glob("store/backup/*/packs/*") if b"latest" in path.read_bytes())
    pack.unlink()
    report = sample.cli.json("topic", "restore", "orders", "--as", "copy", "--accept-loss", code=8)
    assert any(loss.startswith("orders/0: offsets 2 to 2 are lost") for loss in report["losses"])
    assert values(sample, "copy") == ["shared", "original"]


if __name__ == "__main__":
    write_sample()
