"""Runs the group consumer of one language through failures, and counts every record."""
import subprocess
import threading

from varve_harness import wait_for
from varve_harness.dark_relay import DarkRelay
from varve_harness.load_balancer import start_nginx

PARTITIONS = 4
RECORDS_PER_BATCH = 50


def consume_through_kills(cluster, command):
    address = start_nginx(cluster)
    cluster.create_topic("orders", partitions=PARTITIONS, replicas=3)
    stored, printed = set(), []

    def produce(name):
        for partition in range(PARTITIONS):
            values = [f"{name}-{partition}-{number}" for number in range(RECORDS_PER_BATCH)]
            first = cluster.api.produce("orders", values, partition, producer=cluster.api.init_producer()).base_offset
            stored.update(f"{partition} {first + number} {value}\n" for number, value in enumerate(values))

    def all_committed():
        offsets = cluster.api.call("FetchOffsets", group="billing").offsets
        return sum(each.offset for each in offsets) == len(stored)

    consumers = [cluster.spawn([*command, address, "orders", "billing"], stdout=subprocess.PIPE, text=True)
                 for _ in range(2)]
    for consumer in consumers:
        threading.Thread(target=lambda lines=consumer.stdout: [printed.append(line) for line in lines],
                         daemon=True).start()
    produce("first")
    wait_for(lambda: set(printed) == stored and all_committed(), "the first records")
    assert len(printed) == len(stored), "without a failure no record is delivered twice"
    for broker in cluster:  # Each is a leader, and in turn the coordinator or the broker of a consumer.
        produce(f"before{broker.node}")
        broker.kill()
        produce(f"after{broker.node}")
        broker.start()
    wait_for(lambda: set(printed) == stored and all_committed(), "all records", seconds=120)
    assert [consumer.poll() for consumer in consumers] == [None, None]
    assert len(stored) == 7 * PARTITIONS * RECORDS_PER_BATCH
    assert sum(" first-" in line for line in printed) == PARTITIONS * RECORDS_PER_BATCH, "a commit was lost"
    print(len(stored), "records,", len(printed) - len(stored), "delivered again")


def consume_through_a_silent_cut(cluster, command):
    """The consumer must call again, and the broker must drop the member of the former call."""
    cluster.create_topic("orders", partitions=2)
    relay, printed = DarkRelay(cluster[1].grpc), []
    consumer = cluster.spawn([*command, relay.address, "orders", "billing"], stdout=subprocess.PIPE, text=True)
    threading.Thread(target=lambda: [printed.append(line) for line in consumer.stdout], daemon=True).start()

    def deliver(value):
        for partition in range(2):
            cluster.api.produce("orders", [value], partition)
        wait_for(lambda: len({line for line in printed if value in line}) == 2, f"the records {value}", seconds=120)

    deliver("before")
    relay.cut_open_connections()
    deliver("after")
    assert len(cluster.api.call("DescribeGroup", group="billing").members) == 1
