"""The data directory of feature level 7 stays readable.

The sample is what one broker left when it was killed after `write_sample`.
The broker was of commit 202c88a2. Never write it again with a newer broker.
"""
import pathlib
import tarfile

import pika
import pytest
from varve_harness import Cluster, wait_for

SAMPLE = pathlib.Path(__file__).resolve().parent / "golden/feature_level_7.tar.xz"
SETTINGS = {"journal.file_bytes": "4MiB", "security.authentication": "optional"}
ANN = pika.PlainCredentials("ann", "secret")
# There are more queues than partitions, so some of them share a stored message.
COPIES = [f"copy{number}" for number in range(20)]
SHARED_BODY = bytes(range(256)) * 8


def drain(channel, queue):
    return list(iter(lambda: channel.basic_get(queue, auto_ack=True)[2], None))


def bound_queue(channel, queue, exchange, key=""):
    channel.queue_declare(queue, durable=True)
    channel.queue_bind(queue, exchange, key)


def write_virtual_hosts(cluster):
    cluster.varve("user", "create", "ann", "--password-stdin", stdin="secret\n")
    for name in ("deleted", "shop"):
        cluster.varve("vhost", "create", name)
        cluster.varve("acl", "allow", "ann", "--vhost", name, "--queue", "*", "--exchange", "*", "--all")
        with cluster.amqp(virtual_host=name, credentials=ANN) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            bound_queue(channel, "orders", "amq.direct", "new")
            channel.basic_publish("amq.direct", "new", f"in {name}")
    cluster.varve("vhost", "delete", "deleted", "--yes")
    cluster.varve("policy", "set", "short", "^limited$", '{"max-length": 2}', "--vhost", "shop")


def write_shared_messages(channel):
    channel.exchange_declare("all", "fanout", durable=True)
    for queue in COPIES:
        bound_queue(channel, queue, "all")
    channel.basic_publish("all", "", SHARED_BODY)
    assert drain(channel, COPIES[0]) == [SHARED_BODY]


def write_exchange_types(channel):
    channel.exchange_declare("hashed", "x-consistent-hash", durable=True)
    channel.exchange_declare("later", "x-delayed-message", durable=True, arguments={"x-delayed-type": "fanout"})
    bound_queue(channel, "bucket", "hashed", "1")
    bound_queue(channel, "delayed", "later")


def write_quorum_priorities(channel):
    channel.queue_declare("ranked", durable=True, arguments={"x-queue-type": "quorum"})
    for body, priority in (("normal", 0), ("high", 9)):
        channel.basic_publish("", "ranked", body, pika.BasicProperties(priority=priority))


def write_sample():
    with Cluster(1, SETTINGS) as cluster:
        assert cluster.cli.json("cluster", "describe")["feature_level"] == 7
        write_virtual_hosts(cluster)
        with cluster.amqp() as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            write_shared_messages(channel)
            write_exchange_types(channel)
            write_quorum_priorities(channel)
        cluster[1].kill()
        with tarfile.open(SAMPLE, "x:xz") as archive:
            archive.add(cluster[1].data_dir, "data1")


@pytest.fixture(scope="module")
def sample(make_shared_cluster):
    cluster = make_shared_cluster(1, SETTINGS, start=False)
    with tarfile.open(SAMPLE) as archive:
        archive.extractall(cluster.directory)
    cluster.start()
    return cluster


@pytest.fixture
def channel(sample):
    with sample.amqp() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        yield channel


def test_a_virtual_host_keeps_its_messages_bindings_and_rights(sample):
    with sample.amqp(virtual_host="shop", credentials=ANN) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_publish("amq.direct", "new", "again")
        assert drain(channel, "orders") == [b"in shop", b"again"]


def test_a_deleted_virtual_host_stays_empty(sample):
    sample.varve("vhost", "create", "deleted")
    with sample.amqp(virtual_host="deleted") as connection, pytest.raises(pika.exceptions.ChannelClosed, match="404"):
        connection.channel().queue_declare("orders", passive=True)


def test_a_policy_applies_to_a_new_queue(sample):
    with sample.amqp(virtual_host="shop") as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("limited", durable=True)
        for body in "abc":
            channel.basic_publish("", "limited", body)
        assert drain(channel, "limited") == [b"b", b"c"]


def test_each_queue_that_had_not_taken_a_shared_message_has_it(channel):
    assert [drain(channel, queue) for queue in COPIES] == [[]] + [[SHARED_BODY]] * (len(COPIES) - 1)


def test_the_exchanges_keep_their_types(sample, channel):
    # Delays pause for an hour after a downtime of over three days, unless it counts as age.
    sample.varve("broker", "confirm-clock", "--count-as-age")
    channel.basic_publish("hashed", "any key", "hashed")
    assert drain(channel, "bucket") == [b"hashed"]
    channel.basic_publish("later", "any key", "delayed", pika.BasicProperties(headers={"x-delay": 1}))
    assert wait_for(lambda: drain(channel, "delayed"), "the delayed message") == [b"delayed"]


def test_a_quorum_queue_keeps_its_priorities(channel):
    assert drain(channel, "ranked") == [b"high", b"normal"]
