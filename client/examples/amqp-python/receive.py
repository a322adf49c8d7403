#!/usr/bin/env python3
"""Prints and acknowledges the messages of the queue "hello", until none comes for a second.

Usage: receive.py [AMQP_URL]
"""
import sys

import pika

parameters = pika.URLParameters(sys.argv[1]) if len(sys.argv) > 1 else pika.ConnectionParameters("localhost")
with pika.BlockingConnection(parameters) as connection:
    channel = connection.channel()
    channel.queue_declare("hello", durable=True)
    channel.basic_qos(prefetch_count=10)
    for method, _, body in channel.consume("hello", inactivity_timeout=1):
        if method is None:
            break
        print(body.decode())
        channel.basic_ack(method.delivery_tag)
