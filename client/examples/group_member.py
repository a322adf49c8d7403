#!/usr/bin/python3
"""Reads a topic as a member of a group, until nothing is left: group_member.py HOST:PORT TOPIC GROUP

Prints each record, then commits it. Needs python3-grpcio, python3-protobuf and protoc."""
import pathlib
import random
import subprocess
import sys
import tempfile

import grpc

PROTO = pathlib.Path(__file__).resolve().parents[2] / "proto"


def main():
    if len(sys.argv) != 4:
        sys.exit("usage: group_member.py HOST:PORT TOPIC GROUP")
    address, topic, group = sys.argv[1:]
    with tempfile.TemporaryDirectory() as generated:
        subprocess.run(["protoc", f"-I{PROTO}", f"--python_out={generated}"] +
                       [f"varve/v1/{name}.proto" for name in ("error", "log", "group")], check=True)
        sys.path.insert(0, generated)
        from varve.v1 import group_pb2 as groups, log_pb2 as log
    channel = grpc.insecure_channel(address)  # of a cluster's brokers, the one that a NOT_LEADER names

    def call(method, request, reply):
        return channel.unary_unary(f"/varve.v1.{method}", type(request).SerializeToString,
                                   reply.FromString)(request, timeout=30)

    def checked(result):  # of one partition
        return sys.exit(result.error.message) if result.HasField("error") else result

    me = dict(group=group, member=f"python-{random.getrandbits(64):x}", session=random.getrandbits(63) + 1)
    beat = groups.HeartbeatRequest(**me, subscription=groups.Subscription(topics=[topic]), max_wait_ms=5000)
    while not (joined := call("GroupService/Heartbeat", beat, groups.HeartbeatReply)).assignment.topics:
        beat.epoch, beat.progress = joined.epoch, beat.progress + 1  # others have all partitions so far
    # A member that stays sends heartbeats while it reads, and gives up what a reply leaves out.
    committed = call("GroupService/FetchOffsets", groups.FetchOffsetsRequest(
        group=group, topics=joined.assignment.topics), groups.FetchOffsetsReply)
    commits = 0
    for start in map(checked, committed.offsets):
        at = dict(topic=topic, partition=start.partition)
        begin = start if start.offset >= 0 else checked(call("LogService/ListOffsets", log.ListOffsetsRequest(
            items=[dict(at, position=dict(start=True))]), log.ListOffsetsReply).results[0])
        at.update(offset=begin.offset, leader_epoch=start.leader_epoch)  # so a loss of what was read is noticed
        end = None
        while at["offset"] != end:  # records that no reader gets make empty replies on the way
            fetched = checked(call("LogService/Fetch", log.FetchRequest(
                partitions=[at], plain_records=True), log.FetchReply).results[0])
            for record in fetched.records:
                print(f"{start.partition}/{record.offset} {record.value.decode()}")
            at.update(offset=fetched.next_offset, leader_epoch=fetched.leader_epoch)
            end, commits = fetched.last_stable_offset, commits + 1
            checked(call("GroupService/CommitOffsets", groups.CommitOffsetsRequest(
                **me, epoch=joined.epoch, number=commits, offsets=[at]), groups.CommitOffsetsReply).results[0])
    call("GroupService/LeaveGroup", groups.LeaveGroupRequest(**me), groups.LeaveGroupReply)


main()
