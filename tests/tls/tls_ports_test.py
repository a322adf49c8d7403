"""Who gets into the gRPC, HTTP and peer ports of a secured broker, and what the others are told."""
import contextlib
import json
import queue
import socket
import ssl
import struct
import time
import types

import grpc
import pytest
from tls_cluster import PORTS, SIDES, basic, connect, endpoint, get, secured_cluster
from varve_harness import ADMIN_PASSWORD, HOST, Authority, rpc, wait_for

log = types.SimpleNamespace(**rpc.MESSAGES)
ADMIN = basic("admin", ADMIN_PASSWORD)
WHO_AM_I = "/varve.v1.SecurityService/WhoAmI"
HELLO = "/varve.internal.v1.PeerService/Hello"
# Two frames of a direct connection between brokers.
OPEN_CALLS = b"V\3\0\0\4\0\0\0\1\0\0\0"
ACCEPT = b"V\4\0\0\0\0\0\0"
HEALTH = "/grpc.health.v1.Health/"
Code = grpc.StatusCode
DATA, HEADERS, SETTINGS, IGNORED = 0, 1, 4, 200  # types of HTTP/2 frames


def frame(kind, stream=0, payload=b"", flags=0):
    return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload


def call_frames(stream, path):
    """A call with an empty message."""
    headers = {":method": "POST", ":scheme": "https", ":path": path, ":authority": HOST, "te": "trailers",
               "content-type": "application/grpc"}
    block = b"".join(b"\0" + bytes([len(name)]) + name.encode() + bytes([len(value)]) + value.encode()
                     for name, value in headers.items())
    return frame(HEADERS, stream, block, flags=4) + frame(DATA, stream, bytes(5), flags=1)


def frames_until_closed(connection):
    """The type and flags of every frame that the broker sends."""
    received, frames = b"", []
    try:
        while more := connection.recv(65536):
            received += more
    except (ConnectionResetError, ssl.SSLEOFError):
        pass
    while received:
        frames.append((received[3], received[4]))
        received = received[9 + int.from_bytes(received[:3], "big"):]
    return frames


def call(channel, method=WHO_AM_I, authorization=None, request=b""):
    metadata = [("authorization", authorization)] if authorization else []
    return channel.unary_unary(method)(request, metadata=metadata, timeout=20)


def outcome(*arguments, **keywords):
    try:
        call(*arguments, **keywords)
        return Code.OK, ""
    except grpc.RpcError as error:
        return error.code(), error.details()


class Client:
    """Connections to a cluster of one broker, which `cleanup` closes."""

    def __init__(self, cluster, cleanup):
        self.cluster, self.cleanup = cluster, cleanup
        self.broker, self.authority, self.admin = cluster[1], cluster.authority, cluster.cli
        self.ports = ("grpc", "kafka") if self.broker.plaintext_inside else PORTS  # those with TLS

    def channel(self, pair=None, port="grpc", plaintext=False, more=()):
        options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0), *more]
        files = (pair.key.read_bytes(), pair.cert.read_bytes()) if pair else ()
        credentials = grpc.ssl_channel_credentials(self.authority.cert.read_bytes(), *files)
        channel = (grpc.insecure_channel(getattr(self.broker, port), options) if plaintext
                   else grpc.secure_channel(getattr(self.broker, port), credentials, options))
        self.cleanup.callback(channel.close)
        return channel

    def alert(self, port, pair):
        """TLS 1.3 refuses a client's certificate after the client has finished its handshake."""
        with pytest.raises(ssl.SSLError) as caught:
            with connect(self.broker, port, self.authority.context(pair)) as connection:
                connection.recv(1)
        return caught.value.reason

    def begin_http2(self, frames):
        connection = self.cleanup.enter_context(connect(self.broker, "grpc", self.authority.context()))
        connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS) + frames)
        return connection

    def create_user(self, name, *rights):
        self.admin.run("user", "create", name, "--password-stdin", stdin=name + "'s password\n")
        if rights:
            self.admin.run("acl", "allow", name, *rights)
        return basic(name, name + "'s password")

    def open_stream(self, channel, authorization):
        """A stream that the broker has accepted, and that stays open."""
        requests = queue.Queue()
        self.cleanup.callback(requests.put, None)
        requests.put(log.ProduceStreamRequest(open={"handle": 1, "topic": "t"}).SerializeToString())
        stream = channel.stream_stream("/varve.v1.LogService/ProduceStream")(
            iter(requests.get, None), metadata=[("authorization", authorization)], timeout=20)
        while not (reply := log.ProduceStreamReply.FromString(next(stream))).HasField("opened"):
            pass
        assert not reply.opened.HasField("error"), reply
        return stream


@pytest.fixture(scope="module")
def clusters(make_shared_cluster):
    clusters = {side: secured_cluster(make_shared_cluster, 1, side=side) for side in SIDES}
    with contextlib.ExitStack() as cleanup:
        for cluster in clusters.values():
            cluster.cli.await_success("user", "list")
            cluster.varve("topic", "create", "t")
            # They wait for the broker's time limit while the other tests run.
            cluster.watcher = Client(cluster, cleanup).begin_http2(call_frames(1, HEALTH + "Watch"))
            cluster.stalled = cleanup.enter_context(socket.create_connection(endpoint(cluster[1], "grpc"), 20))
            cluster.stalled.sendall(b"\x16\x03\x01")
        yield clusters


@pytest.fixture(params=SIDES)
def cluster(clusters, request):
    return clusters[request.param]


@pytest.fixture
def client(cluster, cleanup):
    return Client(cluster, cleanup)


main_only = pytest.mark.parametrize("cluster", ["main"], indirect=True)


def test_every_port_speaks_both_versions(client):
    pair = client.authority.broker()
    for port in client.ports:
        for version, name in ((ssl.TLSVersion.TLSv1_2, "TLSv1.2"), (ssl.TLSVersion.TLSv1_3, "TLSv1.3")):
            context = client.authority.context(pair)
            context.maximum_version = version
            with connect(client.broker, port, context) as connection:
                assert connection.version() == name


def test_plaintext_is_told_the_cause(client):
    for port, method in (("grpc", WHO_AM_I), ("grpc", HEALTH + "Check"), ("peer", HELLO)):
        if port not in client.ports:
            continue
        channel = client.channel(port=port, plaintext=True)
        for _ in range(6):
            code, details = outcome(channel, method, ADMIN)
            assert code == Code.UNAUTHENTICATED
            assert "requires TLS" in details


@main_only
def test_plaintext_http_is_told_the_cause(client):
    status, _, body = get(client.broker, "/healthz", None)
    assert (status, "requires TLS" in body) == (400, True)
    wait_for(lambda: get(client.broker, "/", None) and (
        "the client sent plaintext" in client.broker.log()), "the log names the cause")


def test_bad_certificates_are_told_the_cause(client):
    foreign = Authority(client.cluster.directory, "foreign")
    ca = "external.tls.ca" if client.broker.plaintext_inside else "tls.ca"
    for pair, alert, cause in ((client.authority.client("admin", days=-1), "CERTIFICATE_EXPIRED", "has expired"),
                               (foreign.client("admin"), "UNKNOWN_CA", "is not signed by a CA in " + ca)):
        for port in client.ports:
            assert alert in client.alert(port, pair)
        # The broker logs only a few refusals each second.
        wait_for(lambda pair=pair, cause=cause: client.alert("grpc", pair) and (
            "the client's certificate " + cause in client.broker.log()), cause)
    with pytest.raises(ssl.SSLCertVerificationError, match="Hostname mismatch"):
        connect(client.broker, "grpc", client.authority.context(), host="another.example")
    with pytest.raises(ssl.SSLCertVerificationError, match="unable to get local issuer"):
        connect(client.broker, "grpc", foreign.context())


@main_only
def test_only_a_broker_opens_the_peer_port(client):
    admin = client.authority.client("admin")
    assert outcome(client.channel(client.authority.broker(), "peer"), HELLO)[0] == Code.OK
    for pair in (None, admin, client.authority.broker(unit="web")):
        assert outcome(client.channel(pair, "peer"), HELLO, ADMIN)[0] == Code.UNAVAILABLE
    assert "CERTIFICATE_REQUIRED" in client.alert("peer", None)
    wait_for(lambda: client.alert("peer", admin) and "is not a broker's" in client.broker.log(), "the cause")


@main_only
def test_only_a_broker_opens_a_direct_connection(client):
    def reply(pair):
        context = client.authority.context(pair)
        context.set_alpn_protocols(["varve-control", "h2"])
        with connect(client.broker, "peer", context) as connection, contextlib.suppress(OSError):
            connection.sendall(OPEN_CALLS)
            return connection.recv(8)
        return b""

    assert reply(client.authority.broker()) == ACCEPT
    foreign = Authority(client.broker.directory, "foreign-peer")
    for pair in (None, client.authority.client("admin"), client.authority.broker(unit="web"), foreign.broker()):
        assert reply(pair) == b""
    with socket.create_connection(endpoint(client.broker, "peer"), timeout=20) as plain:
        plain.sendall(OPEN_CALLS)
        assert b"TLS_REQUIRED" in plain.recv(4096)


def test_each_call_logs_in_by_itself(client):
    carol = client.create_user("carol")
    channel = client.channel()
    assert b"admin" in call(channel, authorization=ADMIN)
    assert b"carol" in call(channel, authorization=carol)
    for header in (None, "Bearer token", "Basic !!!"):
        assert outcome(channel, authorization=header)[0] == Code.UNAUTHENTICATED, header
    wrong = outcome(channel, authorization=basic("carol", "wrong"))
    assert wrong[0] == Code.UNAUTHENTICATED
    assert outcome(channel, authorization=basic("nobody", "wrong")) == wrong


def test_a_certificate_names_a_user(client):
    client.create_user("dave")
    channel = client.channel(client.authority.client("dave"))
    assert b"dave" in call(channel)
    assert b"admin" in call(channel, authorization=ADMIN)
    assert b"dave" in call(channel)
    # The common name of this broker's certificate is "admin".
    assert outcome(client.channel(client.authority.broker()))[0] == Code.UNAUTHENTICATED


def test_a_large_first_request(client):
    records = log.PlainRecords(records=[log.PlainRecord(value=bytes(500_000))])
    request = log.ProduceRequest(topic="t", items=[log.ProduceItem(records=records)]).SerializeToString()
    erin = client.create_user("erin", "--topic", "t", "--write")
    reply = log.ProduceReply.FromString(call(client.channel(), "/varve.v1.LogService/Produce", erin, request))
    assert not reply.results[0].HasField("error"), reply
    code, _ = outcome(client.channel(), "/varve.v1.LogService/Produce", None, request)
    assert code == Code.UNAUTHENTICATED


def test_a_unary_call_needs_a_known_method_and_a_message(client):
    channel = client.channel()
    for method in WHO_AM_I + "s", WHO_AM_I[1:], "/":
        assert outcome(channel, method, ADMIN)[0] == Code.UNIMPLEMENTED, method
    empty = channel.stream_unary(WHO_AM_I).future(iter(()), metadata=[("authorization", ADMIN)], timeout=20)
    assert empty.code() == Code.INVALID_ARGUMENT


def test_a_cancelled_unary_call_stops_waiting(client):
    client.admin.run("topic", "create", "quiet")
    request = log.FetchRequest(partitions=[{"topic": "quiet"}], min_bytes=1, max_wait_ms=30_000).SerializeToString()
    fetch = client.channel().unary_unary("/varve.v1.LogService/Fetch").future(
        request, metadata=[("authorization", ADMIN)])
    wait_for(lambda: client.broker.metric("varve_requests_in_flight") == 1, "the fetch to wait")
    assert fetch.cancel()
    wait_for(lambda: client.broker.metric("varve_requests_in_flight") == 0, "the fetch to end", seconds=15)


def test_many_first_calls_wait_for_the_login(client):
    frank = client.create_user("frank")
    method = client.channel().unary_unary(WHO_AM_I)
    calls = [method.future(b"", metadata=[("authorization", frank)], timeout=20) for _ in range(100)]
    assert all(b"frank" in future.result() for future in calls)


def test_a_watch_does_not_keep_a_connection_from_logging_in(client):
    channel = client.channel()
    watch = channel.unary_stream(HEALTH + "Watch")(b"", timeout=20)
    assert next(watch)
    assert b"admin" in call(channel, authorization=ADMIN)
    assert watch.code() == Code.CANCELLED
    channel = client.channel()
    watch = channel.unary_stream(HEALTH + "Watch")(b"", metadata=[("authorization", ADMIN)], timeout=20)
    assert next(watch)
    assert b"admin" in call(channel, authorization=ADMIN)
    assert watch.cancel()
    # A client's own health checking holds a Watch open, and begins it again.
    config = {"loadBalancingConfig": [{"round_robin": {}}], "healthCheckConfig": {"serviceName": "ready"}}
    channel = client.channel(more=[("grpc.service_config", json.dumps(config))])
    for _ in range(20):
        assert b"admin" in call(channel, authorization=ADMIN)


def test_frequent_health_checks_outlast_the_allowance_of_a_connection(client):
    channel = client.channel()
    assert {outcome(channel, HEALTH + "Check") for _ in range(300)} == {(Code.OK, "")}


def test_interleaved_health_checks_are_all_answered(client):
    calls = [call_frames(stream, HEALTH + "Check") for stream in range(1, 20, 2)]
    message = len(frame(DATA, payload=bytes(5)))
    connection = client.begin_http2(b"".join([one[:-message] for one in calls] + [one[-message:] for one in calls]))
    received = b""
    while received.count(b"\0\0\0\0\2\x08\1") < len(calls):  # the message SERVING
        assert (more := connection.recv(65536))
        received += more


def test_a_first_call_may_have_as_much_metadata_as_any_other(client):
    def first_call(metadata):
        method = client.channel().unary_unary(WHO_AM_I)
        return method.future(b"", metadata=[("authorization", ADMIN), *metadata], timeout=20)

    for metadata in ([("padding", "x" * 12_000)], [(f"key{number}", "v") for number in range(300)]):
        assert b"admin" in first_call(metadata).result()
    refused = first_call([("padding", "x" * 30_000)])
    assert refused.code() == Code.RESOURCE_EXHAUSTED and "20480 bytes of headers" in refused.details()
    client.broker.await_log(refused.details())


def test_health_is_open_and_reflection_is_not(client):
    channel = client.channel()
    for _ in range(6):
        assert outcome(channel, HEALTH + "Check")[0] == Code.OK
        assert outcome(channel, "/no.Such/Method")[0] == Code.UNIMPLEMENTED
    assert next(channel.unary_stream(HEALTH + "Watch")(b"", timeout=20))
    for version in ("v1", "v1alpha"):
        method = f"/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo"
        list_services = b"\x3a\x01*"
        assert outcome(channel, method, None, list_services)[0] == Code.UNAUTHENTICATED
        assert b"varve.v1.LogService" in call(channel, method, ADMIN, list_services)


@main_only
def test_every_page_has_a_right(client):
    context = client.authority.context()
    # A 404 lists the pages. tests/console/api_test.py checks the rights of the console.
    routes = get(client.broker, "/no-such-page", context)[2].splitlines()[1:]
    assert {"/healthz", "/readyz", "/metrics"} <= set(routes)
    without = client.create_user("grace", "--topic", "t", "--read", "--write")
    monitor = client.create_user("monitor", "--cluster", "--describe")
    by_certificate = client.authority.context(client.authority.client("monitor"))
    for route in routes:
        statuses = [get(client.broker, route, context, header)[0] for header in (None, without, monitor)]
        assert statuses == ([200] * 3 if route in ("/healthz", "/readyz") else [401, 403, 200]), route
        assert get(client.broker, route, by_certificate)[0] == 200, route
    assert "Basic" in get(client.broker, "/metrics", context)[1]["WWW-Authenticate"]


def test_removing_a_user_ends_its_streams(client):
    heidi, ivan = (client.create_user(name, "--topic", "t", "--write") for name in ("heidi", "ivan"))
    shared = client.channel()
    alone, beside, kept = (client.open_stream(client.channel(), heidi), client.open_stream(shared, heidi),
                           client.open_stream(shared, ivan))
    client.admin.run("user", "delete", "heidi", "--yes")
    for stream in (alone, beside):
        with pytest.raises(grpc.RpcError) as caught:
            list(stream)
        assert caught.value.code() != Code.DEADLINE_EXCEEDED
    assert b"ivan" in call(shared, authorization=ivan)
    assert kept.is_active()
    kept.cancel()


def test_connection_quota(client):
    judy = client.create_user("judy")
    client.admin.run("quota", "set", "judy", "--connections", "1")
    first, second = client.channel(), client.channel()
    call(first, authorization=judy)
    assert outcome(second, authorization=judy)[0] == Code.RESOURCE_EXHAUSTED
    call(first, authorization=judy)
    first.close()
    wait_for(lambda: outcome(second, authorization=judy)[0] == Code.OK, "a free connection")


def test_byte_quota_slows_a_producer(client):
    client.create_user("ken", "--topic", "t", "--write")
    client.admin.run("quota", "set", "ken", "--produce-rate", "100KiB")
    begin = time.monotonic()
    ken = basic("ken", "ken's password")
    records = log.PlainRecords(records=[log.PlainRecord(value=bytes(50 << 10))])
    request = log.ProduceRequest(topic="t", items=[log.ProduceItem(records=records)]).SerializeToString()
    channel = client.channel()
    for _ in range(7):
        call(channel, "/varve.v1.LogService/Produce", ken, request)
    assert time.monotonic() - begin > 1


def test_little_is_read_before_a_login(client):
    # The broker acknowledges each SETTINGS frame that it reads, and there is one in every KiB.
    connection = client.begin_http2((frame(IGNORED, payload=bytes(1024 - 18)) + frame(SETTINGS)) * 60)
    assert frames_until_closed(connection).count((SETTINGS, 1)) <= 5


def test_without_a_login_a_connection_gets_little_time(cluster):
    assert [kind for kind, _ in frames_until_closed(cluster.watcher)].count(DATA) == 1
    assert cluster.stalled.recv(1) == b""


def test_client_certificates_can_be_required_outside_alone(make_cluster, cleanup):
    client = Client(secured_cluster(make_cluster, 1, {"tls.client_certificates": "required"}, side="external"), cleanup)
    for port in client.ports:
        assert "CERTIFICATE_REQUIRED" in client.alert(port, None)
    wait_for(lambda: outcome(client.channel(client.authority.client("admin")))[0] == Code.OK, "admin exists")
    assert get(client.broker, "/readyz", None)[0] == 200
    status, _, body = get(client.broker, "/metrics", None)
    assert (status, "certificate" in body) == (403, False)  # ANONYMOUS has no ACL.


def test_only_probes_do_without(make_cluster, cleanup):
    client = Client(secured_cluster(make_cluster, 1, {"tls.client_certificates": "required"}), cleanup)
    assert "CERTIFICATE_REQUIRED" in client.alert("grpc", None)
    assert get(client.broker, "/readyz", client.authority.context())[0] == 200
    status, _, body = get(client.broker, "/metrics", client.authority.context(), ADMIN)
    assert (status, "client certificate" in body) == (403, True)
    context = client.authority.context(client.authority.client("admin"))
    wait_for(lambda: get(client.broker, "/metrics", context)[0] == 200, "admin exists")


def test_a_broker_does_not_take_another_server_for_a_broker(make_cluster):
    cluster = secured_cluster(make_cluster, 2, start=False)
    ours, other = cluster
    # The same CA has signed its certificate, for another purpose.
    other.use_tls(cluster.authority, cluster.authority.broker(unit="web"))
    other.settings["tls.broker_unit"] = "web"
    ours.launch()
    other.launch()
    ours.await_log("is not a broker's: its subject lacks OU=varve-broker")
    assert not ours.ready_file.exists()


def test_a_broker_of_another_authority_is_named_in_the_log(make_cluster):
    cluster = secured_cluster(make_cluster, 2, start=False)
    cluster.configure({"log.format": "json"})
    ours, other = cluster
    foreign = Authority(cluster.directory, "foreign")
    other.use_tls(foreign, foreign.broker())
    ours.environment["GRPC_VERBOSITY"] = "INFO"  # current gRPC logs a failed handshake only at this level
    ours.launch()
    other.launch()
    ours.await_log("certificate verify failed")
    ours.await_log("the peer port refused a connection")
    ours.kill()
    assert "grpc" in {json.loads(line)["module"] for line in ours.log().splitlines()}
