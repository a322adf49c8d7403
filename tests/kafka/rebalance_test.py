"""Real brokers join and die; the command line and Kafka clients see the replicas follow."""
import json
import subprocess
import urllib.request

import confluent_kafka
import confluent_kafka.admin as rd
from varve_harness import Cluster, program, wait_for
from wire_client import WireClient, error_codes


def start_first(cluster, count):
    """The other brokers are not in bootstrap.nodes, and join when they start."""
    first = [cluster.brokers[node] for node in range(1, count + 1)]
    for broker in cluster.brokers.values():
        broker.settings["bootstrap.nodes"] = ",".join(f"{seed.node}@{seed.peer}" for seed in first)
    for broker in first:
        broker.launch()
    for broker in first:
        broker.await_ready()


def plan(cluster):
    return json.loads(cluster.varve("cluster", "rebalance", "--dry-run", "-o", "json"))


def assignment(cluster, topic):
    described = json.loads(cluster.varve("topic", "describe", topic, "-o", "json"))[0]
    return [partition["replica_nodes"] for partition in described["partitions"]]


def metric(cluster, name):
    """The sum over the running brokers."""
    total = 0
    for broker in cluster.brokers.values():
        if broker.process and broker.process.poll() is None:
            with urllib.request.urlopen(f"http://{broker.http}/metrics", timeout=10) as page:
                total += sum(float(line.split()[1]) for line in page.read().decode().splitlines()
                             if line.startswith(name + " "))
    return total


def shared_racks(cluster):
    done = subprocess.run([program("VARVE"), "doctor", "-o", "json", "--server", cluster.servers],
                          capture_output=True, text=True, timeout=60, check=False)
    return [found for found in json.loads(done.stdout)["conditions"] if found["code"] == "shared_rack"]


def test_replicas_spread_to_a_new_broker_and_leave_a_dead_one_under_load():
    with Cluster(4, {"rebalance.dead_after": "2s"}, start=False) as cluster:
        start_first(cluster, 3)
        cluster.varve("topic", "create", "t", "--partitions", "8")
        producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True,
                                             "log_level": 0})
        errors, sent = [], []

        def write_until(key, wanted):
            def reached():
                for partition in range(8):
                    sent.append(str(len(sent)))
                    producer.produce("t", sent[-1], partition=partition,
                                     on_delivery=lambda error, _: error and errors.append(error))
                producer.poll(0.2)
                now = plan(cluster)
                return now["active_moves"] == 0 and sorted(broker[key] for broker in now["brokers"]) == wanted
            wait_for(reached, f"{key} of {wanted}")

        write_until("replicas", [8, 8, 8])
        cluster.brokers[4].start()
        write_until("replicas", [6, 6, 6, 6])
        assert metric(cluster, "varve_rebalance_moves_total") == 6
        write_until("leaders", [2, 2, 2, 2])
        wait_for(lambda: "caught up learner" in cluster.varve("cluster", "describe"), "the fourth copy of the metadata")

        controller = json.loads(cluster.varve("cluster", "describe", "-o", "json"))["controller_node"]
        victim = 2 if controller != 2 else 3
        cluster.brokers[victim].kill()
        write_until("replicas", [0, 8, 8, 8])
        assert plan(cluster)["brokers"][victim - 1]["state"] == "dead"
        assert producer.flush(60) == 0 and not errors, errors
        assert sorted(cluster.varve("consume", "t", "-e", "-f", "%v\\n").split()) == sorted(sent)


def test_racks_pins_and_a_rebalance_by_hand():
    with Cluster(4, {"rebalance.auto": "false"}, start=False) as cluster:
        racks = {1: "east", 2: "east", 3: "west", 4: "/dc 2/north"}
        for node, rack in racks.items():
            cluster.brokers[node].settings["rack"] = rack
        start_first(cluster, 3)
        cluster.varve("topic", "create", "t", "--partitions", "4", "--replication", "2")
        assert all(3 in nodes for nodes in assignment(cluster, "t"))
        cluster.varve("topic", "create", "three", "--partitions", "2")
        assert shared_racks(cluster) == [], "two racks cannot do better"

        cluster.brokers[4].start()
        admin = rd.AdminClient({"bootstrap.servers": cluster.brokers[1].kafka, "log_level": 0})
        admin.create_topics([rd.NewTopic("assigned", 1, replica_assignment=[[1, 2]])])["assigned"].result(60)
        cluster.varve("partition", "move", "t", "0", "--to", "2,1")
        with WireClient(cluster.brokers[1].kafka) as kafka:
            moved = [{"name": "t", "partitions": [{"partition_index": 1, "replicas": [1, 2]}]}]
            assert not any(error_codes(kafka.ask("AlterPartitionReassignments", 0, topics=moved)))
            for name, version, key in ("Metadata", 9, "node_id"), ("DescribeCluster", 0, "broker_id"):
                wait_for(lambda: {b[key]: b["rack"] for b in kafka.ask(name, version)["brokers"]} == racks,  # noqa: B023
                         f"the racks in {name}")
        described = json.loads(cluster.varve("cluster", "describe", "-o", "json"))
        assert {broker["node"]: broker["rack"] for broker in described["brokers"]} == racks
        assert all(broker["version"] and broker["max_feature_level"] == described["feature_level"]
                   for broker in described["brokers"])
        assert "/dc 2/north" in cluster.varve("cluster", "describe")

        wait_for(lambda: plan(cluster)["active_moves"] == 0, "the moves by hand")
        wait_for(lambda: metric(cluster, "varve_rebalance_planned_moves") >= 2, "the plan's metric")
        before = plan(cluster)
        assert not before["running"] and metric(cluster, "varve_rebalance_moves_total") == 0
        assert [(p["topic"], p["partition"]) for p in before["pinned"]] == [("assigned", 0), ("t", 0), ("t", 1)]
        assert [(m["topic"], m["reason"]) for m in before["moves"][:2]] == [("three", "rack")] * 2
        assert "rebalance.auto is off" in cluster.varve("cluster", "rebalance", "--dry-run")
        assert len(shared_racks(cluster)) == 5

        cluster.varve("cluster", "rebalance", "--wait")
        assert [broker["replicas"] for broker in plan(cluster)["brokers"]] == [
            broker["planned_replicas"] for broker in before["brokers"]]
        assert sorted((found["topic"], found["partition"], found["cause"]) for found in shared_racks(cluster)) == [
            ("assigned", 0, 'rack "east" holds 2 of 2 replicas: node 1 node 2'),
            ("t", 0, 'rack "east" holds 2 of 2 replicas: node 2 node 1'),
            ("t", 1, 'rack "east" holds 2 of 2 replicas: node 1 node 2')]

        cluster.varve("partition", "release", "t")
        cluster.varve("partition", "pin", "t", "1")
        cluster.varve("partition", "release", "assigned", "0")
        cluster.varve("cluster", "rebalance", "--wait")
        assert [(found["topic"], found["partition"]) for found in shared_racks(cluster)] == [("t", 1)]
        for wrong, cause in (["t", "4"], "has 4 partitions"), (["missing"], "does not exist"):
            done = subprocess.run([program("VARVE"), "partition", "release", *wrong, "--server", cluster.servers],
                                  capture_output=True, text=True, timeout=60, check=False)
            assert done.returncode != 0 and cause in done.stderr, done.stderr


def test_a_rack_name_that_is_too_long_is_refused():
    with Cluster(1, {"rack": "r" * 256}, start=False) as cluster:
        broker = cluster.brokers[1]
        broker.launch()
        assert broker.process.wait(60) != 0
        assert "at most 255 characters" in broker.log()
