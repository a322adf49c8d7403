"""Real brokers for tests with Kafka clients.

A test script defines functions named test_* and ends with `main(globals())`. Run it with Debian's
Python, which has the clients:

    /usr/bin/python3 tests/kafka/NAME_test.py VARVED VARVE HISTORY_CHECK [PART_OF_A_TEST_NAME]
"""
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import traceback

SOURCE = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(SOURCE / "tests/integration"))
from reserved_ports import reserved_ports  # noqa: E402


class Skip(Exception):
    """Raised by a test that cannot run on this machine."""


def wait_for(condition, what, seconds=60):
    """Returns the first true result of `condition`."""
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.05)
    return result


class Broker:
    """One varved process. It keeps its ports and its data across restarts."""

    def __init__(self, directory, node):
        self.node = node
        self.kafka, self.grpc, self.http, self.peer = (f"127.0.0.1:{p}" for p in reserved_ports(4))
        self.settings = {
            "data_dir": directory / f"data{node}", "node_id": node, "kafka.address": self.kafka,
            "grpc.address": self.grpc, "http.address": self.http, "amqp.address": "off", "shards": 2,
            "journal.file_bytes": "8MiB", "storage.reserve_bytes": "1MiB"}
        self.ready_file = directory / f"ready{node}"
        self.log_file = directory / f"log{node}"
        self.process = None

    def launch(self):
        """A setting whose value is None keeps its default."""
        self.ready_file.unlink(missing_ok=True)
        flags = [f"--{key}={value}" for key, value in self.settings.items() if value is not None]
        environment = {k: v for k, v in os.environ.items() if not k.startswith("VARVE_")}
        with self.log_file.open("a") as log:
            self.process = subprocess.Popen(
                [sys.argv[1], *flags, f"--ready-file={self.ready_file}"], stderr=log, env=environment)

    def await_ready(self):
        """Returns the fields of the ready file."""
        wait_for(lambda: self.ready_file.exists() or self.process.poll() is not None, "a broker")
        assert self.ready_file.exists(), f"broker {self.node} ended:\n{self.log()}"
        return dict(part.split("=", 1) for part in self.ready_file.read_text().split())

    def start(self):
        self.launch()
        return self.await_ready()

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def log(self):
        return self.log_file.read_text(errors="replace") if self.log_file.exists() else ""


class Cluster:
    """`with Cluster(3) as cluster:` runs brokers 1 to 3. Clients connect to `cluster.bootstrap`."""

    def __init__(self, size=1, settings=None, start=True):
        self._temporary = tempfile.TemporaryDirectory(prefix="varve-kafka-")
        self._start = start
        self.directory = pathlib.Path(self._temporary.name)
        self.brokers = {node: Broker(self.directory, node) for node in range(1, size + 1)}
        self.bootstrap = ",".join(broker.kafka for broker in self.brokers.values())
        self.servers = ",".join(broker.grpc for broker in self.brokers.values())
        seeds = ",".join(f"{node}@{broker.peer}" for node, broker in self.brokers.items())
        for broker in self.brokers.values():
            if size > 1:
                broker.settings.update({"peer.address": broker.peer, "bootstrap.nodes": seeds})
            broker.settings.update(settings or {})

    def __enter__(self):
        try:
            if self._start:
                self.start()
        except BaseException as error:
            self.__exit__(type(error), error, None)
            raise
        return self

    def __exit__(self, kind, error, trace):
        for broker in self.brokers.values():
            broker.kill()
            if kind and kind is not Skip and not (kind is SystemExit and not error.code):
                print(f"--- log of broker {broker.node}\n{broker.log()[-3000:]}", file=sys.stderr)
        self._temporary.cleanup()

    def start(self):
        for broker in self.brokers.values():
            broker.launch()
        for broker in self.brokers.values():
            broker.await_ready()

    def varve(self, *arguments, stdin=None, code=0):
        """Runs the command line, which uses gRPC, and returns its output."""
        return run([sys.argv[2], *arguments, "--server", self.servers], stdin, code)

    def kcat(self, *arguments, stdin=None, code=0):
        return run(["kcat", "-b", self.bootstrap, *arguments], stdin, code)


def run(command, stdin=None, code=0):
    done = subprocess.run(command, input=stdin or "", text=True, capture_output=True, timeout=120,
                          check=False)
    assert done.returncode == code, (command, done.returncode, done.stdout[-2000:], done.stderr[-2000:])
    return done.stdout


def main(names):
    """Runs the test_* functions among `names` and prints the summary that scripts/test reads."""
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    wanted = sys.argv[4] if len(sys.argv) > 4 else ""
    passed = failed = skipped = 0
    for name, test in list(names.items()):
        if not name.startswith("test_") or wanted not in name:
            continue
        began = time.monotonic()
        try:
            test()
            passed += 1
            print(f"ok: {name} ({time.monotonic() - began:.1f} s)", flush=True)
        except Skip as reason:
            skipped += 1
            print(f"SKIP: {name}: {reason}", flush=True)
        except Exception as error:
            failed += 1
            traceback.print_exc()
            print(f"FAIL: {name}: {repr(error)[:200]}", flush=True)
    print(f"{passed} passed, {failed} failed, {skipped} skipped")
    sys.exit(1 if failed or not passed + skipped else 0)
