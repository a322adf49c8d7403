"""Acknowledgements, prefetch, confirms, transactions and the arguments of queues, with pika."""
import time

import pika
from amqp_cluster import (Inbox, declare, declare_exchange, depth, drain, get, open_channel, publish, pump, refused,
                          varve_only)
from varve_harness import wait_for


def dead_lettering(channel, arguments=None, **flags):
    """Returns a new queue and the queue that takes its dead letters."""
    dead = declare(channel)
    routing = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead}
    return declare(channel, {**routing, **(arguments or {})}, **flags), dead


def test_ack_nack_and_reject():
    with open_channel() as channel:
        queue = declare(channel)
        publish(channel, queue, *"abcdef")
        gets = [get(channel, queue, auto_ack=False)[0] for _ in range(6)]
        assert [(got.delivery_tag, got.message_count) for got in gets] == [(n, 6 - n) for n in range(1, 7)]
        channel.basic_reject(2, requeue=False)
        channel.basic_ack(3, multiple=True)
        channel.basic_nack(5, multiple=True, requeue=True)
        channel.close()
        channel = channel.connection.channel()
        assert drain(channel, queue) == [b"d", b"e", b"f"]


def test_tag_zero_with_multiple_settles_everything():
    with open_channel() as channel:
        queue = declare(channel)
        publish(channel, queue, *"abc")
        Inbox(channel, queue).wait(3)
        channel.basic_ack(0, multiple=True)
        channel.close()
        assert drain(channel.connection.channel(), queue) == []


def test_recover_redelivers_under_new_tags():
    with open_channel() as channel:
        queue = declare(channel)
        publish(channel, queue, *"ab")
        inbox = Inbox(channel, queue)
        inbox.wait(2)
        channel.basic_recover(requeue=True)
        assert inbox.wait(4) == [b"a", b"b", b"a", b"b"]
        assert [(method.delivery_tag, method.redelivered) for method in inbox.methods[2:]] == [(3, True), (4, True)]


def test_cancel_keeps_deliveries_unacknowledged():
    with open_channel() as channel:
        queue = declare(channel)
        publish(channel, queue, "held")
        inbox = Inbox(channel, queue)
        inbox.wait(1)
        channel.basic_cancel(inbox.tag)
        publish(channel, queue, "ready")
        assert drain(channel, queue) == [b"ready"]
        channel.basic_nack(1)
        assert get(channel, queue)[2] == b"held"


def consume_two_queues(channel, before):
    """Starts a consumer on each of two queues of five messages. Returns a function that waits for
    exactly so many deliveries."""
    queues = [declare(channel), declare(channel)]
    for queue in queues:
        publish(channel, queue, *"12345")
    before()
    inboxes = [Inbox(channel, queue) for queue in queues]

    def expect(count):
        pump(channel.connection, lambda: sum(len(inbox.bodies) for inbox in inboxes) >= count, f"{count} deliveries")
        assert sum(depth(channel, queue) for queue in queues) == 10 - count
    return expect


def test_prefetch_is_per_consumer():
    with open_channel() as channel:
        expect = consume_two_queues(channel, lambda: channel.basic_qos(prefetch_count=2))
        expect(4)
        channel.basic_qos(prefetch_count=5)  # It applies to later consumers only.
        channel.basic_ack(1)
        expect(5)


def test_global_prefetch_is_shared_and_can_be_raised():
    with open_channel() as channel:
        expect = consume_two_queues(channel, lambda: channel.basic_qos(prefetch_count=3, global_qos=True))
        expect(3)
        channel.basic_qos(prefetch_count=5, global_qos=True)
        expect(5)
        channel.basic_ack(2, multiple=True)
        expect(7)


@varve_only
def test_prefetch_of_py_amqp_is_per_consumer_until_it_is_set_for_running_consumers():
    with open_channel(client_properties={"product": "py-amqp"}) as channel:
        expect = consume_two_queues(channel, lambda: channel.basic_qos(prefetch_count=1))
        expect(2)
        channel.basic_qos(prefetch_count=5)
        expect(5)


@varve_only
def test_a_consumer_timeout_closes_the_channel_and_frees_its_messages():
    timeout = {"x-consumer-timeout": 300}
    for of_queue, of_consumer in ((timeout, None), ({"x-consumer-timeout": 3_600_000}, timeout)):
        with open_channel(1) as stuck, open_channel(2) as other:
            queue = declare(other, of_queue)
            publish(other, queue, "task")
            stuck.basic_consume(queue, lambda *_: None, arguments=of_consumer)
            with refused(406, "x-consumer-timeout of 300 ms"):
                stuck.start_consuming()
            method, _, body = get(other, queue)
            assert (body, method.redelivered) == (b"task", True)


@varve_only
def test_a_consumer_timeout_that_is_no_duration_is_refused():
    with open_channel() as channel, refused(406, "invalid arg 'x-consumer-timeout'"):
        Inbox(channel, declare(channel), arguments={"x-consumer-timeout": "soon"})


def test_an_unroutable_mandatory_message_is_returned_before_its_confirm():
    with open_channel() as channel:
        exchange = declare_exchange(channel, "direct")
        channel.basic_publish(exchange, "nowhere", "dropped")
        try:
            channel.basic_publish(exchange, "nowhere", "back", pika.BasicProperties(message_id="m1"), mandatory=True)
        except pika.exceptions.UnroutableError as error:
            (returned,) = error.messages
        method = returned.method
        assert (method.reply_code, method.reply_text, method.exchange, method.routing_key) == (
            312, "NO_ROUTE", exchange, "nowhere")
        assert (returned.body, returned.properties.message_id) == (b"back", "m1")


def test_transactions():
    with open_channel(1, confirm=False) as channel, open_channel(2) as observer:
        queue = declare(channel)
        channel.tx_select()
        publish(channel, queue, "rolled back")
        channel.tx_rollback()
        publish(channel, queue, "a", "b")
        assert depth(channel, queue) == 0
        channel.tx_commit()
        assert depth(observer, queue) == 2
        Inbox(channel, queue).wait(2)
        channel.basic_ack(2, multiple=True)
        channel.tx_rollback()
        channel.basic_ack(1)  # The rollback made the tag valid again.
        channel.tx_commit()
        channel.basic_ack(2)  # Never committed.
        channel.close()
        assert get(observer, queue)[2] == b"b" and drain(observer, queue) == []


def test_a_rejected_message_becomes_a_dead_letter_with_its_history():
    with open_channel() as channel:
        queue, dead = dead_lettering(channel)
        publish(channel, queue, "bad", headers={"mine": 1}, expiration="600000")
        channel.basic_reject(get(channel, queue, auto_ack=False)[0].delivery_tag, requeue=False)
        method, properties, body = get(channel, dead)
        (death,) = properties.headers["x-death"]
        assert death.pop("time")
        assert death == {"count": 1, "reason": "rejected", "queue": queue, "exchange": "", "routing-keys": [queue],
                         "original-expiration": "600000"}
        assert (properties.headers["mine"], properties.headers["x-first-death-queue"]) == (1, queue)
        assert (method.routing_key, properties.expiration, body) == (dead, None, b"bad")


def test_messages_expire():
    with open_channel() as channel:
        for arguments, properties in [({"x-message-ttl": 20}, {}), ({}, {"expiration": "20"})]:
            queue, dead = dead_lettering(channel, arguments)
            publish(channel, queue, "old", **properties)
            assert get(channel, dead)[1].headers["x-death"][0]["reason"] == "expired"
            assert depth(channel, queue) == 0


def test_ttl_zero_reaches_a_waiting_consumer():
    with open_channel() as channel:
        inbox = Inbox(channel, queue := declare(channel, {"x-message-ttl": 0}), auto_ack=True)
        publish(channel, queue, "now")
        assert inbox.wait(1) == [b"now"]


def test_length_limits_drop_the_head():
    with open_channel() as channel:
        for limit in ({"x-max-length": 2}, {"x-max-length-bytes": 5}):
            queue, dead = dead_lettering(channel, limit)
            publish(channel, queue, "aa", "bb", "cc")
            _, properties, body = get(channel, dead)
            assert (body, properties.headers["x-first-death-reason"]) == (b"aa", "maxlen")
            assert drain(channel, queue) == [b"bb", b"cc"]


def test_a_full_queue_can_refuse_publishes():
    with open_channel() as channel:
        queue = declare(channel, {"x-max-length": 1, "x-overflow": "reject-publish"})
        publish(channel, queue, "fits")
        try:
            publish(channel, queue, "refused")
            raise AssertionError("the broker confirmed the message")
        except pika.exceptions.NackError:
            assert drain(channel, queue) == [b"fits"]


def test_priorities():
    with open_channel() as channel:
        queue = declare(channel, {"x-max-priority": 5})
        for body, priority in [("none", None), ("two", 2), ("five", 5), ("nine", 9)]:
            publish(channel, queue, body, priority=priority)
        assert drain(channel, queue) == [b"five", b"nine", b"two", b"none"]


def test_delivery_limit():
    with open_channel() as channel:
        queue, dead = dead_lettering(channel, {"x-queue-type": "quorum", "x-delivery-limit": 2}, durable=True)
        publish(channel, queue, "poison")
        for attempt in range(3):
            method, properties, _ = get(channel, queue, auto_ack=False)
            assert (properties.headers or {}).get("x-delivery-count", 0) == attempt
            channel.basic_nack(method.delivery_tag)
        assert get(channel, dead)[1].headers["x-first-death-reason"] == "delivery_limit"


@varve_only
def test_a_delayed_message_is_overtaken():
    with open_channel() as channel:
        queue = declare(channel)
        began = time.monotonic()
        publish(channel, queue, "next hour", headers={"x-delay": 3_600_000})
        publish(channel, queue, "soon", headers={"x-delay": 300})
        assert get(channel, queue)[2] == b"soon" and time.monotonic() - began > 0.29
        assert drain(channel, queue) == []


@varve_only
def test_deduplication_confirms_and_drops_a_repeated_id():
    with open_channel(1) as first, open_channel(2) as second:
        queue = declare(first, {"x-varve-dedup-ms": 600_000})
        publish(first, queue, "original", message_id="order-1")
        publish(second, queue, "repeat", message_id="order-1")
        publish(second, queue, "no id", "no id")
        assert drain(first, queue) == [b"original", b"no id", b"no id"]


def test_purge_and_delete_count_the_messages():
    with open_channel() as channel:
        queue = declare(channel)
        publish(channel, queue, *"abc")
        get(channel, queue, auto_ack=False)
        assert channel.queue_purge(queue).method.message_count == 2
        channel.basic_nack(1)
        wait_for(lambda: depth(channel, queue) == 1, "the requeued message")
        assert channel.queue_delete(queue).method.message_count == 1
        assert channel.queue_delete(queue).method.message_count == 0
        with refused(404):
            depth(channel, queue)
