#!/usr/bin/env python3
"""Kafka transactions write orders to a topic, and Celery runs the committed ones as tasks.

The queue "shipping" works off the topic "orders". It sees only committed records, so an aborted order is never
shipped. In this directory:

    python3 -m celery -A orders worker &
    python3 orders.py [KAFKA_HOST:PORT]

It needs confluent-kafka. CELERY_BROKER_URL selects another AMQP broker.
"""
import json
import sys
import uuid

from celery import Celery
from confluent_kafka import Producer
from kombu import Queue

app = Celery("orders", broker="pyamqp://guest:guest@localhost//")
app.conf.task_queues = [Queue("shipping", queue_arguments={"x-varve-topic": "orders"})]
app.conf.task_acks_late = True


def ship(item: str, count: int) -> None:
    print(f"shipping {count} {item}", file=sys.__stdout__, flush=True)


app.task(ship, name="ship")


def order(producer: Producer, item: str, count: int) -> None:
    """Writes a record that is also a Celery task: its value is [arguments, keyword arguments, options]."""
    producer.produce("orders", key=item, value=json.dumps([[item, count], {}, {}]),
                     headers={"task": "ship", "id": str(uuid.uuid4()), "content-type": "application/json"})


def main() -> None:
    server = sys.argv[1] if len(sys.argv) > 1 else "localhost:9092"
    producer = Producer({"bootstrap.servers": server, "transactional.id": "shop"})
    producer.init_transactions(60)
    for items, paid in [(["tea", "cake"], True), (["caviar"], False), (["coffee"], True)]:
        producer.begin_transaction()
        for item in items:
            order(producer, item, 2)
        producer.flush(60)  # The records are in the log now, whatever becomes of the transaction.
        if paid:
            producer.commit_transaction(60)
        else:
            producer.abort_transaction(60)
        print("committed" if paid else "aborted", *items)


if __name__ == "__main__":
    main()
