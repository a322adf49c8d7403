"""Moves from a real Kafka to varve, and from there to a standby cluster, with the commands of the mirroring guide."""
import collections
import pathlib
import re
import shlex
import time

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic

import references
from java_programs import service, write_properties
from registry_clients import HERE
from secure_cluster import acl, password_of, upsertion
from varve_harness import reserved_address, wait_for
from varve_harness.certificates import Authority
from wire_client import WireClient, error_codes

GUIDE = (pathlib.Path(__file__).resolve().parents[2] / "docs/guides/mirroring.md").read_text()
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
WORDS = [f"word-{number}" for number in range(5)]
Record = collections.namedtuple("Record", "offset timestamp key value headers")


def steps(heading, source):
    """The commands of a section of the guide, with the address of the source."""
    section = GUIDE.split(f"## {heading}\n")[1].split("\n## ")[0]
    return [shlex.split(re.sub(r"--from \S+", f"--from {source}", line))
            for line in re.findall(r"^ +varve (.*)", section, re.MULTILINE)]


class Side:
    """Kafka's clients at one cluster."""

    def __init__(self, address):
        self.address = address
        self.settings = {"bootstrap.servers": address, "log_level": 0}
        self.admin = AdminClient(self.settings)

    def create(self, topic, partitions=1, **settings):
        config = {name.replace("_", "."): str(value) for name, value in settings.items()}
        self.admin.create_topics([NewTopic(topic, partitions, 1, config=config)])[topic].result()

    def producer(self, transactional_id=None, codec="none"):
        producer = Producer({**self.settings, "compression.type": codec, "linger.ms": 50, "enable.idempotence": True,
                             **({"transactional.id": transactional_id} if transactional_id else {})})
        if transactional_id:
            producer.init_transactions(60)
        return producer

    def write(self, topic, values, **fields):
        send(self.producer(), topic, values, **fields)

    def consumer(self, group):
        return Consumer({**self.settings, "group.id": group, "enable.auto.commit": False, "check.crcs": True,
                         "enable.partition.eof": True, "auto.offset.reset": "earliest", "fetch.wait.max.ms": 20})

    def partitions(self, topic=None):
        return [(name, index) for name, each in self.admin.list_topics(timeout=30).topics.items()
                if topic in (None, name) and not name.startswith("__") for index in each.partitions]

    def read(self, topic=None, group="nobody"):
        """The committed records of each partition, from the group's offsets on."""
        found = {partition: [] for partition in self.partitions(topic)}
        consumer, unfinished, deadline = self.consumer(group), set(found), time.monotonic() + 90
        consumer.assign([TopicPartition(*each) for each in found])
        while unfinished:
            assert time.monotonic() < deadline, f"the end of {unfinished} was not reached"
            for message in consumer.consume(1000, 0.1):
                partition = message.topic(), message.partition()
                if message.error():
                    assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
                    unfinished.discard(partition)
                else:
                    found[partition].append(Record(message.offset(), message.timestamp(), message.key(),
                                                   message.value(), message.headers()))
        consumer.close()
        return found

    def commit(self, group, offsets):
        consumer = self.consumer(group)
        consumer.commit(offsets=[TopicPartition(*each, offset) for each, offset in offsets.items()], asynchronous=False)
        consumer.close()

    def committed(self, group, partitions):
        consumer = self.consumer(group)
        found = consumer.committed([TopicPartition(*each) for each in partitions], 60)
        consumer.close()
        return {(each.topic, each.partition): each.offset for each in found}

    def trim(self, topic, offset):
        with WireClient(self.address) as client:
            assert not error_codes(client.ask("DeleteRecords", 1, timeout_ms=30_000,
                                              topics=[{"name": topic, "partitions": [{"offset": offset}]}]))

    def setting(self, topic, name):
        with WireClient(self.address.split(",")[0]) as client:
            return client.ask("DescribeConfigs", 4, resources=[{
                "resource_type": 2, "resource_name": topic, "configuration_keys": [name]
            }])["results"][0]["configs"][0]["value"]


def send(producer, topic, values, partition=0, **fields):
    errors = []
    for value in values:
        producer.produce(topic, value, partition=partition, on_delivery=lambda error, _: errors.append(error), **fields)
    assert producer.flush(60) == 0 and not any(errors), errors


def interleave_transactions(kafka, label):
    """Two producers overlap in both partitions, and each outcome follows each other. The logs end with an abort."""
    producers = [kafka.producer("till-1", "lz4"), kafka.producer("till-2")]
    for outcomes in [(True, False), (False, True), (True, True), (False, False)]:
        for producer in producers:
            producer.begin_transaction()
        for partition in (0, 1, 0):
            for producer, commits in zip(producers, outcomes, strict=True):
                send(producer, "payments", [f"{label} {'kept' if commits else 'aborted'}" * 9] * 3, partition)
        kafka.write("payments", [f"{label} plain"])
        for producer, commits in zip(producers, outcomes, strict=True):
            (producer.commit_transaction if commits else producer.abort_transaction)(60)


def fill_compacted(kafka):
    """Compaction thins a committed batch, and removes another one and an aborted one."""
    kafka.create("prices", cleanup_policy="compact")
    producer = kafka.producer("pricing", "zstd")
    for keys, commits in [(range(20), True), (range(0, 20, 3), True), (range(5), False), (range(0, 20, 3), True)]:
        producer.begin_transaction()
        for key in keys:
            producer.produce("prices", f"{commits} {len(keys)}" * 20, f"{key}")
        producer.flush(60)
        (producer.commit_transaction if commits else producer.abort_transaction)(60)
    kafka.write("prices", [None], key="1")
    kafka.write("prices", ["rolls"], key="last", timestamp=int(time.time() * 1000) + 2 * references.KAFKA_ROLL_MS)
    wait_for(lambda: len(kafka.read("prices")["prices", 0]) == 21, "Kafka to compact", pause=0.5)


def fill(kafka):
    kafka.create("payments", 2)
    interleave_transactions(kafka, "early")
    fill_compacted(kafka)
    for topic, start in [("trimmed", 37), ("emptied", 100)]:
        kafka.create(topic)
        send(kafka.producer(codec="gzip"), topic, [f"{number}" * 50 for number in range(100)])
        kafka.trim(topic, start)
    kafka.commit("billing", {("emptied", 0): 100})
    kafka.create("codecs", max_message_bytes=50 << 20)
    for codec in CODECS:
        send(kafka.producer(codec=codec), "codecs", [codec * 500, "", None], key=codec,
             timestamp=int(time.time() * 1000) - 3_600_000, headers=[("a", b"\0\xff"), ("a", None), ("", b"")])
    kafka.create("stamped", message_timestamp_type="LogAppendTime")
    kafka.write("stamped", ["a", "b"], timestamp=1)
    kafka.create("kept", cleanup_policy="")
    kafka.create("__connect_offsets")


def count_words(side, directory, total):
    """Runs the Streams application without local state, until it has counted each word so often."""
    def counts():
        found = {word.encode(): [] for word in WORDS}
        for records in side.read("counts").values():
            for record in records:
                found[record.key].append(int(record.value))
        return list(found.values())

    with service(directory / f"{total}.log", HERE / "java/WordCount.java", side.address, directory / f"{total}") as app:
        app.until(lambda: time.sleep(1) or all(len(each) >= total for each in counts()), "the counts")
    assert counts() == [list(range(1, total + 1))] * len(WORDS)


def stop_halfway(side, group):
    """The group has read half of each partition of `payments`. Returns the other halves."""
    records = side.read("payments")
    side.commit(group, {each: found[len(found) // 2 - 1].offset + 1 for each, found in records.items()})
    return {each: found[len(found) // 2:] for each, found in records.items()}


@pytest.fixture
def kafka(start_reference):
    return Side(start_reference(references.kafka)[0])


def test_everything_resumes_at_its_next_record_after_a_move(kafka, make_cluster, tmp_path):
    fill(kafka)
    for topic in ("words", "counts"):
        kafka.create(topic, 2)
    kafka.write("words", WORDS * 10)
    count_words(kafka, tmp_path, 10)

    cluster = make_cluster(3)
    # The topics must keep the source's values, whatever the defaults here are.
    cluster.varve("topic", "defaults", "--set", "retention.bytes=1", "--set", "cleanup.policy=compact,delete")
    varve = Side(cluster.bootstrap)
    check, create, verify, promote, describe, delete = steps("Move from Kafka", kafka.address)
    assert "__connect_offsets: it is not copied" in cluster.varve(*check)
    for step in (create, verify):
        cluster.varve(*step)
    assert varve.read() == kafka.read()

    # The source stays in use while a leader of the copy dies.
    cluster.api.leader("payments").kill()
    interleave_transactions(kafka, "late")
    cluster.start()
    kafka.admin.create_partitions([NewPartitions("codecs", 2)])["codecs"].result()
    kafka.create("later")
    kafka.write("codecs", ["new partition"], partition=1)
    kafka.write("later", ["new topic"])
    kafka.write("words", WORDS * 5, partition=1)
    kafka.trim("trimmed", 61)
    unread = stop_halfway(kafka, "billing")

    assert "warning" in cluster.varve(*promote)
    moved, partitions = varve.read(), kafka.partitions()
    assert moved == kafka.read()
    assert moved["trimmed", 0][0].offset == 61 and not any(b"aborted" in each.value for each in moved["payments", 0])
    for group in ("billing", "word-count"):
        assert varve.committed(group, partitions) == kafka.committed(group, partitions)
    assert varve.read("payments", "billing") == unread
    for topic, name in [("payments", "retention.ms"), ("payments", "retention.bytes"), ("payments", "cleanup.policy"),
                        ("prices", "cleanup.policy"), ("stamped", "message.timestamp.type")]:
        assert varve.setting(topic, name) == kafka.setting(topic, name)
    assert varve.setting("codecs", "max.message.bytes") == str(32 << 20)
    assert varve.setting("kept", "retention.ms") == "-1"
    assert "source_written" not in cluster.varve(*describe)
    cluster.varve(*delete)

    varve.write("emptied", ["next"])
    assert [each.offset for each in varve.read("emptied", "billing")["emptied", 0]] == [100]
    varve.write("words", WORDS * 5)
    count_words(varve, tmp_path, 20)
    cluster.await_healthy()


def test_a_share_group_keeps_its_start_offsets_and_settings(kafka, make_cluster):
    kafka.create("jobs", 2)
    kafka.write("jobs", [str(number) for number in range(5)])
    offsets = [{"topic_name": "jobs", "partitions": [{"start_offset": 3}]}]
    settings = [{"name": "share.delivery.count.limit", "value": "3"},
                {"name": "streams.num.standby.replicas", "value": "1"}]
    with WireClient(kafka.address) as client:
        assert not error_codes(client.ask("IncrementalAlterConfigs", 1, resources=[
            {"resource_type": 32, "resource_name": "workers", "configs": settings}]))
        client.ask("FindCoordinator", 3, key="workers")
        wait_for(lambda: not error_codes(client.ask("AlterShareGroupOffsets", 0, group_id="workers", topics=offsets)),
                 "Kafka to store the start offset", pause=0.5)
    cluster = make_cluster(1)
    cluster.varve("mirror", "create", "old", "--from", kafka.address, "--topics", "jobs", "--wait")
    cluster.varve("mirror", "promote", "old")
    group = cluster.api.call("DescribeGroup", group="workers")
    assert group.group.type == "share"
    assert (group.partitions[0].committed.offset, group.partitions[0].lag_records) == (3, 2)
    copied = cluster.api.call("GetGroupConfig", group="workers").settings
    assert [(each.name, each.value) for each in copied if not each.is_default] == [("share.delivery.count.limit", "3")]


def test_a_login_with_the_rights_of_the_guide_copies_records_offsets_and_acls(start_reference, make_cluster, tmp_path):
    authority, address = Authority(tmp_path, "ca"), reserved_address()
    pair = authority.broker()
    (tmp_path / "keys.pem").write_text(pair.key.read_text() + pair.cert.read_text())
    modules = {"scram-sha-256": "scram.ScramLoginModule required;", "scram-sha-512": "scram.ScramLoginModule required;",
               "plain": f'plain.PlainLoginModule required user_mirror="{password_of("mirror")}";'}
    settings = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL",
                "super.users": "User:ANONYMOUS", "ssl.keystore.type": "PEM",
                "ssl.keystore.location": tmp_path / "keys.pem", "sasl.enabled.mechanisms": ",".join(modules).upper(),
                **{f"listener.name.sasl_ssl.{name}.sasl.jaas.config": f"org.apache.kafka.common.security.{module}"
                   for name, module in modules.items()}}
    kafka = Side(start_reference(lambda _: references.kafka(tmp_path, settings, address))[0])
    rights = [("Read", "topic"), ("DescribeConfigs", "topic"), ("Describe", "group"), ("Describe", "cluster")]
    with WireClient(kafka.address) as client:
        for mechanism in (1, 2):
            assert not error_codes(client.ask("AlterUserScramCredentials", 0,
                                              upsertions=[upsertion("mirror", mechanism)]))
        assert not error_codes(client.ask("CreateAcls", 3, creations=[
            *(acl("mirror", *right) for right in rights), acl("ann", "Write", "topic", "pay", prefixed=True),
            acl("eve", "Read", "topic", "payments", allow=False)]))
    kafka.create("payments", 2)
    interleave_transactions(kafka, "secured")
    unread = stop_halfway(kafka, "billing")

    cluster = make_cluster(1, {"mirror.credentials_dir": tmp_path})
    source = ["--from", address, "--topics", ".*", "--credentials", "source"]
    for mechanism in modules:
        write_properties(tmp_path / "source.properties", {
            "bootstrap.servers": address, "security.protocol": "SASL_SSL", "ssl.ca.location": authority.cert,
            "sasl.mechanism": mechanism.upper(), "sasl.username": "mirror", "sasl.password": password_of("mirror")})
        cluster.varve("mirror", "check", *source)
    cluster.varve("mirror", "create", "old", *source, "--wait")
    assert "source_hides" not in cluster.varve("mirror", "promote", "old")
    assert Side(cluster.bootstrap).read("payments", "billing") == unread
    assert {(each["user"], each["permission"], each["operation"], each["name"], each["pattern"])
            for each in cluster.cli.json("acl", "list") if each["user"] != "mirror"} == {
        ("ann", "allow", "write", "pay", "prefixed"), ("eve", "deny", "read", "payments", "literal")}
    with WireClient(kafka.address) as client:
        assert not error_codes(client.ask("CreateAcls", 3, creations=[
            acl("mirror", "Describe", kind, "secret", prefixed=True, allow=False) for kind in ("topic", "group")]))
    wait_for(lambda: cluster.cli.attempt("mirror", "check", *source).stdout.count('begins with "secret"') == 2,
             "the hidden names")


def test_a_standby_takes_over_from_a_lost_primary(make_cluster):
    lost, cluster = make_cluster(3), make_cluster(1)
    primary, standby = Side(lost.bootstrap), Side(cluster.bootstrap)
    lost.create_topic("payments", 2)
    interleave_transactions(primary, "early")
    create, promote = steps("Keep a standby cluster", lost.bootstrap)
    cluster.varve(*create)
    interleave_transactions(primary, "late")
    records, unread = primary.read(), stop_halfway(primary, "billing")
    offsets = primary.committed("billing", records)
    wait_for(lambda: standby.read() == records and standby.committed("billing", records) == offsets, "the copy",
             pause=0.5)
    for broker in lost:
        broker.kill()
    cluster.varve(*promote)
    assert standby.read("payments", "billing") == unread
    standby.write("payments", ["after the failover"])
    assert standby.read()["payments", 0][:-1] == records["payments", 0]
