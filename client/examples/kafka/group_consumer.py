#!/usr/bin/env python3
"""Reads the topic "orders" in the group "kitchen" until it has been quiet for five seconds.

The next run continues where this one ended, and instances that run together share the partitions.

Usage: group_consumer.py [HOST:PORT]    Needs kafka-python.
"""
import sys

from kafka import KafkaConsumer

server = sys.argv[1] if len(sys.argv) > 1 else "localhost:9092"
consumer = KafkaConsumer("orders", bootstrap_servers=server, group_id="kitchen",
                         auto_offset_reset="earliest", enable_auto_commit=False)
# Joining the group can take a few seconds, which do not count as quiet.
while (batches := consumer.poll(timeout_ms=5000)) or not consumer.assignment():
    for records in batches.values():
        for record in records:
            print(f"offset {record.offset}: {record.key!r} ordered {record.value!r}")
    if batches:
        consumer.commit()  # After the work, so that a crash repeats records and loses none.
consumer.close()
