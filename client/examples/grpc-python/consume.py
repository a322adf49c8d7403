"""Prints each record of a topic at least once, as a member of a group: consume.py ADDRESS TOPIC GROUP"""
import sys, connect, streaming  # noqa: E401
from varve.v1 import group_pb2 as pb, group_pb2_grpc

groups = group_pb2_grpc.GroupServiceStub(connect.channel(sys.argv[1]))
join = pb.ConsumeGroupRequest(open={"group": sys.argv[3], "subscription": {"topics": [sys.argv[2]]}})
for reply, send in streaming.replies(groups.ConsumeGroup, join):
    if problem := reply.gap.message or reply.warning.message:
        print(problem, file=sys.stderr)
    for record in reply.records:
        print(reply.partition, record.offset, record.value.decode(errors="replace"), flush=True)
    send(pb.ConsumeGroupRequest(processed=[reply.id]))  # The broker commits only after this.
