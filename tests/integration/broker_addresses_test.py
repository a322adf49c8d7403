"""Brokers come back at other addresses with their data, and every link between them works again."""
import sys

from local_cluster import LocalCluster
from reserved_ports import reserved_ports


def fresh_addresses(nodes):
    ports = reserved_ports(len(nodes))
    return {node: f"127.0.0.1:{ports.pop()}" for node in nodes}


def move(cluster, addresses):
    """Restarts the named brokers at these peer addresses. The others keep their old bootstrap.nodes."""
    for node in addresses:
        cluster.brokers[node].kill()
    cluster.peers.update(addresses)
    cluster.advertised.update(addresses)
    for node in addresses:
        cluster.brokers[node].start()
    for node in addresses:
        cluster.brokers[node].await_ready()


def check(cluster, topic):
    """A new topic is healthy only if each leader reaches both followers and hears their answers."""
    cluster.varve("topic", "create", topic, "--partitions", "3")
    cluster.varve("produce", topic, stdin="a\nb\nc\n")
    cluster.await_healthy(60)


def main():
    cluster = LocalCluster(*sys.argv[1:4])
    try:
        cluster.start()
        check(cluster, "before")
        move(cluster, fresh_addresses([1, 2, 3]))
        check(cluster, "all-moved")
        move(cluster, {node: cluster.peers[node % 3 + 1] for node in (1, 2, 3)})
        check(cluster, "swapped")
        move(cluster, fresh_addresses([2, 3]))
        check(cluster, "majority-moved")
    finally:
        cluster.kill()


if __name__ == "__main__":
    main()
