"""What queues leave on the disks, and what a broker rebuilds from it."""
import contextlib
import shutil

from amqp_cluster import Inbox, declare, depth, drain, get, open_channel, publish
from varve_harness import Cluster, wait_for

MIB = 1 << 20


def segment_bytes(broker):
    total = 0
    for path in broker.settings["data_dir"].rglob("*.log"):
        with contextlib.suppress(FileNotFoundError):  # Compaction has removed it.
            total += path.stat().st_size
    return total


def test_space_returns_around_an_unacknowledged_message():
    with Cluster(3) as cluster:
        brokers = cluster.brokers.values()
        with open_channel(cluster=cluster) as holder, open_channel(2, cluster=cluster) as channel:
            queue = declare(holder, {"x-varve-dedup-ms": 600_000})
            publish(holder, queue, "old", message_id="old")
            get(holder, queue, auto_ack=False)
            publish(channel, queue, *[bytes(MIB)] * 40)
            wait_for(lambda: all(segment_bytes(broker) > 40 * MIB for broker in brokers), "the messages on disk")
            inbox = Inbox(channel, queue, auto_ack=True)
            inbox.wait(40)
            channel.basic_cancel(inbox.tag)
            publish(channel, queue, "new")
            wait_for(lambda: all(segment_bytes(broker) < 6 * MIB for broker in brokers), "the space to return")

        # Without its state store, a broker has only the compacted log.
        for broker in brokers:
            broker.kill()
            shutil.rmtree(broker.settings["data_dir"] / "fold")
        cluster.start()
        with open_channel(3, cluster=cluster) as channel:
            publish(channel, queue, "duplicate", message_id="old")
            wait_for(lambda: depth(channel, queue) == 2, "the old message")
            assert drain(channel, queue) == [b"old", b"new"]
