"""Kafka and AMQP clients that send and receive numbered messages while a test stops and kills brokers."""
import abc
import contextlib
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Self

import confluent_kafka
import pika
from varve_harness import Cluster, wait_for

PATIENCE_SECONDS = 120
# The load is light, so that shards often sleep and other threads borrow them.
PAUSE_SECONDS = 0.02


def _body(number: int) -> bytes:
    """Every 50th message spans several TLS records, and is large enough to bypass the journal."""
    return str(number).encode().ljust(150_000 if number % 50 == 7 else 100)


class Load(abc.ABC):
    """Within `with`, one thread sends and another receives. An error in either fails the next wait."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster, self.name = cluster, name
        self.sent = 0
        self.acknowledged: list[int] = []
        self.received: list[int] = []
        self._stop_sending, self._stop_receiving = threading.Event(), threading.Event()
        self._pool = ThreadPoolExecutor(2)

    def __enter__(self) -> Self:
        self._sender, self._receiver = self._pool.submit(self._send), self._pool.submit(self._receive)
        return self

    def __exit__(self, *_: object) -> None:
        self._stop_sending.set()
        self._stop_receiving.set()
        self._pool.shutdown()

    @abc.abstractmethod
    def _send(self) -> None: ...

    @abc.abstractmethod
    def _receive(self) -> None: ...

    def _next_body(self) -> bytes:
        self.sent += 1
        return _body(self.sent - 1)

    def _record(self, body: bytes) -> None:
        number = int(body)
        assert body == _body(number) and number < self.sent, f"{self.name} delivered a message that nobody sent"
        self.received.append(number)

    def _received_so_far(self) -> set[int]:
        for thread in (self._sender, self._receiver):
            if thread.done():
                thread.result()
        return set(self.received)

    def await_progress(self, messages: int = 20) -> None:
        first = self.sent
        wait_for(lambda: sum(number >= first for number in self._received_so_far()) >= messages,
                 f"{messages} new messages to pass through {self.name}", PATIENCE_SECONDS)

    def finish(self) -> None:
        """Stops the load. Every acknowledged message must have arrived."""
        self._stop_sending.set()
        self._sender.result(PATIENCE_SECONDS)
        wait_for(lambda: self._received_so_far() >= set(self.acknowledged),
                 f"all acknowledged messages of {self.name}", PATIENCE_SECONDS)
        self._stop_receiving.set()
        self._receiver.result(PATIENCE_SECONDS)
        print(f"{self.name}: {self.sent} sent, {len(self.acknowledged)} acknowledged, {len(self.received)} received")


class KafkaLoad(Load):
    """An idempotent producer and a member of a consumer group. The topic must hold each record once, in order."""

    PARTITIONS = 3

    def __init__(self, cluster: Cluster, name: str, login: tuple[str, str] | None = None) -> None:
        super().__init__(cluster, name)
        cluster.create_topic(name, self.PARTITIONS)
        self._settings = {"bootstrap.servers": cluster.bootstrap, "reconnect.backoff.max.ms": 500, "log_level": 2}
        if cluster[1].authority:
            self._settings |= {"security.protocol": "ssl", "ssl.ca.location": str(cluster.authority.cert)}
        if login:
            self._settings |= {"security.protocol": "sasl_ssl" if cluster[1].authority else "sasl_plaintext",
                               "sasl.mechanism": "SCRAM-SHA-256", "sasl.username": login[0], "sasl.password": login[1]}

    def _send(self) -> None:
        def delivered(error: Any, record: Any) -> None:
            assert error is None, error
            self.acknowledged.append(int(record.value()))

        producer = confluent_kafka.Producer({**self._settings, "enable.idempotence": True, "on_delivery": delivered})
        while not self._stop_sending.wait(PAUSE_SECONDS):
            producer.poll(0)
            if len(producer) < 30:
                producer.produce(self.name, partition=self.sent % self.PARTITIONS, value=self._next_body())
        assert producer.flush(60) == 0

    def _receive(self) -> None:
        settings = {**self._settings, "group.id": self.name, "auto.offset.reset": "earliest",
                    "auto.commit.interval.ms": 500, "heartbeat.interval.ms": 500}
        with contextlib.closing(confluent_kafka.Consumer(settings)) as consumer:
            consumer.subscribe([self.name])
            while not self._stop_receiving.is_set():
                if (record := consumer.poll(0.1)) is not None:
                    assert record.error() is None, record.error()
                    self._record(record.value())
                    assert divmod(self.received[-1], self.PARTITIONS) == (record.offset(), record.partition())


class AmqpLoad(Load):
    """A publisher with confirms and a consumer. Each moves to the next broker when it loses its connection."""

    def _on_each_connection(self, stop: threading.Event, nodes: list[int], work: Any) -> None:
        for node in itertools.cycle(nodes):
            try:
                with self.cluster.amqp(node) as connection:
                    channel = connection.channel()
                    channel.queue_declare(self.name, durable=True)
                    work(channel)
            except (pika.exceptions.AMQPConnectionError, OSError) as error:
                print(f"{self.name} leaves broker {node}: {error!r}")
            if stop.wait(0.2):
                return

    def _send(self) -> None:
        def publish(channel: Any) -> None:
            channel.confirm_delivery()
            while not self._stop_sending.wait(PAUSE_SECONDS):
                with contextlib.suppress(pika.exceptions.NackError):
                    channel.basic_publish("", self.name, self._next_body(), mandatory=True)
                    self.acknowledged.append(self.sent - 1)

        self._on_each_connection(self._stop_sending, sorted(self.cluster.brokers), publish)

    def _receive(self) -> None:
        def consume(channel: Any) -> None:
            channel.basic_qos(prefetch_count=10)
            for delivery, _, body in channel.consume(self.name, inactivity_timeout=0.1):
                if delivery:
                    self._record(body)
                    channel.basic_ack(delivery.delivery_tag)
                if self._stop_receiving.is_set():
                    return

        self._on_each_connection(self._stop_receiving, sorted(self.cluster.brokers, reverse=True), consume)
