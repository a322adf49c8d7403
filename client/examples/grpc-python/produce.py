"""Appends each line of the input, KEY<tab>VALUE or VALUE, exactly once: produce.py ADDRESS TOPIC"""
import sys, time, connect, grpc  # noqa: E401
from typing import Any
from varve.v1 import log_pb2 as pb, log_pb2_grpc, topic_pb2, topic_pb2_grpc

def call(method: Any, request: Any, attempts: int = 60) -> Any:
    try:
        return method(request, timeout=20, metadata=[("varve-forward", "true")])
    except grpc.RpcError as error:  # The broker behind the address may have failed.
        if attempts == 0 or error.code().name not in ("UNAVAILABLE", "DEADLINE_EXCEEDED", "INTERNAL"):
            raise
    time.sleep(0.5)
    return call(method, request, attempts - 1)

channel, topic = connect.channel(sys.argv[1]), sys.argv[2]
log, topics = log_pb2_grpc.LogServiceStub(channel), topic_pb2_grpc.TopicServiceStub(channel)
me = call(log.InitProducer, pb.InitProducerRequest())
partitions = call(topics.GetTopic, topic_pb2.GetTopicRequest(name=topic)).topic.partition_count
for sequence, line in enumerate(sys.stdin.buffer):  # The sequence and the partition count make a retry harmless.
    *key, value = line.rstrip(b"\r\n").split(b"\t", 1)
    records = pb.PlainRecords(records=[{"key": key[0] if key else None, "value": value}], first_sequence=sequence,
                              producer_id=me.producer_id, producer_epoch=me.producer_epoch)
    reply = call(log.Produce, pb.ProduceRequest(topic=topic, items=[{"records": records}], partition_by_key=True,
                                                partition_count=partitions, required_features=["partition_by_key"]))
    partitions, result = reply.partition_count, reply.results[0]
    if result.error.code:
        sys.exit(result.error.message)
    print(result.partition, result.base_offset, flush=True)
