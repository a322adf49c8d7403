"""A recovery assigns offsets again, and no group or queue skips the records that get them."""
import contextlib

import confluent_kafka
from varve_harness import run, wait_for


def kafka_consumer(cluster, group, **settings):
    return contextlib.closing(confluent_kafka.Consumer({
        "bootstrap.servers": cluster.bootstrap, "group.id": group, "auto.offset.reset": "earliest",
        "enable.auto.commit": False, "log_level": 0, **settings}))


def commit_plainly(consumer, offset):
    """The commit has no leader epoch."""
    consumer.commit(offsets=[confluent_kafka.TopicPartition("t", 0, offset)], asynchronous=False)


def read_until(consumer, last_offset):
    seen = []

    def read_more():
        seen.extend((each.offset(), each.value()) for each in consumer.consume(100, 0.1) if not each.error())
        return seen and seen[-1][0] == last_offset

    wait_for(read_more, f"offset {last_offset}")
    return seen


def position_of(cluster, group):
    (row,) = cluster.cli.json("group", "describe", group)["partitions"]
    return row["committed"], row["lag_records"]


def test_groups_and_queues_get_every_record_of_a_partition_that_starts_again(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("t", replicas=1)
    cluster.api.produce("t", ["old"] * 10)
    cluster.varve("group", "reset", "placed", "--topic", "t", "--to", 10, "--create")
    with kafka_consumer(cluster, "running") as running, kafka_consumer(cluster, "assigned") as assigned:
        running.subscribe(["t"])
        read_until(running, 9)
        for consumer in (running, assigned):
            commit_plainly(consumer, 10)
        cluster.varve("topic", "trim", "t", "--before", 10, "--yes")
        cluster.varve("queue", "create", "jobs", "--topic", "t")
        cluster.await_healthy()

        lost = cluster.api.leader("t")
        lost.wipe()
        lost.start()
        wait_for(lambda: "t/0" in cluster.varve("partition", "recover"), "the lost partition to be listed")
        cluster.varve("partition", "recover", "t", "--accept-loss")
        cluster.api.produce("t", ["new"] * 15)
        commit_plainly(assigned, 10)
        with contextlib.suppress(confluent_kafka.KafkaException):  # The coordinator may have removed the member.
            commit_plainly(running, 10)
    for group in ("placed", "running", "assigned"):
        wait_for(lambda group=group: position_of(cluster, group) == (0, 15), f"the offset of {group} to move")
    with kafka_consumer(cluster, "running") as later:
        later.subscribe(["t"])
        assert read_until(later, 14) == [(offset, b"new") for offset in range(15)]
        commit_plainly(later, 15)
    assert position_of(cluster, "running") == (15, 0)
    assert cluster.varve("consume", "t", "-g", "placed", "-e").split() == ["new"] * 15
    assert cluster.varve("queue", "receive", "jobs", "-n", 15).split() == ["new"] * 15
    events = cluster.cli.json("cluster", "events", "--limit", 10_000)["events"]
    assert {each["fields"]["offsets"] for each in events if each["event"] == "offsets_rewound"} == {"0: 10 to 0"}


def test_a_group_moves_back_after_varved_recover(make_cluster):
    cluster = make_cluster(1)
    cluster.create_topic("t")
    cluster.api.produce("t", ["kept"] * 4)
    cluster.api.produce("t", ["to be lost"] * 6)
    cluster.varve("group", "reset", "g", "--topic", "t", "--to", 10, "--create")
    broker = cluster[1]
    broker.stop()
    (segment,) = (path for path in broker.data_dir.rglob("*.log") if b"to be lost" in path.read_bytes())
    data = segment.read_bytes()
    segment.write_bytes(data[:data.index(b"to be lost")])
    run([broker.program, "recover", broker.data_dir, "--accept-loss"])
    broker.start()
    assert cluster.api.produce("t", ["new"] * 8).base_offset == 4
    assert cluster.varve("consume", "t", "-g", "g", "-e").split() == ["new"] * 8
