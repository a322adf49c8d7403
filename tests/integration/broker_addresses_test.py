"""Brokers come back at other addresses with their data, and every link between them works again."""
from observed_cluster import NODES
from varve_harness import reserved_address


def fresh_addresses(nodes):
    return {node: reserved_address() for node in nodes}


def move(cluster, addresses):
    """Restarts the named brokers at these peer addresses. The others keep their old bootstrap.nodes."""
    seeds = ",".join(f"{each.node}@{addresses.get(each.node, each.peer)}" for each in cluster)
    for node, address in addresses.items():
        cluster[node].kill()
        cluster[node].peer = address
        cluster[node].settings |= {"peer.address": address, "peer.advertise": address, "bootstrap.nodes": seeds}
    cluster.start()


def check(cluster, topic):
    """A new topic is healthy only if each leader reaches both followers and hears their answers."""
    cluster.varve("topic", "create", topic, "--partitions", "3")
    cluster.varve("produce", topic, stdin="a\nb\nc\n")
    cluster.await_healthy()


def test_all_brokers_or_a_majority_move(cluster):
    check(cluster, "before")
    move(cluster, fresh_addresses([1, 2, 3]))
    check(cluster, "all-moved")
    move(cluster, {node: cluster[node % 3 + 1].peer for node in NODES})
    check(cluster, "swapped")
    move(cluster, fresh_addresses([2, 3]))
    check(cluster, "majority-moved")
