"""Records of up to 32 MiB, and with many headers, pass every path."""
import hashlib
import json
import os
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import confluent_kafka
import pytest
from kafka.record.memory_records import MemoryRecords
from pika.exceptions import ChannelClosedByBroker
from varve_harness import wait_for

LIMIT = 32 << 20
LARGE = {"max.message.bytes": LIMIT}
# The batch of this value, without a key, has exactly the limit.
LARGEST = os.urandom((LIMIT - 74) // 2).hex().encode()
SLOW = os.environ.get("VARVE_SLOW") == "1"
# The short form is still above the limit of feature level 5.
BIG = LARGEST if SLOW else LARGEST[:9 << 20]


def digests(*values):
    """Keeps large values out of failure reports."""
    return [hashlib.sha1(value.encode() if isinstance(value, str) else value).hexdigest() for value in values]


def deliver(cluster, topic, *values, codec="none", headers=None):
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "message.max.bytes": 2 * LIMIT,
                                         "compression.type": codec, "enable.idempotence": True})
    errors = []
    for value in values:
        producer.produce(topic, value, headers=headers or [],
                         on_delivery=lambda error, _: errors.append(error and error.name()))
        assert producer.flush(120) == 0
    return errors


def kafka_record(cluster, topic, offset):
    consumer = confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "unused",
                                         "enable.auto.commit": False, "check.crcs": True})
    consumer.assign([confluent_kafka.TopicPartition(topic, 0, offset)])
    record = consumer.poll(120)
    consumer.close()
    return record


def take(channel, queue, **options):
    return wait_for(lambda: (got := channel.basic_get(queue, **options))[0] and got, f"a message in {queue}")


def test_every_client_writes_and_reads_the_largest_record(shared_cluster, name):
    cluster = shared_cluster
    cluster.create_topic(name, settings=LARGE)
    assert deliver(cluster, name, LARGEST, LARGEST + b"x", b"small") == [None, "MSG_SIZE_TOO_LARGE", None]
    cluster.api.produce(name, [LARGEST], _timeout=60)
    cluster.varve("produce", name, stdin=LARGEST.decode() + "\n")
    assert digests(kafka_record(cluster, name, 3).value()) == digests(LARGEST)
    assert digests(cluster.api.fetch(name, 0).records[0].value) == digests(LARGEST)
    assert digests(*cluster.varve("consume", name, "-e").split()) == digests(LARGEST, "small", LARGEST, LARGEST)
    altered = cluster.cli.json("topic", "alter", name, "--set", f"max.message.bytes={LIMIT + 1}")
    assert altered[0]["settings"]["max.message.bytes"] == str(LIMIT)


def test_a_compressed_record_is_refused_or_can_be_read_in_plain_form(shared_cluster, name):
    cluster, largest = shared_cluster, b"x" * ((33 << 20) - 9)  # The record's other fields take 9 bytes.
    cluster.create_topic(name)
    assert deliver(cluster, name, largest, largest + b"x", codec="zstd") == [None, "MSG_SIZE_TOO_LARGE"]
    assert digests(cluster.api.fetch(name, 0).records[0].value) == digests(largest)
    body = json.dumps({"partitions": [{"topic": name}]}).encode()
    url = f"http://{cluster[1].http}/v1/LogService/Fetch?text=true"
    with urllib.request.urlopen(urllib.request.Request(url, body, {"Content-Type": "application/json"})) as reply:
        assert digests(json.load(reply)["results"][0]["records"][0]["valueText"]) == digests(largest)


def test_a_large_record_is_replicated_recovered_and_relayed(make_cluster):
    cluster = make_cluster(3, cuttable=True)
    cluster.create_topic("big", replicas=3, settings=LARGE)
    cluster.await_healthy()
    cluster[3].stop()
    assert deliver(cluster, "big", BIG) == [None]
    for node in (1, 2):
        cluster[node].kill()
    cluster.start()
    cluster.await_healthy()
    cluster.varve("topic", "alter", "big", "--set", "min.insync.replicas=3")
    cluster.api.move_leader("big", 3)
    cluster.cut(3, 2)
    assert deliver(cluster, "big", BIG) == [None]
    assert digests(*(value for _, value in cluster.api.read("big"))) == digests(BIG, BIG)


def test_compaction_rewrites_a_large_batch(shared_cluster, name):
    api, value = shared_cluster.api, BIG[:-100]
    shared_cluster.create_topic(name, settings={**LARGE, "cleanup.policy": "compact", "max.compaction.lag.ms": 1000})
    api.produce(name, ["old", value], key=b"key", _timeout=60)
    wait_for(lambda: api.fetch(name, 0).records[0].offset == 1, "the compaction", pause=0.5)
    assert digests(api.fetch(name, 0).records[0].value) == digests(value)


def test_a_record_may_have_100000_headers(shared_cluster, name):
    headers = [(f"h{number}", b"v") for number in range(100_000)]
    shared_cluster.create_topic(name, settings=LARGE)
    assert deliver(shared_cluster, name, b"value", headers=headers) == [None]
    assert deliver(shared_cluster, name, b"value", headers=[*headers, ("more", b"")]) == ["INVALID_RECORD"]
    assert len(kafka_record(shared_cluster, name, 0).headers()) == len(headers)
    assert len(shared_cluster.api.fetch(name, 0).records[0].headers) == len(headers)
    assert shared_cluster.varve("consume", name, "-e") == "value\n"
    shared_cluster.varve("queue", "create", name, "--topic", name)
    assert wait_for(lambda: shared_cluster.varve("queue", "receive", name, "--all", "--timeout", "50s"),
                    "the message") == "value\n"


def test_a_queue_delivers_every_record_of_its_topic(make_cluster):
    cluster = make_cluster(3 if SLOW else 1)
    cluster.create_topic("big", replicas=1, settings=LARGE)
    expanding = bytes(LIMIT + 1)
    assert deliver(cluster, "big", LARGEST) + deliver(cluster, "big", expanding, b"last", codec="gzip") == [None] * 3
    with cluster.amqp() as connection:
        channel = connection.channel()
        channel.queue_declare("dead", durable=True)
        channel.queue_declare("jobs", durable=True, arguments={
            "x-varve-topic": "big", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
        method, _, body = take(channel, "jobs")
        assert digests(body) == digests(LARGEST)
        channel.basic_reject(method.delivery_tag, requeue=False)
        _, properties, body = take(channel, "jobs", auto_ack=True)
        assert properties.content_type == "application/vnd.varve.record-batch"
        (record,) = MemoryRecords(body).next_batch()
        assert (record.offset, digests(record.value)) == (properties.headers["varve.offset"], digests(expanding))
        assert take(channel, "jobs", auto_ack=True)[2] == b"last"
    letter = wait_for(lambda: cluster.varve("queue", "receive", "dead", "--all"), "the dead letter")
    assert digests(letter.strip()) == digests(LARGEST)


@pytest.mark.parametrize("settings, limit", [({}, 16 << 20)] + [({"amqp.max_message_bytes": "32MiB"}, LIMIT)] * SLOW)
def test_the_size_of_an_amqp_message_is_a_setting(make_cluster, settings, limit):
    cluster, body = make_cluster(1, settings), os.urandom(limit)
    with cluster.amqp() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("jobs", durable=True)
        channel.basic_publish("", "jobs", body)
        with pytest.raises(ChannelClosedByBroker, match="amqp.max_message_bytes"):
            channel.basic_publish("", "jobs", body + b"x")
    cluster[1].kill()
    cluster.start()
    with cluster.amqp() as connection:
        assert digests(take(connection.channel(), "jobs")[2]) == digests(body)


def test_a_transaction_holds_the_largest_message(make_cluster):
    cluster = make_cluster(1, {"amqp.max_message_bytes": "32MiB"})
    with cluster.amqp() as connection:
        channel = connection.channel()
        channel.queue_declare("jobs", durable=True)
        channel.tx_select()
        for bodies in ([b"first", LARGEST, b"last"], [bytes([number]) * (1 << 20) for number in range(12)]):
            for body in bodies:
                channel.basic_publish("", "jobs", body)
            channel.tx_commit()
            assert digests(*(take(channel, "jobs")[2] for _ in bodies)) == digests(*bodies)
            channel.basic_ack(0, multiple=True)
        for body in (LARGEST, bytes(1 << 20)):
            channel.basic_publish("", "jobs", body)
        with pytest.raises(ChannelClosedByBroker, match="a transaction may have"):
            channel.tx_commit()
        channel = connection.channel()
        wait_for(lambda: channel.queue_declare("jobs", passive=True).method.message_count == 12, "the rollback")


def pass_through_kafka(cluster, name):
    cluster.create_topic(name, settings=LARGE)
    assert deliver(cluster, name, LARGEST) == [None]
    return digests(kafka_record(cluster, name, 0).value())


def pass_through_grpc(cluster, name):
    cluster.create_topic(name, settings=LARGE)
    cluster.varve("produce", name, stdin=LARGEST.decode() + "\n")
    return digests(cluster.varve("consume", name, "-e").strip())


def pass_through_amqp(cluster, name):
    with cluster.amqp() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare(name, durable=True)
        channel.basic_publish("", name, LARGEST)
        return digests(next(channel.consume(name, auto_ack=True, inactivity_timeout=90))[2])


@pytest.mark.parametrize("client", [pass_through_kafka] + [pass_through_grpc, pass_through_amqp] * SLOW)
def test_many_of_the_largest_records_fit_a_small_memory_limit(make_cluster, client):
    brokers, clients = (3, 6) if SLOW else (1, 2)
    cluster = make_cluster(brokers, {"memory.limit": "512MiB", "amqp.max_message_bytes": "32MiB"})
    with ThreadPoolExecutor(clients) as pool:
        read = list(pool.map(lambda number: client(cluster, f"big{number}"), range(clients)))
    assert read == [digests(LARGEST)] * clients
    if SLOW:
        assert max(broker.memory_mib("VmHWM") for broker in cluster) < 512
