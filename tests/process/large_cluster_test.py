"""More brokers than the 37 that the metadata log could hold before feature level 10."""
import pytest

from varve_harness import wait_for

BROKERS = 40


@pytest.fixture
def forty(make_cluster):
    cluster = make_cluster(3, {"shards": 1})
    while len(cluster.brokers) < BROKERS:
        cluster.add_broker().start()
    return cluster


def test_forty_brokers_lose_one_and_serve(forty):
    forty.create_topic("orders", BROKERS)
    forty.varve("queue", "create", "jobs")
    forty.await_healthy(180)
    brokers = forty.cli.json("broker", "list")
    assert len(brokers) == BROKERS and all(broker["replicas"] > 0 for broker in brokers)

    def produce(value):
        for partition in range(BROKERS):
            forty.varve("produce", "orders", "--partition", partition, value)

    produce("before")
    lost = forty.cli.json("cluster", "describe")["controller_node"]
    forty.cli.await_success("broker", "can-stop", lost)
    forty[lost].kill()
    produce("after")
    assert sorted(forty.varve("consume", "orders", "--from", "start", "-e").split()) == (
        ["after"] * BROKERS + ["before"] * BROKERS)
    forty.varve("queue", "send", "jobs", "job")
    assert forty.varve("queue", "receive", "jobs", "-n", 1).strip() == "job"
    wait_for(lambda: forty.cli.attempt("topic", "create", "later").returncode == 0, "a new controller")
