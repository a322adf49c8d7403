"""Scenarios that must pass against varve and against RabbitMQ 4.2 with its delayed-message plugin."""
import time
from collections.abc import Callable
from typing import Any

import pika

from . import wait_for
from .queue_scenarios import VirtualHost

HOUR = 3_600_000
SOON = 200
AFTER_REBINDING = 4000  # leaves the time for a few changes of routes


def declare_delayed(channel: Any, name: str = "later", kind: str = "direct", alternate: str = "") -> None:
    arguments = {"x-delayed-type": kind} | ({"alternate-exchange": alternate} if alternate else {})
    channel.exchange_declare(name, "x-delayed-message", durable=True, arguments=arguments)


def bind_queue(channel: Any, queue: str = "jobs", exchange: str = "later", key: str = "key",
               arguments: dict[str, object] | None = None) -> None:
    channel.queue_declare(queue, durable=True, arguments=arguments)
    channel.queue_bind(queue, exchange, key)


def send(channel: Any, body: str, delay: object, exchange: str = "later", key: str = "key", **properties: Any) -> None:
    headers = {"x-delay": delay, **properties.pop("headers", {})}
    channel.basic_publish(exchange, key, body, pika.BasicProperties(headers=headers, **properties))


def receive(channel: Any, queue: str = "jobs", auto_ack: bool = True) -> Any:
    """The method, the properties and the body of the next message."""
    return wait_for(lambda: (got := channel.basic_get(queue, auto_ack))[0] and got, f"a message in {queue}")


def waiting(host: VirtualHost, exchange: str = "later") -> int:
    return int(host.api.get(f"exchanges/{host.name}/{exchange}")["messages_delayed"])


def prepare(channel: Any) -> Any:
    """Turns confirms on, and declares the exchange `later`."""
    channel.confirm_delivery()
    declare_delayed(channel)
    return channel


def the_bindings_at_the_due_time_count(host: VirtualHost) -> None:
    channel = prepare(host.channel())
    for queue in ("unbound", "purged", "deleted"):
        bind_queue(channel, queue)
    began = time.monotonic()
    send(channel, "reminder", AFTER_REBINDING)
    channel.queue_unbind("unbound", "later", "key")
    assert channel.queue_purge("purged").method.message_count == 0
    channel.queue_delete("deleted", if_empty=True)
    bind_queue(channel, "deleted")
    assert [receive(channel, queue)[2] for queue in ("purged", "deleted")] == [b"reminder"] * 2
    assert time.monotonic() - began > AFTER_REBINDING / 1000 - 0.1
    assert channel.basic_get("unbound")[0] is None


def messages_outlive_their_exchange(host: VirtualHost) -> None:
    channel = prepare(host.channel())
    send(channel, "reminder", AFTER_REBINDING)
    channel.exchange_delete("later", if_unused=True)
    declare_delayed(channel)
    bind_queue(channel)
    assert receive(channel)[2] == b"reminder"


def every_way_into_the_exchange_waits_there(host: VirtualHost) -> None:
    channel = prepare(host.channel())
    channel.exchange_declare("bound", "fanout")
    channel.exchange_bind("later", "bound")
    channel.exchange_declare("alternate", arguments={"alternate-exchange": "later"})
    channel.queue_declare("key", durable=True, arguments={"x-message-ttl": 0, "x-dead-letter-exchange": "later"})
    transaction = host.channel()
    transaction.tx_select()
    send(transaction, "committed", AFTER_REBINDING)
    transaction.tx_commit()
    for exchange in ("bound", "alternate", ""):
        send(channel, exchange or "letter", AFTER_REBINDING, exchange)
    host.api.call("POST", f"exchanges/{host.name}/later/publish", {
        "properties": {"headers": {"x-delay": AFTER_REBINDING}}, "routing_key": "key", "payload": "http",
        "payload_encoding": "string"})
    bind_queue(channel)
    seen = {body: method.exchange for method, _, body in (receive(channel) for _ in range(5))}
    assert seen == {b"committed": "later", b"bound": "bound", b"alternate": "alternate", b"letter": "later",
                    b"http": "later"}, seen
    assert channel.basic_get("jobs")[0] is None


def a_dead_letter_waits_and_other_targets_do_not(host: VirtualHost) -> None:
    channel = prepare(host.channel())
    channel.exchange_declare("front", "fanout")
    channel.exchange_bind("later", "front")
    bind_queue(channel, "audit", "front", arguments={"x-dead-letter-exchange": "later"})
    bind_queue(channel)
    send(channel, "large" * 100, HOUR, "front")
    method, properties, _ = receive(channel, "audit", auto_ack=False)
    assert (properties.headers, waiting(host)) == ({"x-delay": HOUR}, 1)
    channel.basic_reject(method.delivery_tag, requeue=False)
    wait_for(lambda: waiting(host) == 2, "the dead letter")
    assert channel.basic_get("jobs")[0] is None


def a_chain_and_a_cycle_deliver_once(host: VirtualHost) -> None:
    channel = prepare(host.channel())
    declare_delayed(channel, "second", "fanout")
    channel.exchange_bind("second", "later", "key")
    channel.exchange_bind("later", "second")
    bind_queue(channel, exchange="second")
    for body in ("first", "second"):
        send(channel, body, SOON)
        assert receive(channel)[2] == body.encode()
    wait_for(lambda: waiting(host) + waiting(host, "second") == 0, "the end of the cycle")
    assert channel.basic_get("jobs")[0] is None


def the_message_keeps_its_keys_and_properties(host: VirtualHost) -> None:
    channel = prepare(host.channel())
    for key in ("key", "copy", "hidden"):
        bind_queue(channel, key, key=key)
    send(channel, "reminder", str(SOON), headers={"CC": ["copy"], "BCC": ["hidden"]}, expiration="600000", priority=3)
    for queue in ("key", "copy", "hidden"):
        method, properties, _ = receive(channel, queue)
        assert (method.routing_key, method.redelivered) == ("key", False)
        assert (properties.expiration, properties.priority) == ("600000", 3)
        assert sorted(properties.headers) == ["CC", "x-delay"]
        assert properties.headers["x-delay"] % 2**64 == 2**64 - SOON  # pika may read the plugin's number as unsigned.


def a_ttl_begins_in_the_queue(host: VirtualHost) -> None:
    channel = prepare(host.channel())
    bind_queue(channel, "dead", "amq.fanout")
    bind_queue(channel, arguments={"x-dead-letter-exchange": "amq.fanout"})
    began = time.monotonic()
    send(channel, "reminder", 600, expiration="400")
    assert [death["queue"] for death in receive(channel, "dead")[1].headers["x-death"]] == ["jobs"]
    assert time.monotonic() - began > 0.95


def lists_policies_and_limits_ignore_waiting_messages(host: VirtualHost) -> None:
    host.api.call("PUT", f"vhost-limits/{host.name}/max-queues", {"value": 1})
    host.api.call("PUT", f"policies/{host.name}/all", {
        "pattern": ".*", "apply-to": "queues", "definition": {"max-length": 1, "overflow": "reject-publish"}})
    channel = prepare(host.channel())
    assert waiting(host) == 0
    for _ in range(3):
        send(channel, "next hour", HOUR)
    bind_queue(channel)
    assert waiting(host) == 3
    for queues in (host.api.get(f"queues/{host.name}"), host.api.get(f"definitions/{host.name}")["queues"]):
        assert [queue["name"] for queue in queues] == ["jobs"]
    for delay in (0, -HOUR, SOON):
        send(channel, "sooner", delay)
        assert receive(channel)[2] == b"sooner"


DELAY_SCENARIOS: list[Callable[[VirtualHost], None]] = [
    the_bindings_at_the_due_time_count, messages_outlive_their_exchange, every_way_into_the_exchange_waits_there,
    a_dead_letter_waits_and_other_targets_do_not, a_chain_and_a_cycle_deliver_once,
    the_message_keeps_its_keys_and_properties, a_ttl_begins_in_the_queue,
    lists_policies_and_limits_ignore_waiting_messages]
