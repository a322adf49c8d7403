"""The topic defaults of feature level 9 stay readable, in a data directory and in a backup.

The sample is what a broker of 0.3.0, before its release, left when it was killed after `write_sample`.
Never write it again with a newer broker.
"""
import pathlib
import tarfile
import tempfile

import pytest
from varve_harness import Cluster

SAMPLE = pathlib.Path(__file__).resolve().parent / "golden/feature_level_9_defaults.tar.xz"
DEFAULTS = {"cleanup.policy": "compact", "compression.type": "zstd", "retention.ms": "604800000"}


def settings(store):
    return {"journal.file_bytes": "4MiB", "object_store.url": f"file://{store}", "backup.interval": "0s"}


def write_sample():
    with tempfile.TemporaryDirectory() as store, Cluster(1, settings(store)) as cluster:
        cluster.varve("topic", "defaults", *(f"--set={name}={value}" for name, value in DEFAULTS.items()))
        cluster.create_topic("orders", settings={"retention.ms": -1})
        cluster.varve("backup", "now")
        cluster[1].kill()
        with tarfile.open(SAMPLE, "x:xz") as archive:
            archive.add(cluster[1].data_dir, "data1")
            archive.add(store, "store")


@pytest.mark.parametrize("restored", [False, True])
def test_a_topic_still_inherits_what_it_does_not_set(make_cluster, tmp_path, restored):
    store = tmp_path / "store"
    restore = {"restore": f"file://{store}", "restore.offset_gap": 0}
    cluster = make_cluster(1, restore if restored else settings(store), start=False)
    with tarfile.open(SAMPLE) as archive:
        for member in archive:
            if member.name.startswith("store"):
                archive.extract(member, tmp_path)
            elif not restored:
                archive.extract(member, cluster.directory)
    cluster.start()
    assert {each["name"]: each["value"] for each in cluster.cli.json("topic", "defaults")
            if each["source"] == "cluster"} == DEFAULTS
    described = cluster.varve("topic", "describe", "orders")
    assert "compact (cluster default)" in described and "zstd (cluster default)" in described
    assert "604800000" not in described
