"""A confirmed message leaves a queue only for a reason that its owner chose, and every drop is counted and logged."""
import contextlib

import pika
import pytest
from pika.exceptions import ChannelClosedByBroker, NackError, UnroutableError
from varve_harness import wait_for
from wire_client import WireClient

AT_LEAST_ONCE = {"x-dead-letter-strategy": "at-least-once"}


def limited_to(length):
    return {"x-max-length": length, "x-overflow": "reject-publish"}


def letters_to(key, exchange=""):
    return {"x-dead-letter-exchange": exchange, "x-dead-letter-routing-key": key}


def depth(channel, queue):
    return channel.queue_declare(queue, passive=True).method.message_count


def take(channel, queue, auto_ack=True):
    def attempt():
        got = channel.basic_get(queue, auto_ack)
        return got if got[0] else None

    return wait_for(attempt, f"a message in {queue}")


@pytest.fixture
def channel(shared_cluster):
    with shared_cluster.amqp() as connection:
        opened = connection.channel()
        opened.confirm_delivery()
        yield opened


@pytest.fixture
def drops(shared_cluster):
    """Checks that its block drops one message, and that the metric and the log say so."""
    broker = shared_cluster[1]

    @contextlib.contextmanager
    def expect(reason, place):
        def count():
            return broker.metric("varve_queue_discarded_messages_total", reason=reason)

        before = count()
        assert before is not None
        yield
        broker.await_log(f"reason={reason} {place} messages=1")
        assert count() == before + 1

    return expect


@pytest.mark.parametrize("target", ["same queue", "other partition", "topic"])
def test_a_failed_commit_acknowledges_nothing(shared_cluster, channel, name, target):
    source = "jobs" if target == "other partition" else name
    exchange, key = "", "next" if target == "other partition" else name
    for queue in (source, key):
        channel.queue_declare(queue, arguments=limited_to(1))
    if target == "topic":  # A compacted topic refuses a record without a key.
        shared_cluster.create_topic(name, settings={"cleanup.policy": "compact"})
        exchange, key = f"varve.topic.{name}", ""
    channel.basic_publish("", source, b"job")
    worker = channel.connection.channel()
    worker.tx_select()
    worker.basic_ack(take(worker, source, auto_ack=False)[0].delivery_tag)
    for body in (b"first", b"second"):
        worker.basic_publish(exchange, key, body)
    with pytest.raises(ChannelClosedByBroker, match="406"):
        worker.tx_commit()
    method, _, body = take(channel, source)
    assert (body, method.redelivered) == (b"job", True)
    assert depth(channel, key or source) == 0


@pytest.mark.parametrize("kind", ["exclusive", "auto_delete", "durable"])
def test_dead_letters_outlive_their_queue(shared_cluster, channel, name, kind):
    count = 300  # The broker forwards fewer at a time.
    channel.queue_declare(f"{name}.dead")
    with shared_cluster.amqp() as connection:
        worker = connection.channel()
        worker.queue_declare(name, arguments=letters_to(f"{name}.dead"), **{kind: True})
        for number in range(count):
            worker.basic_publish("", name, str(number))
        deliveries = worker.consume(name, inactivity_timeout=60)
        tags = [next(deliveries)[0].delivery_tag for _ in range(count)]
        worker.basic_nack(tags[-1], multiple=True, requeue=False)
        if kind == "durable":
            worker.queue_delete(name)
    wait_for(lambda: depth(channel, f"{name}.dead") == count, "all dead letters")


@pytest.mark.parametrize("missing", ["queue", "exchange", "binding"])
def test_an_at_least_once_letter_waits_for_its_target(shared_cluster, channel, name, missing):
    dead = f"{name}.dead"
    if missing == "binding":
        channel.exchange_declare(name)
    exchange = "" if missing == "queue" else name
    channel.queue_declare(name, arguments=letters_to(dead, exchange) | AT_LEAST_ONCE | {"x-message-ttl": 0})
    channel.basic_publish("", name, b"letter")
    wait_for(lambda: shared_cluster[1].metric("varve_queue_refused_dead_letters", queue=name), "a failed attempt")
    channel.queue_declare(dead)
    channel.exchange_declare(name)
    channel.queue_bind(dead, name)
    assert take(channel, dead)[2] == b"letter"


def test_the_letters_of_a_deleted_queue_survive_a_crash_and_a_new_queue_of_its_name(cluster):
    with cluster.amqp() as connection:
        channel = connection.channel()
        channel.queue_declare("jobs", arguments=letters_to("dead") | AT_LEAST_ONCE | {"x-max-length": 1})
        for body in (b"letter", b"deleted"):
            channel.basic_publish("", "jobs", body)
        channel.queue_delete("jobs")
        channel.queue_declare("jobs")
        channel.basic_publish("", "jobs", b"new")
    cluster[1].restart()
    with cluster.amqp() as connection:
        channel = connection.channel()
        channel.queue_declare("dead")
        assert [take(channel, queue)[2] for queue in ("dead", "jobs")] == [b"letter", b"new"]
        assert depth(channel, "dead") == depth(channel, "jobs") == 0


def test_a_retry_with_its_old_headers_is_no_cycle(channel, name):
    channel.queue_declare(name)
    for queue, then in ((f"{name}.long", f"{name}.short"), (f"{name}.short", name)):
        channel.queue_declare(queue, arguments=letters_to(then) | {"x-message-ttl": 1})
    headers = {}
    for retry in (1, 2, 3):
        channel.basic_publish("", f"{name}.long", b"job", pika.BasicProperties(headers=headers))
        headers = take(channel, name)[1].headers
        assert [death["count"] for death in headers["x-death"]] == [retry, retry]


def test_a_cycle_without_a_client_ends(channel, name, drops):
    for queue, then in ((name, f"{name}.back"), (f"{name}.back", name)):
        channel.queue_declare(queue, arguments=letters_to(then) | {"x-message-ttl": 1})
    with drops("dead_letter_cycle", f"queue={name}.back"):
        channel.basic_publish("", name, b"job")


def hand_back(requeue):
    return lambda channel, queue: channel.basic_reject(take(channel, queue, False)[0].delivery_tag, requeue)


def send(channel, queue):
    channel.basic_publish("", queue, b"job", pika.BasicProperties(message_id="one"))


def send_one_too_many(channel, queue):
    with pytest.raises(NackError):
        send(channel, queue)


@pytest.mark.parametrize(("reason", "arguments", "action"), [
    ("rejected", {}, hand_back(requeue=False)),
    ("expired", {"x-message-ttl": 1}, depth),
    ("maxlen", {"x-max-length": 1}, send),
    ("delivery_limit", {"x-delivery-limit": 0}, hand_back(requeue=True)),
    ("duplicate", {"x-varve-dedup-ms": 600_000}, send),
    ("purged", {}, lambda channel, queue: channel.queue_purge(queue)),
    ("queue_deleted", {}, lambda channel, queue: channel.queue_delete(queue)),
    ("dead_letter_unroutable", letters_to("missing"), hand_back(requeue=False)),
    ("dead_letter_unroutable", letters_to("key", "missing"), hand_back(requeue=False)),
    ("publish_refused", limited_to(1), send_one_too_many),
])
def test_each_drop_is_counted_and_logged(channel, name, drops, reason, arguments, action):
    channel.queue_declare(name, arguments=arguments, exclusive=True)
    with drops(reason, f"queue={name}"):
        send(channel, name)
        action(channel, name)


def test_an_unroutable_message_is_a_drop_unless_it_is_returned(channel, drops):
    with drops("publish_unroutable", "exchange=amq.direct"):
        with pytest.raises(UnroutableError):
            channel.basic_publish("amq.direct", "nowhere", b"", mandatory=True)
        channel.basic_publish("amq.direct", "nowhere", b"")


def test_a_name_cannot_forge_a_log_line(shared_cluster, channel):
    channel.basic_publish("", "forged\n\x1b[2J\u202e", b"")
    shared_cluster[1].await_log("forged")
    assert not any(text in shared_cluster[1].log() for text in ("forged\n", "\x1b", "\u202e"))


def test_failed_publishes_are_logged_despite_many_other_channel_errors(shared_cluster, channel, drops):
    def fail(exchange, body):
        publisher = channel.connection.channel()
        publisher.confirm_delivery()
        with pytest.raises(ChannelClosedByBroker):
            publisher.basic_publish(exchange, "key", body)

    for _ in range(40):
        with pytest.raises(ChannelClosedByBroker):
            depth(channel.connection.channel(), "missing")
    with drops("publish_refused", "exchange=misspelt"):
        fail("misspelt", b"")
    fail("", bytes(17 << 20))
    for text in ("NOT_FOUND - no queue 'missing'", "NOT_FOUND - no exchange 'misspelt'",
                 f"PRECONDITION_FAILED - message size {17 << 20}"):
        shared_cluster[1].await_log(f"closed a channel: {text}")


def test_a_topic_that_has_forgotten_its_producers_takes_the_next_publish(make_cluster):
    cluster = make_cluster(1, {"producers.id_expiration": "1s"})
    cluster.create_topic("orders")

    def producers():
        with WireClient(cluster.bootstrap) as client:
            reply = client.ask("DescribeProducers", 0, topics=[{"name": "orders", "partition_indexes": [0]}])
        return reply["topics"][0]["partitions"][0]["active_producers"]

    with cluster.amqp() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_publish("varve.topic.orders", "", "first")
        wait_for(lambda: cluster.api.produce("orders", ["other"]) and not producers(), "the expiry", 30, pause=0.3)
        channel.basic_publish("varve.topic.orders", "", "second")
    assert [value for _, value in cluster.api.read("orders") if value != "other"] == ["first", "second"]
