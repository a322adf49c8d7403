"""Waiting dead letters and the group settings of feature level 10 stay readable, in a data directory and in a backup.

The sample is what a broker of 0.4.0, before its release, left when it was killed after `write_sample`.
Never write it again with a newer broker.
"""
import pathlib
import tarfile
import tempfile

import pytest
from level_9_share_test import ACCEPT, GROUP, REJECT, RELEASE, acquire, join, settings, succeeds
from varve_harness import Cluster, wait_for
from wire_client import WireClient

SAMPLE = pathlib.Path(__file__).resolve().parent / "golden/feature_level_10_share.tar.xz"
OVERRIDES = {"workers": {"errors.deadletterqueue.topic.name": "dlq.jobs", "share.delivery.count.limit": "2",
                         "errors.deadletterqueue.copy.record.enable": "true", "share.auto.offset.reset": "earliest"},
             "wide": {"share.delivery.count.limit": "25", "share.record.lock.duration.ms": "3600000",
                      "share.partition.max.record.locks": "10000"}}
ENABLE = "errors.deadletterqueue.group.enable"


def write_sample():
    """The dead-letter topic is compacted, so it refuses the letters, which have no keys."""
    with tempfile.TemporaryDirectory() as store, Cluster(1, settings(store)) as cluster:
        cluster.create_topic("jobs")
        cluster.create_topic("dlq.jobs", settings={ENABLE: "true", "cleanup.policy": "compact"})
        cluster.api.produce("jobs", ["rejected", "accepted", "exhausted"])
        with WireClient(cluster.bootstrap) as client:
            succeeds(client, "IncrementalAlterConfigs", 1, resources=[
                {"resource_type": GROUP, "resource_name": group,
                 "configs": [{"name": name, "value": value} for name, value in overrides.items()]}
                for group, overrides in OVERRIDES.items()])
            topic_id = join(client, "first")
            for first, types in (0, [REJECT, ACCEPT, RELEASE]), (2, [RELEASE]):
                assert min(acquire(client, "first", topic_id)) == first
                batch = {"first_offset": first, "last_offset": 2, "acknowledge_types": types}
                succeeds(client, "ShareAcknowledge", 1, group_id="workers", member_id="first", share_session_epoch=1,
                         topics=[{"topic_id": topic_id, "partitions": [{"acknowledgement_batches": [batch]}]}])
            cluster.api.produce("jobs", ["new"])
            cluster.varve("backup", "now")
            cluster[1].kill()
        with tarfile.open(SAMPLE, "x:xz") as archive:
            archive.add(cluster[1].data_dir, "data1")
            archive.add(store, "store")


@pytest.mark.parametrize("restored", [False, True])
def test_waiting_dead_letters_are_written(make_cluster, tmp_path, restored):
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
    with WireClient(cluster.bootstrap) as client:
        for group, overrides in OVERRIDES.items():
            described = succeeds(client, "DescribeConfigs", 4, resources=[
                {"resource_type": GROUP, "resource_name": group, "configuration_keys": list(overrides)}])
            assert {each["name"]: each["value"] for each in described["results"][0]["configs"]} == overrides
        assert acquire(client, "second", join(client, "second")) == {3: 1}
        cluster.api.call("AlterTopic", name="dlq.jobs", set=[{"name": "cleanup.policy", "value": "delete"}])
        (first, _), *_ = wait_for(lambda: cluster.api.read("dlq.jobs"), "the dead letters")
    letters = cluster.api.fetch("dlq.jobs", first).records[:2]
    assert [[each.value, *(header.value for header in each.headers[4:])] for each in letters] == [
        [b"rejected", b"1", b"Offset rejected by client."],
        [b"exhausted", b"2", b"Offset delivery count exceeded the threshold."]]
