"""Writes records exactly once: counts their sequences, repeats calls, and checks every result."""
import collections, time, grpc  # noqa: E401
from collections.abc import Sequence
from typing import Any
from varve.v1 import log_pb2, log_pb2_grpc, topic_pb2, topic_pb2_grpc, transaction_pb2, transaction_pb2_grpc

TRANSIENT = {grpc.StatusCode[name].value[0] for name in ("UNAVAILABLE", "DEADLINE_EXCEEDED", "INTERNAL", "CANCELLED")}

class Refused(Exception):
    """The broker has refused the call or some of its items. The other items may have succeeded."""

def call(method: Any, request: Any, timeout: float = 20, attempts: int = 60) -> Any:
    """Repeats the unchanged request while a broker fails. Returns only a reply whose results have all succeeded."""
    for remaining in reversed(range(attempts)):
        try:
            reply = method(request, timeout=timeout)
            errors = [result.error for result in getattr(reply, "results", []) if result.error.code]
            if not errors:
                return reply
            if remaining == 0 or not any(error.code in TRANSIENT for error in errors):
                raise Refused(errors[0].message)
        except grpc.RpcError as error:
            if error.code().value[0] not in TRANSIENT:
                raise Refused(error.details()) from error
            if remaining == 0:
                raise
        time.sleep(0.5)

class Producer:
    """Use it from one thread at a time. `patience` takes the timeout and the attempts of `call`."""

    def __init__(self, channel: grpc.Channel, transactional_id: str = "", transaction_timeout_ms: int = 0,
                 **patience: Any) -> None:
        self.log, self.topics = log_pb2_grpc.LogServiceStub(channel), topic_pb2_grpc.TopicServiceStub(channel)
        self.transactions = transaction_pb2_grpc.TransactionServiceStub(channel)
        self.name, self.patience = transactional_id, patience
        self.partitions: dict[str, int] = {}
        request = log_pb2.InitProducerRequest(transactional_id=self.name, transaction_timeout_ms=transaction_timeout_ms)
        self._begin_epoch(call(self.log.InitProducer, request, **patience))

    def _begin_epoch(self, reply: Any) -> None:
        self.ids = {"producer_id": reply.producer_id, "producer_epoch": reply.producer_epoch}
        self.sequences: collections.Counter[str] = collections.Counter()

    def send(self, topic: str, records: Sequence[Any]) -> Any:
        """Appends each record to its key's partition, and returns the results. If it raises, abort the transaction."""
        if topic not in self.partitions:
            found = call(self.topics.GetTopic, topic_pb2.GetTopicRequest(name=topic), **self.patience)
            self.partitions[topic] = found.topic.partition_count
        item = {"records": {"records": records, "first_sequence": self.sequences[topic], **self.ids}}
        self.sequences[topic] += len(records)  # Each record uses a sequence, also if the call fails.
        request = log_pb2.ProduceRequest(topic=topic, transactional_id=self.name, items=[item], partition_by_key=True,
                                         partition_count=self.partitions[topic])
        reply = call(self.log.Produce, request, **self.patience)
        self.partitions[topic] = reply.partition_count
        return reply.results

    def end_transaction(self, commit: bool) -> None:
        request = transaction_pb2.EndTransactionRequest(transactional_id=self.name, commit=commit, **self.ids)
        self._begin_epoch(call(self.transactions.EndTransaction, request, **self.patience))
