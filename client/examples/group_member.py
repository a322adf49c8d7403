#!/usr/bin/python3
"""Reads a topic as a member of a group, until nothing is left: group_member.py HOST:PORT TOPIC GROUP

Prints each record, then commits it."""
import random
import sys

from varve_grpc import Cluster, groups, log


def main() -> None:
    if len(sys.argv) != 4:
        sys.exit("usage: group_member.py HOST:PORT TOPIC GROUP")
    cluster, topic, group = Cluster(sys.argv[1]), sys.argv[2], sys.argv[3]
    me = {"group": group, "member": f"python-{random.getrandbits(64):x}", "session": random.getrandbits(63) + 1}
    beat = groups.HeartbeatRequest(**me, subscription=groups.Subscription(topics=[topic]), max_wait_ms=5000)
    while not (joined := cluster.call("GroupService/Heartbeat", beat, groups.HeartbeatReply)).assignment.topics:
        beat.epoch, beat.progress = joined.epoch, beat.progress + 1  # other members hold all partitions

    # A long-running member also sends heartbeats while it reads, and releases revoked partitions.
    request = groups.FetchOffsetsRequest(group=group, topics=joined.assignment.topics)
    commits = 0
    for committed in cluster.call("GroupService/FetchOffsets", request, groups.FetchOffsetsReply).offsets:
        partition = committed.partition
        at = {"topic": topic, "partition": partition}
        request = log.ListOffsetsRequest(items=[dict(at, position={"start": True})])
        start = cluster.call("LogService/ListOffsets", request, log.ListOffsetsReply, about=partition).results[0]
        if 0 <= committed.offset < start.offset:
            print(f"partition {partition}: the records below offset {start.offset} were deleted", file=sys.stderr)
        begin = committed if committed.offset >= start.offset else start
        at.update(offset=begin.offset, leader_epoch=begin.leader_epoch)  # the epoch reveals a diverged log
        end = None
        while end is None or at["offset"] < end:  # markers and aborted records make empty replies
            request = log.FetchRequest(partitions=[at], plain_records=True)
            fetched = cluster.call("LogService/Fetch", request, log.FetchReply, about=partition).results[0]
            for record in fetched.records:
                print(f"{partition}/{record.offset} {record.value.decode(errors='backslashreplace')}", flush=True)
            at.update(offset=fetched.next_offset, leader_epoch=fetched.leader_epoch)
            end, commits = fetched.last_stable_offset, commits + 1
            request = groups.CommitOffsetsRequest(**me, epoch=joined.epoch, number=commits, offsets=[at])
            cluster.call("GroupService/CommitOffsets", request, groups.CommitOffsetsReply)
    cluster.call("GroupService/LeaveGroup", groups.LeaveGroupRequest(**me), groups.LeaveGroupReply,
                 expected="UNKNOWN_MEMBER")  # if the request was repeated


if __name__ == "__main__":
    main()
