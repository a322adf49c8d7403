"""Topic feeds, transactions and dead letters work together on three brokers, across failures."""
import collections
import itertools
import json
import threading
from concurrent.futures import ThreadPoolExecutor

import confluent_kafka
from varve_harness import wait_for


def describe(cluster, queue):
    return json.loads(cluster.varve("queue", "describe", queue, "-o", "jsonl"))


def take(channel, queue):
    method, _, body = wait_for(lambda: (got := channel.basic_get(queue))[0] and got, f"a message in {queue}")
    return method.delivery_tag, body.decode()


def test_records_pass_through_a_deleted_queue_and_two_failovers(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("orders", partitions=3)
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "shop",
                                         "compression.type": "zstd"})

    def write(prefix):
        values = [f"{prefix}{i}" for i in range(6)]
        for i, value in enumerate(values):
            producer.produce("orders", value, partition=i % 3)
        assert producer.flush(60) == 0
        return values

    producer.init_transactions(60)
    producer.begin_transaction()
    write("old")
    producer.abort_transaction(60)
    producer.begin_transaction()
    wanted = write("before")
    with cluster.amqp() as connection:
        connection.channel().queue_declare("done", durable=True)
        connection.channel().queue_declare("jobs", durable=True, arguments={
            "x-varve-topic": "orders", "x-varve-topic-start": "latest", "x-max-length": 4,
            "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead",
            "x-dead-letter-strategy": "at-least-once"})
    wanted += write("after")
    producer.commit_transaction(60)
    cluster[describe(cluster, "jobs")["leader_node"]].kill()

    with cluster.amqp(cluster.running()[0].node) as connection:
        channel = connection.channel()
        channel.tx_select()
        for _ in wanted:
            tag, body = take(channel, "jobs")
            channel.basic_publish("", "done", body)
            channel.basic_reject(tag, requeue=False)
            channel.tx_commit()
        leader = cluster[describe(cluster, "jobs")["leader_node"]]
        assert channel.queue_delete("jobs").method.message_count == 0
    cluster.start()
    leader.kill()

    with cluster.amqp(cluster.running()[0].node) as connection:
        channel = connection.channel()
        channel.queue_declare("dead", durable=True)
        for queue in ("done", "dead"):
            assert {take(channel, queue)[1] for _ in wanted} == set(wanted)


def test_latest_queues_declared_during_commits_get_whole_transactions(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("orders", partitions=3)
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "shop",
                                         "linger.ms": 0})
    producer.init_transactions(60)
    stop = threading.Event()

    def commit(value):
        producer.begin_transaction()
        for partition in range(3):
            producer.produce("orders", value, partition=partition)
        producer.commit_transaction(60)

    def commit_until_stopped():
        for number in itertools.takewhile(lambda _: not stop.is_set(), range(5000)):
            commit(str(number))
        commit("last")

    commit("first")
    queues = [f"q{i}" for i in range(24)]
    with cluster.amqp() as connection, ThreadPoolExecutor(1) as pool:
        channel = connection.channel()
        channel.queue_declare("warm-up")
        writer = pool.submit(commit_until_stopped)
        try:
            for queue in queues:
                channel.queue_declare(queue, arguments={"x-varve-topic": "orders", "x-varve-topic-start": "latest"})
        finally:
            stop.set()
        writer.result()
        for queue in queues:
            seen = collections.Counter()
            for _, _, body in connection.channel().consume(queue, auto_ack=True, inactivity_timeout=60):
                assert body is not None, (queue, seen)
                seen[body] += 1
                if seen[b"last"] == 3:
                    break
            assert set(seen.values()) == {3}, (queue, seen)
