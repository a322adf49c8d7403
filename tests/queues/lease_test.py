"""A real broker is frozen or cut off for so long that the messages of its consumers go to others."""
import contextlib
import os
import select
import signal
import socket
import threading

import pika
import raw_amqp
from amqp_cluster import open_channel
from queue_cluster import await_counts, describe
from varve_harness import Cluster, wait_for

LARGER_THAN_SOCKET_BUFFERS = 7 << 20


class Relay:
    """Forwards connections to `target`. After `cut` it forwards nothing, and closes nothing."""

    def __init__(self, target):
        self.target, self.cut = target, False
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        while True:
            threading.Thread(target=self._forward, args=(self.listener.accept()[0],), daemon=True).start()

    def _forward(self, near):
        with contextlib.suppress(OSError), near, socket.create_connection(self.target.rsplit(":", 1)) as far:
            while data := (source := select.select([near, far], [], [])[0][0]).recv(65536):
                if not self.cut:
                    (far if source is near else near).sendall(data)


def freeze(broker):
    broker.process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, broker.process.pid, os.WSTOPPED)


def one_task(cluster, body="in hand"):
    """Creates the queue `jobs` with one message, and returns its leader and another node."""
    with open_channel(cluster=cluster) as channel:
        channel.queue_declare("jobs")
        channel.basic_publish("", "jobs", body)
    leader = describe(cluster, "jobs")["leader_node"]
    return leader, leader % 3 + 1


def is_readable(client):
    return bool(select.select([client.socket], [], [], 0)[0])


def test_consumer_of_a_frozen_broker_achieves_nothing_once_its_message_has_moved_on():
    with Cluster(3) as cluster:
        survivor, victim = one_task(cluster)
        with open_channel(victim, confirm=False, cluster=cluster) as stale, \
                open_channel(survivor, cluster=cluster) as fresh:
            task, _, _ = stale.basic_get("jobs")
            freeze(cluster.brokers[victim])
            stale.basic_ack(task.delivery_tag)
            stale.basic_publish("", "jobs", "result of the stale consumer")
            again = wait_for(lambda: fresh.basic_get("jobs")[0], "the redelivery")
            assert again.redelivered
            cluster.brokers[victim].process.send_signal(signal.SIGCONT)
            try:
                stale.connection.sleep(30)
            except pika.exceptions.ConnectionClosedByBroker as close:
                assert close.reply_code == 320, close
            assert stale.connection.is_closed
            await_counts(cluster, "jobs", published=1, unacknowledged=1, acknowledged=0)


def test_thawed_broker_does_not_finish_the_delivery_that_it_had_begun():
    with Cluster(3) as cluster:
        survivor, victim = one_task(cluster, bytes(LARGER_THAN_SOCKET_BUFFERS))
        with raw_amqp.Raw(cluster.brokers[victim].amqp).open() as slow, \
                open_channel(survivor, cluster=cluster) as fresh:
            slow.send(raw_amqp.method(1, pika.spec.Basic.Get(queue="jobs")))
            wait_for(lambda: is_readable(slow), "the start of the delivery")
            freeze(cluster.brokers[victim])

            def moved_on():
                while is_readable(slow):  # The kernel passes on what it has taken before the freeze.
                    assert slow.socket.recv(1 << 20)
                return fresh.basic_get("jobs")[0]

            wait_for(moved_on, "the redelivery")
            cluster.brokers[victim].process.send_signal(signal.SIGCONT)
            with contextlib.suppress(ConnectionResetError):
                assert not slow.socket.recv(1), "the broker went on with a message that had moved on"


def test_cut_off_broker_closes_its_consumers_before_their_messages_move_on():
    """The broker still reaches the leader and only gets no answer, so it could make the leader release them early."""
    cluster = Cluster(3)
    relays = {node: Relay(broker.peer) for node, broker in cluster.brokers.items()}
    seeds = ",".join(f"{node}@{relay.address}" for node, relay in relays.items())
    for node, broker in cluster.brokers.items():
        broker.settings.update({"peer.advertise": relays[node].address, "bootstrap.nodes": seeds})
    with cluster:
        survivor, victim = one_task(cluster)
        with raw_amqp.Raw(cluster.brokers[victim].amqp).open() as working, \
                raw_amqp.Raw(cluster.brokers[victim].amqp).open() as slow, \
                open_channel(survivor, cluster=cluster) as fresh:
            assert isinstance(working.call(1, pika.spec.Basic.Get(queue="jobs")), pika.spec.Basic.GetOk)
            assert [working.frame()[0], working.frame()[0]] == [raw_amqp.HEADER, raw_amqp.BODY]
            fresh.basic_publish("", "jobs", bytes(LARGER_THAN_SOCKET_BUFFERS))
            slow.send(raw_amqp.method(1, pika.spec.Basic.Get(queue="jobs")))
            wait_for(lambda: is_readable(slow), "the start of the delivery")
            relays[victim].cut = True
            wait_for(lambda: fresh.basic_get("jobs")[0], "the redelivery")
            assert is_readable(working) and working.expect(pika.spec.Connection.Close).reply_code == 320
            assert slow.socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR), "the slow client was not reset"
