"""A broker that was alone becomes one of three; one is replaced and one leaves, under a recorded load, leaders
killed meanwhile: no client sees anything but its own writes, nothing acknowledged is lost, and the replicas end with
equal sequences of entries."""
import json
import os
import pathlib
import random
import subprocess
import sys
import tarfile
import time

from local_cluster import LocalCluster
from outcome_cluster import await_true
from recorded_load import RecordedLoad, judge
from replica_sequences import compare_replicas

VARVED, VARVE, RECORDER, CHECKER, DIRECTORY = sys.argv[1:6]
SEED = int(os.environ.get("VARVE_SEED", "1"))
KILLS = 12 if os.environ.get("VARVE_SLOW") else 3
PARTITIONS = 6


def partitions(cluster, topic="t"):
    return json.loads(cluster.varve("topic", "describe", topic, "-o", "json"))[0]["partitions"]


def await_replicas(cluster, topic, nodes, seconds=60):
    """Until each partition is on these nodes, and all of them are in sync."""
    deadline = time.monotonic() + seconds
    while True:
        found = partitions(cluster, topic)
        if all(sorted(p["replica_nodes"]) == nodes and not p["under_replicated"] for p in found):
            return
        assert time.monotonic() < deadline, found
        time.sleep(0.1)


def await_metadata_voters(cluster, nodes, seconds=60):
    """Until these vote on the metadata, and nobody else has a replica of it."""
    deadline = time.monotonic() + seconds
    while True:
        replicas = json.loads(cluster.varve("cluster", "describe", "-o", "json"))["metadata"]["replicas"]
        if sorted((r["node"], r["membership"]) for r in replicas) == [(node, "voter") for node in nodes]:
            return
        assert time.monotonic() < deadline, replicas
        time.sleep(0.1)


def grow_from_one(cluster):
    """The directory of a broker that knew no others becomes that of one of three. The first version of varve wrote
    it, and was killed: 2,000 records in two partitions, and a topic that was deleted."""
    first = cluster.brokers[1]
    with tarfile.open(os.path.join(os.path.dirname(__file__), "golden", "first_version.tar.xz")) as archive:
        archive.extractall(cluster.directory)
    os.rename(os.path.join(cluster.directory, "data"), first.data)
    first.start(alone=True)
    first.await_ready()
    cluster.varve("produce", "old", "-q", stdin="another\n", servers=cluster.clients[1])
    first.kill()
    begin = time.monotonic()
    cluster.seeds = [1]
    for node in (1, 2, 3):
        cluster.brokers[node].start()
    for node in (1, 2, 3):
        cluster.brokers[node].await_ready()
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
    first.await_ready()


def leave_under_load(cluster, draw, begin_leaving, nodes):
    """The command is done once its broker has left; leaders of t die meanwhile."""
    begin = time.monotonic()
    leaving = subprocess.Popen([VARVE, "broker", *begin_leaving, "--wait", "--server", cluster.servers],
                               stderr=subprocess.PIPE, text=True)
    for kill in range(KILLS):
        time.sleep(draw.uniform(0.2, 0.8))  # a moment that nothing else decides
        victim = cluster.brokers[draw.choice([node for node in cluster.leaders("t") if node])]
        assert kill > 0 or leaving.poll() is None, "the replicas had moved before anybody was killed"
        victim.kill()
        time.sleep(draw.uniform(0.2, 0.8))
        victim.start()
        victim.await_ready()
    said = leaving.communicate(timeout=60)[1]
    if leaving.returncode != 0:  # its controller was killed under it: what is recorded goes on
        print("asked again after:", said.strip())
        cluster.varve("broker", *begin_leaving, "--wait")
    print("%s: %.1f s, with %d leaders killed"
          % (" ".join(begin_leaving), time.monotonic() - begin, KILLS))
    for topic in ("t", "old"):
        await_replicas(cluster, topic, nodes)
    await_metadata_voters(cluster, nodes)
    assert cluster.nodes() == nodes, cluster.nodes()


def refuse_who_left(cluster, node, nodes):
    """The one that left is not let in again with its directory."""
    log = pathlib.Path(DIRECTORY, "log%d" % node)
    earlier = log.stat().st_size
    cluster.brokers[node].start()
    await_true("the broker learns of its removal", lambda: b"was removed from" in log.read_bytes()[earlier:], 60)
    assert cluster.nodes() == nodes, cluster.nodes()
    cluster.brokers[node].kill()


def main():
    print("VARVE_SEED", SEED)
    draw = random.Random(SEED)
    os.environ["VARVE_RECOVERY_RATE"] = "2MiB"
    # The commands below must find the replicas where they were, or they would have little left to move.
    os.environ["VARVE_REBALANCE_AUTO"] = "false"
    cluster = LocalCluster(VARVED, VARVE, DIRECTORY, most=5)
    load = None
    try:
        grow_from_one(cluster)
        cluster.varve("topic", "create", "t", "--partitions", str(PARTITIONS), "--replication", "3")
        # Takes four seconds to move.
        cluster.varve("produce", "old", "-q", stdin=("x" * 8191 + "\n") * 1024)
        load = RecordedLoad(RECORDER, cluster.servers, os.path.join(DIRECTORY, "history.jsonl"),
                            partitions=PARTITIONS, options=["--seed", str(SEED), "--rate", "1000"])
        load.await_progress()
        cluster.brokers[4].start()
        cluster.brokers[4].await_ready()
        leave_under_load(cluster, draw, ["replace", "2", "--with", "4"], [1, 3, 4])
        cluster.brokers[2].kill()
        cluster.brokers[5].start()
        cluster.brokers[5].await_ready()
        leave_under_load(cluster, draw, ["decommission", "3"], [1, 4, 5])
        cluster.brokers[3].kill()
        load.await_progress()
        added = cluster.varve("topic", "add-partitions", "t", "--partitions", "8", "-o", "json")
        assert json.loads(added)[0]["partition_count"] == 8, added
        refuse_who_left(cluster, 2, [1, 4, 5])
        await_replicas(cluster, "t", [1, 4, 5])
        load.finish()
        assert sum(load.acknowledged()) > 5000, load.told
        judge(CHECKER, load.path)
        cluster.await_healthy()
        compare_replicas(cluster, nodes=[1, 4, 5])
    finally:
        if load is not None:
            load.kill()
        cluster.kill()


main()
