"""A broker that was alone becomes one of three; one is replaced and one leaves, under a recorded load, leaders
killed meanwhile: no client sees anything but its own writes, nothing acknowledged is lost, and the replicas end with
equal sequences of entries."""
import json
import os
import random
import subprocess
import tarfile
import time

import pytest
from observed_cluster import SEED, SLOW, ObservedCluster
from recorded_load import RecordedLoad, judge
from replica_sequences import compare_replicas
from varve_harness import program, wait_for

KILLS = 12 if SLOW else 3
PARTITIONS = 6


@pytest.fixture
def cluster():
    # The commands below must find the replicas where they were, or they would have little left to move.
    with ObservedCluster({"recovery_rate": "2MiB", "rebalance.auto": False}, size=5, start=False) as cluster:
        cluster.configure({"bootstrap.nodes": f"1@{cluster[1].peer}"})
        yield cluster


def members(cluster):
    return [broker["node"] for broker in cluster.cli.json("broker", "list")]


def await_replicas(cluster, topic, nodes):
    """Until each partition is on these nodes, and all of them are in sync."""
    wait_for(lambda: all(sorted(p["replica_nodes"]) == nodes and not p["under_replicated"]
                         for p in cluster.partitions(topic)),
             f"{topic} on {nodes}", pause=0.1, seen=lambda: cluster.partitions(topic))


def await_metadata_voters(cluster, nodes):
    """Until these vote on the metadata, and nobody else has a replica of it."""
    def replicas():
        described = cluster.cli.json("cluster", "describe")["metadata"]["replicas"]
        return sorted((each["node"], each["membership"]) for each in described)

    wait_for(lambda: replicas() == [(node, "voter") for node in nodes], f"the voters {nodes}", pause=0.1, seen=replicas)


def grow_from_one(cluster):
    """The directory of a broker that knew no others becomes that of one of three. The first version of varve wrote
    it, and was killed: 2,000 records in two partitions, and a topic that was deleted."""
    first = cluster[1]
    with tarfile.open(os.path.join(os.path.dirname(__file__), "golden", "first_version.tar.xz")) as archive:
        archive.extractall(cluster.directory)
    os.rename(os.path.join(cluster.directory, "data"), first.data_dir)
    with_peers = first.settings
    first.settings = with_peers | {"peer.address": None, "bootstrap.nodes": None}
    first.start()
    cluster.varve("produce", "old", "-q", "-s", first.grpc, stdin="another\n")
    first.kill()
    begin = time.monotonic()
    first.settings = with_peers
    for node in (1, 2, 3):
        cluster[node].launch()
    for node in (1, 2, 3):
        cluster[node].await_ready()
    cluster.varve("topic", "alter", "old", "--replication", "3")
    await_replicas(cluster, "old", [1, 2, 3])
    await_metadata_voters(cluster, [1, 2, 3])
    cluster.varve("broker", "confirm-clock")  # The sample was down for more than three days.
    cluster.await_healthy()
    print("one broker became three in %.1f s" % (time.monotonic() - begin))
    first.kill()
    read = cluster.varve("consume", "old", "-e", "-f", "%v\\n").split()
    assert sorted(read) == ["%05d" % i for i in range(2000)] + ["another"], len(read)
    first.start()


def leave_under_load(cluster, draw, begin_leaving, nodes):
    """The command is done once its broker has left; leaders of t die meanwhile."""
    begin = time.monotonic()
    leaving = cluster.spawn([program("VARVE"), "broker", *begin_leaving, "--wait"], stderr=subprocess.PIPE, text=True)
    for kill in range(KILLS):
        time.sleep(draw.uniform(0.2, 0.8))  # a moment that nothing else decides
        victim = cluster[draw.choice([node for node in cluster.leaders("t") if node])]
        assert kill > 0 or leaving.poll() is None, "the replicas had moved before anybody was killed"
        victim.kill()
        time.sleep(draw.uniform(0.2, 0.8))
        # The broker that leaves may have been removed while it was down, and then it does not start.
        assert victim.try_start() is None or victim.node not in nodes and "was removed from" in victim.log()
    said = leaving.communicate(timeout=60)[1]
    if leaving.returncode != 0:  # its controller was killed under it: what is recorded goes on
        print("asked again after:", said.strip())
        cluster.varve("broker", *begin_leaving, "--wait")
    print("%s: %.1f s, with %d leaders killed"
          % (" ".join(begin_leaving), time.monotonic() - begin, KILLS))
    for topic in ("t", "old"):
        await_replicas(cluster, topic, nodes)
    await_metadata_voters(cluster, nodes)
    assert members(cluster) == nodes, members(cluster)


def refuse_who_left(cluster, node, nodes):
    """The one that left is not let in again with its directory."""
    cluster[node].forget_log()
    cluster[node].launch()
    cluster[node].await_log("was removed from")
    assert members(cluster) == nodes, members(cluster)
    cluster[node].kill()


def test_brokers_join_and_leave_under_load(cluster):
    print("VARVE_SEED", SEED)
    draw = random.Random(SEED)
    grow_from_one(cluster)
    cluster.varve("topic", "create", "t", "--partitions", str(PARTITIONS), "--replication", "3")
    # Takes four seconds to move.
    cluster.varve("produce", "old", "-q", stdin=("x" * 8191 + "\n") * 1024)
    load = RecordedLoad(cluster, partitions=PARTITIONS, options=["--seed", str(SEED), "--rate", "1000"])
    load.await_progress()
    cluster[4].start()
    leave_under_load(cluster, draw, ["replace", "2", "--with", "4"], [1, 3, 4])
    cluster[2].kill()
    cluster[5].start()
    leave_under_load(cluster, draw, ["decommission", "3"], [1, 4, 5])
    cluster[3].kill()
    load.await_progress()
    added = cluster.varve("topic", "add-partitions", "t", "--partitions", "8", "-o", "json")
    assert json.loads(added)[0]["partition_count"] == 8, added
    refuse_who_left(cluster, 2, [1, 4, 5])
    await_replicas(cluster, "t", [1, 4, 5])
    load.finish()
    assert sum(load.acknowledged()) > 5000, load.told
    judge(load.path)
    cluster.await_healthy()
    compare_replicas(cluster, nodes=[1, 4, 5])
