"""A slow request makes an event that names its client and its cause. quotas_test.py covers the cause `quota`."""
import base64
import concurrent.futures
import contextlib
import http.client
import json

import pytest
from varve_harness import rpc, wait_for
from varve_harness.slow_disk import delay_reads, delay_syncs, make_slowable

DELAY_MS = 1500


def start(make, brokers):
    """A slow disk keeps its leaderships, and broker 1 leads the topic."""
    cluster = make(brokers, {"storage.stall_after": "1h", "rebalance.auto": "false"}, start=False)
    make_slowable(cluster)
    cluster.start()
    cluster.create_topic("orders", replicas=brokers)
    cluster.api.move_leader("orders", 1)
    cluster.api.produce("orders", ["first"])
    return cluster


def slow_requests(broker, /, **wanted):
    events = [{field.name: field.value for field in event.fields} | {"subject": event.occurrences[0].subject.name}
              for event in broker.call("ListEvents").events if event.name == "slow_request"]
    return [each for each in events if wanted.items() <= each.items()]


def await_slow(broker, cause, /, **wanted):
    event = wait_for(lambda: slow_requests(broker, cause=cause, **wanted), f"{cause} as the cause of {wanted}", 20)[0]
    assert int(event[f"{cause}_ms"]) >= DELAY_MS / 2 and event["address"].startswith("127.")


def grpc_call(broker, client, method, **fields):
    with rpc.open_channel(broker.grpc, None) as channel:
        return rpc.call(channel, method, fields, {"varve-client-id": client, "varve-forward": "true"}, 60)


def grpc_produce(broker, client):
    grpc_call(broker, client, "Produce", topic="orders", items=[{"records": {"records": [{"value": b"x"}]}}])


def json_produce(connection, client, value=b"x"):
    request = {"topic": "orders", "items": [{"records": {"records": [{"value": base64.b64encode(value).decode()}]}}]}
    connection.request("POST", "/v1/LogService/Produce", json.dumps(request),
                       {"Content-Type": "application/json", "varve-client-id": client, "varve-base64": "true"})
    reply = connection.getresponse()
    text = reply.read()
    assert reply.status == 200, text


def connect_json(broker):
    return contextlib.closing(http.client.HTTPConnection(broker.http, timeout=60))


def at_once(*calls):
    with concurrent.futures.ThreadPoolExecutor(len(calls)) as pool:
        list(pool.map(lambda call: call(), calls))


def test_writes_of_every_protocol_name_the_slow_disk(make_cluster):
    cluster = start(make_cluster, 1)
    broker = cluster[1]
    cluster.api.call("CommitOffsets", group="billing", offsets=[{"topic": "orders"}])
    cluster.api.call("CreateQueue", queue="jobs")
    cluster.api.call("Send", queue="jobs", messages=[{"body": b"job"}])
    cluster.api.init_producer()
    publisher, getter = (cluster.amqp(client_properties={"connection_name": name}).channel() for name in "pg")
    publisher.confirm_delivery()
    delay_syncs(cluster, DELAY_MS)
    with connect_json(broker) as web:
        at_once(lambda: grpc_produce(broker, "unary"), lambda: json_produce(web, "web"),
                lambda: cluster.varve("produce", "orders", stdin="x\n"),
                lambda: cluster.kcat("-P", "-t", "orders", "-X", "client.id=cat", stdin="x\n"),
                lambda: publisher.basic_publish("", "jobs", b"job"), lambda: getter.basic_get("jobs"),
                lambda: grpc_call(broker, "committer", "CommitOffsets", group="billing",
                                  offsets=[{"topic": "orders", "offset": 1}]))
    for client, protocol in ("unary", "grpc"), ("varve", "grpc"), ("web", "http"), ("cat", "kafka"):
        await_slow(broker, "disk", client_id=client, protocol=protocol, request="produce", subject="orders")
    await_slow(broker, "disk", client_id="p", protocol="amqp", request="publish", subject="jobs")
    await_slow(broker, "disk", client_id="g", protocol="amqp", request="get", subject="jobs")
    await_slow(broker, "disk", client_id="committer", request="commit_offsets")
    broker.await_log("event=slow_request")


@pytest.mark.parametrize("protocol", ["kafka", "grpc"])
def test_a_read_names_the_slow_disk(make_cluster, protocol):
    cluster = start(make_cluster, 1)
    cluster[1].restart()  # This empties the cache.
    cluster.api.leader("orders")
    delay_reads(cluster, DELAY_MS)
    if protocol == "kafka":
        cluster.kcat("-C", "-t", "orders", "-c", 1)
    else:
        cluster.varve("consume", "orders", "--from", "start", "--count", 1)
    await_slow(cluster[1], "disk", protocol=protocol, request="consume", subject="orders")


def test_a_long_poll_is_not_slow(make_cluster):
    cluster = make_cluster(2, {"log.slow_request": "3s"})
    cluster.create_topic("orders")
    cluster.api.call("CreateQueue", queue="jobs")
    poll = {"partitions": [{"topic": "orders"}], "min_bytes": 1, "max_wait_ms": 3500}
    at_once(lambda: grpc_call(cluster[1], "poller", "Fetch", **poll),
            lambda: grpc_call(cluster[2], "poller", "Fetch", **poll),
            lambda: grpc_call(cluster[1], "poller", "Receive", queue="jobs", wait_ms=3500),
            lambda: cluster.kcat("-C", "-t", "orders", "-e", "-X", "fetch.wait.max.ms=3500"))
    assert [slow_requests(broker) for broker in cluster] == [[], []]


def test_a_forwarded_write_names_the_leader_and_the_leader_names_replication(make_cluster):
    cluster = start(make_cluster, 2)
    delay_syncs([cluster[2]], DELAY_MS)
    grpc_produce(cluster[2], "shop")
    await_slow(cluster[2], "leader", client_id="shop", broker="1")
    await_slow(cluster[1], "replication", client_id="shop", subject="orders")


def test_the_client_list_shows_a_client_that_another_broker_throttles(make_cluster):
    cluster = start(make_cluster, 2)
    cluster.api.call("AlterQuota", client_id="web", produce_bytes_per_second=100)
    wait_for(lambda: cluster[1].call("ListQuotas", with_client_ids=True).quotas, "the quota")
    with connect_json(cluster[2]) as web, connect_json(cluster[2]) as other:
        json_produce(web, "web", bytes(30_000))
        json_produce(other, "other", bytes(30_000))
        await_slow(cluster[1], "quota", client_id="web", protocol="http", quota_bytes_per_second="100")
        [row] = cluster.cli.json("client", "list", "--throttled")
        assert (row["node"], row["address"]) == (2, "{}:{}".format(*web.sock.getsockname()))
        assert [(each["node"], each["quota"]) for each in row["throttled"]] == [(1, "produce")]
        table = cluster.varve("client", "list")
        assert "THROTTLED" in table and table.count(" produce ") == 1
    wait_for(lambda: 'client id "web"' in cluster.cli.attempt("client", "list").stderr, "a note", pause=0.2)
