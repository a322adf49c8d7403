"""How much memory a connection takes before its login, on every port, and for how long.

Each case gets a new broker, because memory that an earlier case has freed would hide its own. The
figure is the broker's peak resident memory over the life of the connections, divided by their number.
"""
import pathlib
import re
import resource
import select
import socket
import struct
import time

from http2_frames import DATA, END_HEADERS, HEADERS, HEALTH, call_headers, frame, header, hpack_string, http2
from tls_cluster import connect, endpoint, secured_cluster

CONNECTIONS = 200
KIB = 1024
LIMIT = 64 * KIB
# The tarball's gRPC needs a few KiB more than Debian's.
GRPC_LIMIT = 72 * KIB
# OpenSSL's state of a connection and its record buffers.
TLS_BUFFERS = 64 * KIB
# The limit is 10 s. The rest is for a loaded machine.
PATIENCE_SECONDS = 30
GRPC_HEADERS = 32
# The headers of the 32 large calls that a port serves at once.
LARGE_CALLS = 32 * 64 * KIB


def sized(data):
    return struct.pack(">I", len(data)) + data


def kafka_request(key, version, body):
    return sized(struct.pack(">hhih", key, version, 1, -1) + body)


def kafka_scram():
    """Half a SCRAM exchange with the longest nonce, and then all but one byte of the largest request."""
    return (kafka_request(17, 1, b"\0\x0dSCRAM-SHA-512")
            + kafka_request(36, 1, sized(b"n,,n=u,r=".ljust(4 * KIB, b"x")))
            + sized(bytes(16 * KIB))[:-1])


def amqp_start_ok():
    """Heartbeats make the broker's buffer grow before the largest frame, which lacks its last byte."""
    return b"AMQP\0\0\x09\x01" + b"\x08\0\0\0\0\0\0\xce" * 1000 + b"\x01\0\0" + sized(bytes(16 * KIB))


def check_call(stream, more_headers=b"", message=b""):
    """Health checks need no login, so the broker waits for the rest of the 4 MiB that this one announces."""
    return (frame(HEADERS, stream, call_headers(HEALTH + "Check") + more_headers, END_HEADERS)
            + frame(DATA, stream, b"\0" + struct.pack(">I", 4 << 20) + message))


def grpc_many_calls():
    return http2(*(check_call(stream, message=bytes(1000)) for stream in (1, 3, 5, 7)))


def grpc_many_headers(count):
    """HPACK repeats a header for one byte. The rest of the bytes is a value that Huffman coding shrinks to 5/8."""
    zeros = b"\0" + hpack_string("zeros") + b"\xff" + hpack_string("\0" * 3_700)[1:]
    repeated = header("a", "b", indexed=True) + b"\xbe" * (count - 8)
    return http2(check_call(1, repeated + zeros * (count <= GRPC_HEADERS)), *(check_call(n, repeated) for n in (3, 5)))


def grpc_full_table():
    """Each header also stays in the connection's HPACK table."""
    return http2(check_call(1, b"".join(b"\x40" + hpack_string(f"key{number:023}") + b"\xee" + bytes(110)
                                        for number in range(GRPC_HEADERS - 6))))


def grpc_after_large_calls():
    """Refused calls leave a full HPACK table and grown buffers behind."""
    table = b"".join(header(f"{number:02x}", "", indexed=True) for number in range(120))
    return http2(frame(HEADERS, 1, call_headers("/a/b") + table + header("a", "b" * 15_000), END_HEADERS),
                 frame(DATA, 1, bytes(16_000)))


def http_head():
    return b"GET /metrics HTTP/1.1\r\n".ljust(8 * KIB - 1, b"x")


def peer_opening():
    return b"V\3\0\0" + struct.pack("<I", 4 * KIB) + bytes(4 * KIB - 1)


# The port, how the client connects, and what it sends. The port requires TLS unless the transport is "plaintext".
CASES = {
    "kafka": ("kafka", "plaintext", kafka_scram()),
    "kafka, TLS": ("kafka", "tls", kafka_scram()),
    "amqp": ("amqp", "plaintext", amqp_start_ok()),
    "amqp, TLS": ("amqp", "tls", amqp_start_ok()),
    "grpc, calls": ("grpc", "plaintext", grpc_many_calls()),
    "grpc, most headers": ("grpc", "plaintext", grpc_many_headers(GRPC_HEADERS)),
    "grpc, full table": ("grpc", "plaintext", grpc_full_table()),
    "grpc, too many headers": ("grpc", "plaintext", grpc_many_headers(440)),
    "grpc, after large calls": ("grpc", "plaintext", grpc_after_large_calls()),
    "grpc, TLS": ("grpc", "tls", grpc_many_headers(GRPC_HEADERS)),
    "external kafka, TLS": ("kafka", "tls", kafka_scram(), "external"),
    "external grpc, TLS": ("grpc", "tls", grpc_many_headers(GRPC_HEADERS), "external"),
    "http": ("http", "plaintext", http_head()),
    "http, TLS": ("http", "tls", http_head()),
    "peer, direct": ("peer", "refused", peer_opening()),
    "peer, grpc": ("peer", "refused", grpc_many_headers(GRPC_HEADERS)[:4 * KIB - 1]),
}


class Probe:
    """A broker, and connections to one of its ports that each send `request` and then wait."""

    def __init__(self, make_cluster, cleanup, port, transport, request, side="main"):
        self.cleanup, self.port, self.request = cleanup, port, request
        cluster = secured_cluster(make_cluster, 1, {"shards": 1}, start=False, side=side)
        self.broker = cluster[1]
        if transport == "plaintext":
            self.broker.settings["tls.mode"] = "allowed"
        self.limit = (GRPC_LIMIT if port == "grpc" else LIMIT) + (TLS_BUFFERS if transport == "tls" else 0)
        self.context = cluster.authority.context() if transport == "tls" else None
        cluster.start()
        self.connect()  # It makes the broker start the threads of this port.
        self.before = self.peak = self.memory()
        self.open = {connection.fileno() for connection in (self.connect() for _ in range(CONNECTIONS))}
        self.deadline = time.monotonic() + PATIENCE_SECONDS

    def memory(self):
        status = pathlib.Path(f"/proc/{self.broker.process.pid}/status").read_text()
        return int(re.search(r"RssAnon:\s*(\d+) kB", status)[1]) * KIB

    def connect(self):
        connection = (connect(self.broker, self.port, self.context) if self.context
                      else socket.create_connection(endpoint(self.broker, self.port), timeout=20))
        self.cleanup.enter_context(connection)
        connection.sendall(self.request)
        return connection

    def sample(self, milliseconds):
        """Notes the memory, and waits that long for the broker to close connections."""
        self.peak = max(self.peak, self.memory())
        poll = select.poll()
        for descriptor in self.open:
            poll.register(descriptor, select.POLLRDHUP)
        self.open -= {descriptor for descriptor, _ in poll.poll(milliseconds)}
        assert not self.open or time.monotonic() < self.deadline, f"the {self.port} port keeps {len(self.open)} open"


def test_a_connection_holds_little_memory_for_a_short_time(make_cluster, cleanup, capsys):
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    probes = {}
    for name, case in CASES.items():
        probes[name] = Probe(make_cluster, cleanup, *case)
        for probe in probes.values():
            probe.sample(0)
    while waiting := [probe for probe in probes.values() if probe.open]:
        for probe in waiting:
            probe.sample(20)
    probes["grpc, after large calls"].limit += LARGE_CALLS // CONNECTIONS
    each = {name: (probe.peak - probe.before) // CONNECTIONS for name, probe in probes.items()}
    with capsys.disabled():
        print("", *(f"{name}: {size / KIB:.0f} KiB for each connection" for name, size in each.items()), sep="\n")
    assert [name for name, probe in probes.items() if each[name] > probe.limit] == []
