"""The published flaws of Debian's gRPC 1.51, tried without a login on the test's own broker. See SECURITY.md."""
import contextlib
import socket
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest
from http2_frames import (
    CONTINUATION,
    DATA,
    END_HEADERS,
    END_STREAM,
    GOAWAY,
    HEADERS,
    HEALTH,
    RST_STREAM,
    SETTINGS,
    call_headers,
    frame,
    header,
    http2,
)
from tls_cluster import endpoint, secured_cluster

SERVING = b"\0\0\0\0\2\x08\1"
SETTINGS_ACK = frame(SETTINGS, flags=1)  # gRPC applies its limit on metadata only after this.
REPEAT_LAST_FIELD = b"\xbe"
ENDLESS_BLOCKS = {
    "a value of 256 MiB": frame(HEADERS, 1, b"\0\1a\x7f\xff\xff\xff\x7f") + frame(CONTINUATION, 1, bytes(16384)) * 8,
    "empty frames": frame(HEADERS, 1) + frame(CONTINUATION, 1) * 1000,
    "many fields": frame(HEADERS, 1, header("a", "b", True)) + frame(CONTINUATION, 1, REPEAT_LAST_FIELD * 400) * 20,
    "a length without end": frame(HEADERS, 1, b"\0\1a\x7f") + frame(CONTINUATION, 1, b"\x80" * 16384) * 8,
}


@pytest.fixture(params=["required", "optional", "required outside"])
def broker(make_cluster, request):
    cluster = secured_cluster(make_cluster, 1, {"shards": 1}, start=False)
    cluster[1].settings.update({"tls.mode": "allowed", "security.authentication": request.param.split()[0]})
    if request.param == "required outside":
        cluster[1].secure_only_outside()
    cluster.start()
    yield cluster[1]
    assert SERVING in outcome(cluster[1], call(1))


def call(stream, more_headers=b"", method="Check"):
    return (frame(HEADERS, stream, call_headers(HEALTH + method) + more_headers, END_HEADERS)
            + frame(DATA, stream, bytes(5), END_STREAM))


def outcome(broker, request, last_stream=1):
    """Returns all payloads that arrive until the broker ends the last call or the connection."""
    received = []
    with ThreadPoolExecutor(1) as sender, socket.create_connection(endpoint(broker, "grpc"), timeout=30) as connection:
        sender.submit(connection.sendall, http2(SETTINGS_ACK, request))  # The broker may close before the end.
        with connection.makefile("rb") as replies, contextlib.suppress(ConnectionResetError):
            while len(head := replies.read(9)) == 9:
                kind, flags, stream = struct.unpack(">BBI", head[3:])
                received.append(replies.read(int.from_bytes(head[:3], "big")))
                if kind == GOAWAY or (stream == last_stream and (kind == RST_STREAM or flags & END_STREAM)):
                    break
    return b"".join(received)


def test_invalid_values_in_oversized_headers_abort_nothing(broker):
    oversized = header("a", "b" * 3000, indexed=True) + REPEAT_LAST_FIELD * 20
    for name in "te", ":scheme", ":method", "grpclb_client_stats", "grpc-encoding", "content-type", "lb-cost-bin":
        outcome(broker, call(1, header(name, "x") + oversized))
        assert broker.process.poll() is None, name


def test_an_endless_header_block_ends_its_connection(broker):
    replies = {name: outcome(broker, block) for name, block in ENDLESS_BLOCKS.items()}
    assert b"headers" in replies["empty frames"]


@pytest.mark.parametrize("broker", ["optional"], indirect=True)
def test_the_limits_apply_to_each_call_and_allow_large_metadata(broker):
    fields = b"".join(header(f"key{number}", "v" * 10) for number in range(200))
    calls = b"".join(call(stream, fields) for stream in range(1, 200, 2))
    replies = outcome(broker, calls, last_stream=199)
    assert SERVING in replies and b"at most" not in replies


@pytest.mark.parametrize("broker", ["optional"], indirect=True)
def test_closed_connections_are_logged_at_a_limited_rate(broker):
    for _ in range(15):
        outcome(broker, ENDLESS_BLOCKS["empty frames"])
    broker.await_log("event=grpc_connection_closed")
    events = [each for each in broker.call("ListEvents").events if each.name == "grpc_connection_closed"]
    assert sum(each.count for each in events) == 10
    assert "headers" in events[0].reason and events[0].fields[0].value.startswith("127.")


def test_calls_that_are_reset_at_once_do_not_pile_up(broker):
    # By default, each of jemalloc's arenas keeps its freed pages for 10 s. The peak would then depend on how many
    # threads served the connection, and not only on how many calls were alive.
    broker.environment["MALLOC_CONF"] = "dirty_decay_ms:0,muzzy_decay_ms:0,thp:never"
    broker.restart()
    before = broker.memory_mib("VmHWM")
    streams = range(1, 40_000, 2)  # Open at the same time, they would take 400 MiB.
    calls = b"".join(call(stream, method="Watch") + frame(RST_STREAM, stream, bytes(4)) for stream in streams)
    outcome(broker, calls + call(40_001), last_stream=40_001)
    assert broker.memory_mib("VmHWM") - before < 50  # The 1,000 calls that may wait take about 25 MiB.


def test_malformed_headers_neither_fill_nor_forge_the_log(broker):
    for batch in range(20):
        outcome(broker, call(1, b"".join(header("te", f"{batch}.{number}\nforged") for number in range(20))))
    assert "\nforged" not in broker.log()
    assert broker.log().count("forged") <= 128
