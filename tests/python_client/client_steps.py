"""Steps that the tests of the Python package share."""
import contextlib
import itertools
import shutil
import threading
import uuid
from unittest import mock

import pytest
import varve
from varve._connection import Connection
from varve_harness import SOURCE, clean_environment, wait_for

COMPACTED = {"cleanup.policy": "compact"}


def numbers(*bounds):
    return [b"%d" % number for number in range(*bounds)]


def fill(client, topic, values, **options):
    with client.producer() as producer:
        for value in values:
            producer.send(topic, value, **options)


def take(consumer, count):
    records = []
    while len(records) < count:
        more = consumer.poll(60, max_records=count - len(records))
        assert more, f"only {len(records)} of {count} records have come"
        records += more
    return records


def values(records):
    return [record.value for record in records]


def read_error(future):
    """Reads the result of a record that must have failed, so that no flush or commit raises for it."""
    with pytest.raises(varve.DeliveryError) as raised:
        future.result()
    return raised.value


def stored(client, topic):
    """The committed values of a topic with one partition."""
    fill(client, topic, [None])
    with client.consumer(topic, group=f"check-{topic}") as consumer:
        return list(iter(lambda: take(consumer, 1)[0].value, None))


def committed(client, group):
    return [each.committed for each in client.lag(group) if each.committed is not None]


@contextlib.contextmanager
def intercepted(method, before=lambda: None, after=lambda: None):
    """Runs functions around each attempt of a unary method."""
    original = Connection.call_once

    async def call_once(connection, broker, called, *arguments):
        if called == method:
            before()
        reply = await original(connection, broker, called, *arguments)
        if called == method:
            after()
        return reply

    with mock.patch.object(Connection, "call_once", call_once):
        yield


def mock_of(kind):
    """What a program's own test puts in the place of an object."""
    return mock.create_autospec(kind, instance=True)


def before_attempt(method, number, action):
    """Runs a function before one attempt of a unary method. They count from 0."""
    attempts = itertools.count()
    return intercepted(method, before=lambda: next(attempts) == number and action())


def open_transaction(cluster, topic, value, key=b"k"):
    """Writes one record, and returns a function that takes whether to commit it."""
    name = uuid.uuid4().hex
    producer = cluster.api.init_producer(name, transaction_timeout_ms=900_000)
    cluster.api.produce(topic, [value], key=key, producer=producer, transactional_id=name)
    return lambda commit: cluster.api.end_transaction(name, producer, commit)


def compact_to(cluster, topic, remaining):
    def compacted():
        cluster.varve("topic", "compact", topic)
        return [value for _, value in cluster.api.read(topic)] == remaining

    wait_for(compacted, "compaction", pause=0.2)


def lost_replies(method, count=1, retryable=True):
    """The broker handles the next calls, but the client does not learn of it."""
    errors = [varve.UnavailableError("UNAVAILABLE", "lost", outcome="UNKNOWN", retryable=retryable)] * count

    def lose():
        if errors:
            raise errors.pop()

    return intercepted(method, after=lose)


@contextlib.contextmanager
def held_back(method):
    released = threading.Event()
    with intercepted(method, before=released.wait):
        try:
            yield
        finally:
            released.set()


def copy_of_package(directory):
    """A build leaves files in its source folder."""
    shutil.copytree(SOURCE / "client/python", directory / "client/python", symlinks=True,
                    ignore=shutil.ignore_patterns("build", "*.egg-info", "__pycache__"))
    shutil.copy(SOURCE / "LICENSE", directory)
    return directory / "client/python"


def recipe(heading):
    """The code below a heading of the guide."""
    section = (SOURCE / "docs/guides/python.md").read_text().split(f"\n## {heading}\n")[1]
    return section.split("```python\n")[1].split("```")[0]


def package_environment(**variables):
    """The environment of a user's program, which finds the package in the checkout."""
    environment = clean_environment() | {"PYTHONPATH": str(SOURCE / "client/python/src"), **variables}
    del environment["GRPC_ENABLE_FORK_SUPPORT"]
    return environment
