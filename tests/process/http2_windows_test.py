"""The relay does not delay a window update that the sender needs."""
import socket
import struct
import time

import pytest
from varve_harness.rpc import MESSAGES

DATA, HEADERS, SETTINGS, PING, WINDOW_UPDATE = 0, 1, 4, 6, 8
ACK, END_HEADERS = 1, 4
CONNECTION, STREAM = 0, 1
DEFAULT_WINDOW, NARROW_WINDOW, RECORD_BYTES = 65_535, 1024, 300_000


def frame(kind, stream=CONNECTION, payload=b"", flags=0):
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def subscription(topic):
    fields = {b":method": b"POST", b":scheme": b"https", b":path": b"/varve.v1.LogService/Subscribe",
              b":authority": b"localhost", b"content-type": b"application/grpc", b"te": b"trailers"}
    headers = b"".join(bytes([0, len(key)]) + key + bytes([len(value)]) + value for key, value in fields.items())
    request = MESSAGES["SubscribeRequest"](open={
        "partitions": [{"handle": 1, "topic": topic, "from": {"start": True}}],
        "credit": {"bytes": 1 << 20, "records": 10}}).SerializeToString()
    return (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS) + frame(HEADERS, STREAM, headers, END_HEADERS)
            + frame(DATA, STREAM, struct.pack(">BI", 0, len(request)) + request))


@pytest.mark.parametrize("narrow", [CONNECTION, STREAM])
def test_a_reader_that_withholds_most_of_a_window_does_not_stall(make_cluster, narrow):
    cluster = make_cluster(1, tls=True)
    cluster.create_topic("large")
    cluster.api.produce("large", ["x" * RECORD_BYTES])
    granted, received = dict.fromkeys((CONNECTION, STREAM), DEFAULT_WINDOW), 0
    deadline = time.monotonic() + 15
    host, port = cluster[1].grpc.rsplit(":", 1)
    client = cluster.authority.context().wrap_socket(socket.create_connection((host, port), 30), server_hostname=host)
    with client, client.makefile("rb") as replies:
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        client.sendall(subscription("large"))
        while received < RECORD_BYTES:
            assert time.monotonic() < deadline, f"only {received} bytes have arrived"
            header = replies.read(9)
            kind, flags, payload = header[3], header[4], replies.read(int.from_bytes(header[:3], "big"))
            if kind in (SETTINGS, PING) and flags != ACK:
                client.sendall(frame(kind, CONNECTION, payload if kind == PING else b"", ACK))
            received += len(payload) if kind == DATA else 0
            for stream, limit in granted.items():
                wanted = received + (NARROW_WINDOW if stream == narrow else DEFAULT_WINDOW)
                if wanted > limit:
                    client.sendall(frame(WINDOW_UPDATE, stream, struct.pack(">I", wanted - limit)))
                    granted[stream] = wanted
