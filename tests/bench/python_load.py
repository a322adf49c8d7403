"""Writes or reads keyed records with one Python client.

    python_load.py varve|confluent-kafka write|read ADDRESS TOPIC GROUP COUNT SIZE

It prints the seconds and CPU seconds. Writers are idempotent, and wait for all replicas; their clock starts when a
first record is stored. Readers are members of a group, and get one record at a time. Their clock starts with the first
record, and their CPU time includes what they fetched before it.
"""

import importlib
import itertools
import json
import random
import sys
import time
from collections.abc import Callable, Iterator

Writer = tuple[Callable[..., object], Callable[[], object]]


def open_writer(client: str, address: str) -> Writer:
    """Returns the functions that send and flush."""
    if client == "varve":
        import varve
        producer = varve.Client(address).producer()
        return producer.send, producer.flush
    import confluent_kafka
    native = confluent_kafka.Producer({"bootstrap.servers": address, "enable.idempotence": True,
                                       "queue.buffering.max.messages": 0})
    return native.produce, native.flush


def values(client: str, address: str, topic: str, group: str) -> Iterator[bytes]:
    if client == "varve":
        import varve
        for record in varve.Client(address).consumer(topic, group=group, auto_commit=True):
            yield record.value
    else:
        import confluent_kafka
        # By default, librdkafka stops fetching for a whole second when its queue is full.
        native = confluent_kafka.Consumer({"bootstrap.servers": address, "group.id": group,
                                           "auto.offset.reset": "earliest", "fetch.queue.backoff.ms": 10})
        native.subscribe([topic])
        while True:
            yield native.poll().value()


def write(client: str, address: str, topic: str, _group: str, count: int, size: int) -> tuple[float, float]:
    send, flush = open_writer(client, address)
    value, keys = random.Random(1).randbytes(size), [b"key-%d" % number for number in range(count)]
    send(topic, value, key=b"first")
    flush()
    began, cpu = time.monotonic(), time.process_time()
    for key in keys:
        send(topic, value, key=key)
    flush()
    return time.monotonic() - began, time.process_time() - cpu


def read(client: str, address: str, topic: str, group: str, count: int, size: int) -> tuple[float, float]:
    importlib.import_module(client.replace("-", "_"))
    cpu, source = time.process_time(), values(client, address, topic, group)
    next(source)
    began = time.monotonic()
    if sum(map(len, itertools.islice(source, count))) != count * size:
        sys.exit(f"{client} has read records of another size")
    return time.monotonic() - began, time.process_time() - cpu


if __name__ == "__main__":
    action = {"write": write, "read": read}[sys.argv[2]]
    print(json.dumps(action(sys.argv[1], sys.argv[3], sys.argv[4], sys.argv[5], int(sys.argv[6]), int(sys.argv[7]))))
