"""A blocking gRPC client handles one socket event every 5 s between its calls, so with several channels it answers
pings late. The broker must keep its connections, and still drop a silent client that has a call open or
whose host is dead. All cases wait together."""
import contextlib
import ctypes
import socket
import struct
import subprocess
import sys

import pytest
from http2_frames import DATA, END_HEADERS, HEADERS, HEALTH, PING, call_headers, frame, http2
from varve_harness import wait_for

SO_ATTACH_FILTER = 26
CHANNELS = 12
IDLE_PROGRAM = f"""
import sys, grpc
options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
channels = [grpc.insecure_channel(sys.argv[1], options) for _ in range({CHANNELS})]
for line in sys.stdin:
    for channel in channels:
        channel.unary_unary("{HEALTH}Check")(b"", timeout=20)
    channels.reverse()  # The last channel has to wait longest for its turn.
    print("ok", flush=True)
"""
WATCH = frame(HEADERS, 1, call_headers(HEALTH + "Watch"), END_HEADERS) + frame(DATA, 1, bytes(5))
# The host and the settings. With logins, connections reach gRPC through the broker's relay.
CASES = {"direct": ("127.0.0.1", {}), "direct-ipv6": ("[::1]", {}),
         "relayed": ("127.0.0.1", {"security.authentication": "optional"}),
         "relayed-ipv6": ("[::1]", {"security.authentication": "optional"})}


def has_ipv6():
    with contextlib.suppress(OSError), socket.create_server(("::1", 0), family=socket.AF_INET6):
        return True
    return False


def is_open(connection):
    try:
        while connection.recv(65536, socket.MSG_DONTWAIT):
            pass
    except BlockingIOError:
        return True
    except ConnectionResetError:
        pass
    return False


def await_ping(connection):
    while (head := connection.recv(9, socket.MSG_WAITALL))[3] != PING:
        if length := int.from_bytes(head[:3], "big"):
            connection.recv(length, socket.MSG_WAITALL)


def drop_all_packets(connection):
    """The kernel then ignores what arrives for this socket, as if its host had lost power."""
    return_zero = ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, 0))
    connection.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(return_zero)))


class Clients:
    """The idle program, and three connections that never answer a ping."""

    def __init__(self, broker, host, cleanup):
        self.broker, self.host = broker, host
        self.program = cleanup.enter_context(subprocess.Popen(
            [sys.executable, "-c", IDLE_PROGRAM, broker.grpc], text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT))
        self.call_on_every_channel()
        # The connections that must stay come first, so they are silent for at least as long as the others.
        self.without_call = cleanup.enter_context(self._connect(http2()))
        self.with_call = cleanup.enter_context(self._connect(http2(WATCH)))
        self.of_dying_host = cleanup.enter_context(self._connect(http2()))

    def _connect(self, opening):
        connection = socket.create_connection((self.host.strip("[]"), int(self.broker.grpc.rsplit(":", 1)[1])))
        connection.sendall(opening)
        assert connection.recv(1, socket.MSG_PEEK)
        return connection

    def closures(self):
        return [line for line in self.broker.log().splitlines() if "event=grpc_connection_closed" in line]

    def await_closure(self, connection):
        address = f"{self.host}:{connection.getsockname()[1]}"
        wait_for(lambda: any(address in line for line in self.closures()), f"{address} to end", seconds=120, pause=1)

    def call_on_every_channel(self):
        print(file=self.program.stdin, flush=True)
        assert (line := self.program.stdout.readline()) == "ok\n", line + self.program.stdout.read()


@pytest.fixture(scope="module")
def clients_by_case(make_shared_cluster):
    with contextlib.ExitStack() as cleanup:
        clients = {}
        for case, (host, settings) in CASES.items():
            if "ipv6" in case and not has_ipv6():
                continue
            cluster = make_shared_cluster(1, settings, start=False)
            broker = cluster[1]
            broker.grpc = broker.settings["grpc.address"] = f"{host}:{broker.grpc.rsplit(':', 1)[1]}"
            cluster.start()
            clients[case] = Clients(broker, host, cleanup)
        for each in clients.values():  # The broker sends nothing after the ping, so only probes can find the death.
            await_ping(each.of_dying_host)
            drop_all_packets(each.of_dying_host)
        yield clients


@pytest.mark.parametrize("case", CASES)
def test_silence_ends_only_a_connection_with_an_open_call_or_a_dead_host(clients_by_case, case):
    if case not in clients_by_case:
        pytest.skip("this machine has no IPv6")
    clients = clients_by_case[case]
    clients.await_closure(clients.with_call)
    wait_for(lambda: not is_open(clients.with_call), "the reset")
    clients.await_closure(clients.of_dying_host)
    clients.call_on_every_channel()
    assert is_open(clients.without_call)
    assert len(clients.closures()) == 2
