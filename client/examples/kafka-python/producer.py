#!/usr/bin/env python3
"""Writes three orders to the topic "orders", which is created on first use.

Usage: producer.py [HOST:PORT]    Needs kafka-python.
"""
import sys

from kafka import KafkaProducer

server = sys.argv[1] if len(sys.argv) > 1 else "localhost:9092"
producer = KafkaProducer(bootstrap_servers=server)
for customer, item in [("anna", "tea"), ("berta", "coffee"), ("anna", "cake")]:
    # get() waits until a majority of the replicas has the record on disk.
    sent = producer.send("orders", key=customer.encode(), value=item.encode()).get(timeout=30)
    print(f"wrote {customer}: {item} at offset {sent.offset}")
producer.close()
