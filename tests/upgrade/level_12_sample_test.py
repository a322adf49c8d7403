"""The cursors, the count of lost records and the machines of feature level 12 stay readable.

Each sample is what a broker of 0.7.0, before its release, left when it was killed after the function that writes it.
Never write one again with a newer broker.
"""
import pathlib
import tarfile

from varve_harness import Cluster, wait_for

SAMPLE = pathlib.Path(__file__).resolve().parent / "golden/feature_level_12.tar.xz"
MACHINE_SAMPLE = SAMPLE.with_name("feature_level_12_machine.tar.xz")
SETTINGS = {"journal.file_bytes": "1MiB", "storage.reserve_bytes": "2MiB", "storage.dirty_budget_bytes": "32MiB"}


def lost(cluster, group):
    return cluster[1].metric("varve_group_records_lost_total", group=group)


def join(cluster, group):
    cluster.api.call("Heartbeat", group=group, member="m", session=1, subscription={
        "topics": ["orders"], "session_timeout_ms": 1_800_000, "progress_timeout_ms": 1_800_000})


def trim(cluster, before):
    cluster.api.call("DeleteRecords", items=[{"topic": "orders", "partition": 0, "offset": before}])


def write_sample():
    """`abandoned` has reported 20 lost records and withholds 30. `uncommitted` began at 30, and has lost 30."""
    with Cluster(1, SETTINGS) as cluster, tarfile.open(SAMPLE, "x:xz") as archive:
        cluster.create_topic("orders", settings={"retention.ms": -1})
        cluster.api.produce("orders", ["x"] * 100)
        cluster.api.call("CommitOffsets", group="abandoned",
                         offsets=[{"topic": "orders", "partition": 0, "offset": 10}])
        trim(cluster, 30)
        join(cluster, "uncommitted")
        wait_for(lambda: lost(cluster, "abandoned") == 20, "the first loss")
        trim(cluster, 60)
        wait_for(lambda: lost(cluster, "uncommitted") == 30, "the second loss")
        cluster[1].kill()
        archive.add(cluster[1].data_dir, "data1")


def test_losses_are_neither_forgotten_nor_counted_again(make_cluster):
    cluster = make_cluster(1, SETTINGS, start=False)
    with tarfile.open(SAMPLE) as archive:
        archive.extractall(cluster.directory)
    cluster.start()
    wait_for(lambda: (lost(cluster, "abandoned"), lost(cluster, "uncommitted")) == (20, 30), "the stored counts")
    trim(cluster, 61)
    join(cluster, "abandoned")
    wait_for(lambda: (lost(cluster, "abandoned"), lost(cluster, "uncommitted")) == (51, 31), "the further losses")


def write_machine_sample():
    """The broker ran on the machine "first". The cursor of `late` names its member, and has counted a loss."""
    with Cluster(1, SETTINGS | {"machine": "first"}) as cluster, tarfile.open(MACHINE_SAMPLE, "x:xz") as archive:
        cluster.create_topic("orders", settings={"retention.ms": -1})
        cluster.api.produce("orders", ["x"] * 100)
        join(cluster, "late")
        starts = iter(range(1, 100))
        wait_for(lambda: trim(cluster, next(starts)) or lost(cluster, "late"), "a loss", pause=1)
        cluster[1].kill()
        archive.add(cluster[1].data_dir, "data1")


def test_a_broker_remembers_its_machine(make_cluster):
    def reasons():
        events = cluster.cli.json("cluster", "events")["events"]
        return [each["reason"] for each in events if each["event"] == "broker_registered"]

    cluster = make_cluster(1, SETTINGS | {"machine": "second"}, start=False)
    with tarfile.open(MACHINE_SAMPLE) as archive:
        archive.extractall(cluster.directory)
    cluster.start()
    wait_for(lambda: "it runs a newer version" in reasons(), "the registration", seen=reasons)
    wait_for(lambda: lost(cluster, "late"), "the stored count")
    cluster.api.produce("orders", ["x"] * 5)
    trim(cluster, 103)
    wait_for(lambda: cluster[1].metric("varve_group_lag_records", group="late") == 2, "the lag from the cursor")

    # An event gives one reason, and the newer version has hidden the other machine.
    cluster[1].settings["machine"] = "third"
    cluster[1].restart()
    wait_for(lambda: "its machine has changed or has been restarted" in reasons(), "the new machine", seen=reasons)
