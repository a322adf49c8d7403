"""The command line through one address, while the addresses that the brokers advertise are out of reach."""
import contextlib
import socket
import subprocess
import threading

import pytest
from varve_harness import program, reserved_address, rpc, wait_for
from varve_harness.dark_relay import DarkRelay


@pytest.fixture(name="hidden")
def cluster_behind_a_tunnel(make_cluster):
    cluster = make_cluster(3, start=False, login=True)
    for broker in cluster:
        broker.settings["advertise"] = reserved_address()
    cluster.start()
    return cluster


@contextlib.contextmanager
def dropping_packets(address):
    """The kernel ignores attempts to connect while a listener's queue is full."""
    host, port = address.split(":")
    with socket.create_server((host, int(port)), backlog=0), socket.create_connection((host, int(port))):
        yield


def test_records_groups_queues_and_administration_work(hidden):
    cli = hidden.command_line(node=2)
    cli.await_success("doctor", "--tunnel")
    direct = cli.attempt("doctor")
    assert direct.returncode != 0
    assert "add --tunnel" in direct.stderr

    cli.run("topic", "create", "orders", "--partitions=3")
    lines = [f"{number:05} " + "x" * 500 for number in range(3000)]
    for partition in range(3):
        cli.run("produce", "orders", "-p", partition, stdin="\n".join(lines))
    assert cli.run("consume", "orders", "-e", "-p", 1).splitlines() == lines
    assert sorted(cli.run("consume", "orders", "-e", "-g", "billing").splitlines()) == sorted(lines * 3)
    assert not cli.run("consume", "orders", "-e", "-g", "billing")
    assert cli.run("group", "list").count("billing") == 1
    for code in 0, 4:
        for partition in range(3):
            cli.run("produce", "orders", "-p", partition, "--expected-offset", len(lines), "last", code=code)
    cli.run("topic", "create", "seats", "--partitions=1")
    on_keys = ("produce", "seats", "-p", 0, "--keys-unchanged-since", 0, "sold", "--key")
    assert [cli.json(*on_keys, key)["partitions"][0]["first_offset"] for key in "ab"] == [0, 1]
    cli.run(*on_keys, "a", code=4)

    cli.run("queue", "create", "jobs")
    cli.run("queue", "send", "jobs", "one")
    assert "one" in cli.run("queue", "receive", "jobs", "-n", 1)
    assert [each["answered"] for each in cli.json("broker", "list")] == [True] * 3
    cli.await_success("broker", "can-stop", 3)


def test_a_reader_follows_a_failover(hidden):
    cli = hidden.command_line(node=1)
    cli.await_success("doctor", "--tunnel")
    cli.run("topic", "create", "orders", "--partitions=3")
    reader = hidden.spawn([program("VARVE"), "consume", "orders", "-q", "--from", "start", "-s", hidden[1].grpc],
                          stdout=subprocess.PIPE, text=True)
    for value in "before", "after":
        for partition in range(3):
            cli.run("produce", "orders", "-p", partition, value, "--timeout=60s")
        assert [reader.stdout.readline() for _ in range(3)] == [value + "\n"] * 3
        hidden[3].kill()
    wait_for(lambda: [each["answered"] for each in cli.json("broker", "list")] == [True, True, False], "the listing")


def test_events_are_listed_if_a_firewall_hides_the_brokers(hidden):
    with contextlib.ExitStack() as firewall:
        for broker in hidden:
            firewall.enter_context(dropping_packets(broker.settings["advertise"]))
        hidden.command_line(node=1).await_success("cluster", "events", seconds=30)


def test_attempts_to_reach_a_host_that_is_gone_stay_short(make_cluster):
    cli, address = make_cluster(1, start=False).cli, reserved_address()
    with dropping_packets(address):
        # The command gives up after five attempts, whose timeouts add up to 12 s.
        result = cli.attempt("topic", "list", "--timeout=10m", "-s", address, seconds=30)
    assert "cannot connect" in result.stderr


def test_a_wrong_node_and_a_missing_login_are_refused(hidden):
    call = hidden[1].channel.unary_unary("/varve.v1.ClusterService/DescribeBroker")
    login = {name.lower(): value for name, value in hidden[1].authorization().items()}
    for metadata, cause in ((login | {"varve-broker": "two"}, "must be a node id"),
                            (login | {"varve-broker": "9"}, "not in the cluster"),
                            (login | {"varve-broker": "2", "varve-forward": "true"}, "cannot be combined"),
                            ({"varve-broker": "2"}, "UNAUTHENTICATED")):
        with pytest.raises(rpc.grpc.RpcError, match=cause):
            call(b"", metadata=list(metadata.items()), timeout=20)


def test_a_broker_whose_handshakes_take_three_seconds_is_reached(cluster):
    class SlowRelay(DarkRelay):
        def _forward(self, near: socket.socket, number: int) -> None:
            delayed = threading.Timer(3, super()._forward, (near, number))
            delayed.daemon = True
            delayed.start()

    cluster.create_topic("orders")
    assert "orders" in cluster.varve("topic", "list", "--timeout=60s", "-s", SlowRelay(cluster[1].grpc).address)
