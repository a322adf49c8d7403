"""Copies a topic exactly once, as one of many workers: copy_topic.py ADDRESS FROM TO GROUP WORKER [CA_FILE]"""
import signal
import sys

import varve

address, source, target, group, worker, *ca = sys.argv[1:]
with varve.Client(address, tls=varve.Tls(ca[0]) if ca else None) as client:
    consumer = client.consumer(source, group=group)
    signal.signal(signal.SIGTERM, lambda *_: consumer.stop())
    consumer.transform(lambda record, output: output.send(target, record.value, key=record.key, headers=record.headers),
                       transactional_id=worker)
