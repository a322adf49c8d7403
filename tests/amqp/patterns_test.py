"""The six patterns of RabbitMQ's tutorials, and the routing features around them, with pika.

Publishers and consumers connect to different brokers.
"""
import datetime
import decimal

import pika
from amqp_cluster import (Inbox, declare, declare_exchange, depth, drain, get, open_channel, publish, pump, refused,
                          unique)
from varve_harness import wait_for


def subscribe(channel, exchange, *keys, arguments=None):
    """Binds a new server-named queue and returns its name."""
    queue = channel.queue_declare("", exclusive=True).method.queue
    for key in keys or [""]:
        channel.queue_bind(queue, exchange, key, arguments)
    return queue


def test_hello_world():
    queue = unique()
    with open_channel(1, confirm=False) as sender:
        sender.queue_declare(queue)
        sender.basic_publish("", queue, "Hello World!")  # Closing at once must not lose it.
    with open_channel(2) as receiver:
        receiver.queue_declare(queue)
        inbox = Inbox(receiver, queue, auto_ack=True)
        assert inbox.wait(1) == [b"Hello World!"]
        method = inbox.methods[0]
        assert (method.exchange, method.routing_key, method.delivery_tag, method.redelivered) == ("", queue, 1, False)


def test_work_queue_dispatches_fairly_and_redelivers_the_task_of_a_dead_worker():
    with open_channel(1) as sender, open_channel(2) as busy, open_channel(3) as quick:
        queue = declare(sender, durable=True)
        busy.basic_qos(prefetch_count=1)
        quick.basic_qos(prefetch_count=1)
        held = Inbox(busy, queue)
        publish(sender, queue, "0", "1", "2", "3", delivery_mode=2)
        assert held.wait(1) == [b"0"]
        done = Inbox(quick, queue)
        for count in (1, 2, 3):
            assert len(done.wait(count)) == count
            quick.basic_ack(done.methods[-1].delivery_tag)
        busy.connection.close()
        assert done.wait(4) == [b"1", b"2", b"3", b"0"]
        assert [method.redelivered for method in done.methods] == [False, False, False, True]


def test_publish_subscribe():
    with open_channel(1) as sender, open_channel(2) as first, open_channel(3) as second:
        exchange = declare_exchange(sender, "fanout")
        queues = [subscribe(channel, exchange) for channel in (first, second)]
        assert all(queue.startswith("amq.gen-") for queue in queues) and queues[0] != queues[1]
        sender.basic_publish(exchange, "ignored", "news")
        for channel, queue in zip((first, second), queues, strict=True):
            assert Inbox(channel, queue, auto_ack=True).wait(1) == [b"news"]


def test_routing():
    with open_channel(1) as sender, open_channel(2) as receiver:
        exchange = declare_exchange(sender, "direct")
        errors = subscribe(receiver, exchange, "error")
        both = subscribe(receiver, exchange, "error", "info")
        for key in ("info", "debug", "error"):
            sender.basic_publish(exchange, key, key)
        receiver.queue_unbind(both, exchange, "error")
        sender.basic_publish(exchange, "error", "late")
        assert drain(receiver, errors) == [b"error", b"late"]
        assert drain(receiver, both) == [b"info", b"error"]


def test_topics():
    keys = ["kern.critical", "kern", "app.critical", "a.b.critical", ""]
    expected = {"#": keys, "kern.*": keys[:1], "kern.#": keys[:2], "*.critical": [keys[0], keys[2]],
                "#.b.#": [keys[3]], "*": ["kern"]}
    with open_channel(1) as sender, open_channel(3) as receiver:
        exchange = declare_exchange(sender, "topic")
        queues = {pattern: subscribe(receiver, exchange, pattern) for pattern in expected}
        for key in keys:
            sender.basic_publish(exchange, key, key)
        assert {pattern: [body.decode() for body in drain(receiver, queue)]
                for pattern, queue in queues.items()} == expected


def call_doubler(reply_queue):
    with open_channel(2) as server, open_channel(3, confirm=False) as client:
        requests = Inbox(server, queue := declare(server), auto_ack=True)
        reply_to = reply_queue(client)
        replies = Inbox(client, reply_to, auto_ack=True)
        publish(client, queue, "21", reply_to=reply_to, correlation_id="call-1")
        body, asked = requests.wait(1)[0], requests.properties[0]
        publish(server, asked.reply_to, str(2 * int(body)), correlation_id=asked.correlation_id)
        assert replies.wait(1) == [b"42"] and replies.properties[0].correlation_id == "call-1"
        return asked.reply_to


def test_rpc():
    call_doubler(lambda channel: channel.queue_declare("", exclusive=True).method.queue)


def test_rpc_with_direct_reply_to():
    assert call_doubler(lambda _: "amq.rabbitmq.reply-to").startswith("amq.rabbitmq.reply-to.")


def test_direct_reply_to_needs_one_consumer_without_acknowledgements():
    name = "amq.rabbitmq.reply-to"
    with open_channel() as channel, refused(406, "fast reply consumer does not exist"):
        publish(channel, "nowhere", "x", reply_to=name)
    with open_channel() as channel, refused(406, "reply consumer cannot acknowledge"):
        Inbox(channel, name)
    with open_channel() as channel:
        assert channel.queue_declare(name).method.queue == name
        Inbox(channel, name, auto_ack=True)
        with refused(406, "reply consumer already set"):
            Inbox(channel, name, auto_ack=True)


def test_headers_exchange():
    with open_channel() as channel:
        exchange = declare_exchange(channel, "headers")
        every = subscribe(channel, exchange, arguments={"x-match": "all", "format": "pdf", "pages": 3})
        some = subscribe(channel, exchange, arguments={"x-match": "any", "format": "pdf", "pages": 3})
        for body, headers in [("both", {"format": "pdf", "pages": 3}), ("one", {"pages": 3}), ("none", {"pages": 4})]:
            channel.basic_publish(exchange, "", body, pika.BasicProperties(headers=headers))
        assert (drain(channel, every), drain(channel, some)) == ([b"both"], [b"both", b"one"])


def test_exchanges_bound_in_a_cycle_deliver_one_copy():
    with open_channel() as channel:
        first, second = (declare_exchange(channel, "fanout") for _ in range(2))
        channel.exchange_bind(second, first)
        channel.exchange_bind(first, second)
        queue = subscribe(channel, second)
        channel.basic_publish(first, "", "once")
        channel.exchange_unbind(second, first)
        channel.basic_publish(first, "", "never")
        assert drain(channel, queue) == [b"once"]


def test_alternate_exchange_takes_what_is_unroutable():
    with open_channel() as channel:
        fallback = declare_exchange(channel, "fanout")
        queue = subscribe(channel, fallback)
        exchange = declare_exchange(channel, "direct", arguments={"alternate-exchange": fallback})
        channel.basic_publish(exchange, "unbound", "caught", mandatory=True)
        assert drain(channel, queue) == [b"caught"]


def test_cc_and_bcc_add_routing_keys():
    with open_channel() as channel:
        to, copy, blind = (declare(channel) for _ in range(3))
        publish(channel, to, "memo", headers={"CC": [copy], "BCC": [blind]})
        for queue in (to, copy, blind):
            assert get(channel, queue)[1].headers == {"CC": [copy]}


def test_an_empty_queue_name_means_the_queue_declared_last():
    with open_channel() as channel:
        queue = channel.queue_declare("", exclusive=True).method.queue
        channel.queue_bind("", "amq.direct", "")
        channel.basic_publish("amq.direct", queue, "found")
        assert drain(channel, "") == [b"found"]


def test_temporary_queues_and_exchanges_go_away():
    def exists(check):
        with open_channel(3) as channel:
            try:
                check(channel)
            except pika.exceptions.ChannelClosedByBroker as error:
                return error.reply_code != 404
            return True

    with open_channel(1) as owner:
        exchange = declare_exchange(owner, "fanout", auto_delete=True)
        exclusive = subscribe(owner, exchange)
        automatic = declare(owner, auto_delete=True)
        expiring = declare(owner, {"x-expires": 1})
        owner.basic_cancel(Inbox(owner, automatic).tag)
        wait_for(lambda: not exists(lambda channel: depth(channel, automatic)), "the auto-delete queue to go")
    wait_for(lambda: not exists(lambda channel: depth(channel, exclusive)), "the exclusive queue to go")
    wait_for(lambda: not exists(lambda channel: depth(channel, expiring)), "the expiring queue to go")
    wait_for(lambda: not exists(lambda channel: channel.exchange_declare(exchange, passive=True)), "the exchange to go")


def test_deleting_a_queue_cancels_its_consumers():
    with open_channel(1) as admin, open_channel(2) as consumer:
        queue = declare(admin)
        cancelled = []
        consumer.add_on_cancel_callback(lambda frame: cancelled.append(frame.method.consumer_tag))
        inbox = Inbox(consumer, queue)
        publish(admin, queue, "held")
        inbox.wait(1)
        admin.queue_delete(queue)
        pump(consumer.connection, lambda: cancelled, "basic.cancel")
        assert cancelled == [inbox.tag]
        consumer.basic_ack(1)  # The tag is still valid.
        declare(consumer)


def test_properties_and_bodies_arrive_unchanged():
    headers = {"text": "ünï", "bytes": b"\xff\0", "small": 1, "large": 2**40, "negative": -5, "flag": True,
               "none": None, "decimal": decimal.Decimal("1.25"), "list": [1, "a", [{"deep": False}]],
               "table": {"empty": ""}, "time": datetime.datetime(2020, 1, 2, 3, 4, 5, tzinfo=datetime.UTC)}
    full = pika.BasicProperties(
        content_type="text/plain", content_encoding="", headers=headers, delivery_mode=2, priority=0,
        correlation_id="c", reply_to="r", expiration="600000", message_id="m", timestamp=0, type="t",
        user_id="guest", app_id="a", cluster_id="k")
    cases = [(full, b""), (pika.BasicProperties(), b"\0"),
             (pika.BasicProperties(headers={}), bytes(range(256)) * 12000)]
    with open_channel(1) as sender, open_channel(2, frame_max=8192) as receiver:
        queue = declare(sender)
        for properties, body in cases:
            sender.basic_publish("", queue, body, properties)
            _, received, received_body = get(receiver, queue)
            assert received.encode() == properties.encode() and received_body == body
