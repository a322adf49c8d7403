"""Misbehaving clients stop nobody else, on any listener. scripts/benchmark fair-shares measures the same table."""
import contextlib
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest
import raw_amqp
from pika import spec
from varve_harness import fairness, wait_for
from varve_harness.crowd import BEHAVIOURS
from varve_harness.fairness import LISTENERS, MEDIUM_BYTES, SMALL_BYTES, connect

MIB = 1 << 20
SHARE = 16 * MIB  # Of input, requests, replies and streams, with the smallest limit.
CLIENTS = 10  # They want more than a share, and outnumber the threads of the HTTP server.


@pytest.fixture(scope="module")
def stage(make_shared_cluster):
    return fairness.Stage(make_shared_cluster(1, {"memory.limit": "256MiB"}))


@pytest.fixture
def broker(stage):
    """Every test must leave the memory free."""
    broker = stage.cluster[1]
    yield broker
    series = [f'varve_memory_used_bytes{{share="{share}"}}'
              for share in ("input", "requests", "replies", "streams", "publishes", "http")]
    wait_for(lambda: not any(map(broker.metrics().__getitem__, series)), "the memory to be free")


def used(broker, share):
    return broker.metric("varve_memory_used_bytes", share=share)


def serve_everybody(stage):
    with contextlib.ExitStack() as cleanup:
        for listener in LISTENERS.values():
            round_trip = listener.polite(stage.cluster, cleanup)
            round_trip(SMALL_BYTES)
            round_trip(MEDIUM_BYTES)


def with_channels(broker, count):
    client = raw_amqp.Raw(broker.amqp).open()
    client.send(*(raw_amqp.method(number, spec.Channel.Open()) for number in range(2, count + 1)))
    for _ in range(count - 1):
        client.expect(spec.Channel.OpenOk)
    return client


def begin_message(channel, size, properties=b"\0\0"):
    return raw_amqp.method(channel, spec.Basic.Publish(0, "", "sink")) + raw_amqp.header(channel, size, properties)


def test_every_listener_has_a_row(broker):
    assert fairness.listeners_of(broker) == set(LISTENERS)


def test_the_shares_follow_the_limit(broker):
    assert broker.metric("varve_memory_limit_bytes") == 256 * MIB
    assert broker.metric("varve_memory_share_bytes", share="replies") == SHARE
    assert broker.metric("varve_memory_share_bytes", share="queues") == 64 * MIB
    assert broker.metric("varve_memory_share_bytes") < 208 * MIB
    assert broker.metric("varve_connections_limit", listener="kafka") <= 2048


@pytest.mark.parametrize("behaviour", BEHAVIOURS)
@pytest.mark.parametrize("listener", LISTENERS)
def test_others_are_served(stage, broker, listener, behaviour):
    row = LISTENERS[listener]
    share = row.output_share if behaviour == "never_reading" else row.input_share
    with stage.crowd([(listener, behaviour)] * CLIENTS):
        if behaviour not in ("flooding", "reconnecting"):
            size = broker.metric("varve_memory_share_bytes", share=share)
            wait_for(lambda: used(broker, share) > size / 4, f"the crowd to be charged for {share}")
        serve_everybody(stage)
        assert used(broker, "input") < SHARE + 8 * MIB


def test_a_fetch_in_flight_does_not_stop_the_other_calls_of_its_connection(stage, broker):
    def fetch():
        for _ in range(100):
            stage.cluster.api.fetch(f"of-{MEDIUM_BYTES}", 0, _for=0, _timeout=fairness.PATIENCE_SECONDS)

    with stage.crowd([("grpc", "never_reading")] * CLIENTS), ThreadPoolExecutor() as threads:
        wait_for(lambda: used(broker, "replies") > SHARE, "the memory to fill")
        fetching = threads.submit(fetch)
        while not fetching.done():
            broker.call("WhoAmI")
        fetching.result()


def test_the_largest_request_passes_stalled_clients_of_all_listeners(stage, broker):
    evictions = broker.metric("varve_memory_evictions_total")
    stalled = [(name, "stalled") for name in ("grpc", "kafka", "amqp")] * 2
    with stage.crowd(stalled), connect(broker.kafka, source="127.0.0.2") as client:
        wait_for(lambda: used(broker, "input") > SHARE / 2, "the memory to fill")
        assert b"polite" in fairness.kafka_call(client, fairness.kafka_produce(b"polite", bytes(33 * MIB)))
        wait_for(lambda: broker.metric("varve_memory_evictions_total") > evictions, "an eviction")


def test_clients_that_leave_while_they_wait_free_their_connections(stage, broker):
    def count(metric):
        series = broker.metrics()
        return sum(series[f'{metric}{{listener="{name}"}}'] for name in names)

    names = ("grpc", "kafka", "amqp")
    with stage.crowd([("kafka", "stalled")] * CLIENTS):
        wait_for(lambda: used(broker, "input") > SHARE / 2, "the memory to fill")
        accepted = count("varve_connections_accepted_total")
        with stage.crowd([(name, "reconnecting") for name in names] * CLIENTS):
            wait_for(lambda: count("varve_connections_accepted_total") > accepted + 200, "many connections")
        wait_for(lambda: count("varve_connections") <= CLIENTS + 2, "the connections to close", 30)


def test_large_requests_beyond_the_share_take_turns(broker):
    def ask(_):
        with connect(broker.kafka) as client:
            return fairness.kafka_call(client, struct.pack(">hhih", 18, 0, 5, -1) + bytes(12 * MIB))[:4]

    with ThreadPoolExecutor(6) as threads:
        assert list(threads.map(ask, range(6))) == [struct.pack(">i", 5)] * 6


def test_announced_bytes_hold_nothing(stage, broker):
    with contextlib.ExitStack() as cleanup:
        for _ in range(3):
            client = cleanup.enter_context(with_channels(broker, 8))
            client.send(*(begin_message(channel, 7 * MIB) for channel in range(1, 8)))
            assert isinstance(client.call(8, spec.Basic.Qos()), spec.Basic.QosOk)
        assert used(broker, "input") == 0
        serve_everybody(stage)


def test_headers_of_unfinished_messages_are_charged(broker):
    properties = b"\x20\0" + raw_amqp.sized(b"\x01hS" + raw_amqp.sized(bytes(120_000)))
    with with_channels(broker, 400) as client:
        client.send(*(begin_message(channel, 10, properties) for channel in range(1, 401)))
        close = client.expect(spec.Connection.Close)
        assert close.reply_code == 506 and "memory.limit" in close.reply_text


def test_channels_are_charged(broker):
    with with_channels(broker, 1) as client:
        client.send(*(raw_amqp.method(number, spec.Channel.Open()) for number in range(2, 1500)))
        while isinstance(reply := client.method(), spec.Channel.OpenOk):
            pass
        assert "no memory for another channel" in reply.reply_text


def test_open_transactions_do_not_take_the_memory_of_publishers(stage, broker):
    with with_channels(broker, 4) as client:
        for channel in range(1, 5):
            client.call(channel, spec.Tx.Select())
            client.send(raw_amqp.message(channel, "sink", bytes(3 * MIB)))
        assert "streams of this connection" in client.call(4, spec.Tx.Commit()).reply_text
        assert used(broker, "publishes") == 0 and used(broker, "streams") > 3 * MIB
        assert isinstance(client.call(1, spec.Tx.Commit()), spec.Tx.CommitOk)


def test_deliveries_wait_for_memory_and_keep_their_order(stage, broker):
    """The first message of each queue together would be twice what one connection may hold."""
    with stage.cluster.amqp() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        received = {channel.queue_declare("", exclusive=True).method.queue: [] for _ in range(4)}
        for queue, messages in received.items():
            channel.queue_bind(queue, "amq.fanout")
            channel.basic_consume(queue, lambda _, method, __, body, messages=messages: messages.append(
                (body[0], method.redelivered)), auto_ack=True)
        for number, size in enumerate((4 * MIB, 1, 1)):
            channel.basic_publish("amq.fanout", "", bytes([number]) * size)
        wait_for(lambda: connection.process_data_events(0.1) or sum(map(len, received.values())) == 12,
                 "all deliveries", pause=0)
        assert list(received.values()) == [[(0, False), (1, False), (2, False)]] * 4


@pytest.mark.parametrize("head", [b"GET /healthz HTTP/1.1\r\nHost: localhost\n\n", b"GET /healthz HTTP/1.1\n\n"])
def test_bare_line_feeds_end_an_http_request(broker, head):
    with connect(broker.http) as client:
        client.sendall(head)
        assert client.recv(100).startswith(b"HTTP/1.1 200")


def test_stalled_tls_handshakes_do_not_stop_probes(make_cluster):
    broker = make_cluster(1, tls=True)[1]
    with contextlib.ExitStack() as cleanup:
        for _ in range(int(broker.metric("varve_connections_limit", listener="http")) + 10):
            cleanup.enter_context(connect(broker.http)).sendall(b"\x16\x03\x01")
        assert broker.http_get("/healthz")[0] == 200
