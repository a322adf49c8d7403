"""The Kafka port of varved: its settings, bad input, limits and shutdown."""
import contextlib
import json
import re
import resource
import socket
import struct

from raw_protocol import connect, correlation_id, receive, request
from varve_harness import SOURCE, Cluster, Skip, reserved_ports, wait_for


def read_to_end(connection):
    data = b""
    with contextlib.suppress(ConnectionResetError):
        while part := connection.recv(65536):
            data += part
    return data


@contextlib.contextmanager
def default_port_taken():
    try:
        holder = socket.create_server(("127.0.0.1", 9092))
    except OSError as error:
        raise Skip("another program has port 9092") from error
    with holder:
        yield


def test_the_guide_lists_exactly_the_advertised_versions():
    names = {int(key): name for path in (SOURCE / "server/kafka_protocol/messages").glob("*.txt")
             for name, key in re.findall(r"^api (\w+) key:(\d+)", path.read_text(), re.M)}
    with Cluster() as cluster, connect(cluster.bootstrap) as connection:
        connection.sendall(request(18, 0, 1))
        (count,) = struct.unpack(">i", receive(connection, 14)[10:])
        advertised = {f"{names[key]} {low}-{high}"
                      for key, low, high in struct.iter_unpack(">hhh", receive(connection, 6 * count))}
    guide = (SOURCE / "docs/guides/coming-from-kafka.md").read_text()
    documented = set(re.findall(r"\b[A-Z]\w+ \d+-\d+\b", guide))
    assert documented == advertised, documented ^ advertised


def test_bad_input_closes_only_its_connection_and_is_named():
    cases = [
        (b"GET / HTTP/1.1\r\nHost: x\r\n\r\n", "sent HTTP to the Kafka port"),
        (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "sent HTTP/2 or gRPC"),
        (b"\x16\x03\x01\x02\x00\x01", "sent TLS"),
        (struct.pack(">i", 100 * 2**20 + 1), "a request of 104857601 bytes, and the limit is 104857600"),
        (struct.pack(">ih", 2**24 + 1, 3), "a request of 16777217 bytes, and the limit is 16777216"),
        (struct.pack(">i", -1), "a request of -1 bytes"),
        (struct.pack(">i", 0), "shorter than a request header"),
        (request(999, 0, 1), "API key 999 is not supported"),
        (request(3, 99, 1), "Metadata version 99 is not supported"),
        (request(3, 1, 1, struct.pack(">i", 10**9)), "cannot decode Metadata version 1"),
    ]
    with Cluster() as cluster, connect(cluster.bootstrap) as bystander:
        broker = cluster.brokers[1]
        bystander.sendall(request(18, 0, 1))
        assert correlation_id(bystander) == 1
        for data, message in cases:
            with connect(broker.kafka) as connection:
                connection.sendall(data)
                answer = read_to_end(connection)
            assert answer.startswith(b"HTTP/1.1 400") if data.startswith(b"GET") else not answer
            wait_for(lambda message=message: message in broker.log(), message)
        assert broker.metrics().get('varve_kafka_closed_connections_total{cause="error"}', 0) == len(cases)
        # One request arrives byte by byte, one is of the largest size, and then many at once.
        bystander.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for byte in request(18, 0, 2):
            bystander.sendall(bytes([byte]))
        bystander.sendall(request(18, 0, 3, bytes(2**24 - 10)))
        bystander.sendall(b"".join(request(18, 0, i) for i in range(4, 500)))
        bystander.shutdown(socket.SHUT_WR)
        assert [correlation_id(bystander) for _ in range(2, 500)] == list(range(2, 500))
        assert read_to_end(bystander) == b""
        wait_for(lambda: broker.metrics().get("varve_kafka_request_memory_bytes", 0) == 0, "free memory")


def test_a_client_that_does_not_read_is_paused():
    # Each response repeats the 32 KB name. Unpaused, the broker would take all 256 MB.
    name = b"x" * 32000
    big = request(3, 1, 7, struct.pack(">ih", 1, len(name)) + name)
    with Cluster() as cluster, connect(cluster.bootstrap) as connection:
        connection.settimeout(1)
        sent = 0
        with contextlib.suppress(TimeoutError):
            while sent < 8000:
                connection.sendall(big)
                sent += 1
        assert sent < 2000, sent
        assert "1 brokers" in cluster.kcat("-L", "-m", "60")
        connection.settimeout(60)
        assert all(correlation_id(connection) == 7 for _ in range(sent))


def test_idle_connections_are_cheap():
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    if most < 8192:
        raise Skip(f"the limit of open files is {most}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with Cluster() as cluster, contextlib.ExitStack() as stack:
        before = cluster[1].memory_mib()
        for i in range(2000):
            connection = stack.enter_context(connect(cluster.bootstrap))
            connection.sendall(request(18, 0, i))
            assert correlation_id(connection) == i
        grown = cluster[1].memory_mib() - before
        print(f"2,000 idle connections take {grown} MiB")
        assert grown < 64


def test_idle_connections_are_closed_and_shutdown_waits_for_no_client():
    with Cluster(settings={"kafka.idle_timeout": "1s", "drain_timeout": "1h"}) as cluster:
        broker = cluster.brokers[1]
        with connect(broker.kafka) as idle:
            idle.sendall(request(18, 0, 1))
            assert correlation_id(idle) == 1 and read_to_end(idle) == b""
        cluster.varve("topic", "create", "t")
        with connect(broker.kafka) as unfinished, connect(broker.kafka) as polling:
            # A Fetch of version 4 that waits up to an hour for the first record of t/0.
            fetch = struct.pack(">iiiibih1siiqi", -1, 3_600_000, 1, 1000, 0, 1, 1, b"t", 1, 0, 0, 1000)
            polling.sendall(request(18, 0, 8) + request(1, 4, 9, fetch))
            assert correlation_id(polling) == 8
            unfinished.sendall(request(18, 0, 1) + request(18, 0, 2)[:7])
            assert correlation_id(unfinished) == 1
            broker.process.terminate()
            assert correlation_id(polling) == 9
            assert broker.process.wait(60) == 0


def test_writes_without_acknowledgement_outlive_their_connection():
    lines = "".join(f"{i}\n" for i in range(300))
    with Cluster() as cluster:
        cluster.kcat("-P", "-t", "t", "-m", "60", "-X", "acks=0", "-X", "batch.num.messages=1", stdin=lines)
        assert cluster.kcat("-C", "-t", "t", "-c", "300", "-m", "60") == lines


def test_a_taken_port_is_an_error_only_if_it_was_configured():
    with default_port_taken(), Cluster(start=False) as cluster:
        broker = cluster.brokers[1]
        broker.settings["kafka.address"] = "127.0.0.1:9092"
        broker.launch()
        assert broker.process.wait(60) == 4 and "kafka.address" in broker.log()
        broker.settings["kafka.address"] = None
        assert "kafka" not in broker.start()
        assert "does not serve Kafka" in broker.log()
        broker.kill()
        broker.settings["kafka.address"] = "off"
        assert "kafka" not in broker.start()


def test_brokers_of_a_cluster_find_free_ports_and_advertise_them():
    with default_port_taken(), Cluster(3, {"kafka.address": None}) as cluster:
        addresses = {node: broker.await_ready()["kafka"] for node, broker in cluster.brokers.items()}
        cluster.bootstrap = addresses[3]

        def listed():
            metadata = json.loads(cluster.kcat("-L", "-J", "-m", "60"))
            return {broker["id"]: broker["name"] for broker in metadata["brokers"]}

        wait_for(lambda: listed() == addresses, "three brokers in Metadata")


def test_doctor_reports_an_advertised_address_that_does_not_answer():
    with Cluster() as cluster:
        broker = cluster.brokers[1]
        assert "healthy" in cluster.varve("doctor")
        broker.kill()
        nowhere = f"127.0.0.1:{reserved_ports(1)[0]}"
        broker.settings["kafka.advertise"] = nowhere
        assert broker.start()["kafka"] == broker.kafka
        report = cluster.varve("doctor", code=9)
        assert "kafka_unreachable" in report and f"advertises {nowhere}" in report, report
