"""Share consumers account for every record while workers, partition leaders and coordinators are killed and frozen.

A worker takes `BOOTSTRAP` and reads the topic "jobs" in the group "workers". It releases the offsets that end in 3
once, rejects those that end in 7, and accepts the rest. Each rejected record must get a dead letter.
All workers append to one file, so its lines are in order. A record is PARTITION:OFFSET:VALUE.

    got RECORD...        a poll returned them
    processed RECORD...  the worker is about to accept or reject them
    confirmed RECORD...  the broker has confirmed that

A fault can leave a worker with a response that was sent before another worker finished the same records. The test
therefore adds the line `checkpoint` where no such response exists: just after each fault, before a lock can expire or
a leader be elected. A record that was confirmed before a checkpoint must not be delivered after it.
"""
import contextlib
import itertools
import os
import signal
import subprocess
import threading
import time

import confluent_kafka
import pytest

from java_programs import JAVA
from operator_calls import alter, ask
from registry_clients import HERE, go_program, java_classpath, need, python
from varve_harness import run, wait_for

PARTITIONS = range(2)
GROUP = 32  # The resource type.
SETTINGS = {"share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": 2000,
            "share.delivery.count.limit": 10, "share.heartbeat.interval.ms": 500, "share.session.timeout.ms": 4000,
            "errors.deadletterqueue.topic.name": "dlq.jobs", "errors.deadletterqueue.copy.record.enable": "true"}


def command_of(client, directory):
    if client == "java":
        need("javac")
        run(["javac", "-proc:none", "-cp", java_classpath(), "-d", directory, HERE / "java/ShareWorker.java"])
        return [*JAVA, "-cp", f"{directory}{os.pathsep}{java_classpath()}", "ShareWorker"]
    if client == "franz":
        return [go_program("shareworker", directory)]
    return [python(), HERE / "python/share_worker.py"]


class Ledger:
    """Reads the workers' file, and fails at the first record that returns."""

    def __init__(self, path):
        self.path, self._position = path, 0
        self.processed, self.confirmed, self._finished = set(), set(), set()
        self.deliveries = 0
        path.touch()

    def checkpoint(self):
        with self.path.open("a") as file:
            file.write("checkpoint\n")

    def read(self):
        text = self.path.read_text()
        lines, self._position = text[self._position:text.rfind("\n") + 1].splitlines(), text.rfind("\n") + 1
        for event, *records in map(str.split, lines):
            if event == "checkpoint":
                self._finished = set(self.confirmed)
            elif event == "got":
                self.deliveries += len(records)
                assert not self._finished.intersection(records), "these were delivered after their confirmation"
            else:
                {"processed": self.processed, "confirmed": self.confirmed}[event].update(records)
        return self


@contextlib.contextmanager
def feeding(bootstrap, written):
    """Writes up to 200 records a second, and appends each acknowledged one to `written`.

    Each partition has one batch at a time. When a request to a frozen leader times out, librdkafka can send the next
    batch to the new leader before the retry. Before version 2.3, the sequence error that follows is fatal.
    """
    producer = confluent_kafka.Producer({
        "bootstrap.servers": bootstrap, "enable.idempotence": True, "linger.ms": 20, "log_level": 0,
        "socket.timeout.ms": 2000, "request.timeout.ms": 2000, "topic.metadata.refresh.interval.ms": 500,
        "metadata.max.age.ms": 60_000})
    stop = threading.Event()
    in_flight = dict.fromkeys(PARTITIONS, 0)
    numbers = itertools.count()

    def note(error, record):
        in_flight[record.partition()] -= 1
        written.append(error or f"{record.partition()}:{record.offset()}:{record.value().decode()}")

    def feed():
        while not stop.wait(0.03):
            producer.poll(0)
            for partition in [each for each in PARTITIONS if not in_flight[each]]:
                for number in itertools.islice(numbers, 3):
                    in_flight[partition] += 1
                    producer.produce("jobs", str(number), partition=partition, on_delivery=note)

    thread = threading.Thread(target=feed)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
    assert producer.flush(60) == 0


class Workforce:
    """Three workers on a cluster."""

    def __init__(self, cluster, command):
        self.cluster, self.command = cluster, command
        self.ledger, self.written = Ledger(cluster.directory / "ledger"), []
        self.log = cluster.directory / "workers.log"
        self.workers = [self.start_worker() for _ in range(3)]

    def start_worker(self):
        with self.ledger.path.open("a") as ledger, self.log.open("a") as log:
            return self.cluster.spawn([*self.command, self.cluster.bootstrap], stdout=ledger, stderr=log)

    def until(self, condition, what):
        def check():
            assert all(each.poll() is None for each in self.workers), "a worker ended"
            return condition(self.ledger.read())

        try:
            wait_for(check, what, seconds=180, pause=0.1)
        except AssertionError as error:
            error.add_note(self.log.read_text()[-3000:])
            raise

    def await_work(self, what):
        """Waits until all earlier records are processed, and later ones of every partition are confirmed."""
        count, began = len(self.written), time.monotonic()
        self.until(lambda ledger: ledger.processed.issuperset(self.written[:count]) and all(
            sum(each.startswith(f"{partition}:") for each in ledger.confirmed.intersection(self.written[count:])) >= 30
            for partition in PARTITIONS), f"progress {what}")
        print(f"progress {what} took {time.monotonic() - began:.1f} s")

    def coordinator(self):
        return wait_for(lambda: max(ask(self.cluster.running()[0], "FindCoordinator", 1, key="workers")["node_id"], 0),
                        "a coordinator")

    def separate_roles(self):
        """Gives the partitions to the two brokers that are not the coordinator. Returns a leader and that one."""
        coordinator = self.coordinator()
        leaders = [broker for broker in self.cluster if broker.node != coordinator]
        for partition, leader in zip(PARTITIONS, leaders, strict=True):
            self.cluster.api.move_leader("jobs", leader.node, partition)
            self.cluster.api.move_leader("dlq.jobs", leader.node, 1 - partition)  # The letters cross the network.
        self.await_work("after the leaders moved")
        return {"leader": leaders[0], "coordinator": self.cluster[coordinator]}

    def endure(self, what):
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.workers[0].wait(0.1)  # The last confirmations are still on their way to the file.
        self.ledger.checkpoint()
        self.await_work(f"with a {what}")

    def lag(self):
        group = ask(self.cluster[self.coordinator()], "DescribeShareGroupOffsets", 1,
                    groups=[{"group_id": "workers"}])["groups"][0]
        return [each["lag"] for topic in group["topics"] for each in topic["partitions"]]

    def await_end(self):
        self.until(lambda _: self.lag() == [0, 0], "the lag to end")
        assert self.ledger.read().processed == set(self.written)
        assert self.dead_letters() == {each for each in self.written if int(each.split(":")[1]) % 10 == 7}

    def dead_letters(self):
        """The lag ends only when they are stored. A fault can repeat one."""
        found = set()
        for partition in PARTITIONS:
            offset, end = 0, self.cluster.api.offset("dlq.jobs", "end", partition)
            while offset < end:
                result = self.cluster.api.fetch("dlq.jobs", offset, partition)
                offset = result.next_offset
                for letter in result.records:
                    headers = {each.key: each.value for each in letter.headers}
                    parts = headers["__dlq.errors.partition"], headers["__dlq.errors.offset"], letter.value
                    found.add(b":".join(parts).decode())
        return found


def harm_workers(force):
    force.workers.pop().kill()
    force.workers.append(force.start_worker())
    force.endure("killed worker")
    force.workers[0].send_signal(signal.SIGSTOP)
    force.endure("frozen worker")
    force.workers[0].send_signal(signal.SIGCONT)


def harm_brokers(force):
    for role in ("leader", "coordinator"):
        (victim := force.separate_roles()[role]).kill()
        force.endure(f"killed {role}")
        victim.start()
        force.cluster.await_healthy()
        (victim := force.separate_roles()[role]).freeze()
        force.endure(f"frozen {role}")
        victim.thaw()
        force.cluster.await_healthy()


@pytest.mark.parametrize("client", ["java", "librdkafka", "franz"])
def test_every_record_is_processed_and_no_confirmed_one_returns(client, make_cluster, tmp_path):
    command = command_of(client, tmp_path)
    cluster = make_cluster(3, {"rebalance.auto": False}, racks=True)
    cluster.create_topic("jobs", len(PARTITIONS))
    cluster.create_topic("dlq.jobs", len(PARTITIONS), settings={"errors.deadletterqueue.group.enable": "true"})
    wait_for(lambda: not alter(cluster[1], GROUP, "workers", SETTINGS), "the group's settings")
    force = Workforce(cluster, command)
    with feeding(cluster.bootstrap, force.written):
        force.await_work("at the start")
        harm_workers(force)
        harm_brokers(force)
    force.await_end()

    # A new worker on restarted brokers sees only what was stored.
    while force.workers:
        (worker := force.workers.pop()).kill()
        worker.wait()
    force.ledger.checkpoint()
    for broker in cluster:
        broker.kill()
    cluster.start()
    force.workers.append(force.start_worker())
    with feeding(cluster.bootstrap, force.written):
        force.await_work("after a restart of all brokers")
    force.await_end()
    ledger = force.ledger
    print(f"{len(force.written)} records, {ledger.deliveries} deliveries, {len(ledger.confirmed)} confirmed")
