"""One tenant's connections cannot keep others out of max_connections."""
import contextlib

import pytest
from varve_harness import wait_for
from varve_harness.fairness import connect, kafka_call
from wire_client import WireClient

LIMIT = 32
API_VERSIONS = b"\0\x12\0\0\0\0\0\x01\xff\xff"


@pytest.fixture
def held():
    with contextlib.ExitStack() as stack:
        yield stack


def admitted(held, broker, source):
    connection = held.enter_context(connect(broker.kafka, source))
    with contextlib.suppress(ConnectionError):
        connection.sendall(len(API_VERSIONS).to_bytes(4) + API_VERSIONS)
        with connection.makefile("rb") as replies:
            return replies.read(int.from_bytes(replies.read(4))) and connection
    return None


def test_an_address_with_every_connection_gives_way(make_cluster, held):
    broker = make_cluster(1, {"max_connections": LIMIT})[1]
    oldest = admitted(held, broker, "127.0.0.2")
    wait_for(lambda: not admitted(held, broker, "127.0.0.2"), "a refusal", pause=0)
    assert broker.http_get("/readyz")[0] == 200
    others = [admitted(held, broker, "127.0.0.3") for _ in range(LIMIT // 4)]
    assert all(others)
    for _ in range(LIMIT):
        admitted(held, broker, "127.0.0.2")
    assert all(kafka_call(connection, API_VERSIONS) for connection in [oldest, *others])


def test_a_broker_full_of_small_tenants_refuses_more(make_cluster, held):
    broker = make_cluster(1, {"max_connections": LIMIT})[1]
    connections = [admitted(held, broker, f"127.0.0.{2 + number // 3}") for number in range(LIMIT + 4)]
    assert not all(connections)
    assert all(kafka_call(connection, API_VERSIONS) for connection in connections if connection)
    assert "accepts no connections" in broker.http_get("/readyz")[1]


@pytest.mark.parametrize("logs_in", [True, False])
def test_users_on_one_address_cannot_keep_each_other_out(make_cluster, held, logs_in):
    cluster = make_cluster(1, {"max_connections": LIMIT}, tls=True, login=True)
    cluster.varve("user", "create", "ann", "--password-stdin", stdin="a long secret")
    established = held.enter_context(cluster.amqp())
    tls = cluster.authority.context()
    for _ in range(LIMIT + 4):
        client = held.enter_context(WireClient(cluster.bootstrap, tls))
        if logs_in:
            client.try_login("ann", "a long secret")
            client.ask("Metadata", 12)
    held.enter_context(cluster.amqp()).channel()
    cluster.varve("topic", "list")
    established.channel()
