"""The AMQP operations of a sequence. Two clients act on the queues "a" and "b", and a third one watches them."""
import contextlib
import datetime
import time
import uuid
from typing import Any

from pika import spec

from amqp_client import AmqpClient, Closed, Message
from comparison import Op, View
from sequences import SHORT_MS

EXPIRES_MS = 2000  # Watching a queue renews it, so it expires only during the operation `idle`.


class AmqpDriver:
    """Each operation takes the argument `client`, 0 or 1, which `apply` turns into the connection."""

    def __init__(self, address: str, virtual_host: str = "/") -> None:
        self._prefix = uuid.uuid4().hex + "-"
        *self._clients, self._watcher = (AmqpClient(address, virtual_host) for _ in range(3))
        self._declared: dict[str, dict[str, Any]] = {}  # The arguments of each queue.
        self._published = 0
        self._timers_end = 0.0

    def apply(self, op: Op) -> View:
        for client in self._clients:
            client.received.clear()
        try:
            return getattr(self, op.name)(**{**op.arguments, "client": self._clients[op["client"] or 0]}) or {}
        except Closed as closed:
            return {"error": closed.code}

    def state(self) -> View:
        """Lets the short timers run out, and then looks until nothing changes."""
        time.sleep(max(0, self._timers_end - time.monotonic()))
        last = None
        while (view := self._look()) != last:
            last = view
        return view

    def close(self) -> None:
        for client in self._clients:
            client.close()
        for queue in self._declared:
            with contextlib.suppress(Closed):
                self.delete(self._watcher, queue)
        self._watcher.close()

    def _look(self) -> View:
        view: View = {}
        for queue in sorted(self._declared):
            try:
                found = self._watcher.call(spec.Queue.Declare(queue=self._prefix + queue, passive=True))
                view |= {f"refusal {queue}": None, f"ready {queue}": found.message_count}
                if "x-queue-type" not in self._declared[queue]:  # A quorum queue counts basic.get as a consumer.
                    view[f"consumers {queue}"] = found.consumer_count
            except Closed as closed:
                view[f"refusal {queue}"] = closed.code
        for number, client in enumerate(self._clients):
            if client.consumers:
                client.send()
            view |= {f"received {number}": [each.body.decode() for each in client.received],
                     f"returned {number}": list(client.returned), f"cancellations {number}": client.cancellations}
            for index, message in enumerate(client.received):
                view |= {f"{key} {number}.{index}": value for key, value in self._fields(message).items()}
        return view

    def _fields(self, message: Message) -> View:
        properties = dict(vars(message.properties))
        headers = properties.pop("headers") or {}
        return self._portable({"redelivered": message.method.redelivered, "exchange": message.method.exchange,
                               "routing_key": message.method.routing_key, **properties, **headers})

    def _portable(self, value: Any) -> Any:
        """Removes what differs from run to run."""
        if isinstance(value, dict):
            return {key: self._portable(each) for key, each in value.items()}
        if isinstance(value, list):
            return [self._portable(each) for each in value]
        if isinstance(value, datetime.datetime):
            return "a time"
        return value.removeprefix(self._prefix) if isinstance(value, str) else value

    def declare(self, client: AmqpClient, queue: str = "a", exclusive: bool = False, auto_delete: bool = False,
                expires: bool = False, quorum: bool = False, classic: bool = False, dead_to: str | None = None,
                **options: Any) -> View:
        names = {"ttl": "x-message-ttl", "max_length": "x-max-length", "max_bytes": "x-max-length-bytes",
                 "overflow": "x-overflow", "priorities": "x-max-priority", "limit": "x-delivery-limit"}
        arguments = {names[option]: value for option, value in options.items()}
        if expires:
            arguments["x-expires"] = EXPIRES_MS
        if quorum or classic:
            arguments["x-queue-type"] = "quorum" if quorum else "classic"
        if dead_to:
            arguments |= {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": self._prefix + dead_to}
        reply = client.call(spec.Queue.Declare(queue=self._prefix + queue, durable=True, exclusive=exclusive,
                                               auto_delete=auto_delete, arguments=arguments))
        self._declared[queue] = arguments
        return {"message_count": reply.message_count, "consumer_count": reply.consumer_count}

    def delete(self, client: AmqpClient, queue: str = "a", if_unused: bool = False, if_empty: bool = False) -> View:
        reply = client.call(spec.Queue.Delete(queue=self._prefix + queue, if_unused=if_unused, if_empty=if_empty))
        return {"message_count": reply.message_count}

    def purge(self, client: AmqpClient, queue: str = "a") -> View:
        return {"message_count": client.call(spec.Queue.Purge(queue=self._prefix + queue)).message_count}

    def publish(self, client: AmqpClient, queue: str = "a", ttl: int | None = None, priority: int | None = None,
                mandatory: bool = False) -> View:
        self._published += 1
        properties = spec.BasicProperties(delivery_mode=2, priority=priority, headers={"own": [1, "two"]},
                                          expiration=None if ttl is None else str(ttl))
        confirmed = client.publish(self._prefix + queue, b"%02d" % self._published, properties, mandatory)
        if short := {ttl, self._declared.get(queue, {}).get("x-message-ttl")} & {0, SHORT_MS}:
            self._timers_end = time.monotonic() + (min(short) + 100) / 1000
        return {"confirmed": confirmed}

    def republish(self, client: AmqpClient) -> View:
        """Publishes a held message again with all its headers, as a retrying application does."""
        if not client.held:
            return {}
        return {"confirmed": client.publish(self._prefix + "a", client.held[-1].body, client.held[-1].properties)}

    def get(self, client: AmqpClient, queue: str = "a", no_ack: bool = False) -> View:
        reply = client.call(spec.Basic.Get(queue=self._prefix + queue, no_ack=no_ack))
        return {"remaining": getattr(reply, "message_count", "empty")}

    def drain(self, client: AmqpClient, queue: str = "a") -> None:
        while queue in self._declared and self.get(client, queue, no_ack=True)["remaining"] != "empty":
            pass

    def bounce(self, client: AmqpClient, times: int = 1) -> View:
        """Gets and requeues again and again, as a worker does with a message that it cannot process."""
        for _ in range(times):
            if self.get(client)["remaining"] != "empty":
                self.nack(client, index=-1, requeue=True)
                self.state()
        bodies = [each.body.decode() for each in client.received]
        client.received.clear()
        return {"bounced": bodies}

    def qos(self, client: AmqpClient, count: int = 1, shared: bool = False) -> None:
        client.call(spec.Basic.Qos(prefetch_count=count, global_qos=shared))

    def consume(self, client: AmqpClient, queue: str = "a", no_ack: bool = False) -> None:
        """Starts a consumer only if neither the client nor the queue has one."""
        if not client.consumers and not any(self._reads(each, queue) for each in self._clients):
            self.join(client, queue, no_ack)

    def join(self, client: AmqpClient, queue: str = "a", no_ack: bool = False, priority: int | None = None) -> None:
        """Starts a consumer beside the others, unless the client reads that queue already."""
        if not self._reads(client, queue):
            tag = uuid.uuid4().hex
            client.consumers[tag] = spec.Basic.Consume(queue=self._prefix + queue, consumer_tag=tag, no_ack=no_ack,
                                                       arguments={} if priority is None else {"x-priority": priority})
            client.call(client.consumers[tag])

    def _reads(self, client: AmqpClient, queue: str) -> bool:
        return any(each.queue == self._prefix + queue for each in client.consumers.values())

    def cancel(self, client: AmqpClient) -> None:
        if tag := next(iter(client.consumers), None):
            client.call(spec.Basic.Cancel(tag))
            client.consumers.pop(tag, None)

    def ack(self, client: AmqpClient, index: int = 0, multiple: bool = False) -> None:
        if client.held:
            client.send(spec.Basic.Ack(self._release(client, index, multiple), multiple))

    def nack(self, client: AmqpClient, index: int = 0, multiple: bool = False, requeue: bool = False) -> None:
        if client.held:
            client.send(spec.Basic.Nack(self._release(client, index, multiple), multiple, requeue))

    @staticmethod
    def _release(client: AmqpClient, index: int, multiple: bool) -> int:
        """Returns the delivery tag of a held message, and forgets the messages that the tag settles."""
        index %= len(client.held)
        tag = client.held[index].method.delivery_tag
        del client.held[0 if multiple else index:index + 1]
        return tag

    def ack_unknown(self, client: AmqpClient) -> None:
        client.send(spec.Basic.Ack(1_000_000))

    def recover(self, client: AmqpClient) -> None:
        client.held.clear()
        client.call(spec.Basic.Recover(requeue=True))

    def reopen(self, client: AmqpClient) -> None:
        client.call(spec.Channel.Close(200, "", 0, 0))
        client.open_channel()

    def disconnect(self, client: AmqpClient) -> None:
        client.close()
        client.connect()

    def idle(self, client: AmqpClient) -> None:
        if any("x-expires" in arguments for arguments in self._declared.values()):
            self._timers_end = time.monotonic() + 2 * EXPIRES_MS / 1000
