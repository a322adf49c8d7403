"""Who gets into the gRPC, HTTP and peer ports of a secured broker, and what the others are told."""
import contextlib
import json
import queue
import socket
import ssl
import struct
import time
import types
import unittest

import grpc
from tls_cluster import ADMIN_PASSWORD, HOST, Authority, Cluster, basic, main, wait_until
from varve_harness import rpc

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


class BrokerCase(unittest.TestCase):
    settings = ()

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(cls.addClassCleanup, size=1)
        cls.cluster.secure()
        cls.cluster.configure(cls.settings)
        cls.cluster.start()
        cls.broker, cls.authority, cls.admin = cls.cluster.brokers[0], cls.cluster.authority, cls.cluster.client()

    def channel(self, pair=None, port="grpc", plaintext=False, more=()):
        options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0), *more]
        files = (pair.key.read_bytes(), pair.cert.read_bytes()) if pair else ()
        credentials = grpc.ssl_channel_credentials(self.authority.cert.read_bytes(), *files)
        channel = (grpc.insecure_channel(self.broker.address(port), options) if plaintext
                   else grpc.secure_channel(self.broker.address(port), credentials, options))
        self.addCleanup(channel.close)
        return channel

    def alert(self, port, pair):
        """TLS 1.3 refuses a client's certificate after the client has finished its handshake."""
        with self.assertRaises(ssl.SSLError) as caught:
            with self.broker.connect(port, self.authority.context(pair)) as connection:
                connection.recv(1)
        return caught.exception.reason


class SecuredBroker(BrokerCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.admin.await_success("user", "list")
        cls.admin.run("topic", "create", "t")
        # They wait for the broker's time limit while the other tests run.
        cls.watcher = cls.begin_http2(call_frames(1, HEALTH + "Watch"))
        cls.stalled = socket.create_connection((HOST, cls.broker.ports["grpc"]), timeout=20)
        cls.addClassCleanup(cls.stalled.close)
        cls.stalled.sendall(b"\x16\x03\x01")

    @classmethod
    def begin_http2(cls, frames):
        connection = cls.broker.connect("grpc", cls.authority.context())
        cls.addClassCleanup(connection.close)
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
        self.addCleanup(requests.put, None)
        requests.put(log.ProduceStreamRequest(open={"handle": 1, "topic": "t"}).SerializeToString())
        stream = channel.stream_stream("/varve.v1.LogService/ProduceStream")(
            iter(requests.get, None), metadata=[("authorization", authorization)], timeout=20)
        while not (reply := log.ProduceStreamReply.FromString(next(stream))).HasField("opened"):
            pass
        self.assertFalse(reply.opened.HasField("error"), reply)
        return stream

    def test_every_port_speaks_both_versions(self):
        pair = self.authority.broker()
        for port in self.broker.ports:
            for version, name in ((ssl.TLSVersion.TLSv1_2, "TLSv1.2"), (ssl.TLSVersion.TLSv1_3, "TLSv1.3")):
                context = self.authority.context(pair)
                context.maximum_version = version
                with self.broker.connect(port, context) as connection:
                    self.assertEqual(connection.version(), name)

    def test_plaintext_is_told_the_cause(self):
        for port, method in (("grpc", WHO_AM_I), ("grpc", HEALTH + "Check"), ("peer", HELLO)):
            channel = self.channel(port=port, plaintext=True)
            for _ in range(6):
                code, details = outcome(channel, method, ADMIN)
                self.assertEqual(code, Code.UNAUTHENTICATED)
                self.assertIn("requires TLS", details)
        status, _, body = self.broker.get("/healthz", None)
        self.assertEqual((status, "requires TLS" in body), (400, True))
        wait_until("the log names the cause", lambda: self.broker.get("/", None) and (
            "the client sent plaintext" in self.broker.log()))

    def test_bad_certificates_are_told_the_cause(self):
        foreign = Authority(self.cluster.directory, "foreign")
        for pair, alert, cause in ((self.authority.client("admin", days=-1), "CERTIFICATE_EXPIRED", "has expired"),
                                   (foreign.client("admin"), "UNKNOWN_CA", "is not signed by a CA in tls.ca")):
            for port in self.broker.ports:
                self.assertIn(alert, self.alert(port, pair))
            # The broker logs only a few refusals each second.
            wait_until(cause, lambda pair=pair, cause=cause: self.alert("grpc", pair) and (
                "the client's certificate " + cause in self.broker.log()))
        with self.assertRaisesRegex(ssl.SSLCertVerificationError, "Hostname mismatch"):
            self.broker.connect("grpc", self.authority.context(), host="another.example")
        with self.assertRaisesRegex(ssl.SSLCertVerificationError, "unable to get local issuer"):
            self.broker.connect("grpc", foreign.context())

    def test_only_a_broker_opens_the_peer_port(self):
        admin = self.authority.client("admin")
        self.assertEqual(outcome(self.channel(self.authority.broker(), "peer"), HELLO)[0], Code.OK)
        for pair in (None, admin, self.authority.broker(unit="web")):
            self.assertEqual(outcome(self.channel(pair, "peer"), HELLO, ADMIN)[0], Code.UNAVAILABLE)
        self.assertIn("CERTIFICATE_REQUIRED", self.alert("peer", None))
        wait_until("the cause", lambda: self.alert("peer", admin) and "is not a broker's" in self.broker.log())

    def test_only_a_broker_opens_a_direct_connection(self):
        def reply(pair):
            context = self.authority.context(pair)
            context.set_alpn_protocols(["varve-control", "h2"])
            with self.broker.connect("peer", context) as connection, contextlib.suppress(OSError):
                connection.sendall(OPEN_CALLS)
                return connection.recv(8)
            return b""

        self.assertEqual(reply(self.authority.broker()), ACCEPT)
        foreign = Authority(self.broker.directory, "foreign-peer")
        for pair in (None, self.authority.client("admin"), self.authority.broker(unit="web"), foreign.broker()):
            self.assertEqual(reply(pair), b"")
        with socket.create_connection((HOST, self.broker.ports["peer"]), timeout=20) as plain:
            plain.sendall(OPEN_CALLS)
            self.assertIn(b"TLS_REQUIRED", plain.recv(4096))

    def test_each_call_logs_in_by_itself(self):
        carol = self.create_user("carol")
        channel = self.channel()
        self.assertIn(b"admin", call(channel, authorization=ADMIN))
        self.assertIn(b"carol", call(channel, authorization=carol))
        for header in (None, "Bearer token", "Basic !!!"):
            self.assertEqual(outcome(channel, authorization=header)[0], Code.UNAUTHENTICATED, header)
        wrong = outcome(channel, authorization=basic("carol", "wrong"))
        self.assertEqual(wrong[0], Code.UNAUTHENTICATED)
        self.assertEqual(outcome(channel, authorization=basic("nobody", "wrong")), wrong)

    def test_a_certificate_names_a_user(self):
        self.create_user("dave")
        channel = self.channel(self.authority.client("dave"))
        self.assertIn(b"dave", call(channel))
        self.assertIn(b"admin", call(channel, authorization=ADMIN))
        self.assertIn(b"dave", call(channel))
        # The common name of this broker's certificate is "admin".
        self.assertEqual(outcome(self.channel(self.authority.broker()))[0], Code.UNAUTHENTICATED)

    def test_a_large_first_request(self):
        records = log.PlainRecords(records=[log.PlainRecord(value=bytes(500_000))])
        request = log.ProduceRequest(topic="t", items=[log.ProduceItem(records=records)]).SerializeToString()
        erin = self.create_user("erin", "--topic", "t", "--write")
        reply = log.ProduceReply.FromString(call(self.channel(), "/varve.v1.LogService/Produce", erin, request))
        self.assertFalse(reply.results[0].HasField("error"), reply)
        code, _ = outcome(self.channel(), "/varve.v1.LogService/Produce", None, request)
        self.assertEqual(code, Code.UNAUTHENTICATED)

    def test_many_first_calls_wait_for_the_login(self):
        frank = self.create_user("frank")
        method = self.channel().unary_unary(WHO_AM_I)
        calls = [method.future(b"", metadata=[("authorization", frank)], timeout=20) for _ in range(100)]
        self.assertTrue(all(b"frank" in future.result() for future in calls))

    def test_a_watch_does_not_keep_a_connection_from_logging_in(self):
        channel = self.channel()
        watch = channel.unary_stream(HEALTH + "Watch")(b"", timeout=20)
        self.assertTrue(next(watch))
        self.assertIn(b"admin", call(channel, authorization=ADMIN))
        self.assertEqual(watch.code(), Code.CANCELLED)
        channel = self.channel()
        watch = channel.unary_stream(HEALTH + "Watch")(b"", metadata=[("authorization", ADMIN)], timeout=20)
        self.assertTrue(next(watch))
        self.assertIn(b"admin", call(channel, authorization=ADMIN))
        self.assertTrue(watch.cancel())
        # A client's own health checking holds a Watch open, and begins it again.
        config = {"loadBalancingConfig": [{"round_robin": {}}], "healthCheckConfig": {"serviceName": "ready"}}
        channel = self.channel(more=[("grpc.service_config", json.dumps(config))])
        for _ in range(20):
            self.assertIn(b"admin", call(channel, authorization=ADMIN))

    def test_frequent_health_checks_outlast_the_allowance_of_a_connection(self):
        channel = self.channel()
        self.assertEqual({outcome(channel, HEALTH + "Check") for _ in range(300)}, {(Code.OK, "")})

    def test_interleaved_health_checks_are_all_answered(self):
        calls = [call_frames(stream, HEALTH + "Check") for stream in range(1, 20, 2)]
        message = len(frame(DATA, payload=bytes(5)))
        connection = self.begin_http2(b"".join([one[:-message] for one in calls] + [one[-message:] for one in calls]))
        received = b""
        while received.count(b"\0\0\0\0\2\x08\1") < len(calls):  # the message SERVING
            self.assertTrue(more := connection.recv(65536))
            received += more

    def test_a_first_call_with_too_much_metadata_ends_the_connection(self):
        for metadata in ([("padding", "x" * 12_000)], [(f"key{number}", "v") for number in range(60)]):
            channel, metadata = self.channel(), [("authorization", ADMIN), *metadata]
            with self.assertRaisesRegex(grpc.RpcError, "GOAWAY"):
                channel.unary_unary(WHO_AM_I)(b"", metadata=metadata, timeout=20)
            call(channel := self.channel(), authorization=ADMIN)
            self.assertIn(b"admin", channel.unary_unary(WHO_AM_I)(b"", metadata=metadata, timeout=20))
        self.broker.await_log("before its login a connection may send 4096 bytes, and 32 headers in a call")

    def test_health_is_open_and_reflection_is_not(self):
        channel = self.channel()
        for _ in range(6):
            self.assertEqual(outcome(channel, HEALTH + "Check")[0], Code.OK)
            self.assertEqual(outcome(channel, "/no.Such/Method")[0], Code.UNIMPLEMENTED)
        self.assertTrue(next(channel.unary_stream(HEALTH + "Watch")(b"", timeout=20)))
        for version in ("v1", "v1alpha"):
            method = f"/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo"
            list_services = b"\x3a\x01*"
            self.assertEqual(outcome(channel, method, None, list_services)[0], Code.UNAUTHENTICATED)
            self.assertIn(b"varve.v1.LogService", call(channel, method, ADMIN, list_services))

    def test_every_page_has_a_right(self):
        context = self.authority.context()
        # A 404 lists the pages. tests/console/api_test.py checks the rights of the console.
        routes = self.broker.get("/no-such-page", context)[2].splitlines()[1:]
        self.assertLessEqual({"/healthz", "/readyz", "/metrics"}, set(routes))
        without = self.create_user("grace", "--topic", "t", "--read", "--write")
        monitor = self.create_user("monitor", "--cluster", "--describe")
        by_certificate = self.authority.context(self.authority.client("monitor"))
        for route in routes:
            statuses = [self.broker.get(route, context, header)[0] for header in (None, without, monitor)]
            self.assertEqual(statuses, [200] * 3 if route in ("/healthz", "/readyz") else [401, 403, 200], route)
            self.assertEqual(self.broker.get(route, by_certificate)[0], 200, route)
        self.assertIn("Basic", self.broker.get("/metrics", context)[1]["WWW-Authenticate"])

    def test_removing_a_user_ends_its_streams(self):
        heidi, ivan = (self.create_user(name, "--topic", "t", "--write") for name in ("heidi", "ivan"))
        shared = self.channel()
        alone, beside, kept = (self.open_stream(self.channel(), heidi), self.open_stream(shared, heidi),
                               self.open_stream(shared, ivan))
        self.admin.run("user", "delete", "heidi", "--yes")
        for stream in (alone, beside):
            with self.assertRaises(grpc.RpcError) as caught:
                list(stream)
            self.assertNotEqual(caught.exception.code(), Code.DEADLINE_EXCEEDED)
        self.assertIn(b"ivan", call(shared, authorization=ivan))
        self.assertTrue(kept.is_active())
        kept.cancel()

    def test_connection_quota(self):
        judy = self.create_user("judy")
        self.admin.run("quota", "set", "judy", "--connections", "1")
        first, second = self.channel(), self.channel()
        call(first, authorization=judy)
        self.assertEqual(outcome(second, authorization=judy)[0], Code.RESOURCE_EXHAUSTED)
        call(first, authorization=judy)
        first.close()
        wait_until("a free connection", lambda: outcome(second, authorization=judy)[0] == Code.OK)

    def test_byte_quota_slows_a_producer(self):
        self.create_user("ken", "--topic", "t", "--write")
        self.admin.run("quota", "set", "ken", "--produce-rate", "100KiB")
        begin = time.monotonic()
        ken = basic("ken", "ken's password")
        records = log.PlainRecords(records=[log.PlainRecord(value=bytes(50 << 10))])
        request = log.ProduceRequest(topic="t", items=[log.ProduceItem(records=records)]).SerializeToString()
        channel = self.channel()
        for _ in range(7):
            call(channel, "/varve.v1.LogService/Produce", ken, request)
        self.assertGreater(time.monotonic() - begin, 1)

    def test_little_is_read_before_a_login(self):
        # The broker acknowledges each SETTINGS frame that it reads, and there is one in every KiB.
        connection = self.begin_http2((frame(IGNORED, payload=bytes(1024 - 18)) + frame(SETTINGS)) * 60)
        self.assertLessEqual(frames_until_closed(connection).count((SETTINGS, 1)), 5)

    def test_without_a_login_a_connection_gets_little_time(self):
        self.assertEqual([kind for kind, _ in frames_until_closed(self.watcher)].count(DATA), 1)
        self.assertEqual(self.stalled.recv(1), b"")


class RequiredCertificates(BrokerCase):
    settings = (("tls.client_certificates", "required"),)

    def test_only_probes_do_without(self):
        self.assertIn("CERTIFICATE_REQUIRED", self.alert("grpc", None))
        self.assertEqual(self.broker.get("/readyz", self.authority.context())[0], 200)
        status, _, body = self.broker.get("/metrics", self.authority.context(), ADMIN)
        self.assertEqual((status, "client certificate" in body), (403, True))
        context = self.authority.context(self.authority.client("admin"))
        wait_until("admin exists", lambda: self.broker.get("/metrics", context)[0] == 200)


class ForeignBroker(unittest.TestCase):
    def test_a_broker_does_not_take_another_server_for_a_broker(self):
        cluster = Cluster(self.addCleanup, size=2)
        cluster.secure()
        ours, other = cluster.brokers
        # The same CA has signed its certificate, for another purpose.
        other.use_tls(cluster.authority, cluster.authority.broker(unit="web"))
        other.settings["tls.broker_unit"] = "web"
        ours.start()
        other.start()
        ours.await_log("is not a broker's: its subject lacks OU=varve-broker")
        self.assertFalse((ours.directory / "ready").exists())

    def test_a_broker_of_another_authority_is_named_in_the_log(self):
        cluster = Cluster(self.addCleanup, size=2)
        cluster.secure()
        cluster.configure({"log.format": "json"})
        ours, other = cluster.brokers
        foreign = Authority(cluster.directory, "foreign")
        other.use_tls(foreign, foreign.broker())
        ours.start(GRPC_VERBOSITY="INFO")  # current gRPC logs a failed handshake only at this level
        other.start()
        ours.await_log("certificate verify failed")
        ours.await_log("the peer port refused a connection")
        ours.kill()
        self.assertIn("grpc", {json.loads(line)["module"] for line in ours.log().splitlines()})


class OlderBroker(unittest.TestCase):
    def test_a_peer_that_knows_only_http2_completes_the_handshake_and_then_gets_grpc(self):
        cluster = Cluster(self.addCleanup, size=2)
        cluster.secure()
        cluster.start()
        ours, older = cluster.brokers
        ours.await_log("protocol=direct")
        older.kill()
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(older.cert, older.key)
        context.set_alpn_protocols(["h2"])
        protocols = {}  # The negotiated protocol, by the first byte of the connection.

        def serves_packets_over_grpc():
            with contextlib.suppress(OSError), listener.accept()[0] as plain:
                plain.settimeout(20)
                with context.wrap_socket(plain, server_side=True) as connection:
                    connection.sendall(frame(SETTINGS))
                    received = connection.recv(65536)
                    protocols[received[:1]] = connection.selected_alpn_protocol()
                    while received[:1] == b"P" and b"/varve." not in received and (more := connection.recv(65536)):
                        received += more
                    return b"PeerLink/Packets" in received
            return False

        with socket.create_server((HOST, older.ports["peer"])) as listener:
            listener.settimeout(20)
            wait_until("a stream of packets over gRPC", serves_packets_over_grpc)
        self.assertEqual(protocols[b"V"], "h2")


main()
