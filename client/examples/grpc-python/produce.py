"""Appends each line of the input to partition 0 exactly once: produce.py ADDRESS TOPIC"""
import sys, time, grpc  # noqa: E401
from typing import Any
from varve.v1 import log_pb2 as pb, log_pb2_grpc

def call(method: Any, request: Any, attempts: int = 60) -> Any:
    try:
        return method(request, timeout=20, metadata=[("varve-forward", "true")])
    except grpc.RpcError as error:  # The broker behind the address may have failed.
        if attempts == 0 or error.code().name not in ("UNAVAILABLE", "DEADLINE_EXCEEDED", "INTERNAL"):
            raise
    time.sleep(0.5)
    return call(method, request, attempts - 1)

log = log_pb2_grpc.LogServiceStub(grpc.insecure_channel(sys.argv[1]))
me = call(log.InitProducer, pb.InitProducerRequest())
for sequence, line in enumerate(sys.stdin.buffer):  # The sequence number makes a retry harmless.
    records = pb.PlainRecords(records=[{"value": line.rstrip(b"\r\n")}], first_sequence=sequence,
                              producer_id=me.producer_id, producer_epoch=me.producer_epoch)
    request = pb.ProduceRequest(topic=sys.argv[2], items=[{"partition": 0, "records": records}])
    result = call(log.Produce, request).results[0]
    if result.error.code:
        sys.exit(result.error.message)
    print(result.base_offset, flush=True)
