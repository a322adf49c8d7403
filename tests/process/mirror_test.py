"""Mirrors between real varve clusters. tests/differential/mirror_test.py moves from a real Kafka."""
import base64
import concurrent.futures
import re
import shlex

import kafka
import pika
import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from varve_harness import ADMIN_PASSWORD, SOURCE, Authority, Refused, rpc, wait_for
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
    # The following steps cannot check the source while a leadership returns to the restarted broker.
    wait_for(lambda: len({source.api.leader("orders", each).node for each in range(3)}) == 3, "even leaders")
    transact(source, "orders", [True, False])
    commit(source, "orders", 7)
    assert "are equal" in copy.varve(*verify)
    assert copy.varve(*promote).endswith("promoted orders\n")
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
    restored = make_cluster(1, {"restore": f"file://{tmp_path}", "restore.offset_gap": 0})
    assert restored.cli.json("mirror", "describe", "standby")["state"] == "paused"

    expected = records(primary, "orders")
    primary[1].kill()
    assert "--force" in standby.cli.attempt("mirror", "promote", "standby", "--wait", "0").stderr
    wait_for(lambda: "mirror_stopped" in standby.cli.attempt("doctor").stdout, "the condition", pause=0.3)
    assert "warning not_checked: the source was not asked" in standby.varve(*promote)
    assert records(standby, "orders") == expected and committed(standby) == [3]
    assert standby.api.produce("orders", ["after the failover"]).base_offset >= 9 + 2**38
    standby.await_healthy()
    assert "pause it first" in standby.cli.attempt("mirror", "delete", "standby").stderr
    standby.varve("mirror", "pause", "standby")
    standby.varve("mirror", "delete", "standby")


def test_debians_clients_cross_the_gaps_from_every_offset(make_cluster):
    """The first copy widens batches over the gaps. Later gaps become empty batches, also at the log's end."""
    source, copy = make_cluster(), make_cluster()
    for topic in ("orders", "emptied"):
        source.create_topic(topic)
    transact(source, "orders", [False, True, False])
    source.api.produce("emptied", ["old"])
    source.api.call("DeleteRecords", items=[{"topic": "emptied", "offset": 1}])
    copy.varve("mirror", "create", "old", "--from", source.bootstrap, "--topics", ".*", "--wait")
    for end, commits in [(12, False), (15, True), (18, False)]:
        transact(source, "orders", [commits])
        wait_for(lambda end=end: copy.api.offset("orders", "end") == end, "the copy")
    assert "4 records of 2 partitions are equal" in copy.varve("mirror", "verify", "old")
    copy.varve("mirror", "promote", "old")
    offsets = [3, 4, 12, 13]
    for start in range(18):
        assert copy.kcat("-C", "-t", "orders", "-o", start, "-e", "-q", "-X", "fetch.wait.max.ms=10",
                         "-f", "%o ").split() == [str(each) for each in offsets if each >= start]

    old = kafka.KafkaConsumer(bootstrap_servers=copy.bootstrap, api_version=(2, 0), fetch_max_wait_ms=10,
                              max_partition_fetch_bytes=1)
    partition = kafka.TopicPartition("orders", 0)
    old.assign([partition])
    old.seek(partition, 14)
    assert not old.poll(300)
    offsets.append(copy.api.produce("orders", ["own"]).base_offset)
    new = Consumer({"bootstrap.servers": copy.bootstrap, "group.id": "g", "fetch.wait.max.ms": 10})

    def read(poll):
        seen = []
        wait_for(lambda: seen.extend(poll()) or 18 in seen, "the last record", 20, pause=0)
        return seen

    for start in range(19):
        old.seek(partition, start)
        new.assign([TopicPartition("orders", 0, start)])
        assert (read(lambda: [each.offset for each in old.poll(50).get(partition, [])])
                == read(lambda: [each.offset() for each in new.consume(1, 0.05)])
                == [each for each in offsets if each >= start])
    old.close()
    new.close()


def test_a_tiered_copy_with_local_writers_and_a_group_that_ran_ahead(make_cluster, tmp_path):
    source, copy = make_cluster(), make_cluster(1, {"object_store.url": f"file://{tmp_path}"})
    source.create_topic("orders", settings={"segment.bytes": 65536})
    copy.varve("mirror", "create", "old", "--from", source.bootstrap, "--topics", ".*", "--wait")
    copy.api.call("AlterTopic", name="orders", set=[{"name": "remote.storage.enable", "value": "true"},
                                                    {"name": "local.retention.bytes", "value": "1"}])
    for _ in range(10):
        source.api.produce("orders", ["x" * 30_000])
    commit(source, "orders", 2)
    wait_for(lambda: copy[1].metric("varve_archive_segments") >= 2, "remote segments", pause=0.2)

    producer = Producer({"bootstrap.servers": copy.bootstrap, "transactional.id": "own"})
    producer.init_transactions(30)
    producer.begin_transaction()
    producer.produce("orders", b"own")
    with pytest.raises(KafkaException):
        producer.commit_transaction(30)
    producer.abort_transaction(30)
    del producer
    with copy.amqp() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("work", durable=True, arguments={"x-dead-letter-exchange": "varve.topic.orders"})
        channel.basic_publish("", "work", b"dead")
        channel.basic_reject(wait_for(lambda: channel.basic_get("work")[0], "the message").delivery_tag, requeue=False)
    consumer = Consumer({"bootstrap.servers": copy.bootstrap, "group.id": "billing", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    wait_for(lambda: (message := consumer.poll(0.2)) is not None and message.offset() == 9, "the last record")
    consumer.close()

    copy[1].kill()
    copy.start()
    verified = copy.varve("mirror", "verify", "old", code=1)
    assert "10 records of 1 partitions are equal" in verified and "offsets_not_copied" in verified
    wait_for(lambda: "has been used here" in copy.varve("mirror", "promote", "old", "--wait", "0", code=1),
             "the refusal")
    copy.varve("group", "delete", "billing", "--yes")
    copy.varve("mirror", "pause", "old")
    assert "the mirror is paused" in copy.varve("mirror", "verify", "old", code=1)
    assert "Lag:     ? offsets" in copy.varve("mirror", "describe", "old")
    copy.varve("mirror", "resume", "old")
    copy.varve("mirror", "promote", "old")
    assert committed(copy) == [2]
    wait_for(lambda: copy.api.read("orders")[10:] == [(10, "dead")], "the dead letter", pause=0.2)

    source.api.produce("orders", ["late"], key=b"k")
    assert "promoted at offset 10" in copy.cli.attempt("mirror", "delete", "old").stderr
    late = source.kcat("-C", "-t", "orders", "-p", "0", "-o", "10", "-e", "-K", r"\t")
    copy.kcat("-P", "-t", "orders", "-p", "0", "-K", r"\t", stdin=late)
    assert copy.api.read("orders")[11:] == [(11, "late")]
    copy.varve("mirror", "pause", "old")
    assert "not_checked" in copy.cli.attempt("mirror", "delete", "old").stderr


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
    return make_shared_cluster(1, {"mirror.credentials_dir": tmp_path_factory.mktemp("logins")}).accept_users()


def acl(user, kind, name="*", **fields):
    return {"user": user, "resource": f"ACL_RESOURCE_{kind}", "name": name, "operation": "ACL_OPERATION_ALL", **fields}


def log_in(copy, source, changes, *command, topics=".*"):
    values = {"bootstrap.servers": source.bootstrap, "security.protocol": "SASL_SSL", "sasl.mechanism": "PLAIN",
              "ssl.ca.location": source.authority.cert, "sasl.username": "admin", "sasl.password": ADMIN_PASSWORD}
    (copy[1].settings["mirror.credentials_dir"] / "source.properties").write_text(
        "".join(f"{key}={value}\n" for key, value in (values | changes).items() if value is not None))
    return copy.cli.attempt("mirror", *(command or ["check"]), "--from", source.bootstrap, "--topics", topics,
                            "--credentials", "source")


def test_every_mechanism_logs_in(secured, copy, provider):
    token = {"sasl.oauthbearer.token.endpoint.url": f"{provider.issuer}/token", "sasl.oauthbearer.scope": "mirrors",
             "sasl.oauthbearer.client.id": "robot", "sasl.oauthbearer.client.secret": CLIENT_SECRET,
             "sasl.oauthbearer.extensions": "logicalCluster=lkc-1", "sasl.username": None, "sasl.password": None}
    for mechanism in ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"):
        done = log_in(copy, secured, {"sasl.mechanism": mechanism, **(token if mechanism == "OAUTHBEARER" else {})})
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


def test_nothing_reports_a_complete_copy_of_a_source_that_hides_names(secured, copy):
    def hidden(topics, *options):
        return re.findall("source_hides: (.*)", log_in(copy, secured, login, "check", *options, topics=topics).stdout)

    secured.create_topic("eu.sales")
    secured.api.call("CreateUser", user="few", password="a long secret")
    secured.api.call("CreateAcls", acls=[acl("few", "TOPIC", "orders"), acl("few", "GROUP", "billing"),
                                         acl("few", "TOPIC", "eu.", prefixed=True)])
    login = {"sasl.username": "few", "sasl.password": "a long secret"}
    assert not hidden("orders", "--groups", "billing", "--no-acls")
    assert "cannot be read" in hidden(r"eu\..*", "--groups", "billing", "--no-acls")[0]
    secured.api.call("CreateAcls", acls=[acl("few", "CLUSTER", "")])
    assert not hidden(r"orders|eu\..*", "--groups", "billing")
    topics, groups = hidden(".*")
    assert "may not describe every topic," in topics and "may not describe every group," in groups
    secured.api.call("CreateAcls", acls=[acl("few", "GROUP"), acl("few", "TOPIC", "eu.pay", deny=True, prefixed=True)])
    assert not hidden("orders") and not hidden(r"eu\..*", "--exclude", r"eu\.pay.*")
    checked = log_in(copy, secured, login, topics=r"eu\..*")
    assert checked.returncode == 1 and "may be incomplete" in checked.stderr
    assert log_in(copy, secured, login, "check", "--allow-hidden", topics=r"eu\..*").returncode == 0

    created = log_in(copy, secured, login, "create", "few", "--no-acls", "--wait", topics=r"eu\..*")
    assert created.returncode == 0 and 'every topic that begins with "eu.pay"' in created.stdout
    described = copy.varve("mirror", "describe", "few")
    assert "incomplete" in described and "source_hides" in described and "100%" not in described
    assert "source_hides" in copy.varve("mirror", "verify", "few", code=1)
    assert "hides" in copy.varve("mirror", "verify", "few", "--allow-hidden")
    copy.await_conditions("mirror_incomplete")
    assert "--allow-hidden" in copy.varve("mirror", "promote", "few", "--wait", "0", code=1)
    assert "warning source_hides" in copy.varve("mirror", "promote", "few", "--allow-hidden")
    assert "source_hides" in copy.cli.attempt("mirror", "delete", "few").stderr
    copy.varve("mirror", "pause", "few")
    copy.varve("mirror", "delete", "few")
    secured.api.call("DeleteAcls", filters=[{"user": "few"}])
    secured.api.call("DeleteTopic", name="eu.sales")
    assert "source_hides" not in log_in(copy, secured, {}).stdout


def test_a_check_names_the_topics_that_no_acl_will_open(make_cluster, secured):
    source = make_cluster()
    for topic in ("eu.open", "closed"):
        source.create_topic(topic)
    secured.api.call("CreateAcls", acls=[acl("shop", "TOPIC", "eu.", prefixed=True)])
    secured.api.call("DeleteAcls", filters=[{"user": "group:mirrors", "resource": "ACL_RESOURCE_TOPIC"}])
    checked = secured.varve("mirror", "check", "--from", source.bootstrap, "--topics", ".*")
    secured.api.call("CreateAcls", acls=[acl("group:mirrors", "TOPIC")])
    secured.api.call("DeleteAcls", filters=[{"user": "shop"}])
    assert re.findall("acl_missing: (.*?):", checked) == ["closed"]


def test_each_command_needs_its_right(secured):
    secured.api.call("CreateUser", user="viewer", password="a long secret")
    viewer = secured.command_line(("viewer", "a long secret"))

    def denied(*command):
        return "PERMISSION_DENIED" in viewer.attempt("mirror", *command, "-o", "json").stderr

    assert denied("list") and denied("describe", "m")
    secured.api.call("CreateAcls", acls=[acl("viewer", "CLUSTER", "", operation="ACL_OPERATION_DESCRIBE")])
    assert not denied("list") and not denied("describe", "m")
    login = {"authorization": "Basic " + base64.b64encode(b"viewer:a long secret").decode()}
    with pytest.raises(Refused, match="PERMISSION_DENIED"):
        rpc.call(secured[1].channel, "VerifyMirror", {"name": "m", "topic": "orders"}, login, 20)
    spec = ("--from", secured.bootstrap, "--topics", ".*")
    assert denied("check", *spec) and denied("create", "m", *spec)
    assert denied("promote", "m", "--force", "--offset-gap", 0)
    for command in ("pause", "resume", "delete"):
        assert viewer.attempt("mirror", command, "m").returncode == viewer.attempt("mirror", "promote", "m").returncode
    secured.api.call("DeleteAcls", filters=[{"user": "viewer"}])


def test_acls_follow_and_own_ones_stay(secured, copy):
    def users():
        return {each.user for each in copy.api.call("ListAcls").acls} - {"group:mirrors", "ANONYMOUS"}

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
