"""A data directory of feature level 2 stays readable.

golden/feature_level_2.tar.xz is what a broker left when it was killed after `write_sample`. Never
write it again with a newer broker; add another sample for a new level. Commit 9d68b577 added it.
"""
import json
import pathlib
import tarfile

import confluent_kafka
import confluent_kafka.admin as rd
from varve_harness import Cluster

SAMPLE = pathlib.Path(__file__).parent / "golden/feature_level_2.tar.xz"
SETTINGS = {"message.timestamp.type": "LogAppendTime", "min.insync.replicas": "1",
            "retention.ms": str(2**63 - 1), "compression.type": "zstd"}


def consumer(cluster, group):
    return confluent_kafka.Consumer({
        "bootstrap.servers": cluster.bootstrap, "group.id": group, "auto.offset.reset": "earliest",
        "enable.auto.commit": False, "isolation.level": "read_committed"})


def transactional_producer(cluster):
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "writer"})
    producer.init_transactions(60)
    return producer


def send(producer, value):
    producer.begin_transaction()
    producer.produce("orders", value)
    assert producer.flush(60) == 0


def write_sample(cluster):
    """Leaves a classic group with a member and offsets, and classic transactions, the last one open."""
    admin = rd.AdminClient({"bootstrap.servers": cluster.bootstrap})
    admin.create_topics([rd.NewTopic("orders", 1, 1, config=SETTINGS)])["orders"].result(60)
    producer = transactional_producer(cluster)
    send(producer, "first")
    producer.commit_transaction(60)
    send(producer, "aborted")
    producer.abort_transaction(60)
    member = consumer(cluster, "readers")
    member.subscribe(["orders"])
    member.commit(member.poll(60), asynchronous=False)
    send(producer, "second")
    producer.send_offsets_to_transaction(
        [confluent_kafka.TopicPartition("orders", 0, 5)], consumer(cluster, "copiers").consumer_group_metadata(), 60)
    producer.commit_transaction(60)
    send(producer, "open")
    cluster.brokers[1].kill()


def test_the_sample_opens_whole():
    with Cluster(1, start=False) as cluster:
        with tarfile.open(SAMPLE) as archive:
            archive.extractall(cluster.directory)
        cluster.start()
        settings = json.loads(cluster.varve("topic", "describe", "orders", "-o", "json"))[0]["settings"]
        assert SETTINGS.items() <= settings.items(), settings
        for group, offset in (("readers", 1), ("copiers", 5)):
            reader = consumer(cluster, group)
            assert reader.committed([confluent_kafka.TopicPartition("orders", 0)], 60)[0].offset == offset
            reader.close()
        # The successor aborts the open transaction.
        producer = transactional_producer(cluster)
        send(producer, "third")
        producer.commit_transaction(60)
        reader = consumer(cluster, "new")
        reader.assign([confluent_kafka.TopicPartition("orders", 0, 0)])
        records = [reader.poll(60) for _ in range(3)]
        reader.close()
        assert [record.value() for record in records] == [b"first", b"second", b"third"]
        assert {record.timestamp()[0] for record in records} == {confluent_kafka.TIMESTAMP_LOG_APPEND_TIME}
