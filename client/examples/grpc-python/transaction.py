"""Appends all words KEY=VALUE of each line of the input, or none of them: transaction.py ADDRESS TOPIC ID"""
import sys, time, connect, grpc  # noqa: E401
from typing import Any
from varve.v1 import log_pb2 as pb, log_pb2_grpc, topic_pb2, topic_pb2_grpc
from varve.v1 import transaction_pb2 as txn, transaction_pb2_grpc

def call(method: Any, request: Any, attempts: int = 60) -> Any:
    try:
        return method(request, timeout=20, metadata=[("varve-forward", "true")])
    except grpc.RpcError as error:  # The broker behind the address may have failed.
        if attempts == 0 or error.code().name not in ("UNAVAILABLE", "DEADLINE_EXCEEDED", "INTERNAL"):
            raise
    time.sleep(0.5)
    return call(method, request, attempts - 1)

channel, topic, name = connect.channel(sys.argv[1]), sys.argv[2], sys.argv[3]
log, ends = log_pb2_grpc.LogServiceStub(channel), transaction_pb2_grpc.TransactionServiceStub(channel)
topics = topic_pb2_grpc.TopicServiceStub(channel)
partitions = call(topics.GetTopic, topic_pb2.GetTopicRequest(name=topic)).topic.partition_count
current = call(log.InitProducer, pb.InitProducerRequest(transactional_id=name))
for words in filter(None, map(bytes.split, sys.stdin.buffer)):
    # Each transaction has a new epoch, and its sequence numbers begin at 0.
    me = {"producer_id": current.producer_id, "producer_epoch": current.producer_epoch}
    records = [{"key": key, "value": value} for key, _, value in (word.partition(b"=") for word in words)]
    reply = call(log.Produce, pb.ProduceRequest(
        topic=topic, transactional_id=name, items=[{"records": {"records": records, **me}}],
        partition_by_key=True, partition_count=partitions, required_features=["partition_by_key"]))
    partitions = reply.partition_count
    failure = next((result.error.message for result in reply.results if result.error.code), None)
    current = call(ends.EndTransaction, txn.EndTransactionRequest(transactional_id=name, commit=not failure, **me))
    print(f"aborted: {failure}" if failure else "committed", flush=True)
