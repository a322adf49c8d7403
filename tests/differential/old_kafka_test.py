"""Mirrors from a real Kafka 2.8 with ZooKeeper: once with every kind of log, and once with 300 topics."""
import concurrent.futures
import contextlib
import pathlib
import threading

import pytest
from confluent_kafka.admin import NewTopic

import references
import registry_clients
from java_programs import JAVA, write_properties
from mirror_test import CODECS, Side, fill_compacted, interleave_transactions, send, stop_halfway
from varve_harness import HOST, reserved_address, reserved_ports, wait_for


@contextlib.contextmanager
def old_kafka(directory):
    """Yields the address of a listener without a login, and of one for the user `mirror`."""
    pom = pathlib.Path(__file__).with_name("old_kafka.pom.xml")
    registry_clients.need("java", "mvn")
    jars = registry_clients.install("Maven Central", [pom], [
        "mvn", "--batch-mode", "--quiet", "--file", pom.name, registry_clients.COPY_DEPENDENCIES,
        "-DoutputDirectory=lib"]) / "lib/*"
    java = [*JAVA, "-cp", jars, "-Dzookeeper.jmx.log4j.disable=true",
            "-Dorg.slf4j.simpleLogger.log.kafka.server.KafkaServer=info",
            "-Dorg.slf4j.simpleLogger.log.org.apache.zookeeper.server.NIOServerCnxnFactory=info"]
    plain, secured, (port,) = reserved_address(), reserved_address(), reserved_ports(1)
    zookeeper = write_properties(directory / "zookeeper.properties", {
        "dataDir": directory / "zookeeper", "clientPortAddress": HOST, "clientPort": port,
        "admin.enableServer": "false", "forceSync": "no", "maxSessionTimeout": 600_000})
    broker = write_properties(directory / "kafka.properties", {
        "zookeeper.connect": f"{HOST}:{port}", "zookeeper.session.timeout.ms": 600_000, "log.dirs": directory / "data",
        "listeners": f"PLAINTEXT://{plain},SASL_PLAINTEXT://{secured}", "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config":
            'org.apache.kafka.common.security.plain.PlainLoginModule required user_mirror="secret";',
        "authorizer.class.name": "kafka.security.auth.SimpleAclAuthorizer", "allow.everyone.if.no.acl.found": "true",
        "offsets.topic.replication.factor": 1, "offsets.topic.num.partitions": 1,
        "transaction.state.log.replication.factor": 1, "transaction.state.log.min.isr": 1,
        "transaction.state.log.num.partitions": 1, "log.roll.ms": references.KAFKA_ROLL_MS,
        "log.cleaner.backoff.ms": 200, "log.cleaner.min.cleanable.ratio": 0, "log.cleaner.dedupe.buffer.size": 2 << 20,
        "log.index.size.max.bytes": 1 << 16})
    with (references._server([*java, "org.apache.zookeeper.server.ZooKeeperServerMain", zookeeper],
                             directory / "zookeeper.log", "binding to port"),
          references._server([*java, "kafka.Kafka", broker], directory / "kafka.log", "] started")):
        yield plain, secured


@pytest.fixture(scope="module")
def addresses(start_reference):
    return start_reference(old_kafka)[0]


def read(side, topics):
    return {partition: records for topic in topics for partition, records in side.read(topic).items()}


def test_a_move_that_changes_its_address_and_leaves_a_busy_topic_behind(addresses, make_cluster, tmp_path):
    plain, secured = addresses
    kafka, topics = Side(plain), ["payments", "prices", "codecs"]
    kafka.create("payments", 2, retention_ms=7_200_000)
    interleave_transactions(kafka, "early")
    fill_compacted(kafka)
    for topic in ("codecs", "heartbeats"):
        kafka.create(topic)
    for codec in CODECS:
        send(kafka.producer(codec=codec), "codecs", [codec * 500, "", None], key=codec, headers=[("a", b"\0\xff")])
    kafka.trim("codecs", 2)
    cluster = make_cluster(1, {"mirror.credentials_dir": tmp_path})
    varve = Side(cluster.bootstrap)
    cluster.varve("mirror", "check", "--from", plain, "--topics", "payments|prices")
    cluster.varve("mirror", "create", "old", "--from", plain, "--topics", "payments|prices", "--wait")

    write_properties(tmp_path / "old.properties", {
        "metadata.broker.list": secured, "security.protocol": "sasl_plaintext", "sasl.mechanisms": "PLAIN",
        "sasl.username": "mirror", "sasl.password": "secret", "client.id": "move"})
    cluster.varve("mirror", "alter", "old", "--from", secured, "--credentials", "old", "--max-rate", "10MiB",
                  "--topics", "|".join([*topics, "heartbeats"]))
    interleave_transactions(kafka, "late")
    unread = stop_halfway(kafka, "billing")
    wait_for(lambda: cluster.cli.attempt("mirror", "verify", "old").returncode == 0, "an equal copy", pause=0.5)

    with busy(kafka, "heartbeats"):
        assert "heartbeats" not in cluster.varve("mirror", "promote", "old", "--exclude", "heartbeats")
        cluster.varve("mirror", "alter", "old", "--exclude", "heartbeats", "--keep-topics")
        cluster.varve("mirror", "delete", "old")
    assert read(varve, topics) == read(kafka, topics)
    assert varve.read("payments", "billing") == unread
    assert varve.setting("payments", "retention.ms") == "7200000"
    varve.write("payments", ["after the move"])


@contextlib.contextmanager
def busy(kafka, topic):
    """Writes to the topic while the block runs."""
    def write():
        while not stop.wait(0.1):
            send(producer, topic, ["beat"])

    producer, stop = kafka.producer(), threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writing = pool.submit(write)
        try:
            yield
        finally:
            stop.set()
        writing.result()


def test_300_topics_are_promoted_at_once(addresses, make_cluster):
    kafka, names = Side(addresses[0]), [f"many-{number:03}" for number in range(300)]
    for created in kafka.admin.create_topics([NewTopic(name, 1, 1) for name in names], operation_timeout=120,
                                             request_timeout=180).values():
        created.result()
    partitions = [(name, 0) for name in names]

    def write_to_all(side, value):
        offsets, producer = {}, side.producer()
        for name in names:
            producer.produce(name, f"{name} {value}", on_delivery=lambda error, message: offsets.update(
                {message.topic(): error or message.offset()}))
        assert producer.flush(180) == 0
        return offsets

    assert write_to_all(kafka, "first") == dict.fromkeys(names, 0)
    cluster = make_cluster(3)
    varve = Side(cluster.bootstrap)
    cluster.varve("mirror", "create", "old", "--from", kafka.address, "--topics", "many-.*", "--wait")
    assert write_to_all(kafka, "second") == dict.fromkeys(names, 1)
    kafka.commit("reader", dict.fromkeys(partitions, 1))
    assert cluster.cli.json("mirror", "promote", "old")["topics"] == names
    cluster.varve("mirror", "delete", "old")

    assert write_to_all(varve, "own") == dict.fromkeys(names, 2)
    assert {each: [record.value.decode() for record in records]
            for each, records in varve.read(group="reader").items()} == {
        (name, 0): [f"{name} second", f"{name} own"] for name in names}
    cluster.await_healthy()
