"""Requests, bytes and errors count alike for every protocol, and every metric keeps the rules of its type."""
import collections
import contextlib
import itertools
import json
import math
import queue
import re
import signal
import urllib.error
import urllib.request

import confluent_kafka
import pika
import pytest
from kafka.record.default_records import DefaultRecordBatchBuilder
from varve_harness import ADMIN_PASSWORD, Refused, rpc, wait_for
from wire_client import WireClient

VALUE = "x" * 2000


@pytest.fixture(scope="module")
def secured(make_shared_cluster):
    """Two of three brokers run, and the first leads every topic. Clients without a login have no right on `secret`."""
    cluster = make_shared_cluster(3, {"shards": 1, "rebalance.auto": False, "kafka.auto_create_topics": False},
                                  start=False)
    cluster.require_login()
    cluster.configure({"security.authentication": "optional"})
    cluster.start()
    topics = {"strict": {"min.insync.replicas": 3}, "small": {"max.batch.bytes": 1024}, "secret": {},
              "table": {"cleanup.policy": "compact"}, "plain": {}}
    for topic, settings in topics.items():
        cluster.create_topic(topic, replicas=3, settings=settings)
        cluster.api.move_leader(topic, 1)
    for topic in {*topics, "missing"} - {"secret"}:
        cluster.varve("acl", "allow", "ANONYMOUS", "--topic", topic, "--read", "--write")
    cluster.varve("queue", "create", "jobs")
    cluster[3].stop()
    wait_for(lambda: cluster[1].metric("varve_under_replicated_partitions") >= len(topics), "the missing replicas")
    return cluster


def call_grpc(broker, method, **fields):
    with contextlib.suppress(Refused):
        rpc.call(broker.channel, method.split("/")[1], fields, {}, 30)


def call_json(broker, method, **fields):
    request = urllib.request.Request(f"http://{broker.http}/v1/{method}", json.dumps(fields).encode(),
                                     {"content-type": "application/json"})
    with contextlib.suppress(urllib.error.HTTPError):
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60).close()


def write_grpc(cluster, topic):
    call_grpc(cluster[1], "LogService/Produce", topic=topic,
              items=[{"partition": 0, "records": {"records": [{"value": VALUE.encode()}]}}])


def write_json(cluster, topic):
    call_json(cluster[1], "LogService/Produce", topic=topic,
              items=[{"partition": 0, "records": {"records": [{"valueText": VALUE}]}}])


def write_kafka(cluster, topic):
    builder = DefaultRecordBatchBuilder(2, 0, False, -1, -1, -1, 1 << 20)
    builder.append(0, None, None, VALUE.encode(), [])
    with WireClient(cluster[1].kafka) as client:
        client.ask("Produce", 9, acks=-1, timeout_ms=30_000,
                   topic_data=[{"name": topic, "partition_data": [{"index": 0, "records": bytes(builder.build())}]}])


def write_amqp(cluster, topic):
    with cluster.amqp(credentials=pika.PlainCredentials("guest", "guest")) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        with contextlib.suppress(pika.exceptions.NackError, pika.exceptions.ChannelClosedByBroker):
            channel.basic_publish(f"varve.topic.{topic}", "", VALUE)


def read_grpc(cluster, topic, offset):
    call_grpc(cluster[1], "LogService/Fetch", partitions=[{"topic": topic, "offset": offset}])


def read_json(cluster, topic, offset):
    call_json(cluster[1], "LogService/Fetch", partitions=[{"topic": topic, "offset": offset}], plainRecords=True)


def read_kafka(cluster, topic, offset):
    asked = {"partition": 0, "fetch_offset": offset, "partition_max_bytes": 1 << 20}
    with WireClient(cluster[1].kafka) as client:
        client.ask("Fetch", 4, replica_id=-1, max_bytes=1 << 20, topics=[{"topic": topic, "partitions": [asked]}])


@contextlib.contextmanager
def counted(broker, method):
    """Yields a dictionary that gets the block's requests, and its errors by reason, for one method."""
    before, rise = broker.metrics(), collections.Counter()
    yield rise
    for series, value in broker.metrics().items():
        if series.startswith(("varve_requests_total", "varve_request_errors_total")) and f'/{method}"' in series:
            reason = re.search(r'reason="(\w+)"', series)
            if value != before.get(series, 0):
                rise[reason[1] if reason else "requests"] += value - before.get(series, 0)


def attempts_of(rise, retried):
    """The JSON API tries an unknown topic again, because its broker may not have heard of it yet."""
    return max(rise["requests"], 1) if retried else 1


@pytest.mark.parametrize("write", [write_grpc, write_json, write_kafka, write_amqp])
@pytest.mark.parametrize(("topic", "reason"), [
    ("plain", None), ("secret", "PERMISSION_DENIED"), ("missing", "UNKNOWN_TOPIC"), ("small", "BATCH_TOO_LARGE"),
    ("table", "INVALID_BATCH")])
def test_a_write_counts_once(secured, write, topic, reason):
    if write is write_amqp and topic == "small":
        reason = "MESSAGE_TOO_LARGE"
    with counted(secured[1], "Send" if write is write_amqp else "Produce") as rise:
        write(secured, topic)
    attempts = attempts_of(rise, retried=write is write_json and topic == "missing")
    assert rise == {"requests": attempts} | ({reason: attempts} if reason else {})


@pytest.mark.parametrize("write", [write_grpc, write_kafka])
def test_a_write_without_enough_replicas_counts_once(secured, write):
    with counted(secured[1], "Produce") as rise:
        write(secured, "strict")
    assert rise == {"requests": 1, "OVERLOADED": 1}


@pytest.mark.parametrize("read", [read_grpc, read_json, read_kafka])
@pytest.mark.parametrize(("topic", "reason"), [
    ("secret", "PERMISSION_DENIED"), ("missing", "UNKNOWN_TOPIC"), ("plain", "OFFSET_OUT_OF_RANGE")])
def test_a_refused_read_counts_once(secured, read, topic, reason):
    with counted(secured[1], "Fetch") as rise:
        read(secured, topic, 1000)
    attempts = attempts_of(rise, retried=read is read_json and topic == "missing")
    assert rise == {"requests": attempts, reason: attempts}


@pytest.mark.parametrize("read", [read_grpc, read_json, read_kafka])
def test_the_bytes_that_were_written_are_read(secured, read):
    def total(name):
        return secured[1].metric(name, topic="plain") or 0

    write_grpc(secured, "plain")
    before = total("varve_bytes_out_total"), total("varve_records_out_total")
    read(secured, "plain", 0)
    assert total("varve_bytes_out_total") - before[0] == total("varve_bytes_in_total")
    assert total("varve_records_out_total") - before[1] == total("varve_records_in_total")


@pytest.mark.parametrize("call", [call_grpc, call_json])
def test_a_denied_queue_call_counts_once(secured, call):
    with counted(secured[1], "PurgeQueue") as rise:
        call(secured[1], "QueueService/PurgeQueue", queue="jobs")
    assert rise == {"requests": 1, "PERMISSION_DENIED": 1}


def test_queue_operations_count_alike_for_grpc_and_amqp(secured):
    with counted(secured[1], "Send") as rise:
        secured[1].call("Send", queue="nowhere", messages=[{"body": b"1"}, {"body": b"2"}])
    assert rise == {"requests": 1, "UNKNOWN_QUEUE": 1}
    with counted(secured[1], "PurgeQueue") as rise:
        with pytest.raises(Refused, match="UNKNOWN_QUEUE"):
            secured[1].call("PurgeQueue", queue="nowhere")
        with (secured.amqp(credentials=pika.PlainCredentials("admin", ADMIN_PASSWORD)) as connection,
              pytest.raises(pika.exceptions.ChannelClosedByBroker)):
            connection.channel().queue_purge("nowhere")
    assert rise == {"requests": 2, "UNKNOWN_QUEUE": 2}


class TypeRules:
    """Checks each scrape of a broker by itself, and against the scrapes before it."""
    SIGNED = ("varve_clock_off_seconds", "varve_peer_clock_ahead_seconds")

    def __init__(self, broker):
        self.broker = broker
        self.last = {}

    def check(self):
        page = self.broker.http_get("/metrics")[1]
        types = dict(re.findall(r"^# TYPE (\w+) (\w+)$", page, re.MULTILINE))
        samples = re.findall(r"^(\w+)(\{.*\})? (\S+)$", page, re.MULTILINE)
        values = {(name, labels): float(value) for name, labels, value in samples}
        assert len(values) == len(samples), "a series appears twice"
        buckets = collections.defaultdict(list)
        for (name, labels), value in values.items():
            kind = types.get(name) or types[re.sub("_(bucket|count|sum)$", "", name)]
            assert math.isfinite(value), (name, labels)
            assert 0 <= value < 2 ** 63 or name in self.SIGNED, (name, labels, value)
            assert name.endswith("_total") == (kind == "counter"), name
            if kind != "gauge":
                assert value >= self.last.get((name, labels), 0), f"{name}{labels} fell"
            if kind == "histogram" and name.endswith("_bucket"):
                bound = re.search(r',?le="([^"]+)"', labels)
                others = labels.replace(bound[0], "").replace("{}", "")
                buckets[name.removesuffix("bucket") + "count", others].append((float(bound[1]), value))
        for count, rows in buckets.items():
            assert all(a[0] < b[0] and a[1] <= b[1] for a, b in itertools.pairwise(rows)), count
            assert rows[-1] == (math.inf, values[count]), count
        self.last = values


def test_the_deliveries_of_a_queue_do_not_fall_when_its_consumer_stops_cleanly(cluster):
    broker, rules = cluster[1], TypeRules(cluster[1])

    def await_value(name, value):
        wait_for(lambda: rules.check() or broker.metric(name, queue="jobs") == value, f"{name} to be {value}")

    cluster.varve("queue", "create", "jobs")
    broker.call("Send", queue="jobs", messages=[{"body": b"job"}] * 5)
    requests = queue.SimpleQueue()
    request = rpc.MESSAGES["ConsumeQueueRequest"]
    consume = broker.channel.stream_stream("/varve.v1.QueueService/Consume", request.SerializeToString)
    replies = consume(iter(requests.get, None), timeout=120)
    requests.put(request(open={"queue": "jobs", "prefetch": 5}))
    await_value("varve_queue_delivered_total", 5)
    rules.check()
    requests.put(request(settle={"leaving": {}}))
    requests.put(None)
    assert list(replies)
    await_value("varve_queue_ready_messages", 5)
    rules.check()
    broker.call("Send", queue="jobs", messages=[{"body": b"job"}])
    assert len(broker.call("Receive", queue="jobs", max_messages=6).deliveries) == 6
    await_value("varve_queue_delivered_total", 6)


def test_every_metric_keeps_the_rules_of_its_type(make_cluster):
    cluster = make_cluster(3, {"shards": 1})
    rules = [TypeRules(broker) for broker in cluster]

    def check():
        for each in rules:
            if each.broker.alive():
                each.check()

    def await_total(name, least, **labels):
        wait_for(lambda: check() or sum(broker.metric(name, **labels) or 0 for broker in cluster) >= least, name,
                 pause=0.3)

    cluster.create_topic("orders", 3)
    cluster.varve("queue", "create", "jobs")
    for round_ in range(1, 3):
        cluster.kcat("-P", "-t", "orders", stdin="1\n2\n")
        cluster.varve("produce", "orders", stdin="3\n4\n")
        native = cluster.spawn([cluster.cli.program, "consume", "orders", "--group", "native", "--from", "start"])
        kafka = confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "kafka",
                                          "auto.offset.reset": "earliest"})
        kafka.subscribe(["orders"])
        wait_for(lambda consumer=kafka: consumer.poll(0.2), "a record")
        with cluster.amqp() as connection:
            channel = connection.channel()
            channel.basic_publish("", "jobs", "job")
            channel.basic_ack(next(channel.consume("jobs"))[0].delivery_tag)
            await_total("varve_queue_acknowledged_total", round_)
            await_total("varve_group_members", 2)
        kafka.close()
        native.send_signal(signal.SIGINT)
        native.wait(60)
        wait_for(lambda: check() or not any(broker.metric("varve_group_members") for broker in cluster), "the leaves")
    cluster.api.move_leader("orders", cluster.api.leader("orders").node % 3 + 1)
    check()
    for kind, name in ("group", "kafka"), ("queue", "jobs"), ("topic", "orders"):
        cluster.varve(kind, "delete", name, "--yes")
        check()
    wait_for(lambda: check() or not any(broker.metric("varve_log_segments", topic="orders") for broker in cluster),
             "the deletion")
    for broker in cluster:
        for name in ("varve_produce_streams", "varve_subscribe_streams", "varve_amqp_channels"):
            wait_for(lambda at=broker, gauge=name: at.metric(gauge) == 0, f"{name} to return to 0")
        for name in ("varve_kafka_closed_connections_total", "varve_amqp_closed_connections_total",
                     "varve_group_members_expired_total"):
            assert not broker.metric(name), "a clean stop is no fault"
    cluster[3].stop()
    check()
