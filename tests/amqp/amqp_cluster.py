"""Real brokers for tests with AMQP clients.

A test script defines functions named test_* and ends with `main(globals())`. Run it with Debian's
Python, which has the clients:

    /usr/bin/python3 tests/amqp/NAME_test.py VARVED VARVE HISTORY_CHECK [PART_OF_A_TEST_NAME]

To check what a case expects against RabbitMQ, set RABBITMQ_ADDRESS to the HOST:PORT of a scratch
server. It then takes the place of the shared cluster, and cases marked `varve_only` are skipped.
"""
import atexit
import contextlib
import functools
import os
import pathlib
import sys
import time
import types
import urllib.request
import uuid

import pika

SOURCE = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(SOURCE / "tests/kafka"))
import kafka_cluster  # noqa: E402
from kafka_cluster import Skip, reserved_ports, run, wait_for  # noqa: E402, F401

RABBITMQ = os.environ.get("RABBITMQ_ADDRESS")


class Cluster(kafka_cluster.Cluster):
    """`with Cluster(3) as cluster:` runs brokers 1 to 3. Each broker's `amqp` is its HOST:PORT."""

    def __init__(self, size=1, settings=None, start=True):
        super().__init__(size, settings, start)
        for broker, port in zip(self.brokers.values(), reserved_ports(size), strict=True):
            broker.amqp = f"127.0.0.1:{port}"
            broker.settings["amqp.address"] = (settings or {}).get("amqp.address", broker.amqp)

    def url(self, node=1, user="guest", password="guest"):
        return f"amqp://{user}:{password}@{self.brokers[node].amqp}/"

    def connect(self, node=1, **parameters):
        return connect(self.brokers[node].amqp, **parameters)

    def metrics(self, node=1):
        """The lines of the metrics page."""
        with urllib.request.urlopen(f"http://{self.brokers[node].http}/metrics", timeout=30) as page:
            return page.read().decode().splitlines()

    def metric(self, series, node=1):
        """The value of a series, named with its labels as on the page."""
        return next(float(line.split()[-1]) for line in self.metrics(node) if line.startswith(series + " "))


def connect(address, user="guest", password="guest", **parameters):
    host, port = address.rsplit(":", 1)
    parameters.setdefault("credentials", pika.PlainCredentials(user, password))
    return pika.BlockingConnection(
        pika.ConnectionParameters(host, int(port), socket_timeout=30, stack_timeout=60, **parameters))


@functools.cache
def shared():
    """Three brokers that all cases of a script share. Cases keep apart by using `unique` names."""
    if RABBITMQ:
        cluster = Cluster(0)
        cluster.brokers = dict.fromkeys((1, 2, 3), types.SimpleNamespace(amqp=RABBITMQ))
        return cluster
    cluster = Cluster(3).__enter__()
    atexit.register(cluster.__exit__, None, None, None)
    return cluster


def varve_only(test):
    @functools.wraps(test)
    def checked():
        if RABBITMQ:
            raise Skip("RabbitMQ differs here")
        test()
    return checked


def unique(prefix="q"):
    return f"{prefix}-{uuid.uuid4().hex[:12]}"


@contextlib.contextmanager
def open_channel(node=1, confirm=True, cluster=None, **parameters):
    """A channel on a new connection. With `confirm`, basic_publish waits for the broker's answer."""
    connection = (cluster or shared()).connect(node, **parameters)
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


def main(names):
    """Runs the test_* functions among `names`, and shows the shared brokers' logs after a failure."""
    try:
        kafka_cluster.main(names)
    except SystemExit as end:
        if end.code and shared.cache_info().currsize and not RABBITMQ:
            for broker in shared().brokers.values():
                print(f"--- log of broker {broker.node}\n{broker.log()[-3000:]}", file=sys.stderr)
        raise
