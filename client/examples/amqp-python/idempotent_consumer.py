#!/usr/bin/env python3
"""Books each payment once, although every message is delivered twice.

The consumer stores a message's id in the same database transaction as its effect. To prove that this works, it
requeues each message after booking it, as if it had crashed just before the acknowledgement.

Usage: idempotent_consumer.py [AMQP_URL]
"""
import json
import sqlite3
import sys
import uuid

import pika

PAYMENTS = [("anna", 100), ("berta", 30), ("anna", -20)]

database = sqlite3.connect(":memory:")  # A real consumer uses a database that survives it.
database.executescript("""CREATE TABLE booked (message_id TEXT PRIMARY KEY);
                          CREATE TABLE balances (account TEXT PRIMARY KEY, amount INTEGER);""")


def book(message_id: str, account: str, amount: int) -> bool:
    """Returns whether the payment is new."""
    with database:
        if database.execute("INSERT OR IGNORE INTO booked VALUES (?)", [message_id]).rowcount == 0:
            return False
        database.execute("INSERT INTO balances VALUES (?, ?) "
                         "ON CONFLICT (account) DO UPDATE SET amount = amount + excluded.amount", [account, amount])
        return True


parameters = pika.URLParameters(sys.argv[1]) if len(sys.argv) > 1 else pika.ConnectionParameters("localhost")
with pika.BlockingConnection(parameters) as connection:
    channel = connection.channel()
    queue = channel.queue_declare("", exclusive=True).method.queue
    channel.confirm_delivery()
    for payment in PAYMENTS:
        channel.basic_publish("", queue, json.dumps(payment), pika.BasicProperties(message_id=str(uuid.uuid4())))

    deliveries = acknowledged = 0
    for method, properties, body in channel.consume(queue):
        deliveries += 1
        if book(properties.message_id, *json.loads(body)):
            channel.basic_nack(method.delivery_tag, requeue=True)  # the pretended crash
            continue
        channel.basic_ack(method.delivery_tag)
        acknowledged += 1
        if acknowledged == len(PAYMENTS):
            break

print(f"{deliveries} deliveries of {len(PAYMENTS)} payments")
for owner, balance in database.execute("SELECT * FROM balances ORDER BY account"):
    print(owner, balance)
