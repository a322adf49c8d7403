"""What three real brokers do when a leader is frozen, a disk goes back in time, is wiped, damaged, full or fails, when
a clock is wrong, or a directory belongs to another cluster: each outcome that the project promises, shown; and what
`varve doctor` says of it."""
import os
import shutil
import subprocess
import sys
import time

from full_disks import on_small_disks
from outcome_cluster import Cluster, await_true, group_files
from reserved_ports import reserved_ports

VARVED, VARVE, RECORDER, CHECKER, FAULTY_MACHINE, DIRECTORY = sys.argv[1:7]
FOREIGN = 11  # exit code


def others(cluster, node):
    return ",".join(address for n, address in cluster.clients.items() if n != node)


def await_produced(cluster, topic, value, servers, seconds=20):
    """Until somebody acknowledges it; a value may be in the log twice then."""
    def done():
        return cluster.attempt("produce", topic, "-q", "--delivery-timeout", "2s",
                               stdin=value + "\n", servers=servers).returncode == 0
    await_true("an acknowledgement of " + value, done, seconds)


def frozen_leader(cluster):
    """Acknowledges and serves nothing stale when it wakes."""
    cluster.varve("topic", "create", "frozen", "--partitions", "1")
    cluster.produce("frozen", ["before"])
    leader = cluster.leader("frozen")
    broker = cluster.brokers[leader]
    # What lies in its socket when it wakes comes from clients that still think it leads.
    early = subprocess.Popen([VARVE, "produce", "frozen", "-q", "--delivery-timeout", "10s",
                              "--linger", "200ms", "--server", cluster.clients[leader]],
                             stdin=subprocess.PIPE, text=True)
    early.stdin.write("connected\n")
    early.stdin.flush()
    await_true("a producer with a stream to the leader", lambda: "connected" in cluster.read("frozen"))
    broker.freeze()
    early.stdin.write("early\n")
    early.stdin.close()
    begin = time.monotonic()
    await_produced(cluster, "frozen", "after", others(cluster, leader))
    gap = time.monotonic() - begin
    stale = [subprocess.Popen([VARVE, "consume", "frozen", "-e", "-q", "--server",
                               cluster.clients[leader]], stdout=subprocess.PIPE, text=True)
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
    for servers in cluster.clients.values():
        assert cluster.read("frozen", servers=servers) == read
    print("next acknowledgement after %.2f s; the early one %s" % (
        gap, "was acknowledged" if acknowledged else "was not"))


def restored_image(cluster):
    """Suspect as soon as a peer that saw more answers; the others serve everything."""
    cluster.varve("topic", "create", "restored", "--partitions", "1")
    cluster.produce("restored", ["in the image"])
    broker = cluster.brokers[2]
    broker.stop()
    shutil.copytree(broker.data, broker.data + ".image")
    broker.start()
    assert broker.await_ready() is None
    for i in range(5):
        cluster.produce("restored", ["later %d" % i])
    time.sleep(0.3)
    broker.kill()
    broker.wipe()
    os.rename(broker.data + ".image", broker.data)
    broker.forget_log()
    for _ in range(2):  # found out by what the others remember; then it is known here as well
        broker.start()
        code = broker.await_ready()
        if code is None:  # it was ready before the first of the others was heard
            await_true("the image is found out", lambda: "is older than other brokers remember" in broker.log())
            broker.kill()
        else:
            assert code == 10, broker.log()[-2000:]
            assert "mv %s %s.damaged" % (broker.data, broker.data) in broker.log()
        suspect = [group["replica"]["suspect"] for group in broker.inspect()["groups"]]
        assert suspect and all(suspect), suspect
    assert code == 10
    await_produced(cluster, "restored", "the others go on", others(cluster, 2))
    assert len(cluster.read("restored", servers=others(cluster, 2))) >= 7
    # No vote before it is admitted under a new epoch: what it forgot counts nowhere.
    broker.wipe()
    join_once_reachable(cluster, broker)


def join_once_reachable(cluster, broker):
    """With an empty directory, and at first with an address for the others at which it does not listen."""
    address = cluster.peers[broker.node]
    cluster.peers[broker.node] = "127.0.0.1:%d" % reserved_ports(1)[0]
    broker.settings = ["--peer.advertise=" + address]
    begin = time.monotonic()
    broker.start()
    cluster.await_condition("not_joined", broker.node, "the metadata does not know node", begin)
    broker.kill()
    cluster.peers[broker.node] = address
    broker.settings = []
    broker.start()
    assert broker.await_ready() is None, broker.log()[-2000:]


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
    broker = cluster.brokers[node]
    broker.stop()
    closed, last = (group_files(broker, partitions[number]["group_id"], ".log")[place]
                    for number, place in zip(hurt, (1, -1)))
    os.remove(closed)
    os.truncate(last, os.path.getsize(last) - 100)
    return broker, closed, last


def broker_in_trouble(cluster):
    """Files are damaged, its clock is wrong, and then its disk fails: it says so, and the others go on."""
    broker, closed, last = damage(cluster)
    node, failed = broker.node, broker.data + ".failed"
    broker.environment = {"LD_PRELOAD": FAULTY_MACHINE, "DISK_FAILS_WITH": failed, "CLOCK_AHEAD_SECONDS": "5"}
    begin = time.monotonic()
    broker.start()
    assert broker.await_ready() is None, broker.log()[-2000:]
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
    assert broker.await_ready() is None, broker.log()[-2000:]
    cluster.varve("topic", "delete", "sole", "--yes")  # nobody has another copy
    cluster.await_healthy()


def foreign_cluster(cluster):
    """A directory of another cluster than the brokers that it is to meet is refused, with an exit code of its own."""
    broker = cluster.brokers[3]
    broker.stop()
    os.rename(broker.data, broker.data + ".own")
    seeds, cluster.seeds = cluster.seeds, "3@" + cluster.peers[3]
    others = [cluster.brokers[1], cluster.brokers[2]]
    for other in others:  # While they run, an empty broker at this address joins them.
        other.kill()
    broker.start()
    assert broker.await_ready() is None  # a cluster of its own
    broker.stop()
    cluster.seeds = seeds
    for other in others:
        other.start()
    for other in others:
        assert other.await_ready() is None, other.log()[-2000:]
    broker.forget_log()
    broker.start()
    assert broker.await_ready() == FOREIGN, broker.log()
    assert "belongs to cluster" in broker.log(), broker.log()
    broker.wipe()
    os.rename(broker.data + ".own", broker.data)
    broker.start()
    assert broker.await_ready() is None, broker.log()[-2000:]


def recover(broker, *options):
    return subprocess.run([VARVED, "recover", broker.data, *options], capture_output=True,
                          text=True, timeout=60, check=False)


def majority_lost(cluster):
    """The survivor goes on alone by an operator's decision; the lost come back only emptied."""
    cluster.varve("topic", "create", "majority", "--partitions", "1")
    cluster.produce("majority", ["kept"])
    # What is committed is on the survivor, too.
    await_true("equal logs", lambda: "behind" not in cluster.varve("topic", "describe", "majority"))
    for broker in cluster.brokers.values():
        broker.kill()
    survivor, lost = cluster.brokers[1], cluster.brokers[2]
    said = recover(survivor, "--only-survivor")
    assert said.returncode == 10 and "nothing was changed" in said.stdout, said
    assert "the voter on node 3 is removed" in said.stdout, said
    done = recover(survivor, "--only-survivor", "--accept-loss")
    assert done.returncode == 0, done
    assert survivor.inspect()["damaged_files"] == 0
    survivor.start()
    assert survivor.await_ready() is None, survivor.log()[-2000:]
    alone = cluster.clients[1]
    await_produced(cluster, "majority", "alone", alone)
    assert cluster.read("majority", servers=alone)[0] == "kept"
    lost.forget_log()
    lost.start()
    await_true("the lost one is stopped", lambda: "recovered without this broker" in lost.log())
    if lost.await_ready() is None:
        lost.kill()
    lost.wipe()
    lost.start()
    assert lost.await_ready() is None, lost.log()[-2000:]
    await_produced(cluster, "majority", "together", alone)


def main():
    begin = time.monotonic()
    filled = on_small_disks(VARVED, VARVE, RECORDER, CHECKER, DIRECTORY + "_full")
    if filled:
        print("full_disks        %.1f s" % (time.monotonic() - begin), flush=True)
    outcomes = (frozen_leader, foreign_cluster, restored_image, broker_in_trouble, majority_lost)
    with Cluster(VARVED, VARVE, DIRECTORY) as cluster:
        cluster.start()
        for outcome in outcomes:
            begin = time.monotonic()
            outcome(cluster)
            print("%-17s %.1f s" % (outcome.__name__, time.monotonic() - begin), flush=True)
    if not filled:
        print("SKIP: full_disks: needs namespaces, or another way to mount small disks")
    print("%d passed, 0 failed, %d skipped" % (len(outcomes) + filled, not filled))


main()
