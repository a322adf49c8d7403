"""The worker of share_faults_test.py with librdkafka's share consumer."""
import os
import sys
import time

from confluent_kafka import AcknowledgeType, ShareConsumer


def report(event, records):
    names = [f"{each.partition()}:{each.offset()}:{each.value().decode()}" for each in records]
    os.write(1, f"{event} {' '.join(names)}\n".encode())


consumer = ShareConsumer({
    "bootstrap.servers": sys.argv[1], "group.id": "workers", "share.acknowledgement.mode": "explicit",
    "max.poll.records": 20, "socket.timeout.ms": 2000, "socket.connection.setup.timeout.ms": 1000,
    "topic.metadata.refresh.interval.ms": 1000, "metadata.max.age.ms": 60_000})
consumer.subscribe(["jobs"])
while True:
    if not (records := list(consumer.poll(0.5))):
        continue
    report("got", records)
    time.sleep(0.05)
    processed = []
    for record in records:
        if record.offset() % 10 == 3 and record.delivery_count() == 1:
            consumer.acknowledge(record, AcknowledgeType.RELEASE)
        else:
            rejected = record.offset() % 10 == 7
            consumer.acknowledge(record, AcknowledgeType.REJECT if rejected else AcknowledgeType.ACCEPT)
            processed.append(record)
    report("processed", processed)
    for partition, error in consumer.commit_sync(10).items():
        if error is None:
            report("confirmed", [each for each in processed if each.partition() == partition.partition])
