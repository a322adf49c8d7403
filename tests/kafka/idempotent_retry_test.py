"""An idempotent librdkafka producer writes each record once, although its leader resigns and is elected again."""
import confluent_kafka
from varve_harness import wait_for

LEADER = 3
FOLLOWERS = {"slow": 1, "quick": 2}


def place(cluster, topic, follower):
    def partition():
        return cluster.cli.json("topic", "describe", topic)[0]["partitions"][0]

    def succeeds(verb, nodes):
        return cluster.cli.attempt("partition", verb, topic, 0, "--to", nodes).returncode == 0

    cluster.create_topic(topic, replicas=2)
    wait_for(lambda: succeeds("move", f"{LEADER},{follower}"), "the move to begin")
    wait_for(lambda: {each["node"] for each in partition()["replicas"]} == {LEADER, follower}, "the move to end")
    wait_for(lambda: succeeds("transfer", LEADER) and partition()["leader_node"] == LEADER, "the leader")


def test_a_gap_after_a_refused_batch_repeats_no_batch_with_an_unknown_outcome(make_cluster):
    cluster = make_cluster(3)
    for topic, follower in FOLLOWERS.items():
        place(cluster, topic, follower)
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster[LEADER].kafka, "enable.idempotence": True,
                                         "linger.ms": 0, "request.timeout.ms": 12_000, "log_level": 2})
    errors = []

    def send(value, *topics):
        for topic in topics:
            producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))

    def is_served(topic):
        return cluster.cli.attempt("consume", topic, "-e", "--timeout", "2s").returncode == 0

    send("a", *FOLLOWERS)
    assert producer.flush(60) == 0
    for follower in FOLLOWERS.values():
        cluster[follower].kill()
    # These batches reach only the leader's logs. The one for "slow" holds back all responses until it times out.
    send("b", *FOLLOWERS)
    wait_for(lambda: not is_served("quick"), "the leader to resign")
    send("refused", "quick")
    cluster[FOLLOWERS["quick"]].start()
    wait_for(lambda: is_served("quick"), "a leader")
    send("after-gap", "quick")
    wait_for(lambda: producer.flush(0) <= 1, "the records of the topic that has a leader")
    cluster[FOLLOWERS["slow"]].start()

    assert producer.flush(60) == 0
    assert errors == [None] * 6
    stored = {topic: cluster.varve("consume", topic, "-e", "-f", "%v\\n").split() for topic in FOLLOWERS}
    assert stored == {"slow": ["a", "b"], "quick": ["a", "b", "refused", "after-gap"]}
