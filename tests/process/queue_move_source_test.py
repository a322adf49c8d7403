"""How `varve queue move` speaks AMQP, shown with a scripted source whose frames pika encodes and decodes."""
import contextlib
import socket
import ssl
import subprocess

import pytest
from pika import frame, spec
from varve_harness import HOST, Authority, reserved_address


@pytest.fixture(scope="module")
def target(make_shared_cluster):
    return make_shared_cluster(1)


class Source:
    """One connection from the command."""

    def __init__(self, connection, mover):
        self.connection, self.mover = connection, mover
        self.channel = self.heartbeats = 0

    def send(self, method):
        self.connection.sendall(frame.Method(self.channel, method).marshal())

    def read(self, size):
        data = b""
        while len(data) < size and (more := self.connection.recv(size - len(data))):
            data += more
        return data

    def next(self):
        """The next method, or None at the end of the connection."""
        while head := self.read(7):
            got = frame.decode_frame(head + self.read(int.from_bytes(head[3:], "big") + 1))[1]
            if isinstance(got, frame.Method):
                self.channel = got.channel_number
                return got.method
            self.heartbeats += 1
        return None

    def log_in(self, **limits):
        assert self.read(8) == b"AMQP\0\0\x09\x01"
        self.send(spec.Connection.Start(server_properties={}, mechanisms="AMQPLAIN PLAIN"))
        assert self.next().mechanism == "PLAIN"
        self.send(spec.Connection.Tune(**limits))
        return self.next()

    def serve_until(self, *wanted):
        """Answers as a broker whose queue holds a message."""
        replies = {spec.Connection.Open: spec.Connection.OpenOk(), spec.Channel.Open: spec.Channel.OpenOk(),
                   spec.Queue.Declare: spec.Queue.DeclareOk("q", 1, 0), spec.Basic.Qos: spec.Basic.QosOk(),
                   spec.Basic.Cancel: spec.Basic.CancelOk("c"), spec.Channel.Close: spec.Channel.CloseOk()}
        while not isinstance(method := self.next(), wanted):
            self.send(replies[type(method)])
        return method

    def begin_delivery(self, tag=1):
        self.log_in()
        if isinstance(self.serve_until(spec.Basic.Get, spec.Basic.Consume), spec.Basic.Get):
            self.send(spec.Basic.GetOk(tag, False, "", "q", 0))
        else:
            self.send(spec.Basic.ConsumeOk("c"))
            self.send(spec.Basic.Deliver("c", tag, False, "", "q"))

    def content(self, size, body, **properties):
        header = frame.Header(self.channel, size, spec.BasicProperties(**properties))
        return header.marshal() + frame.Body(self.channel, body).marshal()

    def error(self):
        """The first failure that the command reports."""
        return next(line for line in self.mover.stdout if " failed: " in line)


@contextlib.contextmanager
def moving(target, queue, *options, scheme="amqp"):
    target.varve("queue", "create", queue)
    with socket.create_server((HOST, 0)) as listener:
        listener.settimeout(60)
        mover = target.spawn([target.cli.program, "queue", "move", queue, "--management", f"http://{target[1].http}",
                              "--from", f"{scheme}://{HOST}:{listener.getsockname()[1]}", *options],
                             stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        connection = listener.accept()[0]
    with connection, mover:
        connection.settimeout(60)
        try:
            yield Source(connection, mover)
        finally:
            mover.kill()


def test_heartbeats_are_sent_and_expected(target, name):
    with moving(target, name) as source:
        tuned = source.log_in(channel_max=7, frame_max=4096, heartbeat=1)
        assert (tuned.channel_max, tuned.frame_max, tuned.heartbeat) == (7, 4096, 1)
        source.serve_until(spec.Connection.Open)
        # It sends two a second, and gives up after two silent seconds.
        assert source.next() is None and 1 <= source.heartbeats <= 4


@pytest.mark.parametrize(("size", "body", "ending", "cause"), [
    (2, b"abc", b"", "longer body"), (2**40, b"a", b"", "512 MiB"), (2, b"a", b"", "closed the connection"),
    (2, b"a", b"HTTP/1.1 400", "unknown frame type"), (2, b"a", b"\3\0\2\xff\xff\xff\xff", "frame_too_large")])
def test_a_damaged_message_is_neither_stored_nor_acknowledged(target, name, size, body, ending, cause):
    with moving(target, name, "--follow") as source:
        source.begin_delivery()
        source.connection.sendall(source.content(size, body) + ending)
        source.connection.shutdown(socket.SHUT_WR)
        assert source.next() is None and cause in source.error()
    with target.amqp() as connection:
        assert connection.channel().queue_declare(name, passive=True).method.message_count == 0


@pytest.mark.parametrize("tag", [1, 2])
def test_an_acknowledgement_covers_no_delivery_that_was_not_stored(target, name, tag):
    with moving(target, name) as source:
        source.begin_delivery(tag)
        source.connection.sendall(frame.Heartbeat().marshal() + source.content(1, b"a"))
        acknowledged = source.serve_until(spec.Basic.Ack)
        assert (acknowledged.delivery_tag, acknowledged.multiple) == (tag, tag == 1)


def test_headers_above_the_frame_limit_are_moved(target, name):
    headers = {"trace": "x" * 300_000}
    with moving(target, name) as source:
        source.begin_delivery()
        source.connection.sendall(source.content(1, b"a", headers=headers))
        source.serve_until(spec.Basic.Ack)
    with target.amqp() as connection:
        assert connection.channel().basic_get(name)[1].headers == headers


def test_a_message_whose_headers_varve_cannot_store_is_passed_and_named(target, name):
    with moving(target, name, "--statistics-age", "0s") as source:
        source.begin_delivery()
        source.connection.sendall(source.content(1, b"a", message_id="huge", headers={"trace": "x" * (34 << 20)}))
        while isinstance(source.serve_until(spec.Queue.Declare, spec.Connection.Close), spec.Queue.Declare):
            source.send(spec.Queue.DeclareOk("q", 0, 0))
        source.send(spec.Connection.CloseOk())
        assert 'the message "huge"' in source.mover.stdout.read() and source.mover.wait() == 8


def test_flow_is_answered_and_a_cancelled_consumer_ends_its_round(target, name):
    with moving(target, name) as source:
        source.log_in()
        source.serve_until(spec.Basic.Consume)
        source.send(spec.Channel.Flow(False))
        assert source.serve_until(spec.Channel.FlowOk).active is False
        source.send(spec.Basic.ConsumeOk("c"))
        source.send(spec.Basic.Cancel("c", True))
        assert source.serve_until(spec.Channel.Close).reply_code == 200


@pytest.mark.parametrize(("trusted", "names", "cause"), [
    (False, f"IP:{HOST}", "unknown CA"), (True, "DNS:elsewhere", "not for the host name")])
def test_a_wrong_certificate_ends_the_handshake(target, name, tmp_path, trusted, names, cause):
    authority = Authority(tmp_path, "rabbit")
    pair = (authority if trusted else Authority(tmp_path, "other")).broker(names)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pair.cert, pair.key)
    with moving(target, name, "--from-ca", authority.cert, scheme="amqps") as source:
        with pytest.raises((ssl.SSLError, ConnectionError)):
            tls.wrap_socket(source.connection, server_side=True)
        assert cause in source.error()


def test_a_long_name_is_refused_and_not_cut(target):
    done = target.cli.attempt("queue", "move", "q", "--from", f"amqp://{reserved_address()}/{'v' * 256}")
    assert done.returncode == 2 and "255" in done.stderr, done.stderr
