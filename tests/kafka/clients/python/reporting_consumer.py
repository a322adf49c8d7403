"""A librdkafka consumer that prints the events of Kafka's VerifiableConsumer until SIGTERM.

    reporting_consumer.py TOPIC SETTING=VALUE...
"""
import json
import os
import signal
import sys

from confluent_kafka import Consumer


def report(name, **fields):
    os.write(1, json.dumps({"name": name, **fields}).encode() + b"\n")


def reporter(name):
    return lambda _, partitions: report(name, partitions=[{"partition": each.partition} for each in partitions])


stopped = []
signal.signal(signal.SIGTERM, lambda *_: stopped.append(True))
consumer = Consumer({"auto.offset.reset": "earliest", **dict(each.split("=") for each in sys.argv[2:])})
consumer.subscribe([sys.argv[1]], on_assign=reporter("partitions_assigned"), on_revoke=reporter("partitions_revoked"))
while not stopped:
    if (record := consumer.poll(0.1)) is not None and not record.error():
        report("record_data", value=record.value().decode())
consumer.close()
