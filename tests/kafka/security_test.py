"""TLS, logins, revocation and quotas on the Kafka port, with kcat, kafka-python and single requests."""
import re
import ssl
import struct
import subprocess
import sys
import time

import kafka
import pytest
from kafka.admin import (ACL, ACLFilter, ACLOperation, ACLPermissionType, ACLResourcePatternType, ResourcePattern,
                         ResourcePatternFilter, ResourceType)
from plaintext_clients import check_kafka_python_logs_the_cause
from secure_cluster import MECHANISMS, SecureCluster, acl, fetch_request, password_of, produce_request, upsertion
from varve_harness import program, run, wait_for
from wire_client import WireClient, error_codes

EVERYTHING = [("All", "topic"), ("All", "group")]


@pytest.fixture(scope="module")
def cluster():
    with SecureCluster(tls=True) as cluster, cluster.connect() as cluster.silent:
        cluster.silent.ask("ApiVersions", 0)  # It waits for the broker's time limit while the other tests run.
        yield cluster


def kcat_tls(cluster, protocol="SSL", ca=None):
    return ["-X", f"security.protocol={protocol}", "-X", f"ssl.ca.location={ca or cluster.ca}"]


def kcat_login(cluster, user, mechanism, password=None):
    return [*kcat_tls(cluster, "SASL_SSL"), "-X", f"sasl.mechanism={mechanism}", "-X", f"sasl.username={user}",
            "-X", f"sasl.password={password or password_of(user)}"]


def kcat_certificate(cluster, files):
    return [*kcat_tls(cluster), "-X", f"ssl.certificate.location={files[0]}", "-X", f"ssl.key.location={files[1]}"]


def kcat_complains(cluster, settings, complaint):
    """kcat would retry for a while, so it is stopped once it has named the cause."""
    errors = cluster.directory / "kcat-errors"
    with errors.open("w") as output, subprocess.Popen(
            ["kcat", "-b", cluster.bootstrap, "-L", "-m", "60", *settings], stderr=output) as process:
        try:
            wait_for(lambda: re.search(complaint, errors.read_text()), f"kcat to say {complaint}")
        finally:
            process.kill()


def python_login(cluster, user, mechanism):
    return {"bootstrap_servers": cluster.bootstrap, "security_protocol": "SASL_SSL", "ssl_cafile": str(cluster.ca),
            "sasl_mechanism": mechanism, "sasl_plain_username": user, "sasl_plain_password": password_of(user),
            "api_version": (2, 5, 0)}


def await_log(cluster, text):
    wait_for(lambda: text in cluster.brokers[1].log(), f"'{text}' in the log")


def set_quota(cluster, user, **rates):
    cluster.administer("AlterClientQuotas", 1, entries=[{
        "entity": [{"entity_type": "user", "entity_name": user}],
        "ops": [{"key": key, "value": rate or 0, "remove": rate is None} for key, rate in rates.items()]}])


def test_kcat_and_kafka_python_log_in_with_each_mechanism(cluster):
    cluster.add_user("ann", *EVERYTHING)
    for mechanism in MECHANISMS:
        cluster.create_topics(mechanism)
        # The values span several TLS records, and several writes.
        values = [mechanism * 40_000, "small", "from python" * 5_000]
        cluster.kcat(*kcat_login(cluster, "ann", mechanism), "-P", "-t", mechanism, stdin="\n".join(values[:2]))
        producer = kafka.KafkaProducer(**python_login(cluster, "ann", mechanism))
        producer.send(mechanism, values[2].encode()).get(60)
        producer.close()
        read = cluster.kcat(*kcat_login(cluster, "ann", mechanism), "-C", "-c", "3", "-t", mechanism)
        assert read.splitlines() == values
        consumer = kafka.KafkaConsumer(mechanism, auto_offset_reset="earliest", consumer_timeout_ms=60_000,
                                       **python_login(cluster, "ann", mechanism))
        assert [next(consumer).value.decode() for _ in values] == values
        consumer.close()


def test_a_wrong_password_and_an_unknown_user_get_the_same_error(cluster):
    messages = set()
    for user in ("admin", "nobody"):
        with cluster.connect() as client:
            response = client.try_login(user, "wrong-password")
            assert response["error_code"] == 58
            messages.add(response["error_message"])
            client.await_close()
    (message,) = messages
    kcat_complains(cluster, kcat_login(cluster, "admin", "SCRAM-SHA-512", "wrong-password"), re.escape(message))
    log = cluster.brokers[1].log()
    assert "wrong-password" not in log and password_of("admin") not in log


def test_a_plaintext_client_is_told_that_the_port_requires_tls(cluster):
    for settings in ([], [*kcat_login(cluster, "admin", "PLAIN"), *kcat_tls(cluster, "SASL_PLAINTEXT")]):
        kcat_complains(cluster, settings, "connecting to a SSL listener")
    await_log(cluster, "the client sent plaintext")
    java = {"client_software_name": "apache-kafka-java", "client_software_version": "4.0.0"}
    with WireClient(cluster.bootstrap) as client:
        assert not client.ask("ApiVersions", 3, **java)["error_code"]
        assert "requires TLS" in client.ask("FindCoordinator", 3, key="group")["error_message"]
        assert client.ask("InitProducerId", 4)["error_code"] == 14
        response = client.ask("Metadata", 12)
        (topic,) = response["topics"]
        assert not response["brokers"] and topic["error_code"] and "requires TLS" in topic["name"], response
        client.await_close()
    with WireClient(cluster.bootstrap) as client:
        response = client.ask("SaslHandshake", 1, mechanism="PLAIN")
        assert response["error_code"] == 33 and "requires TLS" in response["mechanisms"][0], response
        client.await_close()
    with WireClient(cluster.bootstrap) as client:
        client.ask("ApiVersions", 3, **java)
        client.send("Produce", 9, **produce_request("t"))
        client.await_close()


def test_kafka_python_without_tls_logs_the_cause(cluster):
    check_kafka_python_logs_the_cause(cluster, sys.executable)


def test_tls_mistakes_name_their_cause(cluster):
    foreign_ca, _ = cluster.certificate("foreign", issuer=None)
    kcat_complains(cluster, kcat_tls(cluster, ca=foreign_ca), "certificate verify failed")
    kcat_complains(cluster, kcat_certificate(cluster, cluster.certificate("stranger")), "Disconnected|Connection reset")
    await_log(cluster, "stranger")
    context = cluster.tls_context()
    context.load_cert_chain(*cluster.certificate("admin", issuer="foreign"))
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    try:
        WireClient(cluster.bootstrap, context)
        raise AssertionError("a certificate of another CA was accepted")
    except ssl.SSLError as error:
        assert error.reason == "TLSV1_ALERT_UNKNOWN_CA", error


def test_a_certificate_names_a_user(cluster):
    cluster.create_topics("carl", "not-carl")
    cluster.add_user("carl", ("All", "topic", "carl"))
    listing = cluster.kcat(*kcat_certificate(cluster, cluster.certificate("carl")), "-L")
    assert re.findall(r'topic "(.*?)"', listing) == ["carl"], listing


def test_only_the_certificate_of_a_user_lifts_the_limit_before_a_login(cluster):
    cluster.create_topics("cora")
    cluster.add_user("cora", ("Write", "topic", "cora"))
    context = cluster.tls_context()
    context.load_cert_chain(*cluster.certificate("cora"))
    with WireClient(cluster.bootstrap, context) as client:
        assert 29 not in error_codes(client.ask("Produce", 9, **produce_request("cora", value=bytes(100_000))))
    cluster.administer("AlterUserScramCredentials", 0, deletions=[{"name": "cora", "mechanism": n} for n in (1, 2)])
    with WireClient(cluster.bootstrap, context) as client:
        client.socket.sendall(struct.pack(">i", 100_000))
        client.await_close()
    await_log(cluster, "a request of 100000 bytes")


def test_sasl_out_of_order_closes_the_connection(cluster):
    with cluster.connect() as client:
        response = client.ask("SaslHandshake", 1, mechanism="GSSAPI")
        assert (response["error_code"], sorted(response["mechanisms"])) == (33, MECHANISMS)
        client.await_close()
    with cluster.connect() as client:
        assert client.ask("SaslAuthenticate", 2, auth_bytes=b"\0a\0b")["error_code"] == 34
        client.await_close()
    with cluster.connect() as client:
        client.ask("SaslHandshake", 1, mechanism="PLAIN")
        client.send("Metadata", 12)
        client.await_close()
    with cluster.connect() as client:
        client.socket.sendall(struct.pack(">i", 16 * 1024 + 1))
        client.await_close()
    await_log(cluster, "16384 before it has logged in")


def test_reauthentication_keeps_the_user_and_renews_the_session():
    with SecureCluster(settings={"kafka.reauthenticate_after": "1s"}) as short:
        short.add_user("ann")
        with short.connect("ann") as client:
            response = client.try_login("admin", password_of("admin"))
            assert response["error_code"] == 58 and "re-authenticate" in response["error_message"], response
            client.await_close()
        with short.connect("ann") as renewing, short.connect("ann") as lazy:
            def lazy_is_closed():
                assert renewing.try_login("ann", password_of("ann"))["session_lifetime_ms"] == 1000
                lazy.send("Metadata", 12)
                return not lazy.socket.recv(1000)

            wait_for(lazy_is_closed, "the session to expire")
            renewing.try_login("ann", password_of("ann"))
            assert renewing.ask("Metadata", 12)["brokers"]


def test_kafka_python_administers_acls(cluster):
    admin = kafka.KafkaAdminClient(**python_login(cluster, "admin", "SCRAM-SHA-256"))
    rules = [ACL("User:dora", "*", ACLOperation.READ, permission, ResourcePattern(ResourceType.TOPIC, name, pattern))
             for permission, name, pattern in [(ACLPermissionType.ALLOW, "log-", ACLResourcePatternType.PREFIXED),
                                               (ACLPermissionType.DENY, "log-pay", ACLResourcePatternType.LITERAL)]]

    def selecting(name=None, pattern=ACLResourcePatternType.ANY):
        return ACLFilter("User:dora", None, ACLOperation.ANY, ACLPermissionType.ANY,
                         ResourcePatternFilter(ResourceType.ANY, name, pattern))

    malformed = ACL("dora", "*", ACLOperation.READ, ACLPermissionType.ALLOW, rules[0].resource_pattern)
    result = admin.create_acls([rules[0], malformed, rules[1]])
    assert result["succeeded"] == rules and len(result["failed"]) == 1, result
    assert set(admin.describe_acls(selecting())[0]) == set(rules)
    assert admin.describe_acls(selecting("log-web", ACLResourcePatternType.MATCH))[0] == rules[:1]
    ((_, deleted, _),) = admin.delete_acls([selecting("log-pay")])
    assert [rule for rule, _ in deleted] == rules[1:]
    assert admin.describe_acls(selecting())[0] == rules[:1]
    admin.close()


def test_each_user_of_a_scram_request_has_its_own_result(cluster):
    with cluster.connect("admin") as admin:
        altered = admin.ask("AlterUserScramCredentials", 0, deletions=[{"name": "e", "mechanism": 1}], upsertions=[
            upsertion("a", 2), upsertion("b"), upsertion("b"), upsertion("c") | {"mechanism": 9},
            upsertion("d") | {"iterations": 1}])
        assert [(one["user"], one["error_code"]) for one in altered["results"]] == [
            ("a", 0), ("b", 92), ("c", 33), ("d", 93), ("e", 91)], altered
        described = admin.ask("DescribeUserScramCredentials", 0, users=[{"name": "a"}, {"name": "b"}])["results"]
        assert [(one["error_code"], one["credential_infos"]) for one in described] == [
            (0, [{"mechanism": 2, "iterations": 4096}]), (91, [])], described


def test_a_removed_user_loses_its_connections_on_every_broker():
    with SecureCluster(3) as three:
        clients = []
        for node in three.brokers:  # Each broker applies a change before it answers.
            with three.connect("admin", node) as admin:
                assert not error_codes(admin.ask("AlterUserScramCredentials", 0, upsertions=[upsertion(f"u{node}")]))
            clients.append(three.connect(f"u{node}", node))
        with three.connect("admin", 3) as bystander:
            deletions = [{"name": f"u{node}", "mechanism": 1} for node in three.brokers]
            three.administer("AlterUserScramCredentials", 0, deletions=deletions)
            for client in clients:
                with client:
                    client.await_close()
            assert bystander.ask("Metadata", 12)["brokers"]


def test_a_connection_that_has_used_thousands_of_rights_ends_when_the_first_is_removed(cluster):
    cluster.add_user("many", ("Read", "topic"))
    with cluster.connect("many") as client:
        assert 29 not in error_codes(client.ask("Fetch", 12, **fetch_request(*(f"t{n}" for n in range(5000)))))
        cluster.administer("CreateAcls", 3, creations=[acl("many", "Read", "topic", "t0", allow=False)])
        client.await_close()
    await_log(cluster, "has used too many rights")


def test_the_sequence_gap_of_a_denied_batch_is_reported_at_once(cluster):
    topic_authorization_failed, out_of_order_sequence_number = 29, 45
    cluster.create_topics("gap")
    cluster.add_user("denied", ("Describe", "topic"))
    ids = cluster.administer("InitProducerId", 0, transactional_id=None, transaction_timeout_ms=60_000)

    def batch(sequence):
        return produce_request("gap", producer=(ids["producer_id"], ids["producer_epoch"], sequence))

    cluster.administer("Produce", 9, **batch(0))
    with cluster.connect("denied") as client:
        assert topic_authorization_failed in error_codes(client.ask("Produce", 9, **batch(1)))
        cluster.administer("CreateAcls", 3, creations=[acl("denied", "Write", "topic", "gap")])
        assert out_of_order_sequence_number in error_codes(client.ask("Produce", 9, **batch(2)))


def test_a_user_over_its_quota_is_slowed_and_another_is_not(cluster):
    cluster.create_topics("bulk")
    for user in ("slow", "fast"):
        cluster.add_user(user, *EVERYTHING)
    set_quota(cluster, "slow", producer_byte_rate=300_000, consumer_byte_rate=300_000)
    of_slow = [{"entity_type": "user", "match": "slow"}]
    (entry,) = cluster.administer("DescribeClientQuotas", 1, components=of_slow)["entries"]
    assert [value["value"] for value in entry["values"]] == [300_000, 300_000], entry
    produce = produce_request("bulk", value=bytes(250_000))
    for api, version, request in [("Produce", 9, produce), ("Fetch", 12, fetch_request("bulk", max_bytes=1))]:
        with cluster.connect("slow") as slow, cluster.connect("fast") as fast:
            pause = 0
            while not pause:
                began = time.monotonic()
                response = slow.ask(api, version, **request)
                assert not error_codes(response)
                pause = response["throttle_time_ms"]
            slow.send("Metadata", 12)
            assert [fast.ask(api, version, **request)["throttle_time_ms"] for _ in range(5)] == [0] * 5
            slow.response("Metadata", 12)
            assert time.monotonic() - began >= (pause - 1) / 1000
    set_quota(cluster, "slow", producer_byte_rate=None, consumer_byte_rate=None)
    assert cluster.administer("DescribeClientQuotas", 1)["entries"] == []


def test_a_login_beyond_the_connection_quota_is_disconnected(cluster):
    cluster.add_user("few")
    run(["env", "VARVE_USER=admin", f"VARVE_PASSWORD={password_of('admin')}", program("VARVE"), "quota", "set", "few",
         "--connections", "1", "--server", cluster.servers, "--tls-ca", cluster.ca])

    def logs_in():
        with cluster.connect() as client:
            client.ask("SaslHandshake", 1, mechanism="PLAIN")
            client.send("SaslAuthenticate", 2, auth_bytes=f"\0few\0{password_of('few')}".encode())
            return bool(client.socket.recv(1))

    with cluster.connect("few"):
        assert not logs_in()
        await_log(cluster, "quota of 1 connections")
    wait_for(logs_in, "the closed connection to be released")


def test_a_connection_that_never_logs_in_is_closed(cluster):
    cluster.silent.await_close()
    await_log(cluster, "did not log in within")
