"""A mirror of feature level 9 stays readable, in a data directory and in a backup.

The sample is what a broker of 0.3.0, before its release, left when it was killed after `write_sample`.
Its mirror is paused, and the test never resumes it, so the source's old address is not contacted.
Never write it again with a newer broker.
"""
import pathlib
import tarfile
import tempfile

import pytest
from varve_harness import Cluster, wait_for

SAMPLE = pathlib.Path(__file__).resolve().parent / "golden/feature_level_9_mirror.tar.xz"


def settings(store):
    return {"journal.file_bytes": "4MiB", "object_store.url": f"file://{store}", "backup.interval": "0s"}


def write_sample():
    with tempfile.TemporaryDirectory() as store, Cluster() as source, Cluster(1, settings(store)) as copy:
        for topic in ("orders", "moved", "missed"):
            source.create_topic(topic)
        source.api.produce("moved", ["moved"])
        producer = source.api.init_producer("writer")
        for commit in (False, True, False):
            source.api.produce("orders", [f"commit={commit}"], producer=producer, transactional_id="writer")
            producer = source.api.end_transaction("writer", producer, commit)
        copy.varve("mirror", "create", "old", "--from", source.bootstrap, "--topics", ".*", "--exclude", "tmp",
                   "--wait")
        wait_for(lambda: copy.api.offset("orders", "end") == 6, "the last gap")
        copy.varve("mirror", "promote", "old", "--topics", "moved")
        copy.varve("mirror", "pause", "old")
        source.api.produce("missed", ["deleted", "kept"])
        source.api.call("DeleteRecords", items=[{"topic": "missed", "offset": 1}])
        copy.varve("mirror", "resume", "old")
        wait_for(lambda: "records_missed" in copy.varve("mirror", "describe", "old"), "the fault", pause=0.5)
        copy.varve("mirror", "pause", "old")
        copy.varve("backup", "now")
        copy[1].kill()
        with tarfile.open(SAMPLE, "x:xz") as archive:
            archive.add(copy[1].data_dir, "data1")
            archive.add(store, "store")


@pytest.mark.parametrize("restored", [False, True])
def test_a_mirror_keeps_its_topics_and_can_be_promoted(make_cluster, tmp_path, restored):
    store = tmp_path / "store"
    restore = {"restore": f"file://{store}", "restore.offset_gap": "random"}
    cluster = make_cluster(1, restore if restored else settings(store), start=False)
    with tarfile.open(SAMPLE) as archive:
        for member in archive:
            if member.name.startswith("store"):
                archive.extract(member, tmp_path)
            elif not restored:
                archive.extract(member, cluster.directory)
    cluster.start()
    mirror = cluster.cli.json("mirror", "describe", "old")
    assert (mirror["state"], mirror["spec"]["exclude_topics"]) == ("paused", "tmp")
    assert {each["name"]: each["promoted"] for each in mirror["topics"]} == {
        "missed": False, "moved": True, "orders": False}
    wait_for(lambda: "deleted offsets 0 to 0" in cluster.varve("mirror", "describe", "old"), "the fault", pause=0.2)
    assert cluster.api.read("orders") == [(2, "commit=True")]
    offset = cluster.api.produce("moved", ["own"]).base_offset
    assert offset > 2**38 if restored else offset == 1, "a restore leaves a gap in a promoted topic"
    assert "TOPIC_MIRRORED" in cluster.cli.attempt("produce", "orders", "own", "-o", "json").stderr
    cluster.varve("mirror", "promote", "old", "--force", "--offset-gap", 0)
    offset = cluster.api.produce("orders", ["own"]).base_offset
    assert offset > 2**38 if restored else offset == 6, "a restored mirror leaves its gap after the promotion"
