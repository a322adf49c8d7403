"""Copies a topic exactly once, as one of many workers: copy_topic.py ADDRESS FROM TO GROUP WORKER [CA_FILE]"""
import contextlib
import sys

import varve

address, source, target, group, worker, *ca = sys.argv[1:]
with varve.Client(address, tls=varve.Tls(ca[0]) if ca else None) as client:
    producer = client.producer(transactional_id=worker)
    consumer = client.consumer(source, group=group, auto_commit=False)
    for records in consumer.batches():
        # An abort rewinds the consumer, so these records come again, here or at another worker.
        with contextlib.suppress(varve.TransactionAbortedError), producer.transaction(consumer):
            for record in records:
                producer.send(target, record.value, key=record.key, headers=record.headers)
