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
    wait_for(lambda: any(each.poll() for each in consumers) or set(printed) == stored and all_committed(),
             "all records", seconds=120)
    assert [consumer.poll() for consumer in consumers] == [None, None]
    assert len(stored) == 7 * PARTITIONS * RECORDS_PER_BATCH
    assert sum(" first-" in line for line in printed) == PARTITIONS * RECORDS_PER_BATCH, "a commit was lost"
    print(len(stored), "records,", len(printed) - len(stored), "delivered again")


def follow(cluster, command):
    """Starts a program, and returns the growing list of the lines of both its outputs."""
    printed = []
    process = cluster.spawn(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    threading.Thread(target=lambda: [printed.append(line) for line in process.stdout], daemon=True).start()
    return printed


def consume_through_a_silent_cut(cluster, command):
    """A consumer that is cut off must call again, and the broker must drop the member of the former call.
    An idle consumer must keep its call meanwhile. Each has a group of its own, which is named after its link."""
    nginx = start_nginx(cluster)
    direct, before_nginx, behind_nginx = DarkRelay(cluster[1].grpc), DarkRelay(nginx), DarkRelay(cluster[1].grpc)
    addresses = {"idle": nginx, "direct": direct.address, "before": before_nginx.address,
                 "behind": start_nginx(cluster, [behind_nginx.address])}
    printed = {group: follow(cluster, [*command, address, "orders", group]) for group, address in addresses.items()}
    # nginx sends the first call to the first upstream, and its read timeout does not apply before the first reply.
    hung = DarkRelay(cluster[1].grpc)
    hung.dark = True
    unanswered = follow(cluster, [*command, start_nginx(cluster, [hung.address, cluster[1].grpc]), "orders", "hung"])

    def await_all(text):
        for group, lines in printed.items():
            wait_for(lambda lines=lines: text in "".join(lines), f"{text} from {group}, which printed {lines}", 120)

    await_all("orders")  # This is the warning that the topic is missing.
    cluster.create_topic("orders")
    cluster.api.produce("orders", ["first"])
    await_all("0 0 first")
    for relay in direct, before_nginx, behind_nginx:
        relay.cut_open_connections()
    for group in "direct", "before", "behind":
        wait_for(lambda group=group: "calling again" in "".join(printed[group]), f"{group} to call again", 120)
    cluster.api.produce("orders", ["second"])
    await_all("0 1 second")
    wait_for(lambda: "0 1 second" in "".join(unanswered), "the consumer whose first call got no reply")
    assert "calling again" in "".join(unanswered)
    assert "calling again" not in "".join(printed["idle"])
    for group in addresses:
        wait_for(lambda group=group: len(cluster.api.call("DescribeGroup", group=group).members) == 1, "one member")
