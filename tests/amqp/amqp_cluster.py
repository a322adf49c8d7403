"""A shared cluster, and short forms of what tests do with pika.

To check what a case expects against RabbitMQ, set RABBITMQ_ADDRESS to the HOST:PORT of a scratch
server. It then takes the place of the shared cluster, and cases marked `varve_only` are skipped.
"""
import contextlib
import os
import time
import types
import uuid

import pika
import pytest
from varve_harness import Cluster, once_per_file, until_file_ends, wait_for

RABBITMQ = os.environ.get("RABBITMQ_ADDRESS")
varve_only = pytest.mark.skipif(bool(RABBITMQ), reason="RabbitMQ differs here")


@once_per_file
def shared():
    """Three brokers that all cases of a file share. Cases keep apart by using `unique` names."""
    if RABBITMQ:
        cluster = Cluster(0)
        cluster.brokers = dict.fromkeys((1, 2, 3), types.SimpleNamespace(amqp=RABBITMQ))
        return cluster
    return until_file_ends(Cluster(3))


def url(broker):
    return f"amqp://guest:guest@{broker.amqp}/"


def unique(prefix="q"):
    return f"{prefix}-{uuid.uuid4().hex[:12]}"


@contextlib.contextmanager
def open_channel(node=1, confirm=True, cluster=None, **parameters):
    """A channel on a new connection. With `confirm`, basic_publish waits for the broker's answer."""
    connection = (cluster or shared()).amqp(node, **parameters)
    try:
        channel = connection.channel()
        if confirm:
            channel.confirm_delivery()
        yield channel
    finally:
        if connection.is_open:
            connection.close()


def declare(channel, arguments=None, **flags):
    """Declares a new queue and returns its name."""
    return channel.queue_declare(unique(), arguments=arguments, **flags).method.queue


def declare_exchange(channel, kind, **options):
    name = unique("x")
    channel.exchange_declare(name, kind, **options)
    return name


def publish(channel, queue, *bodies, **properties):
    """Publishes to the default exchange."""
    for body in bodies:
        channel.basic_publish("", queue, body, pika.BasicProperties(**properties))


def depth(channel, queue):
    """The number of ready messages."""
    return channel.queue_declare(queue, passive=True).method.message_count


def get(channel, queue, auto_ack=True):
    """Waits for a message and returns (method, properties, body)."""
    def once():
        message = channel.basic_get(queue, auto_ack)
        return message if message[0] else None
    return wait_for(once, f"a message in {queue}", seconds=20)


def drain(channel, queue):
    """Removes the ready messages and returns their bodies."""
    bodies = []
    while (message := channel.basic_get(queue, auto_ack=True))[0]:
        bodies.append(message[2])
    return bodies


def pump(connection, condition, what, seconds=20):
    """Runs the connection's callbacks until `condition` holds."""
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        connection.process_data_events(0.02)


class Inbox:
    """A consumer that collects its deliveries."""

    def __init__(self, channel, queue, **options):
        self.channel = channel
        self.methods, self.properties, self.bodies = [], [], []
        self.tag = channel.basic_consume(queue, self._take, **options)

    def _take(self, _, method, properties, body):
        self.methods.append(method)
        self.properties.append(properties)
        self.bodies.append(body)

    def wait(self, count):
        """Returns all bodies once there are at least `count`."""
        pump(self.channel.connection, lambda: len(self.bodies) >= count, f"{count} deliveries")
        return self.bodies


@contextlib.contextmanager
def refused(code, text=""):
    """The block must end with the broker closing the channel or, for a hard error, the connection."""
    hard = code == 320 or code > 500
    try:
        yield
    except (pika.exceptions.ChannelClosedByBroker, pika.exceptions.ConnectionClosedByBroker) as error:
        assert error.reply_code == code and text in error.reply_text, error
        assert isinstance(error, pika.exceptions.ConnectionClosedByBroker) == hard, error
    else:
        raise AssertionError(f"the broker did not answer {code}")
