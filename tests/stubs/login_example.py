"""Runs the examples of one language over TLS, as a user with the rights that the guide names."""
import subprocess

from varve_harness import wait_for

PASSWORD = "pässword: of alice"


def run_with_a_login(cluster, commands):
    cluster.varve("user", "create", "alice", "--password-stdin", stdin=PASSWORD + "\n")
    cluster.varve("acl", "allow", "alice", "--topic", "orders", "--read", "--write")
    cluster.varve("acl", "allow", "alice", "--group", "billing", "--queue", "jobs", "--read")
    cluster.create_topic("orders")
    cluster.varve("queue", "create", "jobs")
    cluster.varve("queue", "send", "jobs", "resize\n")
    alice = cluster.command_line(("alice", PASSWORD)).environment

    def start(name, *arguments, **variables):
        return cluster.spawn([*commands[name], cluster[1].grpc, *arguments], env=alice | variables, text=True,
                             stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    assert start("produce", "orders").communicate("anna\ttea\n", timeout=60)[0] == "0 0\n"
    assert start("consume", "orders", "billing").stdout.readline() == "0 0 tea\n"
    assert start("worker", "jobs", "cat").stdout.readline() == "resize\n"
    wait_for(lambda: cluster.api.call("DescribeQueue", queue="jobs").queue.statistics.acknowledged, "the job's end")

    for variables, cause in ({"VARVE_PASSWORD": "wrong"}, "unauthenticated"), ({"VARVE_TLS_CA": ""}, "requires tls"):
        refused = start("worker", "jobs", "cat", **variables)
        assert cause in refused.communicate(timeout=60)[0].lower()
        assert refused.returncode == 1
