"""Moves from a real Kafka to varve, and from there to a standby cluster, with the commands of the mirroring guide."""
import collections
import contextlib
import pathlib
import re
import shlex
import time

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic

import references
from java_programs import service, tool, write_properties
from registry_clients import HERE
from secure_cluster import acl, password_of, upsertion
from varve_harness import reserved_address, wait_for
from varve_harness.certificates import Authority
from wire_client import WireClient, error_codes

GUIDE = (pathlib.Path(__file__).resolve().parents[2] / "docs/guides/mirroring.md").read_text()
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
WORDS = [f"word-{number}" for number in range(5)]
USERS = ("mirror", "shop", "billing", "dispatch")
MODULES = {"scram-sha-256": "scram.ScramLoginModule required;", "scram-sha-512": "scram.ScramLoginModule required;",
           "plain": "plain.PlainLoginModule required "
                    + " ".join(f'user_{user}="{password_of(user)}"' for user in USERS) + ";"}
Record = collections.namedtuple("Record", "offset timestamp key value headers")


def steps(heading, source):
    """The commands of a section of the guide, with the address of the source."""
    section = GUIDE.split(f"## {heading}\n")[1].split("\n## ")[0]
    return [shlex.split(re.sub(r"--from \S+", f"--from {source}", line))
            for line in re.findall(r"^ +varve (.*)", section, re.MULTILINE)]


class Side:
    """Kafka's clients at one cluster."""

    def __init__(self, address, user=None, authority=None):
        self.address, self.user, self.authority = address, user, authority
        self.settings = {"bootstrap.servers": address, "log_level": 0}
        if user:  # Kafka 4 refuses the SCRAM nonce of librdkafka before 2.6.1.
            self.settings |= {"security.protocol": "SASL_SSL", "ssl.ca.location": str(authority.cert),
                              "sasl.mechanism": "PLAIN", "sasl.username": user, "sasl.password": password_of(user)}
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

    def work(self, directory, count):
        """Takes so many jobs as a member of the share group `workers`, and accepts them."""
        settings = write_properties(directory / "worker.properties", {
            "security.protocol": "SASL_SSL", "ssl.truststore.type": "PEM", "sasl.mechanism": "SCRAM-SHA-512",
            "ssl.truststore.location": self.authority.cert,
            "sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required "
                                f'username="{self.user}" password="{password_of(self.user)}";'})
        return tool(self.address, "console-share-consumer", "--topic", "jobs", "--group", "workers",
                    "--max-messages", count, "--command-config", settings).split()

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
    assert varve.setting("codecs", "max.message.bytes") == kafka.setting("codecs", "max.message.bytes")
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
    # The isolation level is Kafka's default, which differs from varve's.
    assert {each.name: each.value for each in copied if not each.is_default} == {
        "share.delivery.count.limit": "3", "share.isolation.level": "read_uncommitted"}


@contextlib.contextmanager
def secured_kafka(directory, authority, address):
    """Its plain listener is for a super user, and the one at `address` requires a login."""
    pair = authority.broker()
    (directory / "keys.pem").write_text(pair.key.read_text() + pair.cert.read_text())
    settings = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL",
                "super.users": "User:ANONYMOUS", "ssl.keystore.type": "PEM",
                "group.share.record.lock.duration.ms": 50_000, "group.share.delivery.count.limit": 8,
                "ssl.keystore.location": directory / "keys.pem", "sasl.enabled.mechanisms": ",".join(MODULES).upper(),
                **{f"listener.name.sasl_ssl.{name}.sasl.jaas.config": f"org.apache.kafka.common.security.{module}"
                   for name, module in MODULES.items()}}
    with references.kafka(directory, settings, address) as plain:
        yield plain


class SecuredMove:
    """A Kafka and a varve cluster that both require logins. The mirror has the rights that the guide names."""

    def __init__(self, start_reference, make_cluster, directory):
        self.directory, self.authority, self.address = directory, Authority(directory, "ca"), reserved_address()
        self.kafka = Side(start_reference(lambda _: secured_kafka(directory, self.authority, self.address))[0])
        self.cluster = make_cluster(1, {"mirror.credentials_dir": directory}, tls=True, login=True)
        self.add_user("mirror", ("Read", "topic"), ("DescribeConfigs", "topic"), ("Describe", "group"),
                      ("Describe", "cluster"), ("DescribeConfigs", "group", "workers"))
        self.log_in("scram-sha-512")

    def administer(self, api, version, /, **fields):
        with WireClient(self.kafka.address) as client:
            assert not error_codes(client.ask(api, version, **fields))

    def add_user(self, user, *rights):
        for mechanism in (1, 2):
            self.administer("AlterUserScramCredentials", 0, upsertions=[upsertion(user, mechanism)])
        self.grant(*(acl(user, *right) for right in rights))

    def grant(self, *acls):
        self.administer("CreateAcls", 3, creations=list(acls))

    def revoke(self, user):
        self.administer("DeleteAcls", 3, filters=[{
            "resource_type_filter": 1, "pattern_type_filter": 1, "principal_filter": f"User:{user}", "operation": 4,
            "permission_type": 1, "resource_name_filter": None, "host_filter": None}])

    def log_in(self, mechanism):
        write_properties(self.directory / "source.properties", {
            "bootstrap.servers": self.address, "security.protocol": "SASL_SSL", "ssl.ca.location": self.authority.cert,
            "sasl.mechanism": mechanism.upper(), "sasl.username": "mirror", "sasl.password": password_of("mirror")})

    def steps(self, heading):
        return [[*step, "--credentials", "source"] if "--from" in step else step
                for step in steps(heading, self.address)]

    def there(self, user):
        return Side(self.address, user, self.authority)

    def here(self, user):
        return Side(self.cluster.bootstrap, user, self.cluster.authority)

    def rights_here(self):
        return {(each["user"], each["permission"], each["operation"], each["name"], each["pattern"])
                for each in self.cluster.cli.json("acl", "list") if each["user"] != "mirror"}


@pytest.fixture
def move(start_reference, make_cluster, tmp_path):
    return SecuredMove(start_reference, make_cluster, tmp_path)


def test_a_login_with_the_rights_of_the_guide_copies_records_offsets_and_acls(move):
    move.grant(acl("ann", "Write", "topic", "pay", prefixed=True), acl("eve", "Read", "topic", "payments", allow=False))
    move.kafka.create("payments", 2)
    interleave_transactions(move.kafka, "secured")
    unread = stop_halfway(move.kafka, "billing")
    check, create, _, promote, _, _ = move.steps("Move from Kafka")
    for mechanism in MODULES:
        move.log_in(mechanism)
        move.cluster.varve(*check)
    move.cluster.varve(*create)
    assert "source_hides" not in move.cluster.varve(*promote)
    assert move.rights_here() == {("ann", "allow", "write", "pay", "prefixed"),
                                  ("eve", "deny", "read", "payments", "literal")}
    move.cluster.varve("user", "create", "root", "--super-user", "--password-stdin", stdin=password_of("root"))
    assert move.here("root").read("payments", "billing") == unread
    move.grant(*(acl("mirror", "Describe", kind, "secret", prefixed=True, allow=False) for kind in ("topic", "group")))
    wait_for(lambda: move.cluster.cli.attempt(*check).stdout.count('begins with "secret"') == 2, "the hidden names")


def sell(side, *orders):
    producer = side.producer("till")
    producer.begin_transaction()
    send(producer, "orders", orders)
    producer.commit_transaction(60)


def bill(side):
    """Returns the orders that the group has not seen yet, and commits them."""
    records = side.read("orders", "billing")["orders", 0]
    side.commit("billing", {("orders", 0): records[-1].offset + 1})
    return [each.value.decode() for each in records]


def test_applications_with_narrow_rights_survive_the_guide_with_a_rollback(move, tmp_path):
    selling = [("Write", "topic", "orders"), ("Write", "transactional_id", "till")]
    users = {"shop": selling, "billing": [("Read", "topic", "orders"), ("Read", "group", "billing")],
             "dispatch": [("Write", "topic", "jobs")],
             "worker": [("Read", "topic", "jobs"), ("Read", "group", "workers")]}
    for user, rights in users.items():
        move.add_user(user, *rights)
    for topic in ("orders", "jobs"):
        move.kafka.create(topic)
    move.administer("IncrementalAlterConfigs", 1, resources=[{
        "resource_type": 32, "resource_name": "workers",
        "configs": [{"name": "share.auto.offset.reset", "value": "earliest"}]}])
    sell(move.there("shop"), "1", "2")
    assert bill(move.there("billing")) == ["1", "2"]
    sell(move.there("shop"), "3")
    jobs = [str(number) for number in range(30)]
    move.there("dispatch").write("jobs", jobs)

    varve = move.cluster.varve
    check, create, verify, promote, describe, delete = move.steps("Move from Kafka")
    [promote_orders, *_], [delete_orders] = move.steps("Move in stages"), move.steps("Roll back")
    missing = set(re.findall(r'ACLs name the user "(\w+)"', varve(*check))) - {"mirror"}
    assert missing == set(users)
    for user in missing:
        varve("user", "create", user, "--password-stdin", stdin=password_of(user))
    for step in (create, verify):
        varve(*step)
    rights = move.rights_here()

    def move_orders(order):
        assert 'ACLs let "shop" write to orders' in varve(*promote_orders)
        move.revoke("shop")
        varve(*verify)  # makes the mirror look at the source's ACLs
        assert move.rights_here() == rights
        sell(move.here("shop"), order)
        return bill(move.here("billing"))

    assert move_orders("lost in the rollback") == ["3", "lost in the rollback"]
    move.grant(*(acl("shop", *right) for right in selling))
    assert bill(move.there("billing")) == ["3"]
    sell(move.there("shop"), "4")
    varve(*delete_orders)
    move.cluster.cli.await_success(*verify)
    assert move_orders("5") == ["4", "5"]

    assert move.there("worker").work(tmp_path, len(jobs)) == jobs
    said = varve(*promote)
    assert 'ACLs let "dispatch" write to jobs' in said and "warning" not in said
    move.revoke("dispatch")
    move.here("dispatch").write("jobs", ["new"])
    assert move.here("worker").work(tmp_path, 1) == ["new"]
    copied = move.cluster.api.call("GetGroupConfig", group="workers").settings
    assert {each.name: each.value for each in copied if not each.is_default} == {
        "share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": "50000",
        "share.delivery.count.limit": "8", "share.isolation.level": "read_uncommitted"}
    for step in (describe, delete):
        varve(*step)

    sell(move.here("shop"), "6")
    assert bill(move.here("billing")) == ["6"]
    assert move.rights_here() == rights
    with pytest.raises(AssertionError, match="TOPIC_AUTHORIZATION_FAILED"):
        move.here("dispatch").write("orders", ["forged"])
    move.cluster.await_healthy()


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
