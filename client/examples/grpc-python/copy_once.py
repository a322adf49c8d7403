"""Copies each record of a topic exactly once, as one of many workers: copy_once.py ADDRESS FROM TO GROUP WORKER"""
import sys, time, grpc, connect, producing, streaming  # noqa: E401
from varve.v1 import group_pb2 as pb, group_pb2_grpc

PATIENCE = {"timeout": 4, "attempts": 5}  # The attempts of a call must fit into the transaction's timeout.
channel, (source, target, group, worker) = connect.channel(sys.argv[1]), sys.argv[2:]
groups = group_pb2_grpc.GroupServiceStub(channel)
join = pb.ConsumeGroupRequest(open={"group": group, "subscription": {"topics": [source]}, "client_commits": True,
                                    "required_features": ["consumer_control"]})
while True:  # After a failure, a new producer aborts what is open, and a new call reads from the committed offsets.
    try:
        producer = producing.Producer(channel, worker, transaction_timeout_ms=30_000, **PATIENCE)
        for reply, send in streaming.replies(groups.ConsumeGroup, join):
            if problem := reply.gap.message or reply.warning.message:
                print(problem, file=sys.stderr)
            if not reply.id:
                continue
            if reply.records:
                producer.send(target, reply.records)
            reply.commit.MergeFrom(pb.CommitOffsetsRequest(transactional_id=worker, **producer.ids))
            # This fails if another worker has the partition by now.
            producing.call(groups.CommitOffsets, reply.commit, **PATIENCE)
            producer.end_transaction(commit=True)
            send(pb.ConsumeGroupRequest(processed=[reply.id]))
    except (grpc.RpcError, producing.Refused) as error:
        print("starting again:", error, file=sys.stderr)
        time.sleep(1)
