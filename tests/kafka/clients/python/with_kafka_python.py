"""The steps of libraries_test.py with kafka-python."""
import sys

from kafka import KafkaConsumer, KafkaProducer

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


{"produce": produce, "transact": transact, "consume": consume}[step]()
