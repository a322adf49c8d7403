"""Mirrors between real varve clusters. tests/differential/mirror_test.py moves from a real Kafka."""
import concurrent.futures
import re
import shlex

import pika
import pytest
from varve_harness import ADMIN_PASSWORD, SOURCE, Authority, wait_for
from varve_harness.identity_provider import CLIENT_SECRET, IdentityProvider

GUIDE = (SOURCE / "docs/guides/mirroring.md").read_text()


def steps(heading, source):
    """The commands of a section of the guide, with the address of the source."""
    section = GUIDE.split(f"## {heading}\n")[1].split("\n## ")[0]
    return [shlex.split(re.sub(r"--from \S+", f"--from {source.bootstrap}", line))
            for line in re.findall(r"^ +varve (.*)", section, re.MULTILINE)]


def records(cluster, topic):
    """What a Kafka consumer sees."""
    return sorted(cluster.kcat("-C", "-t", topic, "-e", "-q", "-X", "fetch.wait.max.ms=20", "-X", "check.crcs=true",
                               "-f", "%p %o %T %k %s %h\n").splitlines())


def transact(cluster, topic, outcomes):
    producer = cluster.api.init_producer(topic)
    for commit in outcomes:
        cluster.api.produce(topic, [f"commit={commit}"] * 2, producer=producer, transactional_id=topic)
        producer = cluster.api.end_transaction(topic, producer, commit)


def commit(cluster, topic, offset):
    cluster.api.call("CommitOffsets", group="billing", offsets=[{"topic": topic, "offset": offset}])


def committed(cluster):
    return [each.offset for each in cluster.api.call("FetchOffsets", group="billing").offsets]


def test_a_move_as_in_the_guide_while_leaders_die(make_cluster):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        source, copy = make_cluster(3, start=False), make_cluster(3, start=False)
        list(pool.map(lambda each: each.start(), (source, copy)))
    source.create_topic("orders", 3, settings={"retention.ms": 3_600_000})
    source.kcat("-P", "-t", "orders", "-K:", "-z", "zstd", "-H", "h=1", stdin="".join(f"{n}:{n}\n" for n in range(300)))
    transact(source, "orders", [True, False, True])
    check, create, verify, promote, describe, delete = steps("Move from Kafka", source)
    assert "Partitions:     3" in copy.varve(*check)
    copy.varve(*create)
    assert records(copy, "orders") == records(source, "orders")
    assert "TOPIC_MIRRORED" in copy.cli.attempt("produce", "orders", "-o", "json", stdin="own\n").stderr
    with copy.amqp() as connection, pytest.raises((pika.exceptions.NackError, pika.exceptions.ChannelClosed)):
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_publish("varve.topic.orders", "key", b"own")

    for side in (source, copy):
        source.api.produce("orders", ["before"])
        side.api.leader("orders").kill()
        source.api.produce("orders", ["after"])
    source.start()
    copy.start()
    transact(source, "orders", [True, False])
    commit(source, "orders", 7)
    assert "are equal" in copy.varve(*verify)
    assert copy.varve(*promote) == "promoted orders\n"
    assert records(copy, "orders") == records(source, "orders")
    assert 7 in committed(copy)
    assert copy.api.produce("orders", ["own"]).base_offset == source.api.offset("orders", "end")
    assert "promoted" in copy.varve(*describe)
    copy.varve(*delete)
    assert copy.cli.json("mirror", "list") == []


def test_a_failover_as_in_the_guide_and_a_restored_standby(make_cluster, tmp_path):
    primary, standby = make_cluster(), make_cluster(1, {"object_store.url": f"file://{tmp_path}"})
    primary.create_topic("orders")
    transact(primary, "orders", [True, True, False])
    commit(primary, "orders", 3)
    create, promote = steps("Keep a standby cluster", primary)
    standby.varve(*create)
    wait_for(lambda: standby.cli.attempt("group", "describe", "billing").returncode == 0, "the group")
    wait_for(lambda: standby[1].metric("varve_mirror_lag_seconds", mirror="standby") == 0, "the metric")
    standby.varve("backup", "now")
    restored = make_cluster(1, {"restore": f"file://{tmp_path}"})
    assert restored.cli.json("mirror", "describe", "standby")["state"] == "paused"

    expected = records(primary, "orders")
    primary[1].kill()
    assert "--force" in standby.cli.attempt("mirror", "promote", "standby", "--wait", "0").stderr
    wait_for(lambda: "mirror_stopped" in standby.cli.attempt("doctor").stdout, "the condition", pause=0.3)
    standby.varve(*promote)
    assert records(standby, "orders") == expected and committed(standby) == [3]
    assert standby.api.produce("orders", ["after the failover"]).base_offset == 9
    standby.await_healthy()


@pytest.fixture(scope="module")
def provider():
    with IdentityProvider() as running:
        yield running


@pytest.fixture(scope="module")
def secured(make_shared_cluster, provider):
    source = make_shared_cluster(1, provider.settings, tls=True, login=True)
    source.create_topic("orders")
    source.api.produce("orders", ["secret"])
    source.api.call("CreateAcls", acls=[acl("group:mirrors", kind) for kind in ("TOPIC", "GROUP")]
                    + [acl("group:mirrors", "CLUSTER", name="")])
    return source


@pytest.fixture(scope="module")
def copy(make_shared_cluster, tmp_path_factory):
    return make_shared_cluster(1, {"mirror.credentials_dir": tmp_path_factory.mktemp("logins")})


def acl(user, kind, name="*", **fields):
    return {"user": user, "resource": f"ACL_RESOURCE_{kind}", "name": name, "operation": "ACL_OPERATION_ALL", **fields}


def log_in(copy, source, changes, *command):
    values = {"bootstrap.servers": source.bootstrap, "security.protocol": "SASL_SSL", "sasl.mechanism": "PLAIN",
              "ssl.ca.location": source.authority.cert, "sasl.username": "admin", "sasl.password": ADMIN_PASSWORD}
    (copy[1].settings["mirror.credentials_dir"] / "source.properties").write_text(
        "".join(f"{key}={value}\n" for key, value in (values | changes).items()))
    return copy.cli.attempt("mirror", *(command or ["check"]), "--from", source.bootstrap, "--topics", ".*",
                            "--credentials", "source")


def test_every_mechanism_logs_in(secured, copy, provider):
    token = {"sasl.oauthbearer.token.endpoint.url": f"{provider.issuer}/token", "sasl.oauthbearer.scope": "mirrors",
             "sasl.oauthbearer.client.id": "robot", "sasl.oauthbearer.client.secret": CLIENT_SECRET}
    for mechanism in ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"):
        done = log_in(copy, secured, {"sasl.mechanism": mechanism, **token})
        assert done.returncode == 0 and "Offsets:        1\n" in done.stdout, mechanism + done.stdout + done.stderr


def test_a_failed_login_names_its_cause(secured, copy, tmp_path):
    for changes, cause in [({"sasl.password": "wrong"}, "refused the login"),
                           ({"ssl.ca.location": Authority(tmp_path, "other").cert}, "is not trusted"),
                           ({"bootstrap.servers": "elsewhere:9093"}, "does not list")]:
        done = log_in(copy, secured, changes)
        assert done.returncode == 1 and cause in done.stderr and ADMIN_PASSWORD not in done.stderr
    source = ["mirror", "check", "--from", secured.bootstrap, "--topics", ".*"]
    assert "TLS" in copy.cli.attempt(*source).stderr
    copy.varve(*source, "--credentials", "../source", code=2)


def test_acls_follow_and_own_ones_stay(secured, copy):
    def users():
        return {each.user for each in copy.api.call("ListAcls").acls} - {"group:mirrors"}

    secured.api.call("CreateAcls", acls=[acl("ann", "TOPIC"), acl("CN=eve,O=x", "TOPIC", deny=True)])
    refused = log_in(copy, secured, {})
    assert refused.returncode == 1 and "error acl_refused" in refused.stdout
    secured.api.call("DeleteAcls", filters=[{"user": "CN=eve,O=x"}])
    copy.api.call("CreateAcls", acls=[acl("own", "TOPIC")])
    assert "warning user_missing" in log_in(copy, secured, {}, "create", "secured", "--wait").stdout
    assert users() == {"own", "ann"} and copy.api.read("orders") == [(0, "secret")]
    secured.api.call("DeleteAcls", filters=[{"user": "ann"}])
    secured.api.call("CreateAcls", acls=[acl("bob", "GROUP", deny=True)])
    copy.varve("mirror", "promote", "secured")
    assert users() == {"own", "bob"}
