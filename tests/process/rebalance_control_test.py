"""varve cluster rebalance with a pause, a rate and a cancel, and the progress of a decommissioning."""
import pytest

from varve_harness import wait_for

PARTITIONS, RECORDS = 4, 32
VALUE = "x" * 65536


@pytest.fixture
def grown(make_cluster):
    """Three brokers with 2 MiB in each partition, and an empty fourth one. Rebalancing is paused."""
    cluster = make_cluster(3)
    cluster.create_topic("orders", PARTITIONS)
    for partition in range(PARTITIONS):
        for _ in range(RECORDS // 8):
            cluster.api.produce("orders", [VALUE] * 8, partition)
    assert rebalance(cluster, "--pause", "--rate", "64KiB")["paused"]
    cluster.add_broker().start()
    wait_for(lambda: plan(cluster)["remaining_bytes"] >= RECORDS * len(VALUE), "a plan with sizes", pause=0.3)
    return cluster


def rebalance(cluster, *options, code=0):
    return cluster.cli.json("cluster", "rebalance", *options, code=code)


def plan(cluster):
    return rebalance(cluster, "--dry-run")


def assignment(cluster):
    return [sorted(each["replica_nodes"]) for each in cluster.cli.json("partition", "list")]


def test_a_rebalance_is_paused_limited_cancelled_and_resumed(grown):
    before = assignment(grown)
    for options in (), ("--wait",):
        refused = grown.cli.attempt("cluster", "rebalance", *options)
        assert refused.returncode == 1 and "rebalancing is paused" in refused.stderr
    assert plan(grown)["active_moves"] == 0 and assignment(grown) == before

    rebalance(grown, "--resume")
    slow = wait_for(lambda: (now := plan(grown))["remaining_seconds"] and now, "an estimate", pause=0.3)
    assert slow["rate"] == 65536 and slow["active_moves"] > 0 and slow["copied_bytes"] > 0
    assert all(broker["disk_total_bytes"] > broker["disk_used_bytes"] > 0 for broker in slow["brokers"])

    assert rebalance(grown, "--cancel")["paused"]
    wait_for(lambda: plan(grown)["active_moves"] == 0, "the moves to be undone", pause=0.3)
    assert assignment(grown) == before

    done = rebalance(grown, "--resume", "--rate", "off", "--wait", "--for", "90s")
    assert (done["paused"], done["rate"], done["remaining_bytes"]) == (False, 0, 0)
    assert sum(4 in nodes for nodes in assignment(grown)) == 3
    assert all(len(grown.api.read("orders", partition)) == RECORDS for partition in range(PARTITIONS))
    events = {event["event"] for event in grown.cli.json("cluster", "events", "--limit", 10_000)["events"]}
    assert {"rebalance_controlled", "move_started", "move_cancelled", "move_completed"} <= events


def test_the_plan_names_its_obstacle_and_doctor_notes_the_pause(grown):
    grown.varve("partition", "pin", "orders")
    assert plan(grown)["obstacles"] == ["3 partitions should move, but a pin forbids it"]
    assert "no partition can move" in grown.varve("cluster", "rebalance", "--dry-run")
    assert "rebalance_paused" in grown.cli.attempt("doctor").stdout


def test_a_wait_does_not_end_while_moves_need_a_broker_that_is_down(grown):
    grown[4].kill()
    wait_for(lambda: plan(grown)["obstacles"] == ["3 partitions should move, but node 4 is down"], "the obstacle")
    waited = grown.cli.attempt("cluster", "rebalance", "--resume", "--rate", "off", "--wait", "--for", "2s")
    assert waited.returncode == 1 and "node 4 is down" in waited.stderr and "not complete" in waited.stderr
    grown[4].start()
    rebalance(grown, "--wait", "--for", "90s")
    assert sum(4 in nodes for nodes in assignment(grown)) == 3

    grown[4].kill()
    wait_for(lambda: plan(grown)["brokers"][3]["state"] == "down" and not plan(grown)["obstacles"], "the failure")
    assert rebalance(grown, "--wait", "--for", "30s")["planned_moves"] == 0


def test_a_leaving_broker_is_listed_and_its_wait_shows_bytes(grown):
    grown.varve("broker", "decommission", 3)
    rebalance(grown, "--resume")
    waited = grown.cli.attempt("broker", "decommission", 3, "--wait", "--for", "3s")
    assert waited.returncode == 1 and "MiB copied" in waited.stderr, waited.stderr
    assert [broker["leaving"] for broker in grown.cli.json("broker", "list")] == [False, False, True, False]
    assert "leaving" in grown.varve("broker", "list")
    rebalance(grown, "--rate", "0")
    grown.varve("broker", "decommission", 3, "--wait", "--for", "90s")
    assert assignment(grown) == [[1, 2, 4]] * PARTITIONS


def test_limits_are_checked_and_outlast_a_restart(cluster):
    for wrong in ("--rate", "fast"), ("--max-disk-use", "100"), ("--pause", "--resume"), ("--cancel", "--dry-run"):
        cluster.varve("cluster", "rebalance", *wrong, code=2)
    rebalance(cluster, "--pause", "--rate", "1MiB", "--max-disk-use", "70")
    cluster[1].restart()
    kept = plan(cluster)
    assert (kept["paused"], kept["rate"], kept["max_disk_use"]) == (True, 1 << 20, 70)
