"""`varve client list` and `varve client close`, for every protocol."""
import contextlib
import socket

import pika
import pytest
from varve_harness import rpc, wait_for
from wire_client import WireClient


@pytest.fixture(scope="module")
def secured(make_shared_cluster):
    return make_shared_cluster(2, tls=True, login=True)


def dial(address):
    host, port = address.rsplit(":", 1)
    return socket.create_connection((host, int(port)), 30)


def find(cluster, condition):
    return wait_for(lambda: next(filter(condition, cluster.cli.json("client", "list")), None), "the connection")


def await_end(connection):
    with contextlib.suppress(ConnectionResetError):
        assert connection.recv(1) == b""


@contextlib.contextmanager
def grpc_client(cluster, broker, name):
    with rpc.open_channel(broker.grpc, broker.authority) as channel:
        rpc.call(channel, "WhoAmI", {}, {**broker.authorization(), "varve-client-id": name}, 30)
        yield


@contextlib.contextmanager
def kafka_client(cluster, broker, name):
    with WireClient(broker.kafka, broker.authority and broker.authority.context(), client_id=name) as client:
        if broker.login:
            client.try_login(*broker.login)
        client.ask("Metadata", 12)
        yield
        client.await_close()


@contextlib.contextmanager
def amqp_client(cluster, broker, name):
    connection = cluster.amqp(broker.node, client_properties={"connection_name": name})
    yield
    with pytest.raises(pika.exceptions.AMQPConnectionError):
        connection.channel()


@contextlib.contextmanager
def http_client(cluster, broker, name):
    """A request of the console whose body is still to come."""
    connection = dial(broker.http)
    if broker.authority:
        connection = cluster.authority.context().wrap_socket(connection, server_hostname="127.0.0.1")
    headers = {"Host": broker.http, "User-Agent": name, "Content-Type": "application/json", "Content-Length": 2,
               **broker.authorization()}
    lines = ["POST /console/api/health HTTP/1.1", *(f"{key}: {value}" for key, value in headers.items()), "", ""]
    with connection:
        connection.sendall("\r\n".join(lines).encode())
        yield
        await_end(connection)


CLIENTS = {"grpc": grpc_client, "kafka": kafka_client, "amqp": amqp_client, "http": http_client}


@pytest.mark.parametrize("protocol", CLIENTS)
@pytest.mark.parametrize("tls", [False, True])
def test_a_connection_is_listed_and_closed(shared_cluster, secured, name, protocol, tls):
    cluster, node, user = (secured, 2, "admin") if tls else (shared_cluster, 1, "anonymous")
    with CLIENTS[protocol](cluster, cluster[node], name):
        row = find(cluster, lambda row: row["client_name"] == name)
        assert [row[key] for key in ("protocol", "node", "user", "tls")] == [protocol, node, user, tls]
        assert row["address"].startswith("127.0.0.1:") and row["received_bytes"] > 0
        cluster.command_line(node=1).run("client", "close", row["id"])
    cluster[node].await_log(f"{protocol} connection {row['id']} from {row['address']}")
    cluster.varve("client", "close", row["id"], code=3)


def test_a_client_that_reads_nothing_shows_its_traffic_and_memory(shared_cluster, name):
    shared_cluster.create_topic(name)
    shared_cluster.api.produce(name, [bytes(900_000)])
    with WireClient(shared_cluster.bootstrap, client_id=name) as client:
        for _ in range(30):
            client.send("Fetch", 12, topics=[{"topic": name, "partitions": [{"partition_max_bytes": 1}]}])
        row = find(shared_cluster, lambda row: row["client_name"] == name and row["memory_bytes"] >= 900_000)
        assert row["address"] == "{}:{}".format(*client.socket.getsockname())
        assert row["sent_bytes"] > row["received_bytes"]
        assert row["sent_bytes_per_second"] > 0 or row["age_ms"] >= 5000


def test_a_name_stays_text(shared_cluster):
    name = "a\x1b[2J\nb\u202e"
    with kafka_client(shared_cluster, shared_cluster[1], name):
        row = find(shared_cluster, lambda row: row["client_name"] == name)
        table = shared_cluster.varve("client", "close", row["id"])
    shared_cluster[1].await_log(row["id"])
    assert len(table.splitlines()) == 2
    assert not {"\x1b", "\u202e"} & set(table + shared_cluster[1].log())


def test_listing_and_closing_need_rights(secured, name):
    secured.varve("user", "create", "ann", "--password-stdin", stdin="a long secret")
    ann = secured.command_line(("ann", "a long secret"))
    with amqp_client(secured, secured[1], name):
        row = find(secured, lambda row: row["client_name"] == name)
        for right, command in (("--describe", ["list"]), ("--alter", ["close", row["id"]])):
            wait_for(lambda words=command: "PERMISSION_DENIED" in ann.attempt("client", *words, "-o", "json").stderr,
                     "the denial")
            secured.varve("client", "close", row["id"], "--dry-run")
            secured.varve("acl", "allow", "ann", "--cluster", right)
            ann.await_success("client", *command)
    secured[1].await_log("audit change user=ann")
    secured.varve("client", "close", "nonsense", code=2)
    secured.varve("client", "close", "9-1", code=3)
