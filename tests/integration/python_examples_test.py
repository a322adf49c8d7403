"""The Python examples on three brokers: python_examples_test.py VARVED VARVE SOURCE DIRECTORY

They must work through any broker, and when the leader is killed before or while they run."""
import os
import shutil
import subprocess
import sys

from local_cluster import LocalCluster

VARVED, VARVE, SOURCE, DIRECTORY = sys.argv[1:]


def start(name, *arguments):
    path = os.path.join(SOURCE, "client/examples", name + ".py")
    return subprocess.Popen(["/usr/bin/python3", "-B", path, *arguments], text=True,
                            stdout=subprocess.PIPE, stderr=subprocess.PIPE)


def output(process):
    try:
        out, err = process.communicate(timeout=90)
    finally:
        process.kill()
    assert process.returncode == 0, (process.args, out, err)
    return out


def run_all(address, number):
    """The `number`th run of each example, from 0."""
    first = 3 * number
    assert output(start("plain_records", address, "plain")) == f"appended at offset {first}\n" + "".join(
        f"{first + i} key-{i}=value {i}\n" for i in range(3))
    assert output(start("group_member", address, "plain", "python")) == "".join(
        f"0/{first + i} value {i}\n" for i in range(3))
    assert output(start("plain_transaction", address, "bookings")) == "kept\n"


def main():
    cluster = LocalCluster(VARVED, VARVE, DIRECTORY)
    try:
        cluster.start()
        cluster.varve("topic", "create", "plain", "long", "-r", "3")
        cluster.varve("topic", "create", "bookings", "-p", "2", "-r", "3")
        leader = cluster.await_leaders("plain")[0]
        run_all(cluster.clients[leader % 3 + 1], 0)

        # The member blocks on its full pipe, so it has several fetches left when the only broker
        # that it was told about, the leader, is killed.
        values = [f"{i:04}" + "x" * 1000 for i in range(3000)]
        cluster.varve("produce", "long", stdin="\n".join(values))
        leader = cluster.await_leaders("long")[0]
        member = start("group_member", cluster.clients[leader], "long", "long")
        first = os.read(member.stdout.fileno(), 1).decode()
        cluster.brokers[leader].kill()
        assert (first + output(member)).splitlines() == [f"0/{i} {value}" for i, value in enumerate(values)]
        cluster.brokers[leader].start()
        cluster.brokers[leader].await_ready()

        leader = cluster.await_leaders("plain")[0]
        cluster.brokers[leader].kill()
        run_all(cluster.clients[leader] + "," + cluster.clients[leader % 3 + 1], 1)
    finally:
        cluster.kill()
    shutil.rmtree(DIRECTORY)
    print("3 passed, 0 failed, 0 skipped")


main()
