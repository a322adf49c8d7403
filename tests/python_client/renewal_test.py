"""A running client outlasts its certificates, logins, ids and brokers."""
import itertools
import shutil
import time

import pytest
import varve
from client_steps import fill, held_back, intercepted, numbers, stored, take, values
from varve._connection import Connection
from varve_harness import ADMIN_PASSWORD, wait_for
from varve_harness.certificates import Authority
from varve_harness.identity_provider import IdentityProvider


def test_renewed_tls_files_are_read_once_they_are_complete(make_cluster, tmp_path, caplog):
    cluster, authority = make_cluster(1, tls=True, login=True), Authority(tmp_path, "new")
    old, new = cluster.authority.client("admin"), authority.client("admin")
    ca = shutil.copy(cluster.authority.cert, tmp_path / "trusted.pem")
    with varve.Client(cluster.servers, tls=varve.Tls(ca, old.cert, old.key)) as client:
        client.create_topic("orders")
        shutil.copy(new.cert, old.cert)
        cluster[1].kill()
        future = client.producer().send("orders", b"0")
        wait_for(lambda: "previous TLS files" in caplog.text, "the warning")
        cluster[1].start()
        assert future.result().offset == 0
        shutil.copy(new.key, old.key)
        shutil.copy(authority.cert, ca)
        cluster[1].use_tls(authority, authority.broker())
        cluster[1].restart()
        assert stored(client, "orders") == [b"0"]


def test_a_password_is_replaced_under_a_running_consumer(make_cluster):
    cluster = make_cluster(1, login=True)
    with varve.Client(cluster.servers, user="admin", password=ADMIN_PASSWORD) as client:
        client.create_topic("orders")
        consumer = client.consumer("orders", group="kitchen")
        wait_for(lambda: consumer.poll(0) or consumer.assignment(), "the assignment")
        cluster.varve("user", "add-password", "admin", "--password-stdin", stdin="the next password")
        client.set_password("the next password")
        cluster.varve("user", "remove-password", "admin", "--old")
        fill(client, "orders", [b"tea"])
        assert values(take(consumer, 1)) == [b"tea"]


def test_a_job_outlasts_the_token_with_which_it_was_received(make_cluster, cleanup, monkeypatch):
    def is_refused(token):
        try:
            with varve.Client(cluster.servers, token=token) as other:
                return not other.list_queues()
        except varve.AccessError:
            return True

    monkeypatch.setattr("varve._stream._RENEWAL_SECONDS", 0.1)
    provider = cleanup.enter_context(IdentityProvider())
    cluster = make_cluster(1, provider.settings | {"security.oidc.clock_skew": "0s"}, login=True)
    cluster.varve("acl", "allow", "oidc:ann", "--queue", "jobs", "--read", "--write")
    cluster.varve("queue", "create", "jobs")
    tokens = [provider.token()]
    with varve.Client(cluster.servers, token=lambda: tokens[-1]) as client:
        client.enqueue("jobs", b"")
    tokens.append(provider.token(exp=time.time() + 10))
    later = provider.token(exp=time.time() + 12)
    with varve.Client(cluster.servers, token=lambda: tokens[-1]) as client:
        message = client.worker("jobs").receive(60)
        tokens.pop()
        wait_for(lambda: is_refused(later), "the expiry", pause=1)
        assert message.ack()


def test_a_forgotten_producer_goes_on_under_a_new_id_and_in_order(client, name):
    def refuse_once():
        if next(calls) == 1:
            raise varve.VarveError("PRODUCER_STATE_LOST", "forgotten")

    client.create_topic(name, settings={"max.message.bytes": 1000})
    calls = itertools.count()
    with intercepted("Produce", before=refuse_once), client.producer() as producer, held_back("GetTopic"):
        for value in numbers(200):
            producer.send(name, value)
    assert stored(client, name) == numbers(200)


@pytest.mark.parametrize("idle_seconds", [0, 3600], ids=["foreseen", "after an abort"])
def test_an_idle_transactional_id_is_registered_again_unless_it_is_fenced(make_cluster, monkeypatch, idle_seconds):
    def has_expired():
        return "idle" not in [each.transactional_id for each in cluster.api.call("ListTransactions").transactions]

    monkeypatch.setattr("varve._transactions._IDLE_SECONDS", idle_seconds)
    cluster = make_cluster(1, {"transactions.id_expiration": "1s"})
    with varve.Client(cluster.servers) as client:
        client.create_topic("orders")
        producer = client.producer(transactional_id="idle")
        wait_for(has_expired, "the expiry", pause=0.2)
        cluster[1].settings["transactions.id_expiration"] = "7d"
        cluster[1].restart()
        if idle_seconds:
            with pytest.raises(varve.TransactionAbortedError), producer.transaction():
                producer.send("orders", b"refused")
        with producer.transaction():
            producer.send("orders", b"0")
        client.producer(transactional_id="idle")
        with pytest.raises(varve.FencedError), producer.transaction():
            producer.send("orders", b"1")
        assert stored(client, "orders") == [b"0"]


def test_brokers_that_joined_later_are_used(make_cluster, monkeypatch):
    async def alone(connection, broker, method, *arguments):
        reply = await original(connection, broker, method, *arguments)
        if method == "GetCluster":
            del reply.brokers[:]
        return reply

    monkeypatch.setattr("varve._connection._BROKER_LIST_SECONDS", 0)
    cluster, original = make_cluster(3), Connection.call_once
    cluster.await_healthy()
    with monkeypatch.context() as patch:
        patch.setattr(Connection, "call_once", alone)
        client = varve.Client(cluster[1].grpc)
    with client:
        client.create_topic("orders")
        cluster[1].kill()
        assert [each.name for each in client.list_topics()] == ["orders"]


def test_the_time_for_a_connection_attempt_grows(shared_cluster, monkeypatch):
    async def slow(connection, broker, method, request, seconds):
        if method == "GetCluster":
            attempts.append(seconds)
            if seconds < 30:
                raise varve.UnavailableError("DEADLINE_EXCEEDED", "the handshake takes 30 s", retryable=True)
        return await original(connection, broker, method, request, seconds)

    original, attempts = Connection.call_once, []
    monkeypatch.setattr(Connection, "call_once", slow)
    with varve.Client(shared_cluster.servers, timeout=600):
        assert attempts == [5, 10, 20, 40]
