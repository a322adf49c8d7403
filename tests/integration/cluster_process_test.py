"""Three real brokers: they form a cluster, leaders are killed under a recorded load, and then all brokers at once.
Every write is acknowledged, the checker of histories finds nothing wrong (tests/history/README.md), and the stopped replicas
hold equal sequences of entries."""
import json
import os
import random
import sys
import time
import urllib.request

from local_cluster import LocalCluster
from recorded_load import RecordedLoad, add_to_history, judge, operation_lines
from replica_sequences import compare_replicas

VARVED, VARVE, RECORDER, CHECKER, DIRECTORY = sys.argv[1:6]
CLUSTER = LocalCluster(VARVED, VARVE, DIRECTORY)
SEED = int(os.environ.get("VARVE_SEED", "1"))
KILLS = 15 if os.environ.get("VARVE_SLOW") else 2
PARTITIONS = 3
RATE = 3000  # records/s


def form_cluster():
    begin = time.monotonic()
    CLUSTER.start()
    CLUSTER.varve("topic", "create", "t", "--partitions", str(PARTITIONS), servers=CLUSTER.clients[3])
    print("three brokers and the first topic after %.1f s" % (time.monotonic() - begin))
    assert all(CLUSTER.leaders("t")), CLUSTER.leaders("t")
    http = CLUSTER.brokers[1].ready_fields()["http"]
    with urllib.request.urlopen("http://%s/admin/peers" % http, timeout=10) as page:
        peers = json.load(page)["peers"]
    assert [(peer["node"], peer["live"]) for peer in peers] == [(2, True), (3, True)], peers


def record(name, *options):
    """One producer for each partition, which sends what is unknown again."""
    return RecordedLoad(RECORDER, CLUSTER.servers.split(",")[0], os.path.join(DIRECTORY, name), partitions=PARTITIONS,
                        options=["--seed", str(SEED), "--writers", "1", "--rate", str(RATE), *options])


def kill_leaders():
    draw = random.Random(SEED)
    for _ in range(KILLS):
        time.sleep(draw.uniform(0.5, 1.5))
        victim = CLUSTER.brokers[draw.choice([node for node in CLUSTER.leaders("t") if node])]
        victim.kill()
        time.sleep(draw.uniform(0.2, 1.5))
        victim.start()
        victim.await_ready()


def finish(load):
    load.await_progress()
    load.finish()
    assert load.told["failed"] == 0 and load.told["unknown"] == 0, load.told


def main():
    print("VARVE_SEED", SEED)
    loads = []
    try:
        form_cluster()
        loads.append(record("history.jsonl"))
        loads[0].await_progress()
        kill_leaders()
        finish(loads[0])
        assert sum(loads[0].acknowledged()) > 1000, loads[0].told
        judge(CHECKER, loads[0].path)
        # The same once more from disk alone: the final read of another load finds what this one wrote.
        CLUSTER.kill()
        CLUSTER.start()
        loads.append(record("both.jsonl", "--first-process", "1000"))
        finish(loads[1])
        add_to_history(loads[1].path, operation_lines(loads[0].path))
        judge(CHECKER, loads[1].path)
        CLUSTER.await_healthy()
        compare_replicas(CLUSTER)
    finally:
        for load in loads:
            load.kill()
        CLUSTER.kill()


main()
