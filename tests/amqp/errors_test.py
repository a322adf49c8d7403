"""The reply codes of requests that the broker refuses. They are those of RabbitMQ."""
import pika
from amqp_cluster import (Inbox, declare, declare_exchange, depth, get, open_channel, publish, refused, shared, unique,
                          varve_only)


def check(cases):
    """Each case is (code, part of the reply text, action). The connection must survive them all."""
    with open_channel() as survivor:
        for code, text, action in cases:
            channel = survivor.connection.channel()
            with refused(code, text):
                action(channel)
                channel.basic_qos()  # Waits for the answer to a method that has no reply.
                channel.queue_declare("", exclusive=True)
        declare(survivor)


def confirmed(channel):
    channel.confirm_delivery()
    return channel


def test_not_found():
    with open_channel() as channel:
        queue = declare(channel)
    no_queue, no_exchange = "NOT_FOUND - no queue 'missing'", "NOT_FOUND - no exchange 'missing'"
    check([(404, no_queue, lambda channel: depth(channel, "missing")),
           (404, no_queue, lambda channel: channel.basic_get("missing")),
           (404, no_queue, lambda channel: Inbox(channel, "missing")),
           (404, no_queue, lambda channel: channel.queue_purge("missing")),
           (404, no_queue, lambda channel: channel.queue_bind("missing", "amq.direct")),
           (404, no_exchange, lambda channel: channel.queue_bind(queue, "missing")),
           (404, no_exchange, lambda channel: channel.exchange_bind("missing", "amq.direct")),
           (404, no_exchange, lambda channel: channel.exchange_declare("missing", passive=True)),
           (404, no_exchange, lambda channel: channel.basic_publish("missing", "", "x")),
           (404, "no previously declared queue", lambda channel: channel.basic_get(""))])


def test_access_refused():
    with open_channel() as owner:
        internal = declare_exchange(owner, "fanout", internal=True)
        Inbox(owner, taken := declare(owner), exclusive=True)
        check([(403, "ACCESS_REFUSED", action) for action in [
            lambda channel: channel.queue_declare("amq.mine"),
            lambda channel: channel.exchange_declare("amq.mine"),
            lambda channel: channel.exchange_declare(""),
            lambda channel: channel.exchange_delete("amq.direct"),
            lambda channel: channel.queue_bind(taken, ""),
            lambda channel: channel.basic_publish(internal, "", "x"),
            lambda channel: Inbox(channel, taken)]])


def test_resource_locked():
    with open_channel(2) as owner:
        queue = declare(owner, exclusive=True)
        check([(405, "RESOURCE_LOCKED", action) for action in [
            lambda channel: channel.queue_declare(queue, exclusive=True),
            lambda channel: depth(channel, queue),
            lambda channel: Inbox(channel, queue),
            lambda channel: channel.basic_get(queue),
            lambda channel: channel.queue_purge(queue),
            lambda channel: channel.queue_bind(queue, "amq.direct"),
            lambda channel: channel.queue_delete(queue)]])


def acknowledge_twice(channel):
    publish(channel, queue := declare(channel), "x")
    get(channel, queue, auto_ack=False)
    channel.basic_ack(1)
    channel.basic_ack(1)


def test_precondition_failed():
    with open_channel() as owner:
        full, used = declare(owner, {"x-max-length": 5}), declare(owner)
        exchange = declare_exchange(owner, "direct")
        owner.queue_bind(full, exchange)
        publish(owner, full, "x")
        Inbox(owner, used)
        check([(406, "PRECONDITION_FAILED - " + text, action) for text, action in [
            ("inequivalent arg 'durable'", lambda channel: channel.queue_declare(used, durable=True)),
            ("inequivalent arg 'x-max-length'", lambda channel: channel.queue_declare(full)),
            ("inequivalent arg 'type'", lambda channel: channel.exchange_declare(exchange, "topic")),
            ("", lambda channel: channel.exchange_declare(unique(), "x-unknown")),
            ("invalid arg 'x-message-ttl'", lambda channel: declare(channel, {"x-message-ttl": -1})),
            ("", lambda channel: channel.queue_delete(full, if_empty=True)),
            ("", lambda channel: channel.queue_delete(used, if_unused=True)),
            ("", lambda channel: channel.exchange_delete(exchange, if_unused=True)),
            ("unknown delivery tag 7", lambda channel: channel.basic_ack(7)),
            ("unknown delivery tag 1", acknowledge_twice),
            ("channel is not transactional", lambda channel: channel.tx_commit()),
            ("channel is not transactional", lambda channel: channel.tx_rollback()),
            ("cannot switch from confirm to tx mode", lambda channel: confirmed(channel).tx_select()),
            ("cannot switch from tx to confirm mode", lambda channel: channel.tx_select() and confirmed(channel)),
            ("invalid expiration", lambda channel: publish(channel, full, "x", expiration="soon")),
            ("user_id property set to 'mallory'", lambda channel: publish(channel, full, "x", user_id="mallory"))]])


def test_hard_errors_close_the_connection():
    for code, action in [(540, lambda channel: channel.basic_qos(prefetch_size=1)),
                         (540, lambda channel: channel.basic_recover(requeue=False)),
                         (540, lambda channel: channel.flow(False))]:
        with open_channel() as channel, refused(code):
            action(channel)


def test_a_channel_error_returns_its_deliveries():
    with open_channel() as channel:
        publish(channel, queue := declare(channel), "held")
        get(channel, queue, auto_ack=False)
        with refused(404):
            depth(channel, "missing")
        method, _, body = get(channel.connection.channel(), queue)
        assert (body, method.redelivered) == (b"held", True)


def test_wrong_logins_and_virtual_hosts():
    login, errors = pika.PlainCredentials, pika.exceptions
    for parameters, kind, code in [
            ({"credentials": login("guest", "wrong")}, errors.ProbableAuthenticationError, "403"),
            ({"credentials": login("admin", "guest")}, errors.ProbableAuthenticationError, "403"),
            ({"virtual_host": "other"}, errors.ProbableAccessDeniedError, "530")]:
        try:
            shared().amqp(**parameters)
            raise AssertionError(f"the broker accepted {parameters}")
        except kind as error:
            assert code in str(error), error


@varve_only
def test_a_reply_text_escapes_and_shortens_the_name():
    check([(404, "no queue 'a\\x1b[2Jb", lambda channel: depth(channel, "a\x1b[2Jb" + "é" * 120))])
