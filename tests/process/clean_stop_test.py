"""What the callers of the gRPC and JSON APIs see when their broker gets SIGTERM."""
import http.client
import json
import queue
import signal
from concurrent import futures

import grpc
import pytest
from varve_harness import Refused, rpc, wait_for

LONG_FETCH = {"partitions": [{"topic": "t"}], "min_bytes": 1, "max_wait_ms": 55_000}


@pytest.fixture(params=["direct", "relayed"])
def one(make_cluster, request):
    cluster = make_cluster(1, {"drain_timeout": "1h"}, login=request.param == "relayed")
    cluster.create_topic("t")
    cluster.api.call("CreateQueue", queue="q")
    return cluster


def stub(broker, name, kind):
    method = rpc.METHODS[name]
    request, reply = rpc.MESSAGES[method.input_type.name], rpc.MESSAGES[method.output_type.name]
    return getattr(broker.channel, kind)(f"/{method.containing_service.full_name}/{name}",
                                         lambda fields: request(**fields).SerializeToString(), reply.FromString)


def begin(broker, name, fields, forward="false"):
    metadata = [*broker.authorization().items(), ("varve-forward", forward)]
    return stub(broker, name, "unary_unary").future(fields, timeout=60, metadata=metadata)


def open_stream(broker, name, **options):
    requests = queue.Queue()
    requests.put({"open": options})
    metadata = list(broker.authorization().items())
    call = stub(broker, name, "stream_stream")(iter(requests.get, None), timeout=60, metadata=metadata)
    call.add_done_callback(lambda _: requests.put(None))
    return call, requests.put


def end_of(stream):
    with pytest.raises(grpc.RpcError) as ended:
        list(stream)
    return ended.value.code().name


def test_calls_that_wait_end_with_unavailable_and_do_not_delay_the_stop(one):
    broker = one[1]
    over_json = http.client.HTTPConnection(broker.http, timeout=60)
    over_json.request("POST", "/v1/LogService/Fetch", json.dumps(LONG_FETCH),
                      {"Content-Type": "application/json", **broker.authorization()})
    calls = [begin(broker, name, fields, forward) for forward in ("false", "true")
             for name, fields in (("Receive", {"queue": "q", "wait_ms": 55_000}), ("Fetch", LONG_FETCH))]
    wait_for(lambda: broker.metric("varve_requests_in_flight") >= 3, "the fetches")
    broker.send_signal(signal.SIGTERM)
    assert broker.await_exit(25) == 0
    assert [call.code().name for call in calls] == ["UNAVAILABLE"] * 4
    assert over_json.getresponse().status == 503
    over_json.close()


def test_busy_callers_are_never_cancelled(one):
    broker, address = one[1], one[1].grpc

    def call_until_closed(answers):
        with rpc.open_channel(address, None) as channel:
            while not answers or not answers[-1].startswith("grpc:"):
                try:
                    rpc.call(channel, "GetTopic", {"name": "t"}, broker.authorization(), 60)
                    answers.append("OK")
                except Refused as error:
                    answers.append(error.reason)
        return set(answers)

    callers = [[] for _ in range(8)]
    with futures.ThreadPoolExecutor(len(callers)) as pool:
        seen = pool.map(call_until_closed, callers)
        wait_for(lambda: all(callers), "an answer for each caller")
        broker.stop()
    assert set().union(*seen) - {"SHUTTING_DOWN"} == {"OK", "grpc:UNAVAILABLE"}


def test_consumers_and_workers_may_finish_their_work(one):
    broker = one[1]
    one.api.produce("t", ["record"])
    one.api.call("Send", queue="q", messages=[{"body": b"first"}, {"body": b"second"}])
    member, report = open_stream(broker, "ConsumeGroup", group="g", subscription={"topics": ["t"]})
    worker, settle = open_stream(broker, "Consume", queue="q")
    reply = next(each for each in member if each.records)
    delivery = next(each for got in worker for each in got.deliveries.deliveries)
    waiting = begin(broker, "Fetch", LONG_FETCH | {"min_bytes": 100_000})
    broker.send_signal(signal.SIGTERM)
    assert waiting.code().name == "UNAVAILABLE"
    assert broker.call("GetTopic", name="t").topic.name == "t"
    assert end_of(open_stream(broker, "ProduceStream", topic="t")[0]) == "UNAVAILABLE"
    report({"processed": [reply.id]})
    settle({"settle": {"settlements": [{"receipt": delivery.receipt, "action": "ACKNOWLEDGE"}]}})
    assert [result.error.code for result in next(worker).settled.results] == [0]
    assert (end_of(member), end_of(worker), broker.await_exit(25)) == ("UNAVAILABLE", "UNAVAILABLE", 0)
    broker.start()
    assert one.api.call("DescribeGroup", group="g").partitions[0].committed.offset == 1
    assert one.api.call("Receive", queue="q", wait_ms=20_000).deliveries[0].message.body == b"second"


def test_an_idle_client_does_not_notice_a_restart(cluster):
    with rpc.open_channel(cluster[1].grpc, None) as channel:
        before = rpc.call(channel, "GetFeatures", {}, {}, 60)
        cluster[1].stop()
        cluster[1].start()
        assert rpc.call(channel, "GetFeatures", {}, {}, 60) == before


@pytest.mark.parametrize("one", ["direct"], indirect=True)
def test_streams_whose_clients_do_nothing_end_too(one):
    one.api.call("Send", queue="q", messages=[{"body": b"never settled"}])
    producer, worker = open_stream(one[1], "ProduceStream", topic="t")[0], open_stream(one[1], "Consume", queue="q")[0]
    next(producer)
    next(each for each in worker if each.deliveries.deliveries)
    one[1].send_signal(signal.SIGTERM)
    assert (one[1].await_exit(25), end_of(producer), end_of(worker)) == (0, "UNAVAILABLE", "UNAVAILABLE")
