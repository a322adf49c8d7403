"""The steps of libraries_test.py with kafka-python."""
import sys

from kafka import KafkaConsumer, KafkaProducer, TopicPartition

servers, step, arguments = sys.argv[1].split(","), sys.argv[2], sys.argv[3:]


def produce():
    producer = KafkaProducer(bootstrap_servers=servers, compression_type="gzip")
    sent = [producer.send("events", value.encode(), value.encode(), [("origin", b"kafka")]) for value in arguments]
    for future in sent:
        future.get(90)
    producer.close()


def transact():
    producer = KafkaProducer(bootstrap_servers=servers, transactional_id="writer")
    producer.init_transactions()
    for value in arguments:
        producer.begin_transaction()
        producer.send("events", value.encode()).get(90)
        (producer.abort_transaction if value.startswith("aborted") else producer.commit_transaction)()
    producer.close()


def consume():
    consumer = KafkaConsumer("events", bootstrap_servers=servers, group_id="readers", enable_auto_commit=False,
                             auto_offset_reset="earliest", isolation_level="read_committed")
    for _ in range(int(arguments[0])):
        print(next(consumer).value.decode())
    consumer.commit()
    consumer.close()


def follow():
    starts = {TopicPartition("events", number): int(offset) for number, offset in enumerate(arguments[2:])}
    # Version 2.0.2 has no isolation level.
    settings = ({"isolation_level": arguments[0]} if "isolation_level" in KafkaConsumer.DEFAULT_CONFIG
                else {"api_version": (2, 0)})
    consumer = KafkaConsumer(bootstrap_servers=servers, auto_offset_reset="none",
                             max_partition_fetch_bytes=int(arguments[1]), **settings)
    consumer.assign(list(starts))
    for partition, offset in starts.items():
        consumer.seek(partition, offset)
    while True:
        for records in consumer.poll(500).values():
            for record in records:
                print(record.partition, record.offset, record.value.decode() if record.value.isalpha() else "marker")
        for partition in starts:
            print(partition.partition, consumer.position(partition), "position")


{"produce": produce, "transact": transact, "consume": consume, "follow": follow}[step]()
