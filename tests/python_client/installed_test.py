"""The installed package copies a topic over TLS, while brokers and workers are stopped, killed and frozen."""
import collections
import ctypes
import operator
import os
import random
import shutil
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import varve
from client_steps import committed, copy_of_package, fill, take
from varve_harness import SOURCE, run, wait_for

KEYS = 20


@pytest.fixture(scope="module")
def installed(work):
    """The interpreter of a new environment with the wheel, which pip has built from a git URL and with git alone."""
    run([sys.executable, "-m", "venv", work / "venv"])
    pip = [work / "venv/bin/pip", "--retries=1", "--disable-pip-version-check"]
    if subprocess.run([*pip, "install", "-c", SOURCE / "tests/python_client/requirements.txt", "grpcio"]).returncode:
        pytest.skip("needs a registry (PyPI)")
    copy_of_package(work / "repository")
    for command in ["init"], ["add", "."], ["-c", "user.name=test", "-c", "user.email=test@invalid", "commit", "-mall"]:
        run(["git", "-C", work / "repository", *command])
    (work / "venv/bin/git").symlink_to(shutil.which("git"))
    run([*pip, "wheel", "--no-deps", "--wheel-dir", work, f"git+file://{work}/repository#subdirectory=client/python"],
        environment=os.environ | {"PATH": str(work / "venv/bin")})
    run([*pip, "install", *work.glob("varve-*.whl")])
    return work / "venv/bin/python"


class Copy:
    """A steady stream into the topic "in", and two workers that copy it to "out". Each has one broker's address."""

    def __init__(self, cluster, client, python, example):
        self.cluster, self.client, self.python = cluster, client, python
        self.program = shutil.copy(SOURCE / "client/python/examples" / example, cluster.directory)
        self.sent, self.enough = 0, threading.Event()
        self.workers = [self.start_worker(number) for number in range(2)]

    def start_worker(self, number):
        return self.cluster.spawn([self.python, "-I", self.program, self.cluster[number + 1].grpc, "in", "out", "copy",
                                   f"worker-{number}", self.cluster.authority.cert], cwd=self.cluster.directory)

    def produce(self, pause):
        with self.client.producer(delivery_timeout=600) as producer:
            while not self.enough.wait(pause):
                for key in range(KEYS):
                    producer.send("in", b"%d" % self.sent, key=b"%d" % key)
                    self.sent += 1

    def await_copied(self, more=200):
        """Waits for all records so far and some more. No partition can stand still meanwhile."""
        before, goal = committed(self.client, "copy"), self.sent + more

        def copied():
            assert [worker.poll() for worker in self.workers] == [None, None]
            now = committed(self.client, "copy")
            return sum(now) >= goal and (not more or all(old < new for old, new in zip(before, now, strict=False)))

        wait_for(copied, f"{goal} records to be copied", seconds=240, pause=0.5)

    def await_both_workers(self):
        wait_for(lambda: len({each.member for each in self.client.lag("copy")} - {None}) == 2, "two members", pause=0.5)
        self.await_copied()

    def disturb_worker(self, how, number):
        worker = self.workers[number]
        worker.send_signal(how)
        if how == signal.SIGSTOP:
            self.await_copied(1000)
            worker.send_signal(signal.SIGCONT)
        else:
            worker.wait(60)
            self.workers[number] = self.start_worker(number)

    def disturb_broker(self, how, node):
        broker = self.cluster[node]
        getattr(broker, how)()
        self.await_copied()
        (broker.thaw if how == "freeze" else broker.start)()
        self.cluster.await_healthy(180)

    def check(self, exactly_once):
        """Without transactions, the first copy of each record must follow that of its key's previous record."""
        ends = self.client.offsets("out", read_uncommitted=True)
        wait_for(lambda: all(map(operator.ge, self.client.offsets("out"), ends)), "the last transactions", 120)
        found = collections.defaultdict(list)
        for record in self.client.reader("out", stop_at_end=True):
            found[record.key].append(record.value)
        print(sum(map(len, found.values())) - self.sent, "duplicates")
        if not exactly_once:
            found = {key: list(dict.fromkeys(values)) for key, values in found.items()}
        assert found == {b"%d" % key: [b"%d" % each for each in range(key, self.sent, KEYS)] for key in range(KEYS)}


@pytest.mark.parametrize("example", ["copy_topic.py", "run_handler.py"])
def test_the_copy_is_complete_and_in_order(make_cluster, installed, cleanup, example):
    cleanup.callback(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))
    cluster, seed = make_cluster(3, tls=True), int(os.environ.get("VARVE_SEED", "1"))
    cluster.create_topic("in", partitions=4, replicas=3)
    cluster.create_topic("out", partitions=2, replicas=3)
    faults = [(Copy.disturb_broker, how, node) for how in ("stop", "kill", "freeze") for node in (1, 2, 3)]
    faults += [(Copy.disturb_worker, how, number) for how in (signal.SIGINT, signal.SIGKILL, signal.SIGSTOP)
               for number in (0, 1)]
    faults.append((Copy.disturb_worker, signal.SIGTERM, 0))
    random.Random(seed).shuffle(faults)
    with varve.Client(cluster[3].grpc, tls=varve.Tls(cluster.authority.cert)) as client, ThreadPoolExecutor() as pool:
        copy = Copy(cluster, client, installed, example)
        cluster.cli.await_success("group", "describe", "copy")
        # A handler waits for each record's copy, so on a loaded machine it would fall behind the faster stream.
        producing = pool.submit(copy.produce, 0.1 if example == "copy_topic.py" else 1)
        try:
            for disturb, how, target in faults:
                copy.await_both_workers()
                print(f"seed {seed}: {disturb.__name__} {target}, {how!r}, after {copy.sent} records", flush=True)
                disturb(copy, how, target)
            copy.await_both_workers()
        finally:
            copy.enough.set()
        producing.result()
        copy.await_copied(0)
        copy.check(exactly_once=example == "copy_topic.py")
        print(copy.sent, "records were copied through", len(faults), "faults")


def test_heartbeats_keep_the_partitions_during_slow_work(client, topic):
    """A broker ends a call after 35 s without a heartbeat."""
    fill(client, topic, [b"slow"])
    slow = client.consumer(topic, group=topic)
    records = take(slow, 1)
    assert client.consumer(topic, group=topic).poll(40) == []
    assert slow.commit(records)


def test_a_job_that_holds_the_gil_has_the_time_of_its_lease(client, name):
    """The job outlasts both the broker's wait for a heartbeat and that for the answer to a ping."""
    client.create_queue(name)
    client.enqueue(name, b"solve")
    message = client.worker(name, lease=600).receive(60)
    ctypes.PyDLL(None).sleep(70)
    assert message.ack()


def test_strict_mypy_accepts_the_classes_without_type_parameters(installed, tmp_path):
    run([installed, "-m", "pip", "install", "mypy==2.5.0"])
    names = "Record", "Format", "Producer", "Consumer", "Worker", "Message", "aio.Consumer", "aio.Message"
    (tmp_path / "bare.py").write_text("import varve\nvalue: " + " | ".join(f"varve.{name}" for name in names))
    assert "Success" in run([installed, "-m", "mypy", "--strict", "--python-version=3.11", f"--cache-dir={tmp_path}",
                             tmp_path / "bare.py", *SOURCE.glob("tests/python_client/typed_program*.py")])
