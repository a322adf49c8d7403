"""doctor and the metrics tell a broker's trouble from its partitions', and planned work from a failure."""
import json

from varve_harness import wait_for


def conditions(cluster):
    return json.loads(cluster.cli.attempt("doctor", "-o", "json").stdout)["conditions"]


def test_a_broker_that_is_cut_off_is_the_only_cause(make_cluster):
    cluster = make_cluster(3, cuttable=True)
    cluster.create_topic("orders", 6)
    cluster.create_topic("single", 3, replicas=1)
    cluster.await_healthy()
    lost = [("single", each["partition"]) for each in cluster.cli.json("partition", "list")
            if each["replica_nodes"] == [1]]
    assert lost
    cluster.isolate(1)

    def verdict():
        found = conditions(cluster)
        return ([(each["code"], each["node"]) for each in found if not each["caused_by"]],
                sorted((each["topic"] or "", each["partition"]) for each in found if each["code"] == "leaderless"))

    wait_for(lambda: verdict() == ([("not_ready", 1)], lost), "one cause", seen=verdict, pause=0.5)
    table = cluster.cli.attempt("doctor").stdout
    assert table.index("\ncritical  not_ready ") < table.index("\nwarning     leader_unknown "), table
    # The gauge leaves out partitions during their first 30 s.
    wait_for(lambda: cluster[2].metric("varve_unserved_partitions") == len(lost), "the gauge", pause=1)
    assert cluster[1].metric("varve_ready") == 0


def test_maintenance_excuses_only_its_own_broker(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("orders", 3)
    cluster.await_healthy()
    cluster[3].stop()

    def total(name, **labels):
        return sum(cluster[node].metric(name, **labels) for node in (1, 2))

    cluster.varve("broker", "maintenance", 2, "on")
    wait_for(lambda: total("varve_under_replicated_partitions") >= 4, "missing replicas")
    assert total("varve_partitions_awaiting_maintenance") == 0
    cluster.varve("broker", "maintenance", 2, "off")
    cluster.varve("broker", "maintenance", 3, "on")
    wait_for(lambda: total("varve_partitions_awaiting_maintenance") == total("varve_under_replicated_partitions") >= 4
             and total("varve_peer_in_maintenance", peer="3") == 2, "the excuse")


def test_queues_with_two_replicas_are_reported(make_cluster):
    cluster = make_cluster(2)
    cluster.varve("queue", "create", "tasks")
    wait_for(lambda: ("two_replicas", "@queues") in {(each["code"], each["topic"]) for each in conditions(cluster)},
             "the warning", pause=0.3)
