"""Transactions of librdkafka against real brokers."""
import urllib.request

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from varve_harness import Cluster, wait_for

PATIENCE = 60


def begin_producer(cluster, name, **settings):
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": name,
                         "retry.backoff.ms": 20, "log_level": 0, **settings})
    producer.init_transactions(PATIENCE)
    return producer


def send(producer, topic, value, partitions=(0,)):
    for partition in partitions:
        producer.produce(topic, value, partition=partition)
    assert producer.flush(PATIENCE) == 0


def read(cluster, topic, partition=0, isolation="read_committed"):
    return cluster.kcat("-C", "-t", topic, "-p", str(partition), "-e", "-q",
                        "-X", f"isolation.level={isolation}", "-X", "fetch.wait.max.ms=20").split()


def failure_of(call):
    try:
        call(PATIENCE)
    except KafkaException as exception:
        return exception.args[0]
    raise AssertionError("the call succeeded")


def test_commits_and_aborts_in_a_row_while_brokers_die():
    with Cluster(3, racks=True) as cluster:
        cluster.varve("topic", "create", "t", "--partitions", "3", "--replication", "3")
        producer = begin_producer(cluster, "till")
        for n in range(9):
            producer.begin_transaction()
            send(producer, "t", f"v{n}", range(3))
            if n % 3 == 1:  # Each broker once, so the coordinator and every leader too.
                cluster.brokers[n // 3 + 1].kill()
                cluster.brokers[n // 3 + 1].start()
            if n % 2 == 0:
                producer.commit_transaction(PATIENCE)
            else:
                producer.abort_transaction(PATIENCE)
        committed = [f"v{n}" for n in range(0, 9, 2)]
        for partition in range(3):
            wait_for(lambda p=partition: read(cluster, "t", p) == committed, "the committed records")
        assert read(cluster, "t", 0, "read_uncommitted") == [f"v{n}" for n in range(9)]
        assert sorted(cluster.varve("consume", "t", "-e").split()) == sorted(committed * 3)


def test_a_newer_instance_fences_the_former():
    with Cluster() as cluster:
        cluster.varve("topic", "create", "t")
        former = begin_producer(cluster, "till")
        former.begin_transaction()
        send(former, "t", "old")
        newer = begin_producer(cluster, "till")
        error = failure_of(former.commit_transaction)
        assert error.fatal() and error.code() == KafkaError._FENCED, error
        newer.begin_transaction()
        send(newer, "t", "new")
        newer.commit_transaction(PATIENCE)
        wait_for(lambda: read(cluster, "t") == ["new"], "the newer instance's record")


def test_operators_see_and_abort_a_transaction():
    with Cluster() as cluster:
        cluster.varve("topic", "create", "t")
        producer = begin_producer(cluster, "till")
        producer.begin_transaction()
        send(producer, "t", "open")
        listed = cluster.varve("txn", "list")
        assert "till" in listed and "ongoing" in listed, listed
        cluster.varve("txn", "abort", "till")
        assert failure_of(producer.commit_transaction).fatal()
        cluster.varve("produce", "t", stdin="plain\n")
        wait_for(lambda: read(cluster, "t") == ["plain"], "the record behind the aborted one")
        with urllib.request.urlopen(f"http://{cluster.brokers[1].http}/metrics", timeout=60) as page:
            aborted = [line for line in page.read().decode().splitlines()
                       if line.startswith("varve_transactions") and "operator" in line]
        assert [line.split()[-1] for line in aborted] == ["1"], aborted


def test_offsets_count_when_the_transaction_commits():
    with Cluster() as cluster:
        cluster.varve("topic", "create", "in")
        cluster.varve("topic", "create", "out")
        cluster.varve("produce", "in", stdin="a\nb\nc\n")
        producer = begin_producer(cluster, "copy")
        consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "g",
                             "auto.offset.reset": "earliest", "enable.auto.commit": False})
        consumer.subscribe(["in"])
        for commit, expected in [(True, 1), (False, 1), (True, 3)]:
            record = consumer.poll(PATIENCE)
            producer.begin_transaction()
            send(producer, "out", record.value())
            producer.send_offsets_to_transaction([TopicPartition("in", 0, record.offset() + 1)],
                                                 consumer.consumer_group_metadata(), PATIENCE)
            (producer.commit_transaction if commit else producer.abort_transaction)(PATIENCE)
            assert consumer.committed([TopicPartition("in", 0)], PATIENCE)[0].offset == expected
        consumer.close()
        wait_for(lambda: read(cluster, "out") == ["a", "c"], "the copies")
