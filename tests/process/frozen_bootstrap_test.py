"""A client knows one address, and that broker or the controller freezes."""
import subprocess
import time

import pytest
from varve_harness import program, rpc, wait_for


# A busy client waits 5 s for the frozen broker, and must then stay with the one that answers.
# An idle client must not send to it at all, and so needs less than these 5 s.
@pytest.mark.parametrize(("idle_seconds", "timeout"), [(0, "20s"), (5.5, "5s")], ids=["busy", "idle"])
def test_a_write_goes_to_a_learnt_broker(make_cluster, idle_seconds, timeout):
    cluster = make_cluster(3, {"rebalance.auto": False})
    cluster.varve("queue", "create", "jobs")

    def queue():
        return cluster.cli.json("queue", "describe", "jobs")[0]

    leader = cluster[queue()["leader_node"]]
    controller = leader.call("GetCluster").controller_node
    first = next(broker for broker in cluster if broker.node not in (leader.node, controller))
    sender = cluster.spawn([program("VARVE"), "queue", "send", "jobs", "--server", first.grpc, "--timeout", timeout],
                           stdin=subprocess.PIPE, stderr=subprocess.PIPE, text=True, bufsize=1)
    sender.stdin.write("before\n")
    wait_for(lambda: queue()["ready"] == 1, "the first message")
    time.sleep(idle_seconds)
    first.freeze()
    _, errors = sender.communicate("after\n", timeout=60)
    assert sender.returncode == 0, errors
    first.kill()
    assert queue()["ready"] == 2


def test_a_forwarded_change_goes_to_the_next_controller(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("first")
    controller = cluster[1].call("GetCluster").controller_node
    cluster[controller].freeze()
    other = cluster[controller % 3 + 1]
    topic = {"name": "t", "partitions": 1, "replication_factor": 1}
    rpc.call(other.channel, "CreateTopic", topic, {"varve-forward": "true"}, 20)
    wait_for(lambda: "t" in [each.name for each in other.call("ListTopics").topics], "the topic")
