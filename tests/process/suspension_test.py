"""A broker that is cut off sends the clients of every listener away, and can still be diagnosed."""
import contextlib
import http.client
import json

import grpc
import pika
import pytest
from varve_harness import Refused, wait_for
from wire_client import WireClient

SERVING, NOT_SERVING = b"\x08\x01", b"\x08\x02"


def health(broker):
    with grpc.insecure_channel(broker.grpc, [("grpc.use_local_subchannel_pool", 1)]) as channel:
        return channel.unary_unary("/grpc.health.v1.Health/Check")(b"\x0a\x05ready", timeout=20)


def post_status(broker, path):
    with contextlib.closing(http.client.HTTPConnection(broker.http, timeout=20)) as connection:
        connection.request("POST", path, "{}", {"Content-Type": "application/json", **broker.authorization()})
        return connection.getresponse().status


def test_an_isolated_broker_admits_nobody_until_it_has_caught_up(make_cluster):
    cluster = make_cluster(3, login=True, cuttable=True)
    broker = cluster[1]
    cluster.create_topic("orders")
    amqp = cluster.amqp(1)
    watch = broker.channel.unary_stream("/grpc.health.v1.Health/Watch")(
        b"", metadata=list(broker.authorization().items()), timeout=90)
    assert next(watch) == SERVING
    with WireClient(broker.kafka) as kafka:
        kafka.try_login(*broker.login)
        kafka.ask("Metadata", 12)
        cluster.isolate(1)
        wait_for(lambda: broker.http_get("/readyz")[0] == 503, "the suspension", pause=0.3)
        kafka.await_close()
    with pytest.raises(grpc.RpcError) as ended:
        next(watch)
    assert ended.value.code() == grpc.StatusCode.UNAVAILABLE
    with pytest.raises(pika.exceptions.AMQPConnectionError):
        amqp.channel()

    with pytest.raises(pika.exceptions.AMQPConnectionError, match="320.*cut off"):
        cluster.amqp(1)
    with WireClient(broker.kafka) as kafka:
        kafka.send("ApiVersions", 0)
        kafka.await_close()
    with pytest.raises(Refused, match="cut off"):
        broker.call("GetTopic", name="orders")
    for path in ("/readyz", "/api/overview"):
        status, body = broker.http_get(path)
        assert status == 503 and "cut off" in body, path
    for path in ("/v1/TopicService/ListTopics", "/console/api/call"):
        assert post_status(broker, path) == 503, path
    assert health(broker) == NOT_SERVING

    assert broker.http_get("/healthz")[0] == 200
    assert broker.metric("varve_ready") == 0
    findings = json.loads(cluster.command_line(node=1).attempt("doctor", "-o", "json").stdout)["conditions"]
    assert [found["node"] for found in findings if found["code"] == "not_ready"] == [1]
    events = cluster.command_line(node=1).json("cluster", "events", "--since", "1h")["events"]
    assert (1, "broker_suspended") in {(event["node"], event["event"]) for event in events}
    # The command line is given the suspended broker first.
    cluster.varve("user", "create", "ann", "--password-stdin", stdin="a long password\n")
    ann = cluster.command_line(("ann", "a long password"), node=1)
    assert "cut off" in ann.attempt("topic", "list", "--timeout", "2s").stderr

    cluster.heal()
    wait_for(lambda: health(broker) == SERVING, "the end of the suspension", pause=0.3)
    ann.run("topic", "list")
    with contextlib.closing(cluster.amqp(1)) as again:
        assert again.channel().is_open
