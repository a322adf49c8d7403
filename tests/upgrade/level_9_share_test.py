"""A share group and group settings of feature level 9 stay readable, in a data directory and in a backup.

The sample is what a broker of 0.3.0, before its release, left when it was killed after `write_sample`.
Never write it again with a newer broker.
"""
import pathlib
import tarfile
import tempfile

import pytest
from varve_harness import Cluster, wait_for
from wire_client import WireClient, error_codes

SAMPLE = pathlib.Path(__file__).resolve().parent / "golden/feature_level_9_share.tar.xz"
GROUP = 32  # Kafka's resource type
ACCEPT, RELEASE, REJECT = 1, 2, 3
OVERRIDES = {"workers": {"share.delivery.count.limit": "7", "share.record.lock.duration.ms": "50000"},
             "absent": {"consumer.session.timeout.ms": "50000"}}


def settings(store):
    return {"journal.file_bytes": "4MiB", "object_store.url": f"file://{store}", "backup.interval": "0s"}


def succeeds(client, api, version, **fields):
    return wait_for(lambda: not error_codes(response := client.ask(api, version, **fields)) and response, api)


def join(client, member, group="workers"):
    """Returns the id of the topic, once the member has been assigned its partition."""
    def assigned():
        response = succeeds(client, "ShareGroupHeartbeat", 1, group_id=group, member_id=member,
                            subscribed_topic_names=["jobs"])
        return response["assignment"]["topic_partitions"]

    succeeds(client, "FindCoordinator", 3, key=group)
    return wait_for(assigned, "the assignment")[0]["topic_id"]


def acquire(client, member, topic_id, group="workers"):
    """Opens a session. Returns the delivery count of each of the first nine offsets that the member gets."""
    def fetch():
        response = client.ask("ShareFetch", 1, group_id=group, member_id=member, max_wait_ms=500, max_records=100,
                              batch_size=100, topics=[{"topic_id": topic_id, "partitions": [{}]}])
        return {offset: acquired["delivery_count"]
                for topic in response["responses"] for acquired in topic["partitions"][0]["acquired_records"]
                for offset in range(acquired["first_offset"], min(acquired["last_offset"] + 1, 9))}

    return wait_for(fetch, "records")


def write_sample():
    with tempfile.TemporaryDirectory() as store, Cluster(1, settings(store)) as cluster:
        cluster.create_topic("jobs")
        cluster.api.produce("jobs", ["too early"])
        with WireClient(cluster.bootstrap) as client:
            succeeds(client, "IncrementalAlterConfigs", 1, resources=[
                {"resource_type": GROUP, "resource_name": group,
                 "configs": [{"name": name, "value": value} for name, value in overrides.items()]}
                for group, overrides in OVERRIDES.items()])
            topic_id = join(client, "first")
            cluster.api.produce("jobs", [f"job {i}" for i in range(1, 7)])
            assert acquire(client, "first", topic_id) == dict.fromkeys(range(1, 7), 1)
            batch = {"first_offset": 1, "last_offset": 6,
                     "acknowledge_types": [ACCEPT, RELEASE, ACCEPT, REJECT, RELEASE, ACCEPT]}
            succeeds(client, "ShareAcknowledge", 1, group_id="workers", member_id="first", share_session_epoch=1,
                     topics=[{"topic_id": topic_id, "partitions": [{"acknowledgement_batches": [batch]}]}])
            cluster.api.produce("jobs", ["job 7"])
            succeeds(client, "AlterShareGroupOffsets", 0, group_id="ahead",
                     topics=[{"topic_name": "jobs", "partitions": [{"start_offset": 100}]}])
            cluster.varve("backup", "now")
            cluster[1].kill()
        with tarfile.open(SAMPLE, "x:xz") as archive:
            archive.add(cluster[1].data_dir, "data1")
            archive.add(store, "store")


def start_sample(make_cluster, tmp_path, restored, **more_settings):
    store = tmp_path / "store"
    own = {"restore": f"file://{store}", "restore.offset_gap": 0} if restored else settings(store)
    cluster = make_cluster(1, own | more_settings, start=False)
    with tarfile.open(SAMPLE) as archive:
        for member in archive:
            if member.name.startswith("store"):
                archive.extract(member, tmp_path)
            elif not restored:
                archive.extract(member, cluster.directory)
    cluster.start()
    return cluster


@pytest.mark.parametrize("source", ["directory", "restored cluster", "restored topic"])
def test_a_share_group_gets_the_records_that_it_has_not_finished(make_cluster, tmp_path, source):
    restored = source == "restored cluster"
    cluster = start_sample(make_cluster, tmp_path, restored)
    expected = {2: 2, 5: 2, 7: 1}
    if source == "restored topic":
        cluster.api.call("DeleteTopic", name="jobs")
        cluster.varve("topic", "restore", "jobs", "--offset-gap", 0)
        expected = dict.fromkeys(range(2, 8), 1)
    with WireClient(cluster.bootstrap) as client:
        for group, overrides in OVERRIDES.items():
            described = succeeds(client, "DescribeConfigs", 4, resources=[
                {"resource_type": GROUP, "resource_name": group, "configuration_keys": list(overrides)}])
            assert {each["name"]: each["value"] for each in described["results"][0]["configs"]} == overrides
        described = succeeds(client, "ShareGroupDescribe", 1, group_ids=["workers"])["groups"][0]
        assert [member["member_id"] for member in described["members"]] == ([] if restored else ["first"])
        assert acquire(client, "second", join(client, "second")) == expected


def test_a_start_offset_beyond_the_restored_log_skips_no_new_record(make_cluster, tmp_path):
    cluster = start_sample(make_cluster, tmp_path, True, **{"restore.offset_gap": "0"})
    assert cluster.api.produce("jobs", ["new"]).base_offset == 8
    with WireClient(cluster.bootstrap) as client:
        assert acquire(client, "m", join(client, "m", "ahead"), "ahead") == {8: 1}


def test_a_topic_restore_names_a_group_that_has_changed_its_type(make_cluster, tmp_path):
    cluster = start_sample(make_cluster, tmp_path, False)
    cluster.create_topic("other")
    with WireClient(cluster.bootstrap) as client:
        succeeds(client, "DeleteGroups", 2, groups_names=["ahead"])
        succeeds(client, "OffsetCommit", 8, group_id="ahead", topics=[{"name": "other", "partitions": [{}]}])
    cluster.api.call("DeleteTopic", name="jobs")
    restored = cluster.cli.json("topic", "restore", "jobs", "--offset-gap", 0)
    assert restored["groups"] == 1
    assert any('group "ahead" was a share group' in warning for warning in restored["warnings"])
