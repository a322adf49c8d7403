"""A blocking gRPC client handles one socket event every 5 s between its calls, so with several channels it answers
pings late. The broker must keep its connections, and still drop a silent client that has a call open.
All cases wait together."""
import contextlib
import socket
import subprocess
import sys

import pytest
from http2_frames import DATA, END_HEADERS, HEADERS, HEALTH, call_headers, frame, http2
from varve_harness import wait_for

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


class Clients:
    """The idle program, and two connections that never answer a ping. One of those has a call open."""

    def __init__(self, broker, host, cleanup):
        self.broker, self.host = broker, host
        self.program = cleanup.enter_context(subprocess.Popen(
            [sys.executable, "-c", IDLE_PROGRAM, broker.grpc], text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT))
        self.call_on_every_channel()
        # The connection with the call comes last, so the others have been silent for at least as long.
        self.without_call = cleanup.enter_context(self._connect(http2()))
        self.with_call = cleanup.enter_context(self._connect(http2(WATCH)))

    def _connect(self, opening):
        connection = socket.create_connection((self.host.strip("[]"), int(self.broker.grpc.rsplit(":", 1)[1])))
        connection.sendall(opening)
        assert connection.recv(1)
        return connection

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
        yield clients


@pytest.mark.parametrize("case", CASES)
def test_silence_ends_only_a_connection_with_an_open_call(clients_by_case, case):
    if case not in clients_by_case:
        pytest.skip("this machine has no IPv6")
    clients = clients_by_case[case]
    silent_address = f"{clients.host}:{clients.with_call.getsockname()[1]}"
    wait_for(lambda: not is_open(clients.with_call), "the end of the silent call", seconds=120, pause=1)
    clients.call_on_every_channel()
    assert is_open(clients.without_call)
    clients.broker.await_log("event=grpc_connection_closed")
    [closure] = [line for line in clients.broker.log().splitlines() if "event=grpc_connection_closed" in line]
    assert silent_address in closure
