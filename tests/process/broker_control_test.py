"""varve broker can-stop and maintenance, with the commands of the manual's rolling restart."""
import re
from pathlib import Path

from varve_harness import SOURCE, wait_for


def verdict(cluster, node, code):
    answer = cluster.cli.json("broker", "can-stop", node, code=code)
    assert answer["can_stop"] == (code == 0)
    return answer


def subjects(findings):
    return {(each["code"], each["subject"]) for each in findings}


def await_can_stop(cluster, node):
    cluster.cli.await_success("broker", "can-stop", node)


def listed(cluster, node):
    return cluster.cli.json("broker", "list")[node - 1]


def test_the_manuals_rolling_restart_ends_despite_a_warning(make_cluster):
    page = (SOURCE / "docs/operations/restart-and-upgrade.md").read_text()
    script = page.split("```")[1]
    cluster = make_cluster(3)
    cluster.create_topic("orders", 3, settings={"min.insync.replicas": 2})
    cluster.create_topic("pair", 3, replicas=2)
    cluster.create_topic("single", 1, replicas=1)
    cluster.create_topic("strict", settings={"min.insync.replicas": 3})
    cluster.await_conditions("two_replicas")
    notes = cluster.cli.attempt("doctor").stderr
    assert 'topic "single" has one replica' in notes and 'topic "strict" has a min.insync.replicas' in notes
    await_can_stop(cluster, 1)
    assert ("all_replicas_required", "strict/0") in subjects(verdict(cluster, 1, 0)["notes"])
    for broker in cluster:
        [can_stop] = re.findall(r"varve ([^;#\n]+)", script.replace("NODE", str(broker.node)))
        cluster.cli.await_success(*can_stop.split())
        broker.stop()
        for partition in range(3):
            cluster.varve("produce", "orders", "--partition", partition, broker.node)
        broker.start()
    assert [value for _, value in cluster.api.read("orders", 2)] == ["1", "2", "3"]


def test_no_second_broker_may_stop_until_the_first_is_back(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("orders")
    cluster.varve("queue", "create", "jobs")
    await_can_stop(cluster, 1)
    cluster[3].kill()
    assert {"metadata", "orders/0", "@queues/0"} <= {each["subject"] for each in verdict(cluster, 1, 9)["obstacles"]}
    await_can_stop(cluster, 3)
    assert verdict(cluster, 3, 0)["down"]
    cluster[3].start()
    await_can_stop(cluster, 1)
    cluster.varve("broker", "can-stop", 7, code=3)


def test_only_the_first_broker_in_maintenance_may_stop(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("orders")
    for node in 3, 2, 3:
        cluster.varve("broker", "maintenance", node, "on", "--wait", "--for", "60s")
    for asked in cluster.brokers:
        cli = cluster.command_line(node=asked)
        cli.await_success("broker", "can-stop", 3)
        wait_for(lambda cli=cli: "node 3 went into maintenance first" in cli.run("broker", "can-stop", 2, code=9),
                 "the reservation to be the only obstacle")
    verdict(cluster, 1, 9)
    cluster.varve("broker", "maintenance", 3, "off")
    await_can_stop(cluster, 2)


def test_a_new_topic_survives_the_stops_that_were_allowed_in_one_rack(make_cluster):
    cluster = make_cluster(4, start=False)
    for broker, rack in zip(cluster, "aabc", strict=True):
        broker.settings["rack"] = rack
    cluster.start()
    cluster.await_healthy()
    for broker in cluster:
        cluster.cli.await_success("broker", "maintenance", broker.node, "on")
    for node in 1, 2:
        await_can_stop(cluster, node)
    cluster.create_topic("orders")
    for node in 1, 2:
        cluster[node].stop()
    cluster.api.produce("orders", ["kept"])
    assert [value for _, value in cluster.api.read("orders", 0)] == ["kept"]


def test_the_relay_of_a_cut_link_may_not_stop(make_cluster):
    cluster = make_cluster(3, cuttable=True)
    cluster.create_topic("orders", 3)
    await_can_stop(cluster, 3)
    cluster.cut(1, 2)
    cluster.await_conditions("link_relayed")
    assert ("only_relay", "node 3") in subjects(verdict(cluster, 3, 9)["obstacles"])
    await_can_stop(cluster, 1)


def test_a_single_broker_can_stop_with_notes(cluster):
    cluster.create_topic("orders")
    await_can_stop(cluster, 1)
    assert {("few_replicas", "metadata"), ("few_replicas", "orders/0")} <= subjects(verdict(cluster, 1, 0)["notes"])
    cluster.varve("broker", "maintenance", 1, "on", "--wait")
    cluster.varve("produce", "orders", "still served")


def test_a_user_who_cannot_see_every_topic_gets_no_yes(make_cluster):
    cluster = make_cluster(login=True)
    cluster.create_topic("secret")
    cluster.api.call("CreateUser", user="viewer", password="the viewer's password")
    cluster.varve("acl", "allow", "viewer", "--describe", "--cluster")
    await_can_stop(cluster, 1)
    viewer = cluster.command_line(("viewer", "the viewer's password"))
    obstacles = subjects(viewer.json("broker", "can-stop", 1, code=9)["obstacles"])
    assert obstacles == {("hidden_replicas", "node 1")}
    viewer.run("broker", "maintenance", 1, "on", code=5)
    viewer.run("cluster", "finalize-upgrade", code=5)
    cluster.varve("acl", "allow", "viewer", "--describe", "--topic", "*")
    viewer.await_success("broker", "can-stop", 1)


def test_maintenance_moves_leaders_and_suspends_the_rebuild(make_cluster):
    cluster = make_cluster(4, {"rebalance.dead_after": "2s"})
    cluster.create_topic("orders", 8)
    cluster.create_topic("single", 4, replicas=1)
    cluster.await_healthy()
    node = cluster.cli.json("cluster", "describe")["controller_node"]

    def partitions(key):
        return [(each["topic"], each[key]) for each in cluster.cli.json("partition", "list")]

    cluster.varve("broker", "maintenance", node, "on", "--wait", "--for", "60s")
    assert {topic for topic, leader in partitions("leader_node") if leader == node} == {"single"}
    assert listed(cluster, node)["maintenance"] and "maintenance" in cluster.varve("broker", "list")
    cluster.await_conditions("in_maintenance")
    await_can_stop(cluster, node)
    before = partitions("replica_nodes")
    cluster[node].stop()

    def silent_for_twice_the_limit():
        peers = cluster.cli.json("broker", "describe", node % 4 + 1)["peers"]
        return next(peer for peer in peers if peer["node"] == node)["silent_ms"] > 4000

    wait_for(silent_for_twice_the_limit, "rebalance.dead_after to pass", pause=0.5)
    assert partitions("replica_nodes") == before
    assert cluster.cli.json("cluster", "rebalance", "--dry-run")["moves"] == []
    cluster[node].start()
    assert listed(cluster, node)["maintenance"]
    cluster.varve("broker", "maintenance", node, "off", "--wait", "--for", "60s")
    wait_for(lambda: ("orders", node) in partitions("leader_node"), "leaderships to return", pause=0.5)
    cluster.await_healthy()


def test_the_last_running_broker_may_stop(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("orders")
    await_can_stop(cluster, 1)
    cluster[2].kill()
    cluster[3].kill()
    await_can_stop(cluster, 1)
    assert {each["code"] for each in verdict(cluster, 1, 0)["notes"]} == {"already_unavailable"}


def test_doctor_reports_a_majority_on_one_of_several_machines(make_cluster):
    def move(node, machine):
        await_can_stop(cluster, node)
        cluster[node].stop()
        cluster[node].settings["machine"] = machine
        cluster[node].start()

    cluster = make_cluster(3)
    cluster.await_healthy()
    move(3, "other")
    cluster.await_conditions("essential_machine")
    boot_id = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    assert f'nodes 1, 2 run together, and the loss of machine "{boot_id}"' in " ".join(
        each["cause"] for each in cluster.cli.json("doctor", code=9)["conditions"])
    move(2, "third")
    cluster.await_healthy()
