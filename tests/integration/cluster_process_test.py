"""Three real brokers: they form a cluster, leaders are killed under a recorded load, and then all brokers at once.
Every write is acknowledged, the checker of histories finds nothing wrong (tests/history/README.md), and the stopped replicas
hold equal sequences of entries."""
import json
import random
import time

from observed_cluster import SEED, SLOW
from recorded_load import RecordedLoad, add_to_history, judge, operation_lines
from replica_sequences import compare_replicas

KILLS = 15 if SLOW else 2
PARTITIONS = 3
RATE = 3000  # records/s


def create_topic(cluster):
    cluster.varve("topic", "create", "t", "--partitions", str(PARTITIONS), "-s", cluster[3].grpc)
    assert all(cluster.leaders("t")), cluster.leaders("t")
    peers = json.loads(cluster[1].http_get("/admin/peers")[1])["peers"]
    assert [(peer["node"], peer["live"]) for peer in peers] == [(2, True), (3, True)], peers


def record(cluster, name, *options):
    """One producer for each partition, which sends what is unknown again."""
    return RecordedLoad(cluster, name, partitions=PARTITIONS, servers=cluster[1].grpc,
                        options=["--seed", str(SEED), "--writers", "1", "--rate", str(RATE), *options])


def kill_leaders(cluster):
    draw = random.Random(SEED)
    for _ in range(KILLS):
        time.sleep(draw.uniform(0.5, 1.5))
        victim = cluster[draw.choice([node for node in cluster.leaders("t") if node])]
        victim.kill()
        time.sleep(draw.uniform(0.2, 1.5))
        victim.start()


def finish(load):
    load.await_progress()
    load.finish()
    assert load.told["failed"] == 0 and load.told["unknown"] == 0, load.told


def test_nothing_is_lost_when_leaders_or_all_brokers_are_killed(cluster):
    print("VARVE_SEED", SEED)
    create_topic(cluster)
    first = record(cluster, "history")
    first.await_progress()
    kill_leaders(cluster)
    finish(first)
    assert sum(first.acknowledged()) > 1000, first.told
    judge(first.path)
    # The same once more from disk alone: the final read of another load finds what this one wrote.
    cluster.kill()
    cluster.start()
    second = record(cluster, "both", "--first-process", "1000")
    finish(second)
    add_to_history(second.path, operation_lines(first.path))
    judge(second.path)
    cluster.await_healthy()
    compare_replicas(cluster)
