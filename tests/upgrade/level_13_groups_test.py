"""The dead letters, loops and redrives of consumer groups at feature level 13 stay readable.

The sample is what a broker of 0.8.0, before its release, left when it was killed after `write_sample`.
Never write it again with a newer broker.
"""
import pathlib
import tarfile

from varve_harness import Cluster, wait_for

SAMPLE = pathlib.Path(__file__).resolve().parent / "golden/feature_level_13_groups.tar.xz"
SETTINGS = {"journal.file_bytes": "1MiB", "storage.reserve_bytes": "2MiB", "storage.dirty_budget_bytes": "32MiB"}


def write_sample():
    """The loop of `billing` has made two letters, and the one with the error "sent" has been sent back."""
    with Cluster(1, SETTINGS) as cluster, tarfile.open(SAMPLE, "x:xz") as archive:
        for topic in "orders", "failed":
            cluster.create_topic(topic, settings={"retention.ms": -1})
        cluster.api.produce("orders", ["sent", "left"])
        for offset, error in enumerate(["sent", "left"]):
            headers = {"topic": "orders", "partition": 0, "offset": offset, "timestamp-ms": 7, "error": error,
                       "group": "billing"}
            letter = {"value": error.encode(), "headers": [{"key": f"varve-{key}", "value": str(value).encode()}
                                                           for key, value in headers.items()]}
            cluster.api.call("Produce", topic="failed", items=[{"records": {"records": [letter]}}])
        member = {"group": "billing", "member": "m", "session": 1}
        epoch = cluster.api.call("Heartbeat", **member, subscription={
            "topics": ["orders"], "session_timeout_ms": 1_800_000, "loop": {"dead_letter_topic": "failed"}}).epoch
        cluster.api.call("CommitOffsets", **member, epoch=epoch,
                         offsets=[{"topic": "orders", "offset": 2, "dead_letters": [0, 1]}])
        cluster.varve("group", "redrive", "billing", "--cause", "sent")
        cluster[1].kill()
        archive.add(cluster[1].data_dir, "data1")


def test_a_group_keeps_its_count_its_loop_and_what_was_sent_back(make_cluster):
    def lag():
        return sum(each.lag_records for each in cluster.api.call("DescribeGroup", group="billing").partitions)

    cluster = make_cluster(1, SETTINGS, start=False)
    with tarfile.open(SAMPLE) as archive:
        archive.extractall(cluster.directory)
    cluster.start()
    group = cluster.api.call("DescribeGroup", group="billing")
    assert (group.dead_letters, group.dead_letter_topics) == (2, ["failed"])
    assert group.members[0].subscription.loop.dead_letter_topic == "failed"
    wait_for(lambda: lag() == 2, "the letter that waits, and its marker", seen=lag)
    cluster.cli.await_success("group", "dead-letters", "billing")
    assert [each["cause"] for each in cluster.cli.json("group", "dead-letters", "billing")] == ["left"]
