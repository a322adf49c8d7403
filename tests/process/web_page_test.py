"""With TLS, a browser speaks HTTP/2 and offers its client certificate, so a page can reach the gRPC port."""
import struct
import subprocess

import grpc
import pytest
from varve_harness import Refused

PAGE = {"origin": "https://other.example", "sec-fetch-site": "cross-site"}
DELETE = "/varve.v1.TopicService/DeleteTopic"


def named(topic):
    return b"\x0a" + bytes([len(topic)]) + topic.encode()


def post(cluster, topic, headers):
    """Sends what fetch() sends in the mode no-cors: a body without a content type."""
    body = struct.pack(">BI", 0, len(named(topic))) + named(topic)
    lines = ["content-type:", "te: trailers", *(f"{name}: {value}" for name, value in headers.items())]
    subprocess.run(["curl", "-sS", "--http2", "--noproxy", "*", "-m", "20", "--cacert", cluster[1].ca,
                    "--data-binary", "@-",
                    *(f"-H{line}" for line in lines), f"https://{cluster[1].grpc}{DELETE}"], input=body,
                   capture_output=True, check=False)


def test_a_page_deletes_no_topic_over_tls(make_cluster):
    cluster = make_cluster(tls=True)
    cluster.create_topic("orders")
    for headers in (PAGE, {"origin": "null"}, {"sec-fetch-site": "same-site"}):
        post(cluster, "orders", headers)
        cluster.api.call("GetTopic", name="orders")
    post(cluster, "orders", {"accept-language": "en", "user-agent": "Mozilla/5.0"})
    with pytest.raises(Refused, match="UNKNOWN_TOPIC"):
        cluster[1].call("GetTopic", name="orders")


def test_streams_and_the_peer_port_refuse_a_page_too(make_cluster):
    broker = make_cluster(2)[1]
    with grpc.insecure_channel(broker.peer) as peer:
        for channel, method in ((broker.channel, "/varve.v1.LogService/ProduceStream"),
                                (broker.channel, "/grpc.health.v1.Health/Check"),
                                (peer, "/varve.internal.v1.PeerService/Hello")):
            with pytest.raises(grpc.RpcError) as refused:
                list(channel.stream_stream(method)(iter([b""]), metadata=list(PAGE.items()), timeout=20))
            assert refused.value.code() == grpc.StatusCode.PERMISSION_DENIED, method


@pytest.mark.parametrize("marker", [("x-grpc-web", "1"), ("x-user-agent", "grpc-web-javascript/0.1")])
def test_a_grpc_web_proxy_still_works(shared_cluster, name, marker):
    shared_cluster.create_topic(name)
    shared_cluster[1].channel.unary_unary(DELETE)(named(name), metadata=[*PAGE.items(), marker], timeout=20)
    with pytest.raises(Refused, match="UNKNOWN_TOPIC"):
        shared_cluster[1].call("GetTopic", name=name)
