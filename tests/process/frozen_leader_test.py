"""Commands whose partition leader accepts connections but does not answer."""
import pathlib
import re
import signal
import subprocess

import pytest
from varve_harness import wait_for


def freeze_leader(cluster, replicas):
    """Returns a command line for another broker."""
    cluster.create_topic("orders", replicas=replicas)
    cluster.varve("produce", "orders", stdin="a\nb\n")
    cluster.await_healthy()
    leader = cluster.api.leader("orders")
    leader.freeze()
    return cluster.command_line(node=leader.node % 3 + 1)


def catches_interrupts(process):
    status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
    return int(re.search(r"SigCgt:\s*(\w+)", status)[1], 16) & 1 << (signal.SIGINT - 1)


def test_a_trim_finds_the_next_leader(make_cluster):
    cluster = make_cluster(3)
    cli = freeze_leader(cluster, replicas=3)
    done = cli.attempt("topic", "trim", "orders", "--partition", 0, "--before", 1, "--yes", "--timeout", "30s")
    assert done.returncode == 0, done.stderr
    assert cli.attempt("consume", "orders", "-e").stdout == "b\n"


def test_an_interrupt_ends_the_lookup_of_the_end(make_cluster):
    cluster = make_cluster(3)
    cli = freeze_leader(cluster, replicas=1)
    process = subprocess.Popen([cli.program, "consume", "orders", "-e", "--timeout", "10m"], env=cli.environment)
    try:
        wait_for(lambda: catches_interrupts(process), "the signal handler")
        process.send_signal(signal.SIGINT)
        assert process.wait(30) == 130
    finally:
        process.kill()


@pytest.mark.parametrize("command", [("topic", "list"), ("consume", "orders", "-p", 0, "-e")])
def test_a_read_that_times_out_gets_no_advice_for_writes(cluster, command):
    cluster[1].freeze()
    done = cluster.cli.attempt(*command, "--timeout", "300ms")
    assert done.returncode == 7 and "Allow more time" in done.stderr and "may not" not in done.stderr, done.stderr
