"""Scenarios that must pass against varve and against RabbitMQ 4.2. Each needs a virtual host of its own."""
import contextlib
import socket
from collections.abc import Callable, Iterator
from typing import Any

import pika

from . import wait_for
from .management import Management, hashed


class VirtualHost:
    """A new virtual host. `amqp` has the addresses of the brokers, which must admit `guest`."""

    def __init__(self, amqp: list[str], api: Management, name: str) -> None:
        self._amqp, self.api, self.name = amqp, api, name
        self._connections: list[Any] = []

    @contextlib.contextmanager
    def created(self) -> Iterator["VirtualHost"]:
        self.api.call("PUT", f"vhosts/{self.name}", {})
        yield self
        for connection in self._connections:
            with contextlib.suppress(pika.exceptions.AMQPError):
                connection.close()
        self.api.call("DELETE", f"vhosts/{self.name}")

    def add_user(self, role: str, tags: str = "", write: str = "", read: str = "") -> str:
        user = f"{self.name}-{role}"
        self.api.call("PUT", f"users/{user}", {"tags": tags} | hashed("secret"))
        self.api.call("PUT", f"permissions/{self.name}/{user}", {"configure": ".*", "write": write, "read": read})
        return user

    def channel(self, user: str = "guest", broker: int = 0) -> Any:
        """A channel of a new connection. The broker may have to learn of the virtual host or the user first."""
        login = "guest:guest" if user == "guest" else f"{user}:secret"
        url = pika.URLParameters(f"amqp://{login}@{self._amqp[broker % len(self._amqp)]}/{self.name}")

        def connect() -> Any:
            with contextlib.suppress(pika.exceptions.AMQPConnectionError):
                return pika.BlockingConnection(url)
            return None

        self._connections.append(wait_for(connect, "a connection"))
        return self._connections[-1].channel()


def _reply_code(method: Callable[..., object], *arguments: object, **options: object) -> int:
    try:
        method(*arguments, **options)
    except pika.exceptions.ChannelClosedByBroker as refusal:
        return int(refusal.reply_code)
    return 200


def _consume(channel: Any, queue: str) -> list[int]:
    """Returns the list to which the bodies are added."""
    bodies: list[int] = []
    channel.basic_consume(queue, lambda *delivery: bodies.append(int(delivery[-1])), consumer_tag="c")
    return bodies


def _receive(channel: Any, bodies: list[int], count: int) -> None:
    wait_for(lambda: channel.connection.process_data_events(0.01) or len(bodies) >= count, f"{count} deliveries")


def _hand_over(host: VirtualHost, kind: str, broker: int) -> tuple[Any, Any, list[int]]:
    """Returns the active channel, which holds ten of thirty messages, and the standby with its list of bodies."""
    active, standby, queue = host.channel(broker=broker), host.channel(broker=broker + 1), f"{kind}{broker}"
    standby.confirm_delivery()
    standby.queue_declare(queue, durable=True, arguments={"x-single-active-consumer": True, "x-queue-type": kind})
    for number in range(30):
        standby.basic_publish("", queue, b"%d" % number)
    active.basic_qos(prefetch_count=10)
    _receive(active, _consume(active, queue), 10)
    return active, standby, _consume(standby, queue)


def a_standby_gets_the_messages_of_a_closed_consumer_first(host: VirtualHost) -> None:
    # These bypass pika's own close, which cancels the consumers first.
    endings: list[Callable[[Any], object]] = [
        lambda channel: channel.connection._impl._transport._sock.shutdown(socket.SHUT_WR),
        lambda channel: _reply_code(channel.queue_declare, "absent", passive=True)]
    for broker in range(4):
        for kind in ("classic", "quorum"):
            active, standby, bodies = _hand_over(host, kind, broker)
            active.basic_ack(5, multiple=True)
            endings[broker % 2](active)
            _receive(standby, bodies, 25)
            assert bodies == list(range(5, 30)), kind


def a_cancelled_consumer_keeps_what_it_has_received(host: VirtualHost) -> None:
    for kind in ("classic", "quorum"):
        active, standby, bodies = _hand_over(host, kind, 0)
        active.basic_cancel("c")
        _receive(standby, bodies, 20)
        active.close()
        _receive(standby, bodies, 30)
        assert bodies == [*range(10, 30), *range(10)], kind


def declaring_what_exists_needs_only_the_right_to_configure(host: VirtualHost) -> None:
    def queue(user: str, name: str, target: str = "failed") -> int:
        return _reply_code(host.channel(user).queue_declare, name, durable=True,
                           arguments={"x-dead-letter-exchange": target})

    def exchange(user: str, name: str, target: str = "failed") -> int:
        return _reply_code(host.channel(user).exchange_declare, name, arguments={"alternate-exchange": target})

    user = host.add_user("service")
    for declare in (queue, exchange):
        assert declare("guest", "orders") == 200
        assert [declare(user, "orders"), declare(user, "orders", "other"), declare(user, "new")] == [200, 406, 403]


def reply_consumers_do_not_count_as_queues(host: VirtualHost) -> None:
    host.api.call("PUT", f"vhost-limits/{host.name}/max-queues", {"value": 1})
    channel = host.channel()
    channel.basic_consume("amq.rabbitmq.reply-to", id, auto_ack=True)
    assert channel.queue_declare("fits", durable=True)
    assert host.channel().basic_consume("amq.rabbitmq.reply-to", id, auto_ack=True)
    assert _reply_code(channel.queue_declare, "too-many", durable=True) == 406


def get_returns_every_truncated_message(host: VirtualHost) -> None:
    channel = host.channel()
    channel.confirm_delivery()
    channel.queue_declare("dead", durable=True)
    for number in range(25):
        channel.basic_publish("", "dead", b"%02d" % number * 100_000)
    for mode, count in (("ack_requeue_true", 22), ("reject_requeue_true", 99), ("ack_requeue_false", 25)):
        got = host.api.call("POST", f"queues/{host.name}/dead/get",
                            {"count": count, "ackmode": mode, "encoding": "auto", "truncate": 2})
        assert [int(message["payload"]) for message in got] == list(range(min(count, 25))), mode


def a_tag_shows_a_user_its_own_connections(host: VirtualHost) -> None:
    users = [host.add_user(tag, tag) for tag in ("management", "policymaker")]
    for user in ("guest", *users):
        host.channel(user, broker=1)
    # RabbitMQ lists a connection and its channels a moment after they have opened.
    wait_for(lambda: len(host.api.get(f"vhosts/{host.name}/channels")) == 3, "the channels")
    wait_for(lambda: len(host.api.get(f"vhosts/{host.name}/connections")) == 3, "the connections")
    for user in users:
        api = Management(host.api.address, (user, "secret"))
        for path in ("connections", f"vhosts/{host.name}/connections", "channels"):
            assert [item["user"] for item in api.get(path)] == [user], path
        assert api.get("overview")["object_totals"]["connections"] == 1
    assert Management(host.api.address, (host.add_user("untagged"), "secret")).send("GET", "connections").status >= 400


QUEUE_SCENARIOS = [
    a_standby_gets_the_messages_of_a_closed_consumer_first, a_cancelled_consumer_keeps_what_it_has_received,
    declaring_what_exists_needs_only_the_right_to_configure, reply_consumers_do_not_count_as_queues,
    get_returns_every_truncated_message, a_tag_shows_a_user_its_own_connections]
