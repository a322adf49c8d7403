"""For client_logs_test.py: writes to every partition of a topic with librdkafka, and prints what its group reads."""
import itertools
import sys

import confluent_kafka

servers, topic, partitions = sys.argv[1], sys.argv[2], int(sys.argv[3])


def complain(error: object, _: object = None) -> None:
    if error:
        print(f"%3|0|CALLBACK|| {error}", flush=True)  # in the form of the library's own log


settings = {"bootstrap.servers": servers, "error_cb": complain}
producer = confluent_kafka.Producer({**settings, "enable.idempotence": True})
consumer = confluent_kafka.Consumer({**settings, "group.id": topic, "auto.offset.reset": "earliest"})
consumer.subscribe([topic])
for number in itertools.count():
    producer.produce(topic, str(number // partitions), partition=number % partitions, on_delivery=complain)
    producer.poll(0)
    for message in consumer.consume(1000, 0.02):
        if message.error():
            complain(message.error())
        else:
            print(f"read {message.partition()} {int(message.value() or b'')}", flush=True)
