"""The steps of libraries_test.py with confluent-kafka."""
import sys

from confluent_kafka import Consumer, Producer, TopicPartition

servers, step, arguments = {"bootstrap.servers": sys.argv[1]}, sys.argv[2], sys.argv[3:]


def produce():
    producer = Producer({**servers, "enable.idempotence": True, "compression.type": "zstd"})
    for value in arguments:
        producer.produce("events", value, value, headers={"origin": "kafka"})
    assert producer.flush(90) == 0


def transact():
    producer = Producer({**servers, "transactional.id": "writer"})
    producer.init_transactions(90)
    for value in arguments:
        producer.begin_transaction()
        producer.produce("events", value)
        assert producer.flush(90) == 0
        (producer.abort_transaction if value.startswith("aborted") else producer.commit_transaction)(90)


def consume():
    consumer = Consumer({**servers, "group.id": "readers", "enable.auto.commit": False,
                         "auto.offset.reset": "earliest", "isolation.level": "read_committed"})
    consumer.subscribe(["events"])
    for message in consumer.consume(int(arguments[0]), 90):
        assert not message.error(), message.error()
        print(message.value().decode())
    consumer.commit(asynchronous=False)
    consumer.close()


def follow():
    starts = [TopicPartition("events", number, int(offset)) for number, offset in enumerate(arguments[2:])]
    consumer = Consumer({**servers, "group.id": "readers", "enable.auto.commit": False, "auto.offset.reset": "error",
                         "check.crcs": True, "isolation.level": arguments[0],
                         "max.partition.fetch.bytes": arguments[1]})
    consumer.assign(starts)
    while True:
        while (message := consumer.poll(0.5)) is not None:
            assert not message.error(), message.error()
            print(message.partition(), message.offset(), message.value().decode())
        for position in consumer.position(starts):
            print(position.partition, position.offset, "position")


{"produce": produce, "transact": transact, "consume": consume, "follow": follow}[step]()
