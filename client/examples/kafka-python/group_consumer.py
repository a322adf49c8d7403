#!/usr/bin/env python3
"""Reads the topic "orders" in the group "kitchen" until it has caught up.

The next run continues where this one ended.

Usage: group_consumer.py [HOST:PORT]    Needs kafka-python.
"""
import sys

from kafka import KafkaConsumer

server = sys.argv[1] if len(sys.argv) > 1 else "localhost:9092"
consumer = KafkaConsumer("orders", bootstrap_servers=server, group_id="kitchen",
                         auto_offset_reset="earliest", enable_auto_commit=False)


def caught_up() -> bool:
    ends = consumer.end_offsets(list(consumer.assignment())) if consumer.assignment() else {}
    return bool(ends) and all(consumer.position(partition) >= end for partition, end in ends.items())


while not caught_up():
    for records in consumer.poll(timeout_ms=1000).values():
        for record in records:
            print(f"offset {record.offset}: {record.key!r} ordered {record.value!r}")
    if consumer.assignment():
        consumer.commit()  # After the work, so that a crash repeats records and loses none.
consumer.close()
