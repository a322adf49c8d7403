"""The exchange types of RabbitMQ's plugins, as a client uses them."""
from collections.abc import Iterator
from typing import Any

import pika
import pytest
from pika.exceptions import AMQPError, ChannelClosedByBroker
from varve_harness import wait_for


@pytest.fixture
def channel(shared_cluster: Any) -> Iterator[Any]:
    connection = shared_cluster.amqp()
    opened = connection.channel()
    opened.confirm_delivery()
    yield opened
    if connection.is_open:
        connection.close()


def drain(channel: Any, queue: str) -> list[bytes]:
    return list(iter(lambda: channel.basic_get(queue, auto_ack=True)[2], None))


def test_a_delayed_exchange_routes_by_its_type_and_negates_the_delay(channel: Any, name: str) -> None:
    for _ in range(2):
        channel.exchange_declare(name, "x-delayed-message", arguments={"x-delayed-type": "topic"})
    channel.queue_declare(name)
    channel.queue_bind(name, name, "jobs.*")
    for key, body, delay in [("jobs.a", "next hour", 3_600_000), ("other", "unrouted", 1), ("jobs.b", "soon", 200)]:
        channel.basic_publish(name, key, body, pika.BasicProperties(headers={"x-delay": delay}))
    wait_for(lambda: channel.queue_declare(name, passive=True).method.message_count, "the delay to pass")
    _, properties, received = channel.basic_get(name, auto_ack=True)
    assert (received, properties.headers) == (b"soon", {"x-delay": -200})
    channel.basic_publish(name, "jobs.c", "again", properties)
    channel.basic_publish(name, "jobs.d", "now")
    assert drain(channel, name) == [b"again", b"now"]
    with pytest.raises(ChannelClosedByBroker, match="inequivalent arg 'type'"):
        channel.exchange_declare(name, "topic")


@pytest.mark.parametrize("source", ["routing key", "header", "message_id", "correlation_id", "timestamp"])
def test_a_hash_exchange_sends_each_value_to_one_queue(channel: Any, name: str, source: str) -> None:
    arguments = {"routing key": {}, "header": {"hash-header": "user"}}.get(source, {"hash-property": source})
    channel.exchange_declare(name, "x-consistent-hash", arguments=arguments)
    for queue in "ab":
        channel.queue_declare(name + queue)
        channel.queue_bind(name + queue, name, "1")
    for attempt in range(2):
        for value in range(30):
            fields: dict[str, Any] = {"routing key": {}, "header": {"headers": {"user": value}},
                                      "timestamp": {"timestamp": value}}.get(source, {source: str(value)})
            key = str(value if source == "routing key" else attempt)
            channel.basic_publish(name, key, str(value), pika.BasicProperties(**fields))
    first, second = drain(channel, name + "a"), drain(channel, name + "b")
    assert len(first) + len(second) == 60
    assert first and second and not set(first) & set(second)
    channel.queue_delete(name + "a")
    channel.basic_publish(name, "any", "moved", mandatory=True)
    assert drain(channel, name + "b") == [b"moved"]
    with pytest.raises(ChannelClosedByBroker, match="406.*must be a weight"):
        channel.queue_bind(name + "b", name, "heavy")


@pytest.mark.parametrize(("kind", "arguments", "error"), [
    ("x-delayed-message", {}, "406.*x-delayed-type"),
    ("x-delayed-message", {"x-delayed-type": "x-delayed-message"}, "406.*x-delayed-type"),
    ("x-delayed-message", {"x-delayed-type": "x-unknown"}, "406.*x-unknown"),
    ("x-consistent-hash", {"hash-property": "priority"}, "406.*hash-property"),
    ("x-consistent-hash", {"hash-header": 1}, "406.*hash-header"),
    ("x-consistent-hash", {"hash-header": "a", "hash-property": "timestamp"}, "406.*exclude each other")])
def test_bad_arguments_are_named(channel: Any, name: str, kind: str, arguments: dict[str, Any], error: str) -> None:
    with pytest.raises(AMQPError, match=error):
        channel.exchange_declare(name, kind, arguments=arguments)


def test_arguments_without_an_effect_never_refuse_an_exchange_or_a_binding(cluster: Any) -> None:
    with cluster.amqp() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        # Together they exceed the 16 MiB that bindings may have.
        for number in range(270):
            channel.exchange_declare(f"noted{number}", arguments={"note": "x" * 65_000})
        channel.exchange_declare("large", arguments={"note": "x" * 100_000, "alternate-exchange": "amq.fanout"})
        channel.queue_declare("rest")
        channel.queue_bind("rest", "amq.fanout")
        channel.basic_publish("large", "nowhere", "kept")
        assert drain(channel, "rest") == [b"kept"]
