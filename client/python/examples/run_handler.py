"""Forwards records at least once, 16 at a time: run_handler.py ADDRESS FROM TO GROUP WORKER [CA_FILE]"""
import signal
import sys

import varve

address, source, target, group, worker, *ca = sys.argv[1:]
with varve.Client(address, client_id=worker, tls=varve.Tls(ca[0]) if ca else None) as client:
    producer = client.producer()
    consumer = client.consumer(source, group=group)
    signal.signal(signal.SIGTERM, lambda *_: consumer.stop())
    consumer.run(lambda record: producer.send(target, record.value, key=record.key).result(), concurrency=16)
