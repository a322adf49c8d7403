"""Failed logins stay limited, and do not lock out the other clients of their address."""
import base64
import contextlib
import hashlib
import hmac
import urllib.error
import urllib.request

import pika
import pytest
from varve_harness import Refused, rpc, wait_for
from wire_client import WireClient


@pytest.fixture
def broker(make_cluster):
    broker = make_cluster(login=True)[1]
    broker.call("CreateUser", user="app", password="new")
    return broker


def outcome(channel, password):
    header = {"authorization": "Basic " + base64.b64encode(f"app:{password}".encode()).decode()}
    try:
        return rpc.call(channel, "WhoAmI", {}, header, 30).user
    except Refused as error:
        return error.reason


def send_scram(client, user, password=None):
    """Leaves the last response unread. Without a password, the proof is wrong."""
    client.ask("SaslHandshake", 1, mechanism="SCRAM-SHA-256")
    bare = f"n={user},r=x"
    first = client.ask("SaslAuthenticate", 2, auth_bytes=f"n,,{bare}".encode())["auth_bytes"].decode()
    nonce, salt, count = (field[2:] for field in first.split(","))
    last, proof = f"c=biws,r={nonce}", bytes(32)
    if password:
        salted = hashlib.pbkdf2_hmac("sha256", password.encode(), base64.b64decode(salt), int(count))
        key = hmac.digest(salted, b"Client Key", "sha256")
        mask = hmac.digest(hashlib.sha256(key).digest(), f"{bare},{first},{last}".encode(), "sha256")
        proof = bytes(a ^ b for a, b in zip(key, mask, strict=True))
    client.send("SaslAuthenticate", 2, auth_bytes=f"{last},p=".encode() + base64.b64encode(proof))


def scram_succeeds(client):
    send_scram(client, "app", "new")
    return client.response("SaslAuthenticate", 2)["error_code"] == 0


def fail_until_throttled(broker, stack, name_of):
    for attempt in range(600):
        send_scram(stack.enter_context(WireClient(broker.kafka)), name_of(attempt))
        if attempt % 20 == 0 and broker.metric("varve_logins_throttled_total"):
            return
    pytest.fail("the guesses are not limited")


def test_clients_with_an_old_scram_password_disturb_nobody(broker):
    with contextlib.ExitStack() as stack:
        stale = [stack.enter_context(WireClient(broker.kafka)) for _ in range(16)]
        for client in stale:
            send_scram(client, "app")
        assert outcome(broker.channel, "new") == "app"
        assert scram_succeeds(stack.enter_context(WireClient(broker.kafka)))
        assert all("wrong" in client.response("SaslAuthenticate", 2)["error_message"] for client in stale)


def test_scram_guesses_spare_open_connections_and_other_methods(broker):
    with contextlib.ExitStack() as stack, WireClient(broker.kafka) as connected:
        assert scram_succeeds(connected)
        fail_until_throttled(broker, stack, lambda _: "app")
        assert scram_succeeds(connected)
        assert outcome(broker.channel, "new") == "app"


def test_guesses_at_other_names_spare_a_new_user(broker):
    with contextlib.ExitStack() as stack:
        fail_until_throttled(broker, stack, lambda attempt: f"nobody{attempt}")
        assert outcome(broker.channel, "new") == "app"
        assert scram_succeeds(stack.enter_context(WireClient(broker.kafka)))


def test_password_guesses_spare_an_open_connection_unless_they_come_from_it(broker):
    guesses = iter(range(10_000))
    with rpc.open_channel(broker.grpc, None) as guesser:
        assert outcome(broker.channel, "new") == outcome(guesser, "new") == "app"
        wait_for(lambda: outcome(guesser, next(guesses)) == outcome(guesser, "new") == "LOGIN_THROTTLED", "the limit")
        assert outcome(broker.channel, "new") == "app"


def fail_grpc(broker):
    assert outcome(broker.channel, "old") != "app"


def fail_kafka(broker):
    with WireClient(broker.kafka) as client:
        send_scram(client, "app", "old")
        assert client.response("SaslAuthenticate", 2)["error_code"] != 0


def fail_amqp(broker):
    with pytest.raises(pika.exceptions.AMQPConnectionError):
        pika.BlockingConnection(pika.URLParameters(f"amqp://app:old@{broker.amqp}"))


def fail_http(broker):
    request = urllib.request.Request(f"http://{broker.http}/v1/SecurityService/WhoAmI", b"{}", {
        "content-type": "application/json", "authorization": "Basic " + base64.b64encode(b"app:old").decode()})
    with pytest.raises(urllib.error.HTTPError):
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60)


@pytest.mark.parametrize("fail", [fail_grpc, fail_kafka, fail_amqp, fail_http])
def test_a_client_with_an_old_password_does_not_fill_the_log(broker, fail):
    broker.forget_log()
    for _ in range(40):
        fail(broker)
    assert broker.metric("varve_login_failures_total") == 40
    assert "login failed user=app" in broker.log()
    # The refusal has two causes: the wrong password, and then the throttle.
    assert broker.log().count(" warn ") <= 14, broker.log()
    with WireClient(broker.kafka) as other:
        send_scram(other, "admin", "guess")
        broker.await_log("login failed user=admin")
