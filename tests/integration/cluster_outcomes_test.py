"""What three real brokers do when a leader is frozen, a disk goes back in time, is wiped, damaged, full or fails, when
a clock is wrong, or a directory belongs to another cluster: each outcome that the project promises, shown; and what
`varve doctor` says of it. The tests build on each other."""
import os
import shutil
import subprocess
import time

import pytest
from full_disks import on_small_disks
from observed_cluster import SMALL_FILES, ObservedCluster, group_files, inspect
from varve_harness import CommandLine, program, reserved_address, wait_for

FOREIGN = 11  # exit code


@pytest.fixture(scope="module")
def cluster():
    with ObservedCluster(SMALL_FILES) as cluster:
        yield cluster


def others(cluster, node):
    return ",".join(broker.grpc for broker in cluster if broker.node != node)


def await_produced(cluster, topic, value, servers):
    """Until somebody acknowledges it; a value may be in the log twice then."""
    wait_for(lambda: cluster.cli.attempt("produce", topic, "-q", "--delivery-timeout", "2s", "-s", servers,
                                         stdin=value + "\n").returncode == 0, "an acknowledgement of " + value, 20)


def test_full_disks():
    on_small_disks()


def test_frozen_leader(cluster):
    """Acknowledges and serves nothing stale when it wakes."""
    cluster.varve("topic", "create", "frozen", "--partitions", "1")
    cluster.produce("frozen", ["before"])
    leader = cluster.leaders("frozen")[0]
    broker = cluster[leader]
    # What lies in its socket when it wakes comes from clients that still think it leads.
    early = cluster.spawn([program("VARVE"), "produce", "frozen", "-q", "--delivery-timeout", "10s",
                              "--linger", "200ms", "--server", cluster[leader].grpc],
                             stdin=subprocess.PIPE, text=True)
    early.stdin.write("connected\n")
    early.stdin.flush()
    wait_for(lambda: "connected" in cluster.read("frozen"), "a producer with a stream to the leader")
    broker.freeze()
    early.stdin.write("early\n")
    early.stdin.close()
    begin = time.monotonic()
    await_produced(cluster, "frozen", "after", others(cluster, leader))
    gap = time.monotonic() - begin
    stale = [cluster.spawn([program("VARVE"), "consume", "frozen", "-e", "-q", "--server",
                               cluster[leader].grpc], stdout=subprocess.PIPE, text=True)
             for _ in range(3)]
    time.sleep(0.7)  # they wait for the frozen process, as for one that is far away
    broker.thaw()
    for reader in stale:
        read = reader.communicate(timeout=30)[0].split()
        assert reader.returncode == 0 and "after" in read, read
    acknowledged = early.wait(timeout=30) == 0
    read = cluster.read("frozen")
    assert read[0] == "before" and "after" in read, read
    assert read.count("early") in ((1,) if acknowledged else (0, 1)), read
    for each in cluster:
        assert cluster.read("frozen", each.grpc) == read
    print("next acknowledgement after %.2f s; the early one %s" % (
        gap, "was acknowledged" if acknowledged else "was not"))


def test_foreign_cluster(cluster):
    """A directory of another cluster than the brokers that it is to meet is refused, with an exit code of its own."""
    broker = cluster[3]
    broker.stop()
    os.rename(broker.data_dir, f"{broker.data_dir}.own")
    seeds = broker.settings["bootstrap.nodes"]
    broker.settings["bootstrap.nodes"] = "3@" + broker.peer
    others = [cluster[1], cluster[2]]
    for other in others:  # While they run, an empty broker at this address joins them.
        other.kill()
    broker.allow_new_cluster()
    broker.start()  # a cluster of its own
    broker.stop()
    broker.settings["bootstrap.nodes"] = seeds
    for other in others:
        other.launch()
    for other in others:
        other.await_ready()
    broker.forget_log()
    assert broker.try_start() == FOREIGN, broker.log()
    assert "belongs to cluster" in broker.log(), broker.log()
    broker.wipe()
    os.rename(f"{broker.data_dir}.own", broker.data_dir)
    broker.start()


def test_restored_image(cluster):
    """Suspect as soon as a peer that saw more answers; the others serve everything."""
    cluster.varve("topic", "create", "restored", "--partitions", "1")
    cluster.produce("restored", ["in the image"])
    broker = cluster[2]
    broker.stop()
    shutil.copytree(broker.data_dir, f"{broker.data_dir}.image")
    broker.start()
    for i in range(5):
        cluster.produce("restored", ["later %d" % i])
    time.sleep(0.3)
    broker.wipe()
    os.rename(f"{broker.data_dir}.image", broker.data_dir)
    broker.forget_log()
    for _ in range(2):  # found out by what the others remember; then it is known here as well
        code = broker.try_start()
        if code is None:  # it was ready before the first of the others was heard
            broker.await_log("is older than other brokers remember")
            broker.kill()
        else:
            assert code == 10, broker.log()[-2000:]
            assert "mv %s %s.damaged" % (broker.data_dir, broker.data_dir) in broker.log()
        suspect = [group["replica"]["suspect"] for group in inspect(broker)["groups"]]
        assert suspect and all(suspect), suspect
    assert code == 10
    await_produced(cluster, "restored", "the others go on", others(cluster, 2))
    assert len(cluster.read("restored", servers=others(cluster, 2))) >= 7
    # No vote before it is admitted under a new epoch: what it forgot counts nowhere.
    broker.wipe()
    join_once_reachable(cluster, broker)


def join_once_reachable(cluster, broker):
    """With an empty directory, and at first with an address for the others at which it does not listen."""
    settings = broker.settings
    broker.settings = settings | {"peer.address": reserved_address(), "peer.advertise": broker.peer}
    begin = time.monotonic()
    broker.launch()
    cluster.await_condition("not_joined", broker.node, "the metadata does not know node", begin)
    broker.settings = settings
    broker.restart()


def damage(cluster):
    """Of two partitions without another replica, on one broker, which is stopped: one lacks a closed segment, the other
    its last bytes. That broker, and the two files."""
    cluster.varve("topic", "create", "sole", "--partitions", "4", "--replication", "1", "--set", "segment.bytes=65536")
    partitions = cluster.partitions("sole")
    places = [partition["replica_nodes"][0] for partition in partitions]
    node = max(places, key=places.count)  # of three, one has two of four
    hurt = [number for number, place in enumerate(places) if place == node][:2]
    for number in hurt:
        for _ in range(4):  # each more than a segment, and one batch perhaps
            cluster.produce("sole", [os.urandom(500).hex() for _ in range(200)], "-p", str(number), "--batch-bytes=8KiB")
    broker = cluster[node]
    broker.stop()
    closed, last = (group_files(broker, partitions[number]["group_id"], ".log")[place]
                    for number, place in zip(hurt, (1, -1)))
    os.remove(closed)
    os.truncate(last, os.path.getsize(last) - 100)
    return broker, closed, last


def test_broker_in_trouble(cluster):
    """Files are damaged, its clock is wrong, and then its disk fails: it says so, and the others go on."""
    faulty_machine = program("FAULTY_MACHINE")  # A later skip would leave the shared cluster damaged.
    broker, closed, last = damage(cluster)
    node, failed = broker.node, f"{broker.data_dir}.failed"
    broker.environment = {"LD_PRELOAD": faulty_machine, "DISK_FAILS_WITH": failed,
                          "CLOCK_AHEAD_SECONDS": "5"}
    begin = time.monotonic()
    broker.start()
    cluster.await_condition("damaged", node, os.path.basename(closed), begin, "sole")
    cluster.await_condition("suspect", node, os.path.basename(last), begin, "sole")
    cluster.await_condition("clock_off", node, "ms ahead of the median", begin)
    begin = time.monotonic()
    os.mknod(failed)
    await_produced(cluster, "frozen", "beside a failed disk", others(cluster, node))
    cluster.await_condition("disk_failed", node, "Input/output error", begin)
    cluster.await_condition("catching_up", node, "entries behind", begin, "frozen")
    broker.kill()
    broker.environment = {}
    broker.start()
    cluster.varve("topic", "delete", "sole", "--yes")  # nobody has another copy
    cluster.await_repaired()


def recover(broker, *options):
    return CommandLine(broker.program, {}).attempt("recover", broker.data_dir, *options)


def test_majority_lost(cluster):
    """The survivor goes on alone by an operator's decision; the lost come back only emptied."""
    cluster.varve("topic", "create", "majority", "--partitions", "1")
    cluster.produce("majority", ["kept"])
    # What is committed is on the survivor, too.
    wait_for(lambda: "behind" not in cluster.varve("topic", "describe", "majority"), "equal logs")
    cluster.kill()
    survivor, lost = cluster[1], cluster[2]
    said = recover(survivor, "--only-survivor")
    assert said.returncode == 10 and "nothing was changed" in said.stdout, said
    assert "the voter on node 3 is removed" in said.stdout, said
    done = recover(survivor, "--only-survivor", "--accept-loss")
    assert done.returncode == 0, done
    assert inspect(survivor)["damaged_files"] == 0
    survivor.start()
    alone = cluster[1].grpc
    await_produced(cluster, "majority", "alone", alone)
    assert cluster.read("majority", servers=alone)[0] == "kept"
    lost.forget_log()
    lost.launch()
    lost.await_log("recovered without this broker")
    lost.wipe()
    lost.start()
    await_produced(cluster, "majority", "together", alone)
