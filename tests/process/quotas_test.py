"""Quotas of users and client ids hold across connections on every listener. Authentication is off."""
import concurrent.futures
import contextlib
import subprocess
import time

import pytest
from kafka.record.memory_records import MemoryRecordsBuilder
from varve_harness import rpc, wait_for
from wire_client import WireClient, error_codes

RATE = 200_000
BODY = b"x" * (RATE // 2)
INVALID_REQUEST = 42


def alter(client, entity, rate):
    reply = client.ask("AlterClientQuotas", 1, entries=[{
        "entity": [{"entity_type": kind, "entity_name": name} for kind, name in entity],
        "ops": [{"key": key, "value": rate or 0, "remove": rate is None}
                for key in ("producer_byte_rate", "consumer_byte_rate")]}])
    return reply["entries"][0]["error_code"]


def set_quota(cluster, client_id, rate):
    with WireClient(cluster.bootstrap) as client:
        assert alter(client, [("client-id", client_id)], rate) == 0


class Transfers:
    """Each method moves BODY over a new connection. The topic, the queue and the client id are `name`."""

    def __init__(self, cluster, name, connections):
        self.cluster, self.name, self.connections = cluster, name, connections
        cluster.create_topic(name)
        cluster.api.produce(name, [BODY])
        cluster.api.call("CreateQueue", queue=name)
        cluster.api.call("Send", queue=name, messages=[{"body": BODY}] * 8)

    def _kafka(self, api, version, **fields):
        with WireClient(self.cluster.bootstrap, client_id=self.name) as client:
            reply = client.ask(api, version, **fields)
        assert not error_codes(reply)
        return reply

    def _amqp(self):
        connection = self.cluster.amqp(client_properties={"connection_name": self.name})
        return self.connections.enter_context(connection).channel()

    def _grpc(self, method, **fields):
        with rpc.open_channel(self.cluster[1].grpc, None) as channel:
            return rpc.call(channel, method, fields, {"varve-client-id": self.name}, 300)

    def kafka_produce(self, timeout_ms=30_000):
        builder = MemoryRecordsBuilder(2, 0, RATE)
        builder.append(int(time.time() * 1000), None, BODY, [])
        builder.close()
        return self._kafka("Produce", 8, acks=-1, timeout_ms=timeout_ms,
                           topic_data=[{"name": self.name, "partition_data": [{"records": bytes(builder.buffer())}]}])

    def kafka_fetch(self):
        topics = [{"topic": self.name, "partitions": [{"partition_max_bytes": 1}]}]
        wait_for(lambda: self._kafka("Fetch", 12, topics=topics)["responses"][0]["partitions"][0]["records"], "records")

    def amqp_publish(self):
        channel = self._amqp()
        channel.confirm_delivery()
        channel.basic_publish("", self.name, BODY)

    def amqp_get(self):
        assert self._amqp().basic_get(self.name)[2] == BODY

    def amqp_consume(self):
        channel = self._amqp()
        channel.basic_qos(prefetch_count=1)
        assert next(channel.consume(self.name, inactivity_timeout=60))[2] == BODY

    def grpc_produce(self):
        self._grpc("Produce", topic=self.name, items=[{"records": {"records": [{"value": BODY}]}}])

    def grpc_fetch(self):
        assert self._grpc("Fetch", partitions=[{"topic": self.name}]).results[0].batches

    def grpc_send(self):
        self._grpc("Send", queue=self.name, messages=[{"body": BODY}])

    def grpc_receive(self):
        assert self._grpc("Receive", queue=self.name, max_messages=1).deliveries


@pytest.fixture
def transfers(shared_cluster, name):
    with contextlib.ExitStack() as connections:
        yield Transfers(shared_cluster, name, connections)


@pytest.mark.parametrize("kind, at_once", [
    *((kind, 1) for kind in vars(Transfers) if not kind.startswith("_")),
    *((kind, 7) for kind in ("kafka_produce", "amqp_publish", "amqp_consume"))])
def test_new_connections_gain_nothing(transfers, kind, at_once):
    """A transfer costs half a second. Two are saved up, and the last is paid for afterwards."""
    set_quota(transfers.cluster, transfers.name, RATE)
    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(at_once) as pool:
        list(pool.map(lambda _: getattr(transfers, kind)(), range(max(5, at_once))))
    assert time.monotonic() - began >= 1


@pytest.mark.parametrize("kind", [kind for kind in vars(Transfers) if kind[0] != "_" and kind != "kafka_fetch"])
def test_removing_a_quota_releases_a_waiting_transfer(transfers, kind):
    """A transfer costs 200 s, which is more than the usual limit of a gRPC call."""
    set_quota(transfers.cluster, transfers.name, len(BODY) // 200)
    getattr(transfers, kind)()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        second = pool.submit(getattr(transfers, kind))
        assert not concurrent.futures.wait([second], 0.3).done
        set_quota(transfers.cluster, transfers.name, None)
        second.result(30)


@pytest.mark.parametrize("kind", [kind for kind in vars(Transfers) if kind[0] != "_"])
def test_every_kind_of_transfer_counts_once_for_its_client_with_or_without_a_quota(transfers, kind):
    way = "in" if kind.endswith(("produce", "publish", "send")) else "out"
    for count in 1, 2:
        getattr(transfers, kind)()
        counted = transfers.cluster[1].metric(f"varve_client_bytes_{way}_total", client_id=transfers.name)
        assert count <= counted / len(BODY) < count + 0.1
        set_quota(transfers.cluster, transfers.name, 100 * RATE)


def test_every_kind_of_transfer_shows_that_it_is_throttled(make_cluster):
    """The cluster is new, because a broker reports only ten clients a minute."""
    cluster = make_cluster(1)
    kinds = [kind for kind in vars(Transfers) if kind[0] != "_"]
    expected = {(kind, kind.split("_")[0], "produce" if kind.endswith(("produce", "publish", "send")) else "consume")
                for kind in kinds}
    with contextlib.ExitStack() as connections:
        for kind in kinds:
            transfers = Transfers(cluster, kind, connections)
            set_quota(cluster, kind, len(BODY) // 1000)
            getattr(transfers, kind)()
        listed = cluster[1].call("ListConnections").throttled
        events = [{field.name: field.value for field in each.fields} for each in cluster[1].call("ListEvents").events]
        rows = cluster.cli.json("client", "list", "--throttled", "--protocol", "amqp")
        for kind in kinds:
            set_quota(cluster, kind, None)
    assert {(each.client_id, each.protocol, each.quota) for each in listed} == expected
    assert {(each["client_id"], each["protocol"], each["request"]) for each in events if "quota_ms" in each} == expected
    assert {row["client_name"] for row in rows} == {"amqp_publish", "amqp_get", "amqp_consume"}
    assert not cluster[1].call("ListConnections").throttled


def test_producers_that_share_a_quota_are_answered_before_their_timeout(transfers):
    """Each request costs 100 s of the quota. The producers are told to pause for three timeouts."""
    set_quota(transfers.cluster, transfers.name, len(BODY) // 100)
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        replies = list(pool.map(transfers.kafka_produce, [4000] * 8, timeout=30))
    assert [each["throttle_time_ms"] for each in replies] == [12_000] * 8
    assert len(transfers.cluster.api.read(transfers.name)) == 9


@pytest.mark.parametrize("kind", ["grpc_produce", "grpc_send", "amqp_publish"])
def test_the_debt_of_kafka_producers_slows_others_but_does_not_stop_them(transfers, kind, monkeypatch):
    """The Kafka request costs 100 s of the quota. Each other transfer costs a quarter of a second, and pays double."""
    set_quota(transfers.cluster, transfers.name, len(BODY) // 100)
    assert transfers.kafka_produce()["throttle_time_ms"] == 90_000
    monkeypatch.setitem(globals(), "BODY", BODY[:len(BODY) // 400])
    began = time.monotonic()
    for _ in range(5):
        getattr(transfers, kind)()
    assert 1 <= time.monotonic() - began < 50


def test_waiting_publishes_leave_room_for_others(cluster, name):
    with contextlib.ExitStack() as connections:
        other = Transfers(cluster, name, connections)
        set_quota(cluster, "flood", 100)
        flood = [cluster.amqp(client_properties={"connection_name": "flood"}).channel() for _ in range(30)]
        for channel in flood:
            channel.basic_publish("", name, bytes(4_000_000))
        wait_for(lambda: cluster[1].metric("varve_queue_discarded_messages_total", reason="publish_refused"),
                 "a refusal")
        other.amqp_publish()
    cluster[1].stop()


def test_a_new_produce_stream_waits_for_the_debt(shared_cluster, name):
    shared_cluster.create_topic(name)
    set_quota(shared_cluster, "varve", 1)
    shared_cluster.varve("produce", name, stdin="first\n")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        second = pool.submit(shared_cluster.varve, "produce", name, stdin="second\n")
        assert not concurrent.futures.wait([second], 1).done
        set_quota(shared_cluster, "varve", None)
        second.result(60)
    assert shared_cluster.api.read(name) == [(0, "first"), (1, "second")]


def test_a_produce_stream_gets_its_credit_back_under_a_small_quota(shared_cluster, name):
    shared_cluster.create_topic(name)
    set_quota(shared_cluster, "varve", 20_000)
    producer = shared_cluster.spawn([shared_cluster.cli.program, "produce", name], stdin=subprocess.PIPE)
    for count in (1, 2):
        producer.stdin.write(b"x" * 25_000 + b"\n")
        producer.stdin.flush()
        wait_for(lambda count=count: shared_cluster.api.offset(name, "end") == count, "the record", 20)
    producer.stdin.close()
    assert producer.wait(30) == 0
    set_quota(shared_cluster, "varve", None)


def test_produce_commands_that_share_a_quota_outlast_their_timeout(shared_cluster, name):
    """Each command costs 100 s of the quota, and has a delivery timeout of 3 s."""
    shared_cluster.create_topic(name)
    set_quota(shared_cluster, "varve", 100)
    produce = ("produce", name, "--delivery-timeout", "3s", "x" * 10_000)
    shared_cluster.varve(*produce)
    with concurrent.futures.ThreadPoolExecutor(5) as pool:
        commands = [pool.submit(shared_cluster.varve, *produce) for _ in range(5)]
        waiting = concurrent.futures.wait(commands, 5).not_done
        set_quota(shared_cluster, "varve", None)
        for command in commands:
            command.result(60)
    assert waiting and len(shared_cluster.api.read(name)) == 6


def test_queue_commands_wait_for_their_quota(transfers):
    cluster, name = transfers.cluster, transfers.name
    set_quota(cluster, "varve", 50)  # The rate of the test before would keep its debt.
    commands = [("queue", "send", name, "x" * 10_000), ("queue", "receive", name), ("queue", "peek", name)]
    for command in commands[:2]:
        cluster.varve(*command)
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        again = [pool.submit(cluster.varve, *command) for command in commands]
        done = concurrent.futures.wait(again, 1.5).done
        set_quota(cluster, "varve", None)
        assert not done and [bool(each.result(30)) for each in again] == [False, True, True]


def test_a_quota_that_is_not_enforced_does_not_take_the_byte_rates_with_it(shared_cluster, name):
    def change(*ops):
        return client.ask("AlterClientQuotas", 1, entries=[{
            "entity": [{"entity_type": "client-id", "entity_name": name}], "ops": ops}])["entries"][0]

    def values():
        entries = client.ask("DescribeClientQuotas", 1, components=[{"entity_type": "client-id", "match": name}])
        return [(each["key"], each["value"]) for entry in entries["entries"] for each in entry["values"]]

    rate, percentage = {"key": "producer_byte_rate", "value": RATE}, {"key": "request_percentage", "value": 55.5}
    with WireClient(shared_cluster.bootstrap) as client:
        for refused in [percentage], [rate, percentage | {"value": -1}], [rate, percentage | {"key": "other"}]:
            assert change(*refused)["error_code"] == INVALID_REQUEST
        answer = change(percentage, rate, {"key": "controller_mutation_rate", "value": 10})
        assert answer["error_code"] == 0
        assert "request_percentage and controller_mutation_rate" in answer["error_message"]
        wait_for(lambda: any("enforces request_percentage" in broker.log() for broker in shared_cluster), "the log")
        assert change(percentage | {"remove": True})["error_code"] == 0
        wait_for(lambda: values() == [("producer_byte_rate", RATE)], "the byte rate")
        assert change(rate | {"remove": True}, percentage | {"remove": True})["error_code"] == 0
        wait_for(lambda: not values(), "the removal")


def test_kafka_and_the_command_line_manage_the_same_quotas(cluster):
    def rates(*components, strict=False):
        entries = client.ask("DescribeClientQuotas", 1, strict=strict, components=[
            {"entity_type": kind, "match_type": match, "match": text} for kind, match, text in components])["entries"]
        return sorted(entry["values"][0]["value"] for entry in entries)

    def listed():
        return [(row["user"], row.get("client_id")) for row in cluster.cli.json("quota", "list")]

    exact, default, anything = range(3)
    cluster.accept_users().varve("user", "create", "ann", "--no-password")
    cluster.varve("quota", "set", "ann", "--client-id", "app", "--produce-rate", 1)
    with WireClient(cluster.bootstrap) as client:
        for rate, entity in enumerate([[("user", "ann")], [("client-id", "app")], [("client-id", None)],
                                       [("client-id", None), ("user", None)]], 2):
            assert alter(client, entity, rate) == 0
        for bad in ([], [("client-id", "")], [("client-id", "x" * 2000)], [("ip", None)], [("user", "a")] * 2):
            assert alter(client, bad, 1) == INVALID_REQUEST
        assert (rates(), rates(strict=True)) == ([1, 2, 3, 4, 5], [])
        assert rates(("client-id", exact, "app")) == [1, 3]
        assert rates(("client-id", default, None)) == [4, 5]
        assert rates(("client-id", anything, None), strict=True) == [3, 4]
        assert rates(("user", exact, "ann"), ("client-id", anything, None)) == [1]
    # A program of an earlier release would take the others for quotas of users.
    assert [quota.user for quota in cluster[1].call("ListQuotas").quotas] == ["ann"]
    cluster[1].restart()
    assert listed() == [(None, "*"), (None, "app"), ("*", "*"), ("ann", None), ("ann", "app")]
    cluster.varve("quota", "set", "--client-id", "app", "--connections", 1, code=2)
    cluster.varve("quota", "delete", code=2)
    cluster.varve("quota", "delete", "--client-id", "*")
    cluster.varve("user", "delete", "ann", "--yes")
    assert listed() == [(None, "app"), ("*", "*")]
