"""Each guard stops only the offender, although a proxy gives it the connections and the address of other clients."""
import contextlib
import http.client
import queue
import socket
import struct
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from http2_frames import (
    ACK,
    DATA,
    END_HEADERS,
    END_STREAM,
    HEADERS,
    HEALTH,
    RST_STREAM,
    SETTINGS,
    call_headers,
    frame,
    header,
    http2,
)
from tls_cluster import basic
from varve_harness import ADMIN_PASSWORD, wait_for
from varve_harness.load_balancer import start_haproxy, start_nginx
from varve_harness.rpc import MESSAGES

ADMIN = [("authorization", basic("admin", ADMIN_PASSWORD))]
WHO_AM_I, FETCH = "/varve.v1.SecurityService/WhoAmI", "/varve.v1.LogService/Fetch"
LONG_POLL = MESSAGES["FetchRequest"](partitions=[{"topic": "t"}], min_bytes=1, max_wait_ms=30_000).SerializeToString()
MIB = 1 << 20


def fields(count, size=1):
    return [(f"x-{number}", "v" * size) for number in range(count)]


def open_channel(address):
    return grpc.insecure_channel(address, [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)])


def begin(channel, metadata, request=b"", method=WHO_AM_I):
    return channel.unary_unary(method).future(request, metadata=metadata, timeout=60)


class Proxy:
    """A new proxy before one broker, with a channel for an offender and one for an innocent client."""

    def __init__(self, kind, cluster, cleanup, port="grpc", more="http-reuse always", without=""):
        self.kind, self.cluster, self.broker, self.cleanup = kind, cluster, cluster[1], cleanup
        earlier = set(cluster.directory.glob("tmp*/log"))
        # nginx counts failures only if it has several servers. HAProxy is told to share even busy connections.
        self.address = (start_nginx(cluster, [getattr(self.broker, port)] * 2, http=port == "http", without=without)
                        if kind == "nginx" else start_haproxy(cluster, http=port == "http", more=more))
        (self.log,) = set(cluster.directory.glob("tmp*/log")) - earlier
        self.offender, self.innocent = (cleanup.enter_context(open_channel(self.address)) for _ in range(2))

    def check_innocent(self, metadata=ADMIN):
        assert begin(self.innocent, metadata).result()
        assert "temporarily disabled" not in self.log.read_text()

    @contextlib.contextmanager
    def innocent_stream(self, metadata=ADMIN):
        """Checks that a stream which began before the block still works after it."""
        requests = queue.Queue()
        self.cleanup.callback(requests.put, None)
        replies = self.innocent.stream_stream("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo")(
            iter(requests.get, None), metadata=metadata, timeout=120)

        def list_services():
            requests.put(b"\x3a\x01*")
            assert b"varve.v1.LogService" in next(replies)

        list_services()
        yield
        list_services()
        self.check_innocent(metadata)

    def send_frames(self, frames, address=None, acknowledge=False):
        """Sends them in the background on a new connection, which reads nothing.

        With `acknowledge`, it first acknowledges the server's settings, which raise a stream's window above 64 KiB.
        """
        connection = self.cleanup.enter_context(socket.create_connection((address or self.address).split(":"), 60))

        def send():
            with contextlib.suppress(OSError):
                connection.sendall(http2())
                if acknowledge:
                    connection.recv(1, socket.MSG_PEEK)
                    connection.sendall(frame(SETTINGS, flags=ACK))
                connection.sendall(b"".join(frames))

        threading.Thread(target=send, daemon=True).start()
        return connection

    def used(self, share):
        return self.broker.metric("varve_memory_used_bytes", share=share)


def admin_headers(stream, method, more=b""):
    return frame(HEADERS, stream, call_headers(method) + header(*ADMIN[0]) + more, END_HEADERS)


def fetch_frames(stream, more=b""):
    message = struct.pack(">BI", 0, len(LONG_POLL)) + LONG_POLL
    return admin_headers(stream, FETCH, more) + frame(DATA, stream, message, END_STREAM)


@pytest.fixture(scope="module")
def cluster(make_shared_cluster):
    cluster = make_shared_cluster(1, {"memory.limit": "256MiB"}, login=True)
    cluster.create_topic("t")
    return cluster


@pytest.fixture(params=["nginx", "haproxy"])
def kind(request):
    return request.param


@pytest.fixture
def proxy(kind, cluster, cleanup):
    return Proxy(kind, cluster, cleanup)


def check_refused(proxy, calls, code):
    # HAProxy 2.6 resets a call whose answer comes before the end of its request.
    reset = {"CANCELLED"} if proxy.kind == "haproxy" else set()
    assert {call.code().name for call in calls} - reset <= {code}


@pytest.mark.parametrize(("metadata", "size"), [([], 1000), ([], 300_000), (fields(60, 100), 0),
                                                ([("authorization", basic("admin", "outdated"))], 0)])
def test_calls_without_a_valid_login(proxy, metadata, size):
    for _ in range(25):
        check_refused(proxy, [begin(proxy.offender, metadata, bytes(size)) for _ in range(4)], "UNAUTHENTICATED")
    in_flight = [begin(proxy.offender, metadata, bytes(size)) for _ in range(20)]
    proxy.check_innocent()
    check_refused(proxy, in_flight, "UNAUTHENTICATED")


def test_guessed_passwords_do_not_lock_out_the_address(proxy):
    codes = {begin(proxy.offender, [("authorization", basic(f"guess{number % 15}", f"\0{number}"))]).code().name
             for number in range(300)}
    assert "OK" not in codes and proxy.broker.metric("varve_logins_throttled_total") > 0
    proxy.check_innocent()


def test_first_calls_with_the_headers_of_tracing(proxy):
    calls = [begin(proxy.innocent, [*ADMIN, *fields(80, 20), ("baggage", "b" * 6000)]) for _ in range(50)]
    assert all(call.result() for call in calls)


@pytest.mark.parametrize("metadata", [fields(600), fields(3, 6000), fields(4, 6500)], ids=["fields", "18kB", "26kB"])
def test_too_much_metadata(proxy, metadata):
    def offend():
        for _ in range(25):  # The proxies refuse most of these calls themselves.
            assert begin(proxy.offender, metadata).code().name != "OK"

    offend()
    with proxy.innocent_stream():
        proxy.check_innocent()
        offend()


def test_the_broker_refuses_large_metadata_before_a_login_if_nginx_passes_it(cluster, cleanup):
    proxy = Proxy("nginx", cluster, cleanup, without="large_client_header_buffers")
    for _ in range(4):
        assert begin(proxy.offender, fields(4, 6500)).code().name == "RESOURCE_EXHAUSTED"
    proxy.check_innocent()


def test_invalid_base64_ends_no_other_clients_call_with_the_examples_settings(kind, cluster, cleanup):
    """gRPC closes the connection, so the proxy must not give it to two clients at once."""
    proxy = Proxy(kind, cluster, cleanup, more="")
    proxy.check_innocent()
    with proxy.innocent_stream(), proxy.send_frames([fetch_frames(1, header("x-bin", "!!!!"))]) as offender:
        await_end_of_call(offender)


def test_a_health_check_that_never_sends_its_request(proxy, cleanup):
    requests = queue.Queue()
    cleanup.callback(requests.put, None)
    accepted = proxy.broker.metric("varve_connections_accepted_total", listener="grpc")
    stuck = proxy.offender.stream_unary(HEALTH + "Check").future(iter(requests.get, None), timeout=60)
    wait_for(lambda: proxy.broker.metric("varve_connections_accepted_total", listener="grpc") > accepted, "the call")
    with proxy.innocent_stream():
        assert stuck.code().name in ("UNAVAILABLE", "CANCELLED")


def test_many_cancelled_calls(proxy):
    with proxy.innocent_stream():
        for _ in range(40):
            calls = [begin(proxy.offender, ADMIN, LONG_POLL, FETCH) for _ in range(80)]
            begin(proxy.offender, ADMIN).code()
            for call in calls:
                call.cancel()


def test_calls_whose_deadline_passes_at_the_broker(proxy):
    def time_out(_):
        with proxy.send_frames([fetch_frames(1, header("grpc-timeout", "5m"))]) as connection:
            await_end_of_call(connection)
        proxy.check_innocent()

    with proxy.innocent_stream(), ThreadPoolExecutor(6) as threads:
        list(threads.map(time_out, range(600)))


def test_a_connection_outlives_a_burst_of_cancelled_calls(cluster, cleanup):
    """This is more than either proxy lets one client send, but a proxy adds up its clients."""
    cancelled = [fetch_frames(stream) + frame(RST_STREAM, stream, struct.pack(">I", 8))
                 for stream in range(3, 12_000, 2)]
    frames = [admin_headers(1, WHO_AM_I), *cancelled, frame(DATA, 1, bytes(5), END_STREAM)]
    connection, received = Proxy("nginx", cluster, cleanup).send_frames(frames, cluster[1].grpc), b""
    while b"admin" not in received:
        assert (more := connection.recv(65536)), received[-100:]
        received += more


def test_no_memory_for_another_call(proxy):
    with proxy.innocent_stream(), contextlib.ExitStack() as crowd:
        channels = [crowd.enter_context(open_channel(proxy.broker.grpc)) for _ in range(7)]
        calls = []
        for channel in [*channels, proxy.offender]:
            count = 90 if channel is proxy.offender else 190
            calls += [channel.unary_stream(HEALTH + "Watch")(b"", metadata=ADMIN, timeout=60) for _ in range(count)]
            for call in calls[-count:]:
                call.initial_metadata()
        assert any("no memory for another call" in call.details() for call in calls if call.done())
        for call in calls:
            call.cancel()
        wait_for(lambda: proxy.used("streams") < MIB, "the memory to be free")


def test_a_request_that_stalls_while_others_wait_for_memory(proxy):
    def stalled(size):
        return [admin_headers(1, WHO_AM_I), frame(DATA, 1, struct.pack(">BI", 0, 30 * MIB)),
                *[frame(DATA, 1, bytes(16_000))] * (size // 16_000)]

    with proxy.innocent_stream(), ThreadPoolExecutor(1) as reader:
        offender = proxy.send_frames(stalled(64_000))  # This much fits into the initial window.
        wait_for(lambda: proxy.used("input") > 0, "the request to be charged")
        ended = reader.submit(await_end_of_call, offender)
        for _ in range(12):
            proxy.send_frames(stalled(2_000_000), proxy.broker.grpc, acknowledge=True)
        ended.result()


def await_end_of_call(connection):
    with connection.makefile("rb") as replies:
        while (head := replies.read(9))[3] not in (HEADERS, RST_STREAM):
            replies.read(int.from_bytes(head[:3], "big"))


@pytest.mark.parametrize("logins", ["required", "optional"])
def test_a_removed_user(kind, make_cluster, cleanup, logins):
    cluster = make_cluster(1, {"security.authentication": logins}, login=True)
    cluster.create_topic("t")
    cluster.varve("user", "create", "bob", "--password-stdin", stdin="bob's password\n")
    cluster.varve("acl", "allow", "bob", "--topic", "t", "--read")
    proxy = Proxy(kind, cluster, cleanup)
    with proxy.innocent_stream(ADMIN if logins == "required" else []):
        fetch = begin(proxy.offender, [("authorization", basic("bob", "bob's password"))], LONG_POLL, FETCH)
        wait_for(lambda: cluster[1].metric("varve_requests_in_flight") == 1, "the fetch to wait")
        cluster.varve("user", "delete", "bob", "--yes")
        assert fetch.code().name in ("UNAVAILABLE", "CANCELLED")


def test_refusals_of_the_http_port(kind, cluster, cleanup):
    proxy = Proxy(kind, cluster, cleanup, "http")

    def status(headers, body=b"{}", method="POST"):
        with contextlib.closing(http.client.HTTPConnection(proxy.address, timeout=30)) as connection:
            with contextlib.suppress(ConnectionError):  # The answer may come before the end of the body.
                connection.request(method, "/v1/SecurityService/WhoAmI", body,
                                   {"Content-Type": "application/json", **dict(headers)})
            return connection.getresponse().status

    offences = [(401, [[]]), (401, [[], bytes(500_000)]), (401, [[("authorization", basic("admin", "outdated"))]]),
                (431, [fields(2, 6000)]), (413, [ADMIN, bytes(3 * MIB)]), (501, [ADMIN, b"{}", "BREW"])]
    for expected, request in offences:
        assert [status(*request) for _ in range(4)] == [expected] * 4
        assert status([*ADMIN, *fields(60, 40)]) == 200


def test_haproxy_avoids_a_frozen_broker_until_it_is_ready_again(make_cluster, cleanup):
    cluster = make_cluster(3, login=True)
    channel = cleanup.enter_context(open_channel(start_haproxy(cluster)))

    def answering():
        describe = channel.unary_unary("/varve.v1.ClusterService/DescribeBroker",
                                       response_deserializer=MESSAGES["DescribeBrokerReply"].FromString)
        with contextlib.suppress(grpc.RpcError):
            return {describe(b"", metadata=ADMIN, timeout=2).node for _ in range(6)}
        return None

    wait_for(lambda: answering() == {1, 2, 3}, "all brokers to answer")
    cluster[3].freeze()
    wait_for(lambda: answering() == {1, 2}, "HAProxy to avoid the frozen broker")
    cluster[3].thaw()
    wait_for(lambda: answering() == {1, 2, 3}, "HAProxy to use it again")
