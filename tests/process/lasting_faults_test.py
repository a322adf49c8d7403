"""While a majority works, stock clients make progress: with slow disks, and with a cut link between two brokers."""
import confluent_kafka
import pytest

from varve_harness import wait_for
from varve_harness.slow_disk import delay_syncs, make_slowable


@pytest.fixture
def slowable(make_cluster):
    cluster = make_cluster(3, {"storage.stall_after": "1500ms"}, start=False)
    make_slowable(cluster)
    cluster.start()
    cluster.create_topic("orders", partitions=3, replicas=3)
    await_spread_leaders(cluster)
    return cluster


def await_spread_leaders(cluster):
    wait_for(lambda: len({cluster.api.leader("orders", p) for p in range(3)}) == 3, "a leader on every broker")


def kafka_producer(cluster, settings=None):
    return confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "log_level": 0, **(settings or {})})


def write_everywhere(producer):
    errors = []
    for partition in range(3):
        producer.produce("orders", b"x", partition=partition, on_delivery=lambda error, _: errors.append(error))
    producer.flush(60)
    assert errors == [None] * 3


def terms(broker):
    return [each.term for each in broker.call("DescribePartitions", topic="orders").partitions]


def relayed(broker):
    return [each.node for each in broker.call("DescribeBroker").conditions if each.code == "link_relayed"]


def test_slow_disks_keep_their_leaders_and_still_elect_one(slowable):
    producer = kafka_producer(slowable)
    write_everywhere(producer)
    before = terms(slowable[1])
    delay_syncs(slowable, 2000)
    for _ in range(3):
        write_everywhere(producer)
    assert terms(slowable[1]) == before
    assert slowable[1].metric("varve_disk_stalls_total") > 0
    slowable[3].kill()
    write_everywhere(producer)


def test_queues_work_on_slow_disks(slowable):
    channels = [slowable.amqp(broker.node, heartbeat=0).channel() for broker in slowable]
    for channel in channels:
        channel.confirm_delivery()
        channel.queue_declare("jobs", durable=True)
    delay_syncs(slowable, 1500)
    for channel in channels:
        channel.basic_publish("", "jobs", b"job")
    assert channels[1].basic_get("jobs", auto_ack=True)[2] == b"job"


def test_a_consumer_keeps_its_message_through_a_sync_longer_than_its_lease(slowable):
    channel = slowable.amqp(heartbeat=0).channel()
    channel.confirm_delivery()
    channel.queue_declare("jobs", durable=True)
    channel.basic_publish("", "jobs", b"held")
    held = channel.basic_get("jobs")[0]
    delay_syncs(slowable, 11_000)
    channel.basic_publish("", "jobs", b"slow")
    delay_syncs(slowable, 0)
    channel.basic_ack(held.delivery_tag)
    assert channel.basic_get("jobs", auto_ack=True)[2] == b"slow"


def test_one_stalled_disk_loses_its_leaderships(slowable):
    stalled = slowable.api.leader("orders")
    delay_syncs([stalled], 600_000)
    producer = kafka_producer(slowable)
    write_everywhere(producer)
    slowable.api.leader("orders", among=[broker for broker in slowable if broker is not stalled])
    write_everywhere(producer)


@pytest.mark.parametrize("cut", ["cut", "cut_one_way"])
def test_a_cut_link_stalls_no_client(make_cluster, cut):
    cluster = make_cluster(3, cuttable=True)
    cluster.create_topic("orders", partitions=3, replicas=3)
    await_spread_leaders(cluster)
    producers = [kafka_producer(cluster, {"transactional.id": f"payments-{n}"}) for n in range(4)]
    channels = [cluster.amqp(broker.node, heartbeat=0).channel() for broker in cluster]
    queues = [f"jobs-{n}" for n in range(8)]
    for producer in producers:
        producer.init_transactions(60)
    for channel in channels:
        channel.confirm_delivery()
    for queue in queues:
        channels[0].queue_declare(queue, durable=True)

    def work():
        for producer in producers:
            producer.begin_transaction()
            write_everywhere(producer)
            producer.commit_transaction(60)
        for channel in channels:
            for queue in queues:
                channel.basic_publish("", queue, b"x" * (300_000 if queue == queues[0] else 10))

    work()
    getattr(cluster, cut)(1, 2)
    work()
    wait_for(lambda: [relayed(broker) for broker in cluster] == [[2], [1], []], "both ends to report the link")
    cluster.create_topic("later", replicas=3)
    for node in (1, 2, 1):
        cluster.api.move_leader("later", node)
    cluster[2].restart()
    channels[1] = cluster.amqp(2, heartbeat=0).channel()
    channels[1].confirm_delivery()
    work()
    cluster.heal()
    wait_for(lambda: not any(map(relayed, cluster)), "the direct link to be used again")
    work()
    assert [channels[2].queue_declare(queue, passive=True).method.message_count for queue in queues] == [12] * 8
    wait_for(lambda: all(len(cluster.api.read("orders", p, isolation=2)) == 16 for p in range(3)), "every transaction")


def test_a_cut_link_is_relayed_over_tls_without_flooding_the_log(make_cluster):
    cluster = make_cluster(3, tls=True, cuttable=True)
    cluster.create_topic("orders", replicas=3)
    cluster.await_healthy()
    cluster.cut(1, 2)
    wait_for(lambda: [relayed(broker) for broker in cluster] == [[2], [1], []], "both ends to report the link")
    for node in (1, 2):
        cluster.api.move_leader("orders", node)
        cluster.api.produce("orders", [str(node)])
    assert {value for _, value in cluster.api.read("orders")} == {"1", "2"}
    cluster[1].await_log("has sent nothing")
    assert cluster[1].log().count("Subchannel disconnected") <= 2
