"""The table of listeners for the fairness test and benchmark: a well-behaved and a misbehaving client for each."""
import base64
import contextlib
import dataclasses
import json
import pickle
import re
import socket
import struct
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence

from . import crowd, rpc
from .broker import Broker
from .cluster import Cluster

SMALL_BYTES, MEDIUM_BYTES = 1000, 200_000
# Below the timeouts after which the broker drops a stalled client anyway.
PATIENCE_SECONDS = 30
HTTP_HEAD = (b"POST /console/api/call?timeout_ms=30000&method=varve.v1.LogService/%s HTTP/1.1\r\nHost: localhost\r\n"
             b"Connection: close\r\n"
             b"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n")
# Writes a record of one of the two sizes, and reads one. It raises on any error, and never retries.
RoundTrip = Callable[[int], None]


def connect(address: str, source: str = "") -> socket.socket:
    host, port = address.rsplit(":", 1)
    return socket.create_connection((host, int(port)), PATIENCE_SECONDS, (source, 0) if source else None)


def kafka_produce(topic: bytes, batch: bytes) -> bytes:
    return (struct.pack(">hhihhhiih", 0, 3, 1, -1, -1, -1, 30_000, 1, len(topic)) + topic
            + struct.pack(">iii", 1, 0, len(batch)) + batch)


def kafka_fetch(topic: bytes, most: int) -> bytes:
    return (struct.pack(">hhihiiiibih", 1, 4, 1, -1, -1, 0, 1, most, 0, 1, len(topic)) + topic
            + struct.pack(">iiqi", 1, 0, 0, most))


def kafka_call(connection: socket.socket, request: bytes) -> bytes:
    connection.sendall(struct.pack(">i", len(request)) + request)
    with connection.makefile("rb") as replies:
        return replies.read(struct.unpack(">i", replies.read(4))[0])


def first_batch(connection: socket.socket, topic: bytes) -> bytes:
    return kafka_call(connection, kafka_fetch(topic, 1))[48 + len(topic):]


def produce_json(topic: str, size: int) -> bytes:
    records = {"records": [{"value": base64.b64encode(bytes(size)).decode()}]}
    return json.dumps({"topic": topic, "items": [{"records": records}]}).encode()


def polite_grpc(cluster: Cluster, _cleanup: contextlib.ExitStack) -> RoundTrip:
    def round_trip(size: int) -> None:
        cluster.api.produce("polite", [bytes(size)], _for=0, _timeout=PATIENCE_SECONDS)
        assert len(cluster.api.fetch(f"of-{size}", 0, _for=0, _timeout=PATIENCE_SECONDS).records[0].value) == size
    return round_trip


def polite_kafka(cluster: Cluster, cleanup: contextlib.ExitStack) -> RoundTrip:
    connection = cleanup.enter_context(connect(cluster[1].kafka))
    first_batch(connection, b"polite")  # The broker closes a connection that stays silent at first.

    def round_trip(size: int) -> None:
        batch = first_batch(connection, b"of-%d" % size)
        assert len(batch) > size
        error_code = kafka_call(connection, kafka_produce(b"polite", batch))[24:26]
        assert error_code == b"\0\0", error_code
    return round_trip


def polite_amqp(cluster: Cluster, cleanup: contextlib.ExitStack) -> RoundTrip:
    channel = cleanup.enter_context(cluster.amqp(heartbeat=0)).channel()
    channel.queue_declare("polite")
    channel.confirm_delivery()
    deliveries = channel.consume("polite", auto_ack=True, inactivity_timeout=PATIENCE_SECONDS)

    def round_trip(size: int) -> None:
        channel.basic_publish("", "polite", bytes(size))
        assert next(deliveries)[2] == bytes(size)
    return round_trip


def polite_http(cluster: Cluster, _cleanup: contextlib.ExitStack) -> RoundTrip:
    """The small request is a probe, and the other one a call of the console."""
    def round_trip(size: int) -> None:
        body = produce_json("polite", size)
        with connect(cluster[1].http) as connection, connection.makefile("rb") as replies:
            connection.sendall(b"GET /healthz HTTP/1.1\r\n\r\n" if size == SMALL_BYTES
                               else HTTP_HEAD % (b"Produce", len(body)) + body)
            connection.shutdown(socket.SHUT_WR)
            reply = replies.read()
        assert reply.startswith(b"HTTP/1.1 200"), reply
    return round_trip


@dataclasses.dataclass(frozen=True)
class Listener:
    polite: Callable[[Cluster, contextlib.ExitStack], RoundTrip]
    rude: type[crowd.Client]
    # The shares of memory that its unfinished requests and its unread replies take.
    input_share: str = "input"
    output_share: str = "replies"


LISTENERS = {
    "grpc": Listener(polite_grpc, crowd.GrpcClient),
    "kafka": Listener(polite_kafka, crowd.KafkaClient),
    "amqp": Listener(polite_amqp, crowd.AmqpClient),
    "http": Listener(polite_http, crowd.HttpClient, "http", "http"),
}


def listeners_of(broker: Broker) -> set[str]:
    """The protocols on which the broker accepts clients. An external listener runs the code of the main one."""
    names = re.findall(r'^varve_connections\{listener="(\w+)"', broker.http_get("/metrics")[1], re.MULTILINE)
    return {name.removeprefix("external_") for name in names} - {"peer"}


class Stage:
    """Prepares broker 1 of a cluster, and sends crowds to it."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        cluster.create_topic("polite")
        cluster.create_topic("sink", settings={"retention.bytes": 64 << 20, "segment.bytes": 32 << 20})
        for topic, size, count in ((f"of-{SMALL_BYTES}", SMALL_BYTES, 1), (f"of-{MEDIUM_BYTES}", MEDIUM_BYTES, 1),
                                   ("full", crowd.RECORD_BYTES, 5)):
            cluster.create_topic(topic)
            for _ in range(count):
                cluster.api.produce(topic, [bytes(size)])
        with cluster.amqp() as connection:
            connection.channel().queue_declare("sink", arguments={"x-max-length": 10})
        with connect(cluster[1].kafka) as kafka:
            batch = first_batch(kafka, b"full")
        fetch = {"partitions": [{"topic": "full"}], "max_bytes": 5 << 20}
        self._samples = {
            "kafka_produce": kafka_produce(b"sink", batch), "kafka_fetch": kafka_fetch(b"full", 5 << 20),
            "grpc_produce": rpc.MESSAGES["ProduceRequest"](
                topic="sink", items=[{"partition": 0, "batch": batch}]).SerializeToString(),
            "grpc_fetch": rpc.MESSAGES["FetchRequest"](**fetch).SerializeToString(), "http_head": HTTP_HEAD,
            "http_produce": produce_json("sink", crowd.RECORD_BYTES), "http_fetch": json.dumps(fetch).encode()}

    @contextlib.contextmanager
    def crowd(self, clients: Sequence[tuple[str, str]]) -> Iterator[None]:
        """Runs one client for each pair of a listener and a behaviour."""
        plan = self.cluster.directory / "crowd"
        plan.write_bytes(pickle.dumps(([(LISTENERS[name].rude.__name__, getattr(self.cluster[1], name), behaviour)
                                        for name, behaviour in clients], self._samples)))
        with subprocess.Popen([sys.executable, "-IB", crowd.__file__, plan], stdout=subprocess.PIPE) as process:
            try:
                assert process.stdout and process.stdout.readline(), "the crowd could not connect"
                yield
                assert process.poll() is None, "the crowd has ended"
            finally:
                process.kill()
