"""Debian's three Kafka clients on three brokers, while a leader and the coordinators are killed.

The clients record what they sent and saw, and the history checker judges it
(tests/history/README.md).
"""
import collections
import concurrent.futures
import itertools
import json
import threading
import time

import confluent_kafka
import kafka
from raw_protocol import coordinator_of
from varve_harness import Cluster, program, run, wait_for

PARTITIONS = 3
# Debian's kafka-python cannot hide aborted records, so transactions have a topic of their own.
PLAIN, TRANSACTIONAL = "events", "payments"
GROUP, TRANSACTIONAL_ID = "auditors", "till"
IDEMPOTENT_WRITER, PYTHON_WRITER, TRANSACTION_WRITER, PYTHON_READER, GROUP_READER, FINAL_READER = range(1, 7)
now = time.monotonic_ns


class Load:
    """Runs each client in a thread and collects their operations."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.stop_writing, self.stop_reading = threading.Event(), threading.Event()
        self.operations = []
        self.values = itertools.count(1)
        self.numbers = collections.defaultdict(itertools.count)
        self.progress = collections.Counter()  # Successes by process.
        self.read_by = collections.defaultdict(set)

    def begin(self, process, op, **fields):
        operation = {"op": op, "process": process, "number": next(self.numbers[process]), "invoke": now(), **fields}
        self.operations.append(operation)
        return operation

    def end(self, operation, outcome="ok", **fields):
        operation.update(complete=now(), outcome=outcome, **fields)
        self.progress[operation["process"]] += outcome == "ok"

    def saw(self, process, op, key, invoked, records):
        positions = {"from": -1, "to": -1} if op == "fetch" else {}
        self.end(self.begin(process, op, key=key, invoke=invoked, records=records, **positions))
        self.read_by[process].update(value for _, value in records)

    def send(self, producer, process, topic, **fields):
        value = next(self.values)
        operation = self.begin(process, "produce", key=f"{topic}/{value % PARTITIONS}", value=value, **fields)

        def report(error, message):
            if error or message.offset() is None:
                self.end(operation, "unknown")
            else:
                self.end(operation, offset=message.offset())

        producer.produce(topic, str(value), partition=value % PARTITIONS, on_delivery=report)

    def librdkafka(self, **settings):
        return {"bootstrap.servers": self.cluster.bootstrap, "log_level": 2, "reconnect.backoff.max.ms": 500,
                **{name.replace("_", "."): value for name, value in settings.items()}}

    def write_idempotently(self):
        producer = confluent_kafka.Producer(self.librdkafka(enable_idempotence=True, compression_type="zstd"))
        while not self.stop_writing.wait(0.01):
            self.send(producer, IDEMPOTENT_WRITER, PLAIN)
            producer.poll(0)
        assert producer.flush(90) == 0

    def write_with_kafka_python(self):
        producer = kafka.KafkaProducer(bootstrap_servers=self.cluster.bootstrap.split(","), acks="all",
                                       retries=0, request_timeout_ms=5000, compression_type="gzip")
        while not self.stop_writing.wait(0.02):
            value = next(self.values)
            operation = self.begin(PYTHON_WRITER, "produce", key=f"{PLAIN}/{value % PARTITIONS}", value=value)
            try:
                sent = producer.send(PLAIN, str(value).encode(), partition=value % PARTITIONS).get(60)
                self.end(operation, offset=sent.offset)
            except kafka.errors.KafkaError:
                self.end(operation, "unknown")
        producer.close()

    def write_transactions(self):
        producer = confluent_kafka.Producer(self.librdkafka(transactional_id=TRANSACTIONAL_ID))
        producer.init_transactions(90)
        for transaction in itertools.count(1):
            if self.stop_writing.wait(0.05):
                return
            producer.begin_transaction()
            for _ in range(PARTITIONS):
                self.send(producer, TRANSACTION_WRITER, TRANSACTIONAL, transaction=transaction)
            assert producer.flush(90) == 0
            end = self.begin(TRANSACTION_WRITER, "end", transaction=transaction)
            commit = transaction % 3 != 0
            (producer.commit_transaction if commit else producer.abort_transaction)(90)
            self.end(end, "ok" if commit else "fail")

    def read_with_kafka_python(self):
        consumer = kafka.KafkaConsumer(bootstrap_servers=self.cluster.bootstrap.split(","),
                                       auto_offset_reset="none")
        consumer.assign([kafka.TopicPartition(PLAIN, number) for number in range(PARTITIONS)])
        for partition in consumer.assignment():
            consumer.seek(partition, 0)
        while not self.stop_reading.is_set():
            invoked = now()
            for partition, records in consumer.poll(200).items():
                self.saw(PYTHON_READER, "fetch", f"{PLAIN}/{partition.partition}", invoked,
                         [[record.offset, int(record.value)] for record in records])
        consumer.close()

    def read_in_a_group(self):
        consumer = confluent_kafka.Consumer(self.librdkafka(
            group_id=GROUP, auto_offset_reset="earliest", enable_auto_commit=False, heartbeat_interval_ms=500))
        consumer.subscribe([PLAIN, TRANSACTIONAL])
        while not self.stop_reading.is_set():
            invoked = now()
            messages = [message for message in consumer.consume(500, 0.2) if not message.error()]
            for message in messages:
                self.saw(GROUP_READER, "deliver", f"{message.topic()}/{message.partition()}", invoked,
                         [[message.offset(), int(message.value())]])
            if messages:
                self.commit(consumer)
        consumer.close()

    def commit(self, consumer):
        try:
            consumer.commit(asynchronous=False)
            invoked = now()
            committed = consumer.committed(consumer.assignment(), 30)
        except confluent_kafka.KafkaException:
            return  # The coordinator is moving. The next commit covers these records.
        for each in committed:
            if each.offset >= 0:
                self.end(self.begin(GROUP_READER, "commit", key=f"{each.topic}/{each.partition}",
                                    invoke=invoked, offset=each.offset))
                self.progress["commits"] += 1

    def read_everything_with_kcat(self):
        for topic in (PLAIN, TRANSACTIONAL):
            invoked = now()
            rows = [[int(word) for word in line.split()]
                    for line in self.cluster.kcat("-C", "-t", topic, "-e", "-m", "60", "-f", "%p %o %s\n").splitlines()]
            for number in range(PARTITIONS):
                self.saw(FINAL_READER, "fetch", f"{topic}/{number}", invoked,
                         [row[1:] for row in rows if row[0] == number])

    def verdict(self):
        lines = [{"history": "varve", "version": 1, "contiguous": False, "seed": 0}, *self.operations,
                 {"end": True, "operations": len(self.operations), "final": [FINAL_READER]}]
        return json.loads(run([program("HISTORY_CHECK"), "--json", "-"],
                              "".join(json.dumps(line) + "\n" for line in lines)))


def await_progress(load, threads):
    """Waits until every client has succeeded a few more times."""
    before = load.progress.copy()

    def advanced():
        for thread in threads:
            assert not thread.done(), thread.result()
        return all(load.progress[who] >= before[who] + 5 for who in (
            IDEMPOTENT_WRITER, PYTHON_WRITER, TRANSACTION_WRITER, PYTHON_READER, GROUP_READER, "commits"))

    wait_for(advanced, "progress of every client", 90)


def kill_brokers(cluster, load, threads):
    first = cluster.brokers[1].kafka
    victims = [
        lambda: json.loads(cluster.kcat("-L", "-J", "-t", PLAIN))["topics"][0]["partitions"][0]["leader"],
        lambda: coordinator_of(first, GROUP),
        lambda: coordinator_of(first, TRANSACTIONAL_ID, key_type=1)]
    await_progress(load, threads)
    for find in victims:
        broker = wait_for(lambda find=find: cluster.brokers.get(find()), "a broker to kill")
        broker.kill()
        await_progress(load, threads)
        broker.start()
    await_progress(load, threads)


def test_no_client_sees_an_anomaly():
    with Cluster(3, racks=True) as cluster, concurrent.futures.ThreadPoolExecutor(5) as pool:
        for topic in (PLAIN, TRANSACTIONAL):
            cluster.varve("topic", "create", topic, "--partitions", str(PARTITIONS))
        load = Load(cluster)
        writers = [pool.submit(work) for work in (
            load.write_idempotently, load.write_with_kafka_python, load.write_transactions)]
        readers = [pool.submit(work) for work in (load.read_with_kafka_python, load.read_in_a_group)]
        try:
            kill_brokers(cluster, load, writers + readers)
            load.stop_writing.set()
            for writer in writers:
                writer.result()
            load.read_everything_with_kcat()
            wait_for(lambda: load.read_by[GROUP_READER] >= load.read_by[FINAL_READER], "the group to read all")
        finally:
            load.stop_writing.set()
            load.stop_reading.set()
        for reader in readers:
            reader.result()
        verdict = load.verdict()
        figures = verdict["figures"]
        print(figures)
        assert verdict["clean"] and figures["final_read"] and figures["committed"] and figures["aborted"]
