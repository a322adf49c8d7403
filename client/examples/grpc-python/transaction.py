"""Appends each line of the input to partitions 0 and 1, or to neither: transaction.py ADDRESS TOPIC ID"""
import sys, time, grpc  # noqa: E401
from typing import Any
from varve.v1 import log_pb2 as pb, log_pb2_grpc, transaction_pb2 as txn, transaction_pb2_grpc

def call(method: Any, request: Any, attempts: int = 60) -> Any:
    try:
        return method(request, timeout=20, metadata=[("varve-forward", "true")])
    except grpc.RpcError as error:  # The broker behind the address may have failed.
        if attempts == 0 or error.code().name not in ("UNAVAILABLE", "DEADLINE_EXCEEDED", "INTERNAL"):
            raise
    time.sleep(0.5)
    return call(method, request, attempts - 1)

channel, topic, name = grpc.insecure_channel(sys.argv[1]), sys.argv[2], sys.argv[3]
log, ends = log_pb2_grpc.LogServiceStub(channel), transaction_pb2_grpc.TransactionServiceStub(channel)
reply = call(log.InitProducer, pb.InitProducerRequest(transactional_id=name))
for line in sys.stdin.buffer:  # Each transaction has a new epoch, and its sequence numbers begin at 0.
    me = {"producer_id": reply.producer_id, "producer_epoch": reply.producer_epoch}
    items = [{"partition": p, "records": {"records": [{"value": line.rstrip(b"\r\n")}], **me}} for p in (0, 1)]
    results = call(log.Produce, pb.ProduceRequest(topic=topic, transactional_id=name, items=items)).results
    failure = next((result.error.message for result in results if result.error.code), None)
    reply = call(ends.EndTransaction, txn.EndTransactionRequest(transactional_id=name, commit=not failure, **me))
    print(f"aborted: {failure}" if failure else "committed", flush=True)
