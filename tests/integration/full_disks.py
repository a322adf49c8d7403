"""Three real brokers whose disks fill up under a recorded load, one, two and all of them: records are taken while two
have room, else refused with NO_SPACE; votes, trims and deletions work, and all resumes by itself."""
import os
import pathlib
import subprocess
import time

from observed_cluster import SMALL_FILES, ObservedCluster
from recorded_load import RecordedLoad, judge
from varve_harness import Skip, wait_for

# Whose disks are full: 0 is the broker that leads when the round begins, 1 and 2 are the others.
ROUNDS = {"a follower": [1], "the leader": [0], "two brokers": [0, 1], "all brokers": [0, 1, 2]}
DISK_MIB = 256  # The load writes 1 MB/s, and the rounds take minutes on a slow machine.


class SmallDisk:
    """A tmpfs for one broker's directory, which something else can fill."""

    def __init__(self, broker):
        self.path = f"{broker.data_dir}.disk"
        os.makedirs(self.path)
        done = subprocess.run(["mount", "-t", "tmpfs", "-o", "size=%dm" % DISK_MIB, "tmpfs", self.path],
                              capture_output=True, text=True, check=False)
        self.mounted = done.returncode == 0
        broker.data_dir = broker.settings["data_dir"] = pathlib.Path(self.path, "data")

    def fill(self):
        with open(self.path + "/ballast", "wb", 0) as ballast:
            try:
                while True:
                    ballast.write(bytes(65536))
            except OSError:
                pass

    def free(self):
        os.remove(self.path + "/ballast")

    def unmount(self):
        if self.mounted:
            subprocess.run(["umount", self.path], check=True)


def await_leader(cluster, but=0):
    def led():
        leader = cluster.leaders("t")[0]
        return leader if leader not in (0, None, but) else None
    return wait_for(led, "a leader")


def full_nodes(cluster):
    return [condition["node"] for condition in cluster.doctor() if condition["code"] == "disk_full"]


def refusals(cluster):
    return sum(broker.metric("varve_request_errors_total", reason="NO_SPACE") or 0 for broker in cluster)


def expect_refused(cluster, load):
    """None of the load's records is taken, and brokers say why."""
    wait_for(lambda: load.run_on(0.5)[0] == 0, "no record is taken")
    before = refusals(cluster)
    wait_for(lambda: refusals(cluster) > before, "refusals for want of room")


def expect_all_else(cluster, number):
    """Trims, votes and deletions work."""
    cluster.varve("topic", "delete-records", "trimmed", "--partition", "0", "--before", str(50 * (number + 1)), "--yes")
    assert cluster.partitions("trimmed")[0]["log_start"] == 50 * (number + 1)
    victim = cluster[await_leader(cluster)]
    victim.kill()
    await_leader(cluster, but=victim.node)
    victim.start()
    cluster.varve("topic", "delete", "spare%d" % number, "--yes")


def run_round(cluster, disks, load, number, name):
    leader = await_leader(cluster)
    order = [leader, *(node for node in disks if node != leader)]
    nodes = [order[place] for place in ROUNDS[name]]
    begin = time.monotonic()
    for node in nodes:
        disks[node].fill()
    # A disk is found full when something is written to it: once two know, the third gets no records.
    for node in nodes[:2]:
        cluster.await_condition("disk_full", node, "the disk is full", begin)
    if len(nodes) == 1:  # the two others are enough, once one of them leads
        load.await_progress()
        assert await_leader(cluster) not in nodes
    else:
        expect_refused(cluster, load)
    expect_all_else(cluster, number)
    for node in nodes:
        disks[node].free()
    begin = time.monotonic()
    load.await_progress()
    print("full: %s; records %.2f s after there was room again" % (name, time.monotonic() - begin))
    wait_for(lambda: not full_nodes(cluster), "room everywhere")


def run_rounds(cluster, disks):
    cluster.start()
    cluster.varve("topic", "create", "t", "--partitions", "1")
    cluster.varve("topic", "create", "trimmed", "--partitions", "1")
    cluster.produce("trimmed", ["x"] * 1000)
    for number in range(len(ROUNDS)):
        cluster.varve("topic", "create", "spare%d" % number, "--partitions", "1")
    load = RecordedLoad(cluster, options=["--rate", "1000", "--size", "1000"])
    load.await_progress()
    for number, name in enumerate(ROUNDS):
        run_round(cluster, disks, load, number, name)
    load.finish()
    assert sum(load.acknowledged()) > 1000, load.told
    judge(load.path)


def on_small_disks():
    with ObservedCluster(SMALL_FILES, start=False) as cluster:
        disks = {broker.node: SmallDisk(broker) for broker in cluster}
        try:
            if not all(disk.mounted for disk in disks.values()):
                raise Skip("needs namespaces, or another way to mount small disks")
            run_rounds(cluster, disks)
        finally:
            cluster.kill()
            for disk in disks.values():
                disk.unmount()
