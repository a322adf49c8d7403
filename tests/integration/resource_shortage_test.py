"""A broker runs out of connections, descriptors and disk space, says so, and recovers without help.

usage: resource_shortage_test.py VARVED VARVE DIRECTORY [TEST...]
"""

import contextlib
import errno
import os
import resource
import shutil
import socket
import subprocess
import sys
import time
import traceback
import urllib.error
import urllib.request
from pathlib import Path

VARVED, VARVE, ROOT = sys.argv[1], sys.argv[2], Path(sys.argv[3])
WAIT = 60  # seconds; far above what anything here takes
FILES = 256
MIB = 1 << 20
# The preface of HTTP/2 and an empty SETTINGS frame: a gRPC client that is connected and idle.
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])


class SkippedError(Exception):
    pass


def await_true(what, condition):
    end = time.monotonic() + WAIT
    while not condition():
        assert time.monotonic() < end, f"waited in vain for: {what}"
        time.sleep(0.05)


class Broker:
    """One process, ready when constructed. It keeps its data and its ready file in `directory`."""

    def __init__(self, stack, directory, *flags):
        ready = directory / "ready"
        before = ready.read_text() if ready.exists() else None
        command = ["prlimit", f"--nofile={FILES}", VARVED, f"--data_dir={directory}/data", f"--ready-file={ready}",
                   "--journal.file_bytes=1MiB", *(f"--{port}.address=127.0.0.1:0" for port in ("grpc", "http", "peer"))]
        with open(ROOT / "log", "a") as log:
            self.process = subprocess.Popen([*command, *flags], stderr=log)
        stack.callback(self.kill)

        def is_ready():
            assert self.process.poll() is None, "the broker did not start"
            return ready.exists() and ready.read_text() != before

        await_true("the start", is_ready)
        self.addresses = dict(word.split("=", 1) for word in ready.read_text().split())

    def kill(self):
        self.process.kill()
        self.process.wait()

    def get(self, path):
        try:
            with urllib.request.urlopen(f"http://{self.addresses['http']}{path}", timeout=WAIT) as reply:
                return reply.status, reply.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()

    def command(self, *arguments):
        return [VARVE, *arguments, "-s", self.addresses["grpc"]]

    def varve(self, *arguments):
        done = subprocess.run(self.command(*arguments), capture_output=True, text=True, timeout=WAIT, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def crowd(self, stack, port, opening=b""):
        """Opens more connections than the broker has descriptors."""
        host, number = self.addresses[port].split(":")
        for _ in range(FILES + 20):
            connection = stack.enter_context(socket.create_connection((host, int(number)), WAIT))
            with contextlib.suppress(ConnectionError):
                connection.sendall(opening)

    def connected_producer(self, stack):
        """A producer of the topic t, whose segments are small, that has delivered one record."""
        self.varve("topic", "create", "t", "--set", "segment.bytes=65536")
        producer = stack.enter_context(subprocess.Popen(self.command("produce", "t", "-q"), stdin=subprocess.PIPE))
        stack.callback(producer.kill)
        producer.stdin.write(b"first\n")
        producer.stdin.flush()
        self.varve("consume", "t", "-n", "1")
        return producer


def test_silent_connections_keep_nobody_out(stack):
    broker = Broker(stack, ROOT)
    for port in ("grpc", "peer", "http"):
        broker.crowd(stack, port)
    broker.varve("topic", "create", "t")
    assert broker.get("/readyz") == (200, "ok\n")


def test_full_ports_leave_storage_its_descriptors(stack):
    broker = Broker(stack, ROOT)
    producer = broker.connected_producer(stack)
    with contextlib.ExitStack() as crowd:
        broker.crowd(crowd, "grpc", PREFACE)
        broker.crowd(crowd, "peer", PREFACE)
        await_true("the cause in /readyz", lambda: "peer listener accepts no connections" in broker.get("/readyz")[1])
        assert broker.get("/readyz")[0] == 503
        producer.communicate((b"x" * 999 + b"\n") * 3000, WAIT)
        assert producer.returncode == 0
        assert broker.get("/healthz") == (200, "ok\n")
    await_true("readiness", lambda: broker.get("/readyz") == (200, "ok\n"))
    assert len(broker.varve("consume", "t", "-e").splitlines()) == 3001


def test_a_process_without_descriptors_waits(stack):
    broker = Broker(stack, ROOT)
    producer = broker.connected_producer(stack)
    resource.prlimit(broker.process.pid, resource.RLIMIT_NOFILE, (3, FILES))
    with contextlib.ExitStack() as crowd:
        broker.crowd(crowd, "grpc")
        await_true("the listener's warning", lambda: "Too many open files" in (ROOT / "log").read_text())
        producer.stdin.write((b"x" * 999 + b"\n") * 300)
        producer.stdin.flush()
        await_true("storage's warning", lambda: "storage waits" in (ROOT / "log").read_text())
    resource.prlimit(broker.process.pid, resource.RLIMIT_NOFILE, (FILES, FILES))
    producer.communicate(timeout=WAIT)
    assert producer.returncode == 0
    await_true("readiness", lambda: broker.get("/readyz") == (200, "ok\n"))
    assert len(broker.varve("consume", "t", "-e").splitlines()) == 301


def test_health_is_answered_with_the_last_descriptor(stack):
    broker = Broker(stack, ROOT)
    used = {int(name) for name in os.listdir(f"/proc/{broker.process.pid}/fd")}
    resource.prlimit(broker.process.pid, resource.RLIMIT_NOFILE, (min(set(range(FILES)) - used), FILES))
    await_true("the cause in /readyz", lambda: broker.get("/readyz")[0] == 503)
    resource.prlimit(broker.process.pid, resource.RLIMIT_NOFILE, (FILES, FILES))
    await_true("readiness", lambda: broker.get("/readyz") == (200, "ok\n"))


def mount_image(stack, mkfs):
    image, mount = ROOT / "image", ROOT / "mount"
    mount.mkdir()
    with open(image, "wb") as file:
        file.truncate(320 * MIB)  # mkfs.xfs takes no less than 300 MB
    for command in ([*mkfs, "-q", image], ["mount", "-o", "loop", image, mount]):
        if shutil.which(command[0]) is None:
            raise SkippedError(f"{command[0]} is not installed")
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise SkippedError(f"{command[0]} failed: {' '.join(done.stderr.split())}")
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


def restart_on_a_full_disk(stack, mkfs):
    mount = mount_image(stack, mkfs)
    reserve, ballast = mount / "data" / "reserve", mount / "ballast"
    broker = Broker(stack, mount)
    broker.varve("topic", "create", "t")
    broker.varve("produce", "t", "before")
    await_true("the whole reserve", lambda: reserve.stat().st_size > 96 * MIB)
    # The disk fills up under the running broker, whose segments then take from the reserve.
    broker.varve("topic", "create", "large")
    fill(ballast)
    broker.varve("produce", "large", "x" * 100_000)
    await_true("a full disk", lambda: "varve_disk_full 1\n" in broker.get("/metrics")[1])
    for stop in ("terminate", "kill"):
        getattr(broker.process, stop)()
        broker.process.wait(WAIT)
        fill(ballast)
        broker = Broker(stack, mount)
        assert broker.varve("consume", "t", "-e") == "before\n"
        assert broker.get("/healthz") == (200, "ok\n")
    await_true("a full disk", lambda: "varve_disk_full 1\n" in broker.get("/metrics")[1])
    # Room for what the reserve lacks, and far less than its whole size.
    lacking = 97 * MIB - reserve.stat().st_size
    assert lacking < 32 * MIB, lacking
    os.truncate(ballast, ballast.stat().st_size - lacking - 8 * MIB)
    await_true("room", lambda: "varve_disk_full 0\n" in broker.get("/metrics")[1])
    broker.varve("produce", "t", "after")
    assert broker.varve("consume", "t", "-e") == "before\nafter\n"


def test_restart_on_a_full_ext4(stack):
    restart_on_a_full_disk(stack, ["mkfs.ext4", "-m", "0", "-b", "4096"])


def test_restart_on_a_full_xfs(stack):
    restart_on_a_full_disk(stack, ["mkfs.xfs"])


def main():
    counts = {"passed": 0, "failed": 0, "skipped": 0}
    for name in sys.argv[4:] or [name for name in globals() if name.startswith("test_")]:
        shutil.rmtree(ROOT, ignore_errors=True)
        ROOT.mkdir(parents=True)
        (ROOT / "log").touch()
        try:
            with contextlib.ExitStack() as stack:
                globals()[name](stack)
            counts["passed"] += 1
        except SkippedError as reason:
            counts["skipped"] += 1
            print(f"SKIP: {name}: {reason}")
        except (AssertionError, OSError, subprocess.SubprocessError) as error:
            counts["failed"] += 1
            print(f"FAIL: {name}: {error}\n{traceback.format_exc()}{(ROOT / 'log').read_text()[-3000:]}")
    shutil.rmtree(ROOT, ignore_errors=True)
    print(", ".join(f"{count} {outcome}" for outcome, count in counts.items()))
    return 1 if counts["failed"] else 0


if __name__ == "__main__":
    for variable in [name for name in os.environ if name.startswith("VARVE_")]:
        del os.environ[variable]
    sys.exit(main())
