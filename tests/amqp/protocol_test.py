"""Negotiation, framing, limits and flow control, with frames that no client library would send."""
import contextlib
import socket
import struct

from amqp_cluster import declare, depth, open_channel, publish, shared, varve_only
from pika import spec
from raw_amqp import BODY, HEADER, HEARTBEAT, METHOD, PROTOCOL_HEADER, Raw, frame, header, message, method, sized
from varve_harness import wait_for

PUBLISH = method(1, spec.Basic.Publish(0, "", "nowhere"))


def raw(node=1):
    return Raw(shared().brokers[node].amqp)


def logged(text):
    wait_for(lambda: text in shared().brokers[1].log(), f"the log to say {text}")


def with_headers(entries):
    return b"\x20\0" + sized(entries)


@varve_only
def test_the_broker_announces_its_capabilities():
    with raw() as client:
        tune = client.login()
        assert (tune.channel_max, tune.frame_max, tune.heartbeat) == (2047, 131072, 60)
        assert client.start.server_properties["product"] == "varve"
        capabilities = client.start.server_properties["capabilities"]
        assert all(capabilities[name] for name in [
            "publisher_confirms", "basic.nack", "consumer_cancel_notify", "exchange_exchange_bindings",
            "connection.blocked", "authentication_failure_close", "per_consumer_qos", "direct_reply_to"])


def test_amqplain():
    for password, answer in [(b"guest", spec.Connection.Tune), (b"wrong", spec.Connection.Close)]:
        with raw() as client:
            response = b"\5LOGINS" + sized(b"guest") + b"\10PASSWORDS" + sized(password)
            assert isinstance(client.login("AMQPLAIN", response), answer)


@varve_only
def test_malformed_logins_are_refused():
    for mechanism, response in [("PLAIN", b"guest"), ("PLAIN", b"root\0guest\0guest"), ("PLAIN", b"\0guest\0guest\0"),
                                ("AMQPLAIN", b"\xff"), ("EXTERNAL", b""), ("GSSAPI", b"")]:
        with raw() as client:
            assert client.login(mechanism, response).reply_code == 403


@varve_only
def test_other_protocols_are_named_in_the_log():
    for first, name in [(b"AMQP\0\1\0\0", "AMQP 1.0"), (b"\x16\3\1\2\0\1\0\1", "TLS"), (b"PRI * HT", "HTTP/2 or gRPC"),
                        (b"\0\0\0\x20\0\x12\0\3", "a Kafka request"), (b"GET / HT", "HTTP")]:
        with raw() as client:
            client.send(first)
            assert client.input.read(8) == (b"HTTP/1.1" if name == "HTTP" else PROTOCOL_HEADER)
        logged(f"the client sent {name} to the AMQP port")


@varve_only
def test_a_client_gets_little_before_it_logs_in():
    for code, frames in [(501, struct.pack(">BHI", METHOD, 0, 100_000)), (504, method(1, spec.Channel.Open())),
                         (503, method(0, spec.Connection.Open("/")))]:
        with raw() as client:
            client.send(PROTOCOL_HEADER, frames)
            client.expect(spec.Connection.Start)
            assert client.expect(spec.Connection.Close).reply_code == code
    with raw() as client:
        with contextlib.suppress(ConnectionError):
            client.send(PROTOCOL_HEADER, frame(HEARTBEAT, 0, b"") * 9000)
        client.await_end()
    logged("more than 24576 bytes before its connection was open")


@varve_only
def test_tuning_beyond_the_limits_is_refused():
    for channel_max, frame_max in [(2048, 4096), (10, 4095), (10, 131073)]:
        with raw() as client:
            client.login()
            assert client.call(0, spec.Connection.TuneOk(channel_max, frame_max, 0)).reply_code == 530


def test_a_connection_without_a_token_may_update_its_secret():
    with raw().open() as client:
        client.send(frame(METHOD, 0, struct.pack(">HH", 10, 70) + sized(b"other") + b"\0"))
        assert client.frame()[2] == struct.pack(">HH", 10, 71)


def nested(levels):
    table = b""
    for _ in range(levels):
        table = b"\1kF" + sized(table)
    return table


@varve_only
def test_protocol_errors_close_only_their_connection():
    with open_channel() as bystander:
        consume = method(1, spec.Basic.Consume(0, declare(bystander), "tag", nowait=True))
        for code, frames in [
                (501, struct.pack(">BHI", BODY, 1, 2**31)),
                (501, frame(9, 1, b"")),
                (501, frame(METHOD, 1, b"\0\x3c\0\x50")),
                (501, method(1, spec.Tx.Select())[:-1] + b"\0"),
                (505, frame(HEARTBEAT, 1, b"")),
                (501, PUBLISH + header(1, 1) + frame(BODY, 1, b"too long")),
                (501, PUBLISH + header(1, 0, b"\x80\0\5ab")),
                (502, PUBLISH + header(1, 0, with_headers(b"\1k?"))),
                (503, method(1, spec.Connection.Open("/"))),
                (503, method(0, spec.Tx.Select())),
                (504, method(1, spec.Channel.Open())),
                (504, method(2, spec.Tx.Select())),
                (505, header(1, 0)),
                (505, frame(BODY, 1, b"x")),
                (505, PUBLISH + PUBLISH),
                (530, method(2048, spec.Channel.Open())),
                (530, consume + consume),
                (540, method(1, spec.Basic.Publish(0, "", "", immediate=True)) + header(1, 0)),
                (540, frame(METHOD, 1, b"\0\x63\0\1"))]:
            with raw().open() as client:
                client.send(frames)
                close = client.expect(spec.Connection.Close)
                assert close.reply_code == code, (frames[:40], close)
                with contextlib.suppress(ConnectionError):
                    client.send(method(0, spec.Connection.CloseOk()))
                client.await_end()
        declare(bystander)


@varve_only
def test_a_message_beyond_a_limit_closes_the_channel_before_its_body_arrives():
    with raw().open() as client:
        for text, announced in [("message size", header(1, 16 * 2**20 + 1)),
                                ("deeper than 16", header(1, 1, with_headers(nested(1000)))),
                                ("more than 4096", header(1, 1, with_headers(b"\0V" * 4097)))]:
            client.send(PUBLISH, announced)
            close = client.expect(spec.Channel.Close)
            assert (close.reply_code, close.class_id, close.method_id) == (406, 60, 40), close
            assert text in close.reply_text, close
            client.send(frame(BODY, 1, b"ignored"), method(1, spec.Channel.CloseOk()))
            assert isinstance(client.call(1, spec.Channel.Open()), spec.Channel.OpenOk)


@varve_only
def test_a_message_at_the_limits_arrives():
    body, properties = bytes(7 * 2**20), with_headers(nested(15) + b"\0V" * (4096 - 15))
    with raw().open() as client:
        queue = client.declare()
        client.send(message(1, queue, body, properties), method(1, spec.Basic.Get(0, queue, no_ack=True)))
        client.expect(spec.Basic.GetOk)
        assert frame(*client.frame()) == header(1, len(body), properties)
        assert b"".join(client.frame()[2] for _ in range(57)) == body


@varve_only
def test_unfinished_messages_are_limited():
    with raw().open() as client:
        for channel in range(2, 12):
            client.call(channel, spec.Channel.Open())
            client.send(method(channel, spec.Basic.Publish(0, "", "")), header(channel, 7 * 2**20))
        assert client.expect(spec.Connection.Close).reply_code == 506


def test_both_sides_may_close_a_channel_at_once():
    with raw().open() as client:
        client.send(method(1, spec.Basic.Ack(1)))
        client.expect(spec.Channel.Close)
        assert isinstance(client.call(1, spec.Channel.Close(200, "", 0, 0)), spec.Channel.CloseOk)
        client.send(method(1, spec.Channel.CloseOk()))
        assert isinstance(client.call(1, spec.Channel.Open()), spec.Channel.OpenOk)


def test_frames_of_channels_interleave():
    with raw().open() as client:
        queue = client.declare()
        client.call(2, spec.Channel.Open())
        start = spec.Basic.Publish(0, "", queue)
        client.send(method(1, start), method(2, start), header(2, 4), header(1, 4), frame(BODY, 1, b"aa"),
                    frame(HEARTBEAT, 0, b""), frame(BODY, 2, b"bb"), frame(BODY, 1, b"AA"), frame(BODY, 2, b"BB"))
        client.call(1, spec.Basic.Consume(0, queue, no_ack=True))
        frames = [client.frame() for _ in range(6)]
        assert sorted(payload for kind, _, payload in frames if kind == BODY) == [b"aaAA", b"bbBB"]


def test_pipelined_methods_take_effect_in_order():
    with raw().open() as client:
        queue = client.declare() + "-next"
        queue = queue.removeprefix("amq.")
        client.send(method(1, spec.Queue.Declare(0, queue, exclusive=True, nowait=True)),
                    method(1, spec.Queue.Bind(0, queue, "amq.direct", queue, nowait=True)),
                    message(1, queue, b"bound", exchange="amq.direct"),
                    method(1, spec.Queue.Unbind(0, queue, "amq.direct", queue)),
                    message(1, queue, b"unbound", exchange="amq.direct"), method(1, spec.Queue.Purge(0, queue)))
        client.expect(spec.Queue.UnbindOk)
        assert client.expect(spec.Queue.PurgeOk).message_count == 1


def test_every_field_type_survives_byte_for_byte():
    values = [b"t\1", b"b\xff", b"B\xff", b"s\xff\xfe", b"u\xff\xfe", b"I\0\0\0\1", b"i\xff\0\0\1", b"l" + b"\1" * 8,
              b"f\x3f\x80\0\0", b"d" + b"\x40" * 8, b"D\2\0\0\1\0", b"S" + sized(b"\xff"), b"x" + sized(b"\0"),
              b"T" + b"\0" * 8, b"V", b"A" + sized(b"Vt\0"), b"F" + sized(nested(5)), b"S" + sized(b"")]
    properties = with_headers(b"".join(bytes([1, ord("z") - n]) + value for n, value in enumerate(values)))
    with raw().open() as client:
        queue = client.declare()
        client.send(message(1, queue, b"", properties), method(1, spec.Basic.Get(0, queue, no_ack=True)))
        client.expect(spec.Basic.GetOk)
        assert frame(*client.frame()) == header(1, 0, properties)


def test_confirms_cover_each_publish_once_and_follow_returns():
    with raw().open() as client:
        queues = [client.declare() for _ in range(4)] + ["nowhere"]
        client.call(1, spec.Confirm.Select())
        client.send(*(message(1, queues[n % 5], b"x", mandatory=True) for n in range(1000)))
        undecided, returns = set(range(1, 1001)), 0
        while undecided:
            answer = client.method()
            if isinstance(answer, spec.Basic.Return):
                returns += 1
                continue
            assert isinstance(answer, spec.Basic.Ack) and answer.delivery_tag in undecided, answer
            undecided -= set(range(answer.delivery_tag + 1)) if answer.multiple else {answer.delivery_tag}
            assert returns >= sum(tag not in undecided for tag in range(5, 1001, 5))


def test_heartbeats_are_sent_and_a_silent_client_loses_its_deliveries():
    with open_channel() as channel, raw().open(heartbeat=1) as client:
        publish(channel, queue := declare(channel), "held")
        client.call(1, spec.Basic.Get(0, queue))
        assert [client.frame()[0] for _ in range(3)] == [HEADER, BODY, HEARTBEAT]
        client.await_end()
        wait_for(lambda: depth(channel, queue) == 1, "the delivery to return")


@varve_only
def test_what_a_vanishing_client_sent_takes_effect():
    with open_channel() as channel:
        queue = declare(channel)
        with raw().open() as client:
            client.send(method(1, spec.Queue.Declare(0, queue, nowait=True)), message(1, queue, b"x") * 100)
        wait_for(lambda: depth(channel, queue) == 100, "the messages")


@varve_only
def test_a_consumer_that_does_not_read_is_paused():
    with open_channel() as channel, raw().open() as client:
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        queue = declare(channel)
        client.call(1, spec.Basic.Consume(0, queue, no_ack=True))
        publish(channel, queue, *[bytes(500_000)] * 64)
        assert depth(channel, queue) > 0
        for _ in range(64):
            client.expect(spec.Basic.Deliver)
        assert depth(channel, queue) == 0


@varve_only
def test_connections_are_counted():
    with raw(3).open() as client:
        client.call(2, spec.Channel.Open())
        wait_for(lambda: shared()[3].metric("varve_amqp_channels") == 2, "two channels")
        assert shared()[3].metric("varve_amqp_connections") == 1
    wait_for(lambda: shared()[3].metric("varve_amqp_channels") == 0, "no channels")
    assert shared()[3].metric("varve_amqp_received_bytes_total") > 0
