"""A broker runs out of connections, descriptors and disk space, says so, and recovers without help."""

import contextlib
import errno
import os
import resource
import shutil
import socket
import subprocess

import pytest
from varve_harness import program, wait_for

WAIT = 60  # seconds; far above what anything here takes
FILES = 256
MIB = 1 << 20
# The preface of HTTP/2 and an empty SETTINGS frame: a gRPC client that is connected and idle.
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])


@pytest.fixture
def cluster(make_cluster):
    cluster = make_cluster(1, {"journal.file_bytes": "1MiB"}, start=False, small=False)
    cluster[1].settings["peer.address"] = cluster[1].peer
    cluster[1].wrapper = ["prlimit", f"--nofile={FILES}"]
    return cluster


@pytest.fixture
def broker(cluster):
    cluster.start()
    return cluster[1]


def crowd(stack, address, opening=b""):
    """Opens more connections than the broker has descriptors."""
    host, number = address.split(":")
    for _ in range(FILES + 20):
        connection = stack.enter_context(socket.create_connection((host, int(number)), WAIT))
        with contextlib.suppress(ConnectionError):
            connection.sendall(opening)


def connected_producer(cluster):
    """A producer of the topic t, whose segments are small, that has delivered one record."""
    cluster.varve("topic", "create", "t", "--set", "segment.bytes=65536")
    producer = cluster.spawn([program("VARVE"), "produce", "t", "-q"], stdin=subprocess.PIPE)
    producer.stdin.write(b"first\n")
    producer.stdin.flush()
    cluster.varve("consume", "t", "-n", "1")
    return producer


def test_silent_connections_keep_nobody_out(cluster, broker, cleanup):
    for port in (broker.grpc, broker.peer, broker.http):
        crowd(cleanup, port)
    cluster.varve("topic", "create", "t")
    assert broker.http_get("/readyz") == (200, "ok\n")


def test_full_ports_leave_storage_its_descriptors(cluster, broker):
    producer = connected_producer(cluster)
    with contextlib.ExitStack() as stack:
        crowd(stack, broker.grpc, PREFACE)
        crowd(stack, broker.peer, PREFACE)
        wait_for(lambda: "peer listener accepts no connections" in broker.http_get("/readyz")[1], "the cause")
        assert broker.http_get("/readyz")[0] == 503
        producer.communicate((b"x" * 999 + b"\n") * 3000, WAIT)
        assert producer.returncode == 0
        assert broker.http_get("/healthz") == (200, "ok\n")
    wait_for(lambda: broker.http_get("/readyz") == (200, "ok\n"), "readiness")
    assert len(cluster.varve("consume", "t", "-e").splitlines()) == 3001


def test_a_process_without_descriptors_waits(cluster, broker):
    producer = connected_producer(cluster)
    resource.prlimit(broker.pid, resource.RLIMIT_NOFILE, (3, FILES))
    with contextlib.ExitStack() as stack:
        crowd(stack, broker.grpc)
        broker.await_log("Too many open files")
        producer.stdin.write((b"x" * 999 + b"\n") * 300)
        producer.stdin.flush()
        broker.await_log("storage waits")
    resource.prlimit(broker.pid, resource.RLIMIT_NOFILE, (FILES, FILES))
    producer.communicate(timeout=WAIT)
    assert producer.returncode == 0
    wait_for(lambda: broker.http_get("/readyz") == (200, "ok\n"), "readiness")
    assert len(cluster.varve("consume", "t", "-e").splitlines()) == 301


def test_health_is_answered_with_the_last_descriptor(broker):
    used = {int(name) for name in os.listdir(f"/proc/{broker.pid}/fd")}
    resource.prlimit(broker.pid, resource.RLIMIT_NOFILE, (min(set(range(FILES)) - used), FILES))
    wait_for(lambda: broker.http_get("/readyz")[0] == 503, "the cause in /readyz")
    resource.prlimit(broker.pid, resource.RLIMIT_NOFILE, (FILES, FILES))
    wait_for(lambda: broker.http_get("/readyz") == (200, "ok\n"), "readiness")


def mount_image(stack, directory, mkfs):
    image, mount = directory / "image", directory / "mount"
    mount.mkdir()
    with open(image, "wb") as file:
        file.truncate(320 * MIB)  # mkfs.xfs takes no less than 300 MB
    for command in ([*mkfs, "-q", image], ["mount", "-o", "loop", image, mount]):
        if shutil.which(command[0]) is None:
            pytest.skip(f"{command[0]} is not installed")
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            pytest.skip(f"{command[0]} failed: {' '.join(done.stderr.split())}")
    stack.callback(subprocess.run, ["umount", mount], check=True)
    return mount


def fill(ballast):
    """Takes the last block, also of those that the file system frees when it is synced."""
    with open(ballast, "ab", 0) as file:
        for _ in range(2):
            step = 64 * MIB
            while step >= 1024:
                try:
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, step)
                except OSError as error:
                    assert error.errno == errno.ENOSPC, error
                    step //= 2
            subprocess.run(["sync", "-f", ballast], check=True)


@pytest.mark.parametrize("mkfs", [["mkfs.ext4", "-m", "0", "-b", "4096"], ["mkfs.xfs"]], ids=["ext4", "xfs"])
def test_restart_on_a_full_disk(cluster, cleanup, mkfs):
    mount, broker = mount_image(cleanup, cluster.directory, mkfs), cluster[1]
    reserve, ballast = mount / "data" / "reserve", mount / "ballast"
    broker.settings["data_dir"] = mount / "data"
    cleanup.callback(broker.kill)
    broker.start()
    cluster.varve("topic", "create", "t")
    cluster.varve("produce", "t", "before")
    wait_for(lambda: reserve.stat().st_size > 96 * MIB, "the whole reserve")
    # The disk fills up under the running broker, whose segments then take from the reserve.
    cluster.varve("topic", "create", "large")
    fill(ballast)
    cluster.varve("produce", "large", "x" * 100_000)
    wait_for(lambda: "varve_disk_full 1\n" in broker.http_get("/metrics")[1], "a full disk")
    for stop in ("terminate", "kill"):
        getattr(broker.process, stop)()
        broker.await_exit()
        fill(ballast)
        broker.start()
        assert cluster.varve("consume", "t", "-e") == "before\n"
        assert broker.http_get("/healthz") == (200, "ok\n")
    wait_for(lambda: "varve_disk_full 1\n" in broker.http_get("/metrics")[1], "a full disk")
    # Room for what the reserve lacks, and far less than its whole size.
    lacking = 97 * MIB - reserve.stat().st_size
    assert lacking < 32 * MIB, lacking
    os.truncate(ballast, ballast.stat().st_size - lacking - 8 * MIB)
    wait_for(lambda: "varve_disk_full 0\n" in broker.http_get("/metrics")[1], "room")
    cluster.varve("produce", "t", "after")
    assert cluster.varve("consume", "t", "-e") == "before\nafter\n"
