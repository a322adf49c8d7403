"""Prints each record of a topic at least once, as a member of a group: consume.py ADDRESS TOPIC GROUP"""
import queue, sys, time, grpc  # noqa: E401
from varve.v1 import group_pb2 as pb, group_pb2_grpc

pings = [("grpc.keepalive_time_ms", 20_000), ("grpc.keepalive_timeout_ms", 20_000),  # The broker's host can vanish.
         ("grpc.http2.ping_timeout_ms", 20_000), ("grpc.http2.max_pings_without_data", 0)]
groups = group_pb2_grpc.GroupServiceStub(grpc.insecure_channel(sys.argv[1], pings))
while True:
    requests: queue.Queue[object] = queue.Queue()
    requests.put(pb.ConsumeGroupRequest(open={"group": sys.argv[3], "subscription": {"topics": [sys.argv[2]]}}))
    try:
        for reply in groups.ConsumeGroup(iter(requests.get, None)):
            if reply.gap.code:
                print(reply.gap.message, file=sys.stderr)
            for record in reply.records:
                print(reply.partition, record.offset, record.value.decode(errors="replace"), flush=True)
            requests.put(pb.ConsumeGroupRequest(processed=[reply.id]))  # The broker commits only after this.
    except grpc.RpcError as error:  # The broker behind the address may have failed.
        if error.code().name not in ("UNAVAILABLE", "INTERNAL", "ABORTED"):
            raise
        print("calling again:", error.details(), file=sys.stderr)
    finally:
        requests.put(None)
    time.sleep(0.5)
