"""Copies each record of a topic exactly once, as one of many workers: copy_once.py ADDRESS FROM TO GROUP WORKER"""
import sys, time, grpc, connect, streaming  # noqa: E401
from typing import Any
from varve.v1 import group_pb2 as gp, log_pb2 as lp, topic_pb2 as tp, transaction_pb2 as xp
from varve.v1 import group_pb2_grpc, log_pb2_grpc, topic_pb2_grpc, transaction_pb2_grpc

def call(method: Any, request: Any, attempts: int = 5) -> Any:
    attempt = method.future(request, timeout=4, metadata=[("varve-forward", "true")])
    if attempts > 1 and attempt.code().name in ("UNAVAILABLE", "DEADLINE_EXCEEDED", "INTERNAL"):
        return call(method, request, attempts - 1)  # The next attempt may reach another broker.
    if refused := [each.error.message for each in getattr(attempt.result(), "results", []) if each.error.code]:
        raise grpc.RpcError(refused[0])
    return attempt.result()

channel, (source, target, group, worker) = connect.channel(sys.argv[1]), sys.argv[2:]
log, groups = log_pb2_grpc.LogServiceStub(channel), group_pb2_grpc.GroupServiceStub(channel)
topics, ends = topic_pb2_grpc.TopicServiceStub(channel), transaction_pb2_grpc.TransactionServiceStub(channel)
join = gp.ConsumeGroupRequest(open={"group": group, "subscription": {"topics": [source]}, "client_commits": True,
                                    "required_features": ["consumer_control"]})
while True:  # After a failure, InitProducer aborts what is open, and a new call reads from the committed offsets.
    try:
        size = call(topics.GetTopic, tp.GetTopicRequest(name=target)).topic.partition_count
        me = call(log.InitProducer, lp.InitProducerRequest(transactional_id=worker, transaction_timeout_ms=30_000))
        for reply, send in streaming.replies(groups.ConsumeGroup, join):
            if problem := reply.gap.message or reply.warning.message:
                print(problem, file=sys.stderr)
            if not reply.id:
                continue
            ids = {"producer_id": me.producer_id, "producer_epoch": me.producer_epoch}
            if reply.records:
                size = call(log.Produce, lp.ProduceRequest(topic=target, transactional_id=worker, partition_count=size,
                            items=[{"records": {"records": reply.records, **ids}}], partition_by_key=True,
                            required_features=["partition_by_key"])).partition_count
            reply.commit.MergeFrom(gp.CommitOffsetsRequest(transactional_id=worker, **ids))
            call(groups.CommitOffsets, reply.commit)  # It fails if another worker has the partition by now.
            me = call(ends.EndTransaction, xp.EndTransactionRequest(transactional_id=worker, commit=True, **ids))
            send(gp.ConsumeGroupRequest(processed=[reply.id]))
    except grpc.RpcError as error:
        print("starting again:", error, file=sys.stderr)
        time.sleep(1)
