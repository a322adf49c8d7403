"""`varve queue move`, with a second varve broker as the source. differential/rabbitmq_move_test.py has RabbitMQ."""
import contextlib
import datetime
import decimal
import http.server
import json
import select
import signal
import socket
import socketserver
import ssl
import subprocess
import threading

import pika
import pytest

from varve_harness import reserved_address, wait_for
from varve_harness.certificates import Authority
from varve_harness.management import Management


@pytest.fixture(scope="module")
def source(make_shared_cluster):
    return make_shared_cluster(1)


@pytest.fixture(scope="module")
def target(make_shared_cluster):
    return make_shared_cluster(1, login=True)


@pytest.fixture
def old(source):
    with source.amqp() as connection:
        yield connection.channel()


@pytest.fixture
def new(target):
    with target.amqp() as connection:
        yield connection.channel()


def move(source, *arguments):
    return ["queue", "move", "--from", f"amqp://guest:guest@{source[1].amqp}//", "--statistics-age", "0s", *arguments]


def depth(channel, queue):
    return channel.queue_declare(queue, passive=True).method.message_count


def fill(channel, queue, numbers):
    before = depth(channel, queue)
    for number in numbers:
        channel.basic_publish("", queue, b"%05d" % number)
    wait_for(lambda: depth(channel, queue) == before + len(numbers), "the messages")


def drain(channel, queue):
    count, numbers = depth(channel, queue), []
    deliveries = channel.consume(queue, auto_ack=True)
    while len(numbers) < count:
        numbers.append(int(next(deliveries)[2]))
    channel.cancel()
    return numbers


def test_a_message_arrives_as_it_was(source, target, old, new, name):
    old.queue_declare(name)
    old.queue_bind(name, "amq.topic", "order.*")
    new.queue_declare(name, arguments={"x-varve-dedup-ms": 60_000})
    new.queue_declare(name + "-copy")
    properties = pika.BasicProperties(
        content_type="application/json", delivery_mode=1, priority=3, expiration="600000", message_id="same",
        user_id="guest", reply_to="", timestamp=1_700_000_000,
        headers={"z": decimal.Decimal("1.50"), "a": datetime.datetime(2020, 1, 2), "CC": [name + "-copy"],
                 "raw": b"\xff", "nested": {"list": [1, 2**40, None]}})
    old.confirm_delivery()
    bodies = [b"", b"\x00" * 300_000]
    for body in bodies:
        old.basic_publish("amq.topic", "order.paid", body, properties)
    assert target.cli.json(*move(source, name))["queues"] == [
        {"name": name, "virtual_host": "/", "moved": 2, "left": 0, "source_consumers": 0, "unfit": [], "error": None}]
    for body in bodies:
        method, arrived, content = new.basic_get(name, auto_ack=True)
        assert (method.exchange, method.routing_key, content) == ("amq.topic", "order.paid", body)
        assert vars(arrived) == vars(properties) and list(arrived.headers) == list(properties.headers)
    assert depth(old, name) == depth(new, name + "-copy") == 0


def test_a_killed_command_loses_nothing_and_keeps_the_order(source, target, old, new, name):
    for channel in (old, new):
        channel.queue_declare(name)
    fill(old, name, range(4000))
    command = move(source, name, "--management", f"http://{source[1].http}")
    mover = target.spawn([target.cli.program, *command])
    wait_for(lambda: depth(new, name) > 1, "the second round", pause=0.002)
    mover.kill()
    mover.wait()
    wait_for(lambda: source.cli.json("queue", "describe", name)[0]["unacknowledged"] == 0, "the messages to return")
    target.varve(*command)
    arrived = drain(new, name)
    assert list(dict.fromkeys(arrived)) == list(range(4000)) and len(arrived) <= 4500


@pytest.mark.parametrize("limit", [{"x-max-length": 4}, {"x-max-length-bytes": 22}])
def test_a_full_queue_drops_nothing(source, target, old, new, name, limit):
    old.queue_declare(name)
    new.queue_declare(name, arguments=limit)
    fill(old, name, range(7))
    [report] = target.cli.json(*move(source, name), code=8)["queues"]
    assert (report["moved"], report["left"]) == (4, 3) and "length limit" in report["error"]
    assert drain(new, name) == [0, 1, 2, 3]
    target.varve(*move(source, name))
    assert drain(new, name) == [4, 5, 6]


def test_an_auto_delete_queue_stays_at_the_source(source, target, old, new, name):
    old.queue_declare(name, auto_delete=True)
    new.queue_declare(name)
    fill(old, name, range(5))
    target.varve(*move(source, name))
    assert depth(old, name) == 0 and drain(new, name) == list(range(5))


def test_a_message_that_a_client_holds_without_a_consumer_is_reported(source, target, old, new, name):
    for channel in (old, new):
        channel.queue_declare(name)
    fill(old, name, range(2))
    old.basic_get(name)
    wait_for(lambda: Management.of(source[1]).get(f"queues/%2F/{name}")["messages_unacknowledged"] == 1, "the count")
    [report] = target.cli.json(*move(source, name, "--management", f"http://{source[1].http}"), code=8)["queues"]
    assert report["moved"] == 1 and "1 messages that are unacknowledged" in report["error"]


def test_all_names_a_queue_that_varve_lacks_and_follow_waits_for_it(make_cluster, target, new, name):
    source = make_cluster(1)
    command = move(source, "--all", "--management", f"http://{source[1].http}/")
    with source.amqp() as connection:
        old = connection.channel()
        old.queue_declare("", exclusive=True)
        old.queue_declare(name)
        fill(old, name, range(3))
        [report] = target.cli.json(*command, code=8)["queues"]
    assert report["left"] == 3 and "varve has no queue" in report["error"]

    mover = target.spawn([target.cli.program, *command, "--follow", "-o", "json"], stdout=subprocess.PIPE)
    new.queue_declare(name)
    wait_for(lambda: source.cli.json("queue", "describe", name)[0]["acknowledged"] == 3, "the waiting messages")
    source[1].restart()
    source.cli.await_success("queue", "send", name, "00003")
    wait_for(lambda: depth(new, name) >= 4, "the message after the restart")
    mover.send_signal(signal.SIGINT)
    assert json.load(mover.stdout)["moved"] >= 4 and mover.wait() == 0
    assert set(drain(new, name)) == {0, 1, 2, 3}


@contextlib.contextmanager
def serving(handler, tls=None):
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), handler) as server:
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


def posing_as_rabbitmq(address, version, tls=None):
    """A relay to `address` that changes the product and the version in connection.start."""
    class Relay(socketserver.BaseRequestHandler):
        def handle(self):
            host, port = address.rsplit(":", 1)
            with socket.create_connection((host, int(port))) as broker, contextlib.suppress(ConnectionError):
                broker.sendall(self.request.recv(8))
                head = broker.recv(7, socket.MSG_WAITALL)
                rest = broker.recv(int.from_bytes(head[3:], "big") + 1, socket.MSG_WAITALL)
                start = pika.frame.decode_frame(head + rest)[1]
                start.method.server_properties.update(product="RabbitMQ", version=version)
                self.request.sendall(start.marshal())
                other = {broker: self.request, self.request: broker}
                while data := (ready := select.select(list(other), [], [])[0][0]).recv(65536):
                    other[ready].sendall(data)

    return serving(Relay, tls)


def listing(queue, first=None, tls=None):
    """A management API that lists this queue. Its first answer may be an older one."""
    older = [first] if first else []

    class Api(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            body = json.dumps([older.pop() if older else queue]).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    return serving(Api, tls)


@pytest.mark.parametrize(("version", "policy", "moved"), [
    ("3.13.7", {"delivery-limit": -1}, 0), ("4.2.0", {"delivery-limit": -1}, 1),
    ("3.13.7", {}, 1), ("3.13.7", None, 0)])
def test_a_quorum_queue_moves_only_if_it_shows_no_limit(source, target, old, new, name, version, policy, moved):
    for channel in (old, new):
        channel.queue_declare(name)
    fill(old, name, range(1))
    queue = {"name": name, "type": "quorum", "messages": 0}
    queue |= {} if policy is None else {"effective_policy_definition": policy}
    with posing_as_rabbitmq(source[1].amqp, version) as rabbit, listing(queue) as api:
        [report] = target.cli.json("queue", "move", "--from", f"amqp://guest:guest@{rabbit}//", "--management",
                                   f"http://{api}", "--statistics-age", "0s", name, code=0 if moved else 8)["queues"]
    assert (report["moved"], report["left"]) == (moved, 1 - moved)
    assert moved or "delivery limit" in report["error"]


def test_the_management_api_gets_the_client_certificate_too(source, target, old, new, name, tmp_path):
    for channel in (old, new):
        channel.queue_declare(name)
    fill(old, name, range(1))
    authority = Authority(tmp_path, "rabbit")
    server, client = authority.broker("DNS:localhost"), authority.client("ops")
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=authority.cert)
    tls.load_cert_chain(server.cert, server.key)
    tls.verify_mode = ssl.CERT_REQUIRED
    with (posing_as_rabbitmq(source[1].amqp, "4.2.0", tls) as rabbit,
          listing({"name": name, "messages": 0}, tls=tls) as api):
        target.varve("queue", "move", "--from", f"amqps://localhost:{rabbit.split(':')[1]}", "--management",
                     f"https://localhost:{api.split(':')[1]}", "--from-ca", authority.cert, "--from-cert", client.cert,
                     "--from-key", client.key, "--statistics-age", "0s", "--all")
    assert drain(new, name) == [0]


@pytest.mark.parametrize(("later", "error"), [({"messages": 1}, "unacknowledged"), ({}, "does not show whether")])
def test_empty_rests_on_a_count_from_after_the_move(source, target, old, new, name, later, error):
    for channel in (old, new):
        channel.queue_declare(name)
    with listing({"name": name} | later, first={"name": name, "messages": 0}) as api:
        [report] = target.cli.json(*move(source, name, "--management", f"http://{api}"), code=8)["queues"]
    assert error in report["error"]


@pytest.mark.parametrize("subscribes", [False, True])
def test_a_message_that_can_never_fit_stays_and_blocks_no_other(source, target, old, new, name, subscribes):
    old.queue_declare(name)
    new.queue_declare(name, arguments={"x-max-length-bytes": 100_000})
    fill(old, name, range(3))
    old.basic_publish("", name, b"x" * 100_001, pika.BasicProperties(message_id="large"))
    wait_for(lambda: depth(old, name) == 4, "the large message")
    fill(old, name, range(3, 700))
    command = move(source, name, *(["--management", f"http://{source[1].http}"] if subscribes else []))
    [report] = target.cli.json(*command, code=8)["queues"]
    assert (report["moved"], report["left"], len(report["unfit"])) == (700, 1, 1)
    assert drain(new, name) == list(range(700))
    wait_for(lambda: depth(old, name) == 1, "its return")
    assert '"large"' in target.varve(*command, code=8)


def test_nothing_moves_into_a_queue_that_would_lose_it(make_cluster):
    source, target = make_cluster(1), make_cluster(1)
    old, new = Management.of(source[1]), Management.of(target[1])
    old.call("PUT", "queues/%2F/delay", {"durable": True, "arguments": {"x-dead-letter-exchange": ""}})
    old.call("PUT", "policies/%2F/short", {"pattern": "^delay$", "definition": {"message-ttl": 3_600_000}})

    def import_definitions():
        return target.varve("definitions", "import", "-", stdin=json.dumps(old.get("definitions")))

    import_definitions()
    old.call("PUT", "queues/%2F/work", {"durable": True, "arguments": {"x-expires": 360_000_000}})
    old.call("DELETE", "policies/%2F/short")
    source.varve("queue", "send", "delay", "task")
    command = move(source, "--all", "--management", f"http://{source[1].http}")
    assert 'varve has no queue "work"' in target.varve(*command, code=8)
    assert 'policy "short"' in import_definitions()
    assert "message-ttl of 3600000" in target.varve(*command, code=8)
    new.call("DELETE", "policies/%2F/short")
    assert target.cli.json(*command)["moved"] == 1


def test_follow_takes_an_unfit_message_only_once(source, target, old, new, name):
    old.queue_declare(name)
    new.queue_declare(name, arguments={"x-max-length-bytes": 100})
    old.confirm_delivery()
    old.basic_publish("", name, b"x" * 101)
    mover = target.spawn([target.cli.program, *move(source, name, "--follow")], stdout=subprocess.DEVNULL)
    for count in (1, 2, 3):
        old.basic_publish("", name, b"1")
        wait_for(lambda count=count: depth(new, name) == count, "the message behind it")
    assert source.cli.json("queue", "describe", name)[0]["redelivered"] == 0
    mover.send_signal(signal.SIGINT)
    assert mover.wait() == 8


def test_all_virtual_hosts_move_at_once_after_a_dry_run(make_cluster):
    source, target = make_cluster(1, {"security.authentication": "optional"}, login=True), make_cluster(1)
    for cluster in (source, target):
        for host in ("a", "b"):
            Management.of(cluster[1]).call("PUT", f"vhosts/{host}")
    for host in ("/", "a", "b"):
        source.varve("queue", "create", "jobs", "--vhost", host)
        source.varve("queue", "send", "jobs", host, "--vhost", host)
    target.varve("queue", "create", "jobs")
    target.varve("queue", "create", "jobs", "--vhost", "b")
    command = move(source, "--all-vhosts", "--management", f"http://{source[1].http}")
    assert "may not see every virtual host" in target.cli.attempt(*command).stderr
    command[3] = "amqp://{}:{}@{}".format(*source[1].login, source[1].amqp)

    def outcome(*more, code):
        return [(each["virtual_host"], each["moved"], each["left"], bool(each["error"]))
                for each in target.cli.json(*command, *more, code=code)["queues"]]

    assert outcome("--dry-run", code=8) == [("/", 0, 1, False), ("a", 0, 1, True), ("b", 0, 1, False)]
    assert outcome(code=8) == [("/", 1, 0, False), ("a", 0, 1, True), ("b", 1, 0, False)]
    target.varve("queue", "create", "jobs", "--vhost", "a")
    assert outcome("--dry-run", code=0)[1] == ("a", 0, 1, False)
    assert outcome(code=0)[1] == ("a", 1, 0, False)
    assert [target.varve("queue", "receive", "jobs", "--vhost", host) for host in "/ab"] == ["/\n", "a\n", "b\n"]
    target.varve(*command, "--vhost", "a", code=2)


def test_a_queue_with_moved_messages_does_not_expire(source, target, old, new, name):
    old.queue_declare(name)
    fill(old, name, range(1))
    new.queue_declare(name)
    target.varve(*move(source, name))
    new.queue_declare(name + "-unused")
    api = Management.of(target[1])
    api.call("PUT", f"policies/%2F/{name}", {"pattern": f"^{name}", "definition": {"expires": 1}})
    wait_for(lambda: api.send("GET", f"queues/%2F/{name}-unused").status == 404, "the other queue to expire")
    assert new.basic_get(name, auto_ack=True)[2] == b"00000"
    wait_for(lambda: api.send("GET", f"queues/%2F/{name}").status == 404, "the emptied queue to expire")


@pytest.mark.parametrize("listed", [True, False])
def test_the_target_of_delayed_messages_waits_for_its_consumer(source, target, old, new, name, listed):
    work = name + "-work"
    for channel in (old, new):
        channel.queue_declare(name, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": work})
        channel.queue_declare(work, arguments={"x-expires": 600_000})
    if listed:  # Only a listing shows that the source lacks this queue, so that it need not be kept.
        new.queue_declare(name + "-unused", arguments={"x-expires": 600_000})
    fill(old, name, range(3))
    options = ["--management", f"http://{source[1].http}"] if listed else []
    assert target.cli.json(*move(source, name, *options))["moved"] == 3
    if not listed:
        new.queue_declare(name + "-unused")
    api = Management.of(target[1])
    api.call("PUT", f"policies/%2F/{name}", {"pattern": f"^{name}-", "definition": {"expires": 1}})
    wait_for(lambda: api.send("GET", f"queues/%2F/{name}-unused").status == 404, "the other queue to expire")
    for _ in range(3):
        new.basic_reject(new.basic_get(name)[0].delivery_tag, requeue=False)
    wait_for(lambda: depth(new, work) == 3, "the dead letters")
    new.basic_cancel(new.basic_consume(work, lambda *_: None, auto_ack=True))
    wait_for(lambda: api.send("GET", f"queues/%2F/{work}").status == 404, "the used queue to expire")
    old.queue_delete(work)


def test_without_a_listing_delayed_messages_stay_if_their_named_target_is_gone(source, target, old, new, name):
    for channel in (old, new):
        channel.queue_declare(name, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": name + "-x"})
    fill(old, name, range(3))
    done = target.cli.attempt(*move(source, name))
    assert done.returncode == 8 and f'varve has no queue "{name}-x"' in done.stderr
    assert depth(new, name) == 0 and drain(old, name) == [0, 1, 2]


def test_a_user_who_may_only_write_cannot_move(source, target, old, new, name):
    for channel in (old, new):
        channel.queue_declare(name)
    fill(old, name, range(3))
    target.varve("user", "create", "writer", "--password-stdin", stdin="a-long-password")
    target.varve("acl", "allow", "writer", "--queue", name, "--write")
    done = target.command_line(("writer", "a-long-password")).attempt(*move(source, name))
    assert done.returncode == 8 and "lacks the right alter on the cluster" in done.stderr
    assert depth(new, name) == 0 and drain(old, name) == [0, 1, 2]


@pytest.mark.parametrize(("url", "code", "text"), [
    ("http://u:secret@{source}", 2, "amqp://"), ("amqp://u:secret@{source}0000", 2, "port"),
    ("amqp://u:secret%@{source}", 2, "hexadecimal"), ("amqp://u:secret@{source}/?heartbeat=1", 2, "query"),
    ("AMQP://u:secret@{source}", 5, "ACCESS_REFUSED"), ("amqp://{source}/missing", 5, "NOT_ALLOWED"),
    ("amqp://u:a@secret@{source}", 5, "ACCESS_REFUSED"), ("amqp:///shop", 2, "HOST"),
    ("amqp://u:secret@{closed}", 6, "failed")])
def test_an_error_names_its_cause_and_no_password(source, target, url, code, text):
    url = url.format(source=source[1].amqp, closed=reserved_address())
    done = target.cli.attempt("queue", "move", "--from", url, "q")
    assert done.returncode == code and text in done.stderr and "secret" not in done.stderr, done.stderr
