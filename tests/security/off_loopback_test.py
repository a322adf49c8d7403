"""Clients without TLS that do not come from loopback, on a broker with `security.authentication: optional`.

The test runs in a network namespace of its own, in which the address REMOTE is local.
"""
import pika
import pytest
from all_listeners import AllListeners
from secure_cluster import acl, password_of, produce_request, upsertion
from varve_harness import HOST, isolate_network, reserved_address, run, wait_for
from varve_harness.management import Management
from wire_client import WireClient, error_codes

REMOTE = "192.0.2.1"


@pytest.fixture(scope="module")
def cluster():
    isolate_network()
    run(["ip", "address", "add", f"{REMOTE}/32", "dev", "lo"])
    cluster = AllListeners(settings={"security.authentication": "optional", "security.allow_anonymous": "true"})
    for port in "kafka", "amqp", "http":
        address = cluster[1].settings[f"{port}.address"] = getattr(cluster[1], port).replace(HOST, REMOTE)
        setattr(cluster[1], port, address)
    cluster.bootstrap = cluster[1].kafka
    cluster[1].settings |= {"external.kafka.address": reserved_address().replace(HOST, REMOTE),
                            "external.authentication": "required"}
    with cluster:
        cluster.admin("acl", "allow", "ANONYMOUS", "--all", "--cluster", "--topic", "*")
        yield cluster


def scram(user):
    return ["-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=SCRAM-SHA-256",
            "-X", f"sasl.username={user}", "-X", f"sasl.password={password_of(user)}"]


@pytest.mark.parametrize("listener", ["kafka", "external.kafka"])
def test_plain_is_refused_before_the_password_is_sent(cluster, listener):
    cluster[1].forget_log()
    with WireClient(cluster[1].settings[listener + ".address"]) as client:
        response = client.ask("SaslHandshake", 1, mechanism="PLAIN")
        assert (response["error_code"], sorted(response["mechanisms"])) == (33, ["SCRAM-SHA-256", "SCRAM-SHA-512"])
        client.await_close()
    wait_for(lambda: "SASL PLAIN requires TLS" in cluster[1].log(), "the log to name the cause")


def test_amqp_refuses_a_password(cluster):
    try:
        cluster.amqp("admin")
        raise AssertionError("the broker accepted the password")
    except pika.exceptions.AMQPConnectionError as error:
        assert "only over TLS or loopback" in str(error), error


def test_a_new_password_is_refused(cluster):
    with cluster.connect() as client:
        (result,) = client.ask("AlterUserScramCredentials", 0, upsertions=[upsertion("new")])["results"]
    assert result["error_code"] and "only over TLS or loopback" in result["error_message"], result


def test_an_anonymous_client_and_a_user_are_held_to_their_acls(cluster):
    cluster.admin("topic", "create", "here", "elsewhere", "-p", "1")
    cluster.admin("user", "create", "ann", "--password-stdin", stdin=password_of("ann"))
    with cluster.connect() as anonymous:
        assert not error_codes(anonymous.ask("CreateAcls", 3, creations=[
            acl("ann", "Read", "topic", "here") | {"host": REMOTE},
            acl("ann", "Read", "topic", "elsewhere") | {"host": "127.0.0.1"}]))
        wait_for(lambda: not error_codes(anonymous.ask("Produce", 9, **produce_request("here"))), "a leader")
        # A connection that has been served as anonymous cannot change its user.
        assert anonymous.ask("SaslHandshake", 1, mechanism="SCRAM-SHA-256")["error_code"] == 34
    assert cluster.kcat(*scram("ann"), "-C", "-t", "here", "-c", "1") == "v\n"
    assert "elsewhere" in cluster.kcat("-L") and "elsewhere" not in cluster.kcat(*scram("ann"), "-L")
    cluster.kcat(*scram("ann"), "-P", "-t", "here", stdin="denied\n", code=1)
    assert f"denied user=ann address={REMOTE}" in cluster[1].log()


def test_the_setting_allows_passwords_without_tls(cluster):
    cluster[1].settings["security.allow_plaintext_passwords"] = "true"
    cluster[1].restart()
    cluster.amqp("admin").close()
    with cluster.connect() as client:
        assert client.try_login("admin", password_of("admin"))["error_code"] == 0
    api = Management(cluster[1].http, ("admin", password_of("admin")))
    api.call("PUT", "users/remote", {"password": "secret", "tags": ""})
