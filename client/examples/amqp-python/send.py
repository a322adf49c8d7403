#!/usr/bin/env python3
"""Declares the queue "hello" and publishes to it through the default exchange.

Usage: send.py [AMQP_URL]
"""
import sys

import pika

parameters = pika.URLParameters(sys.argv[1]) if len(sys.argv) > 1 else pika.ConnectionParameters("localhost")
with pika.BlockingConnection(parameters) as connection:
    channel = connection.channel()
    channel.queue_declare("hello", durable=True)
    channel.confirm_delivery()  # basic_publish now returns when a majority has the message on disk
    channel.basic_publish(exchange="", routing_key="hello", body=b"Hello from pika")
    print("sent 1 message")
