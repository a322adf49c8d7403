"""Three real brokers are killed and frozen while queues are in use."""
import collections
import contextlib
import itertools
import signal
import subprocess
import threading
import time
from dataclasses import dataclass, field

import pika
from amqp_cluster import open_channel
from queue_cluster import await_counts, describe, running
from varve_harness import Cluster, program, wait_for

BROKEN = (pika.exceptions.AMQPConnectionError, pika.exceptions.ChannelWrongStateError, OSError)


@dataclass
class Session:
    """One connection of a consumer."""
    node: int
    began: float
    deliveries: list = field(default_factory=list)  # (message id, time)
    broke: float | None = None


class Load:
    """A confirming publisher and an acknowledging consumer at each broker. The queue deduplicates, so a message that
    is sent again after a failure is still one message."""

    def __init__(self, cluster, queue):
        self.cluster, self.queue = cluster, queue
        self.confirmed = {node: [] for node in cluster.brokers}
        self.sessions, self.errors = [], []
        self.strikes = []  # (node, time)
        self.publishing = self.consuming = True
        self.publishers, self.consumers = (
            [threading.Thread(target=self._guard, args=(work, node), daemon=True) for node in cluster.brokers]
            for work in (self._publish, self._consume))
        for thread in self.publishers + self.consumers:
            thread.start()

    def _guard(self, work, node):
        try:
            work(node)
        except Exception as error:
            self.errors.append(repr(error))

    def _publish(self, node):
        confirmed = self.confirmed[node]
        while self.publishing:
            with contextlib.suppress(*BROKEN), open_channel(node, cluster=self.cluster) as channel:
                while self.publishing:
                    message = f"{node}-{len(confirmed)}"
                    channel.basic_publish("", self.queue, message, pika.BasicProperties(message_id=message))
                    confirmed.append(message)
            time.sleep(0.1)  # between attempts to connect

    def _consume(self, node):
        while self.consuming:
            session = Session(node, time.monotonic())
            self.sessions.append(session)
            try:
                with open_channel(node, confirm=False, cluster=self.cluster) as channel:
                    self._work(channel, session)
            except BROKEN:
                session.broke = time.monotonic()
                time.sleep(0.1)  # between attempts to connect

    def _work(self, channel, session):
        """Always has a few messages in hand, so that each failure meets some."""
        channel.basic_qos(prefetch_count=20)
        in_hand = collections.deque()
        for method, _, body in channel.consume(self.queue, inactivity_timeout=0.1):
            if method:
                session.deliveries.append((body.decode(), time.monotonic()))
                in_hand.append(method.delivery_tag)
            while len(in_hand) > (5 if self.publishing else 0):
                channel.basic_ack(in_hand.popleft())
            if not self.consuming:
                return

    def await_progress(self, nodes):
        """Waits until each of these brokers has confirmed and delivered more messages."""
        def counts():
            return [count for node in nodes for count in (
                len(self.confirmed[node]), sum(len(s.deliveries) for s in list(self.sessions) if s.node == node))]

        before = counts()
        wait_for(lambda: self.errors or all(now >= then + 20 for now, then in zip(counts(), before, strict=True)),
                 f"progress at brokers {nodes}")
        assert not self.errors, self.errors

    @contextlib.contextmanager
    def strike(self, node, how):
        broker = self.cluster.brokers[node]
        self.strikes.append((node, time.monotonic()))
        if how == "kill":
            broker.kill()
        else:
            broker.process.send_signal(signal.SIGSTOP)
        self.await_progress([other for other in self.cluster.brokers if other != node])
        yield
        if how == "kill":
            broker.start()
        else:
            broker.process.send_signal(signal.SIGCONT)
        self.await_progress(list(self.cluster.brokers))

    def finish_and_check(self):
        self.publishing = False
        for thread in self.publishers:
            thread.join(60)
        await_counts(self.cluster, self.queue, ready=0, unacknowledged=0, delayed=0)  # None is stuck.
        self.consuming = False
        for thread in self.consumers:
            thread.join(60)
        assert not self.errors, self.errors
        holders = collections.defaultdict(list)
        for session in self.sessions:
            for message, at in session.deliveries:
                holders[message].append((at, session))
        confirmed = set(itertools.chain(*self.confirmed.values()))
        assert not confirmed - holders.keys(), f"lost: {sorted(confirmed - holders.keys())[:10]}"
        for message, held in holders.items():
            held.sort(key=lambda pair: pair[0])
            for (_, first), (again, _) in itertools.pairwise(held):
                failed = [at for node, at in self.strikes if node == first.node and first.began < at < again]
                assert failed and first.broke, f"{message} was delivered again while broker {first.node} held it"
        assert describe(self.cluster, self.queue)["published"] == len(holders)
        print(f"{len(confirmed)} confirmed, {sum(len(held) > 1 for held in holders.values())} redelivered")


@contextlib.contextmanager
def loaded_cluster():
    with Cluster(3) as cluster:
        cluster.varve("queue", "create", "load", "--dedup-window", "1h")
        load = Load(cluster, "load")
        load.await_progress([1, 2, 3])
        yield cluster, load
        load.finish_and_check()


def leader(cluster, queue):
    return describe(cluster, queue)["leader_node"]


def test_quick_leader_is_killed_and_frozen_under_load():
    with loaded_cluster() as (cluster, load):
        for how in ("kill", "freeze"):
            with load.strike(leader(cluster, "load"), how):
                pass


def test_quick_failover_reruns_no_task_and_forgets_no_message_id():
    with Cluster(3) as cluster:
        cluster.varve("queue", "create", "jobs", "--dedup-window", "1h")
        cluster.varve("queue", "send", "jobs", "in hand", "--id", "1")
        victim = leader(cluster, "jobs")
        with open_channel(victim % 3 + 1, cluster=cluster) as channel:
            task, _, _ = channel.basic_get("jobs")
            cluster.brokers[victim].kill()
            cluster.varve("queue", "send", "jobs", "repeated after the failover", "--id", "1")
            await_counts(cluster, "jobs", ready=0, unacknowledged=1, duplicates=1)
            channel.basic_ack(task.delivery_tag)
            await_counts(cluster, "jobs", unacknowledged=0, acknowledged=1, redelivered=0)
        cluster.varve("queue", "send", "jobs", "survives", "--id", "2")
        for broker in cluster.brokers.values():
            broker.kill()
        cluster.start()
        for message_id in ("1", "2"):
            cluster.varve("queue", "send", "jobs", "repeated after the restart", "--id", message_id)
        assert cluster.varve("queue", "receive", "jobs", "--all") == "survives\n"


def check_native_consumer_moves(strike):
    """The consumer is told only of broker 1."""
    with Cluster(3) as cluster:
        cluster.varve("queue", "create", "jobs")
        command = [program("VARVE"), "queue", "receive", "jobs", "--follow", "--server", cluster.brokers[1].grpc]
        output = cluster.directory / "received"
        with output.open("w") as file, running(command, stdout=file, stderr=subprocess.DEVNULL):
            cluster.varve("queue", "send", "jobs", "before")
            await_counts(cluster, "jobs", acknowledged=1)
            cluster.brokers[1].process.send_signal(strike)
            cluster.varve("queue", "send", "jobs", "after", "--timeout", "30s")
            wait_for(lambda: output.read_text() == "before\nafter\n", "the consumer at another broker")


def test_quick_native_consumer_leaves_a_broker_that_stops():
    check_native_consumer_moves(signal.SIGTERM)


def test_long_native_consumer_leaves_a_broker_that_is_killed_or_frozen():
    check_native_consumer_moves(signal.SIGKILL)
    check_native_consumer_moves(signal.SIGSTOP)


def test_long_brokers_stay_away_until_their_deliveries_are_released():
    with loaded_cluster() as (cluster, load):
        for how, offset in itertools.product(("freeze", "kill"), (0, 1)):
            victim = (leader(cluster, "load") + offset - 1) % 3 + 1
            with load.strike(victim, how):
                await_counts(cluster, "load", consumers=2)
