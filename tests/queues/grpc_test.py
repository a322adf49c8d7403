"""varve.v1.QueueService as a program in any language sees it."""
import base64
import contextlib
import queue as threads

import grpc
from amqp_cluster import shared, unique
from queue_cluster import await_counts
from varve_harness import Cluster, once_per_file, rpc, wait_for

error_pb2, queue_pb2 = (rpc.MODULES[name] for name in ("error", "queue"))

METHODS = queue_pb2.DESCRIPTOR.services_by_name["QueueService"].methods_by_name
Value = queue_pb2.QueueValue


@once_per_file
def channel(node):
    return grpc.insecure_channel(shared().brokers[node].grpc, [("grpc.max_receive_message_length", -1)])


def call(method, node=1, timeout=60, over=None, metadata=None, **fields):
    request = getattr(queue_pb2, METHODS[method].input_type.name)
    reply = getattr(queue_pb2, METHODS[method].output_type.name)
    stub = (over or channel(node)).unary_unary(f"/varve.v1.QueueService/{method}", request.SerializeToString,
                                               reply.FromString)
    return stub(request(**fields), timeout=timeout, metadata=[*rpc.DIRECT.items(), *(metadata or ())])


def reason_of(status):
    return error_pb2.ErrorInfo.FromString(status.details[0].value).reason if status.code else "OK"


@contextlib.contextmanager
def refused(reason, text=""):
    try:
        yield
    except grpc.RpcError as error:
        status = error_pb2.Status.FromString(dict(error.trailing_metadata())["grpc-status-details-bin"])
        assert reason_of(status) == reason and text in status.message, status
    else:
        raise AssertionError(f"the broker did not answer {reason}")


def filled(*bodies):
    name = unique()
    assert call("CreateQueue", queue=name, arguments={"x-varve-backoff-ms": Value(integer=0)}).created
    if bodies:
        results = call("Send", queue=name, messages=[{"body": body} for body in bodies]).results
        assert [reason_of(result.error) for result in results] == ["OK"] * len(bodies)
    return name


def settle(*deliveries, node=1, **fields):
    settlements = [{"receipt": delivery.receipt, **fields} for delivery in deliveries]
    return [reason_of(result.error) for result in call("Settle", node, settlements=settlements).results]


class Stream:
    def __init__(self, node=1, **options):
        self.requests = threads.Queue()
        self.replies = channel(node).stream_stream(
            "/varve.v1.QueueService/Consume", queue_pb2.ConsumeQueueRequest.SerializeToString,
            queue_pb2.ConsumeQueueReply.FromString)(iter(self.requests.get, None), timeout=60)
        self.deliveries = []
        self.write(open=options)
        self.read("opened")

    def write(self, **fields):
        self.requests.put(queue_pb2.ConsumeQueueRequest(**fields))

    def read(self, kind):
        """Returns the next reply of this kind, and keeps the deliveries that come meanwhile."""
        for reply in self.replies:
            self.deliveries += reply.deliveries.deliveries
            if reply.WhichOneof("kind") == kind:
                return getattr(reply, kind)
        raise AssertionError("the stream has ended")

    def take(self, count):
        while len(self.deliveries) < count:
            self.read("deliveries")
        taken, self.deliveries = self.deliveries[:count], self.deliveries[count:]
        return taken

    def settle(self, *deliveries, **fields):
        self.write(settle={"id": 7, "settlements": [{"receipt": one.receipt, **fields} for one in deliveries]})
        settled = self.read("settled")
        assert settled.id == 7
        return [reason_of(result.error) for result in settled.results]


def test_a_lease_hides_a_message_until_it_is_settled():
    name = filled(b"a", b"b", b"c")
    a, b, c = call("Receive", 2, queue=name, max_messages=10).deliveries
    assert not call("Receive", 3, queue=name).deliveries
    assert settle(a, node=1) == ["UNKNOWN_DELIVERY"]
    assert settle(a, a, node=2) == ["OK", "UNKNOWN_DELIVERY"]
    assert settle(b, node=2, action="RELEASE", delay_ms=3_600_000) == ["OK"]
    assert settle(c, node=2, action="RELEASE") == ["OK"]
    again, = call("Receive", 3, queue=name, auto_acknowledge=True).deliveries
    assert (again.message.body, again.earlier_deliveries, again.receipt) == (b"c", 1, "")
    await_counts(shared(), name, ready=0, unacknowledged=0, delayed=1, acknowledged=2)


def test_a_lease_ends_unless_it_is_renewed():
    name = filled(b"renewed", b"forgotten")
    renewed, forgotten = call("Receive", queue=name, max_messages=2).deliveries
    assert settle(renewed, forgotten, action="RENEW", lease_ms=3_600_000) == ["OK", "OK"]
    assert settle(forgotten, action="RENEW", lease_ms=100) == ["OK"]
    again = call("Receive", 2, queue=name, max_messages=2, wait_ms=30_000).deliveries
    assert [delivery.message.body for delivery in again] == [b"forgotten"]
    assert settle(renewed, forgotten) == ["OK", "UNKNOWN_DELIVERY"]


def test_a_wait_ends_before_the_deadline():
    assert not call("Receive", queue=filled(), wait_ms=60_000, timeout=1).deliveries


def test_a_stream_keeps_its_prefetch_limit_and_returns_what_it_holds():
    name = filled(b"1", b"2", b"3", b"4")
    stream = Stream(2, queue=name, prefetch=2)
    first, second = stream.take(2)
    await_counts(shared(), name, ready=2, unacknowledged=2, consumers=1)
    assert stream.settle(first) == ["OK"]
    assert stream.settle(second, action="REJECT") == ["OK"]
    assert [delivery.message.body for delivery in stream.take(2)] == [b"3", b"4"]
    stream.requests.put(None)
    assert not list(stream.replies)
    await_counts(shared(), name, ready=2, unacknowledged=0, consumers=0, refused_dead_letters=1)
    cancelled = Stream(3, queue=name)
    assert cancelled.take(1)[0].earlier_deliveries == 1
    cancelled.replies.cancel()
    await_counts(shared(), name, ready=2, unacknowledged=0, consumers=0)


def test_a_stream_whose_lease_ended_pauses_until_its_next_request():
    name = filled(b"slow")
    stream = Stream(queue=name, lease_ms=100)
    late, = stream.take(1)
    assert list(stream.read("expired").receipts) == [late.receipt]
    other, = call("Receive", queue=name, wait_ms=30_000).deliveries
    assert other.earlier_deliveries == 1
    assert settle(other, action="RELEASE") == ["OK"]
    assert stream.settle(late) == ["UNKNOWN_DELIVERY"]
    assert stream.take(1)[0].earlier_deliveries == 2
    stream.replies.cancel()


def test_a_consumer_timeout_ends_a_stream_whose_lease_still_runs() -> None:
    name = unique()
    call("CreateQueue", queue=name, arguments={"x-consumer-timeout": Value(integer=300)})
    call("Send", queue=name, messages=[{"body": b"task"}])
    stream = Stream(queue=name, lease_ms=3_600_000)
    stream.take(1)
    with refused("QUEUE_PRECONDITION_FAILED", "x-consumer-timeout of 300 ms"):
        stream.read("settled")
    await_counts(shared(), name, ready=1, unacknowledged=0, consumers=0)


def test_a_stream_ends_with_its_cause():
    name = filled()
    with refused("UNKNOWN_QUEUE"):
        Stream(queue="missing")
    with refused("INVALID_REQUEST", "prefetch"):
        Stream(queue=name, prefetch=10_001)
    twice = Stream(queue=name)
    twice.write(open={"queue": name})
    with refused("INVALID_REQUEST", "first request"):
        twice.read("settled")
    wait_for(lambda: call("DescribeQueue", queue=name).queue.statistics.consumers == 0, "the consumer's end")
    only = Stream(queue=name, exclusive=True)
    with refused("EXCLUSIVE_CONSUMER"):
        Stream(2, queue=name)
    call("DeleteQueue", 3, queue=name)
    with refused("UNKNOWN_QUEUE"):
        only.read("settled")


def test_a_message_keeps_its_properties_and_may_have_7_mib():
    name = filled()
    sent = queue_pb2.QueueMessage(
        body=b"\xff" * (7 << 20), message_id="m", content_type="c", content_encoding="e", correlation_id="i",
        reply_to="r", type="t", app_id="a", priority=3, ttl_ms=3_600_000, timestamp=17, routing_key=name,
        headers={"real": Value(real=0.5), "when": Value(timestamp=5), "null": Value(), "empty": Value(array={})})
    call("Send", queue=name, messages=[sent] * 2)
    call("Send", queue=name, messages=[sent])
    assert call("Peek", 2, queue=name, max_messages=3).deliveries[0].message == sent
    assert call("Receive", 3, queue=name, max_messages=3).deliveries[0].message == sent
    call("DeleteQueue", queue=name)


def test_queues_are_listed_in_pages():
    prefix = unique()
    names = [f"{prefix}.{number}" for number in range(5)]
    for name in reversed(names):
        call("CreateQueue", queue=name)
    pages = [call("ListQueues", 2, prefix=prefix, page_size=2)]
    while pages[-1].next_page_token:
        pages.append(call("ListQueues", 3, prefix=prefix, page_size=2, page_token=pages[-1].next_page_token))
    assert [[queue.name for queue in page.queues] for page in pages] == [names[:2], names[2:4], names[4:]]


def nested(depth):
    value = Value(integer=1)
    for _ in range(depth):
        value = Value(table={"fields": {"inner": value}})
    return {"headers": {"outer": value}}


def test_bad_requests_are_refused_whole():
    name = filled()
    for message, reason, text in [
            ({"priority": 256}, "INVALID_MESSAGE", "message 2 of the request: priority"),
            ({"ttl_ms": -1}, "INVALID_MESSAGE", "ttl_ms"), ({"delay_ms": 2**62}, "INVALID_MESSAGE", "delay_ms"),
            ({"headers": {"h" * 256: Value()}}, "INVALID_MESSAGE", "255 bytes"),
            (nested(16), "INVALID_MESSAGE", "deep"), (nested(25), "REQUEST_TOO_LARGE", "deep"),
            ({"headers": {"h": Value(binary=bytes(300_000))}}, "MESSAGE_TOO_LARGE", "headers")]:
        with refused(reason, text):
            call("Send", queue=name, messages=[{"body": b"good"}, message])
    for method, fields in [
            ("Send", {"queue": name}), ("Send", {"messages": [{}]}),
            ("Send", {"queue": name, "exchange": "amq.direct", "messages": [{}]}),
            ("Receive", {"queue": name, "lease_ms": 99}), ("Receive", {"queue": name, "max_messages": 1001}),
            ("Settle", {"settlements": [{"delay_ms": 1}]}), ("Settle", {"settlements": [{"action": 9}]})]:
        with refused("INVALID_REQUEST"):
            call(method, **fields)
    with refused("INVALID_QUEUE_NAME"):
        call("CreateQueue")
    for receipt in ("", "1", "1-", "1-1"):
        assert settle(queue_pb2.QueueDelivery(receipt=receipt)) == ["UNKNOWN_DELIVERY"]
    assert not call("Send", queue=name, messages=[nested(15)]).results[0].HasField("error")
    assert len(call("Peek", queue=name, max_messages=10).deliveries) == 1


def test_calls_need_rights_and_quota_and_a_lease_belongs_to_its_user():
    cluster = Cluster(settings={"security.authentication": "required"})
    password = cluster.directory / "password"
    password.write_text("a long secret")
    cluster.brokers[1].settings["security.admin_password_file"] = password
    with cluster, grpc.insecure_channel(cluster.servers) as connection:
        def as_user(user, method, **fields):
            login = "Basic " + base64.b64encode(f"{user}:a long secret".encode()).decode()
            return call(method, over=connection, metadata=[("authorization", login)], **fields)

        admin = ("--user", "admin", "--password-file", password)
        cluster.varve("user", "create", "anna", "--password-stdin", *admin, stdin="a long secret")
        cluster.varve("acl", "allow", "anna", "--read", "--queue", "hers", *admin)
        cluster.varve("queue", "create", "hers", "his", *admin)
        cluster.varve("queue", "send", "his", "private", *admin)
        with refused("UNAUTHENTICATED"):
            call("ListQueues", over=connection)
        assert [queue.name for queue in as_user("anna", "ListQueues").queues] == ["hers"]
        assert not as_user("anna", "Receive", queue="hers").deliveries
        for method in ("CreateQueue", "DescribeQueue", "DeleteQueue", "PurgeQueue", "Peek", "Redrive", "Receive"):
            with refused("PERMISSION_DENIED"):
                as_user("anna", method, queue="his")
        with refused("PERMISSION_DENIED"):
            as_user("anna", "Send", queue="hers", messages=[{}])
        with refused("PERMISSION_DENIED"):
            as_user("anna", "Redrive", queue="hers", target="his")
        lease = [{"receipt": as_user("admin", "Receive", queue="his").deliveries[0].receipt}]
        assert reason_of(as_user("anna", "Settle", settlements=lease).results[0].error) == "UNKNOWN_DELIVERY"
        assert reason_of(as_user("admin", "Settle", settlements=lease).results[0].error) == "OK"

        cluster.varve("topic", "create", "log", *admin)
        cluster.varve("acl", "allow", "anna", "--write", "--topic", "log", *admin)
        cluster.varve("quota", "set", "anna", "--produce-rate", "1KiB", *admin)
        large = {"exchange": "varve.topic.log", "messages": [{"body": bytes(100_000)}]}
        assert reason_of(as_user("anna", "Send", **large).results[0].error) == "OK"
        with refused("QUOTA_EXCEEDED"):
            as_user("anna", "Send", **large)
