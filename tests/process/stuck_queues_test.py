"""Damage stays confined to its messages, and `varve doctor` names what holds a queue's clients up."""
import contextlib
import json
import os
import threading
from concurrent.futures import ThreadPoolExecutor

from varve_harness import reserved_address, rpc, run, wait_for

SHORT_JOURNAL = {"journal.file_bytes": "1MiB", "storage.sync_interval": "500ms"}


def cause(cluster, code):
    lines = cluster.cli.attempt("doctor", "-o", "jsonl").stdout.splitlines()
    return " ".join(found["cause"] for found in map(json.loads, lines) if found["code"] == code)


def describe(cluster, queue):
    return json.loads(cluster.varve("queue", "describe", queue, "-o", "jsonl"))


def receive(cluster, queue):
    return cluster.varve("queue", "receive", queue, "--all").split()


def files_with(broker, pattern, text):
    found = []
    for path in broker.data_dir.glob(pattern):
        with contextlib.suppress(FileNotFoundError):
            if text in path.read_bytes():
                found.append(path)
    return found


def stop_with_only_copy(cluster, text):
    """Has `text` erased from the journal, stops the broker, and returns the segment that has it."""
    cluster[1].restart()  # A start erases what the journal held before.
    wait_for(lambda: not files_with(cluster[1], "journal/*", text), "the journal's erasure", pause=0.3)
    cluster[1].stop()
    (segment,) = files_with(cluster[1], "groups/*/*.log", text)
    return segment


def test_a_consumer_is_not_told_where_the_damaged_file_is(make_cluster):
    cluster = make_cluster(1, SHORT_JOURNAL)
    cluster.create_topic("events")
    for value in ("first", "the-victim", "last"):
        cluster.api.produce("events", [value])
    segment = stop_with_only_copy(cluster, b"the-victim")
    segment.write_bytes(segment.read_bytes().replace(b"the-victim", b"the-VICTIM"))
    cluster[1].start()
    done = cluster.cli.attempt("consume", "events", "-e")
    assert segment.name in done.stderr and "groups/" not in done.stderr, done.stderr
    wait_for(lambda: str(segment.parent) in cluster[1].log() + cluster.cli.attempt("doctor").stdout, "the path")


def test_a_damaged_message_holds_back_no_other(make_cluster):
    cluster = make_cluster(1, SHORT_JOURNAL)
    bodies = [f"payload-{i}" for i in range(9)]
    with cluster.amqp() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for queue, messages in (("jobs", bodies), ("other11", ["hello"])):
            channel.queue_declare(queue, durable=True)
            for body in messages:
                channel.basic_publish("", queue, body)
    assert describe(cluster, "jobs")["partition"] == describe(cluster, "other11")["partition"]
    segment = stop_with_only_copy(cluster, b"payload-4")
    segment.write_bytes(segment.read_bytes().replace(b"payload-4", b"qayload-4"))
    cluster.start()

    assert receive(cluster, "jobs") == bodies[:4] + bodies[5:]
    assert receive(cluster, "other11") == ["hello"]
    assert 'queue "jobs": 1 message' in wait_for(lambda: cause(cluster, "queue_messages_unreadable"), "doctor")
    cluster.varve("queue", "purge", "jobs", "--yes")
    cluster[1].restart()
    cluster.varve("queue", "send", "jobs", "new")
    assert receive(cluster, "jobs") == ["new"]
    assert describe(cluster, "jobs")["problems"] == []


def test_a_feed_goes_back_for_offsets_that_are_used_again(make_cluster):
    cluster = make_cluster(1, SHORT_JOURNAL)
    cluster.create_topic("orders")
    for value in ("kept", "lost"):
        cluster.kcat("-P", "-t", "orders", stdin=value + "\n")
    segment = stop_with_only_copy(cluster, b"\x08lost")
    cluster.start()
    # The queue is full, so its feed reads again only when the new log is longer than the old one.
    cluster.varve("queue", "create", "jobs", "--topic", "orders", "--max-length", 2)
    wait_for(lambda: describe(cluster, "jobs")["ready"] == 2, "the copy")
    cluster[1].stop()
    os.truncate(segment, segment.read_bytes().index(b"\x08lost"))
    run([cluster[1].program, "recover", cluster[1].data_dir, "--accept-loss"])
    cluster.start()
    cluster.varve("produce", "orders", stdin="new1\nnew2\n")
    assert cluster.api.read("orders") == [(0, "kept"), (1, "new1"), (2, "new2")]

    got = []
    wait_for(lambda: got.extend(receive(cluster, "jobs")) or "new2" in got, "the last record")
    assert got == ["kept", "lost", "new1", "new2"]


def test_a_waiting_feed_shows_its_lag(cluster):
    cluster.create_topic("orders")
    cluster.api.produce("orders", ["first", "second", "third"])
    cluster.varve("queue", "create", "jobs", "--topic", "orders", "--max-length", 1)
    wait_for(lambda: cluster[1].metric("varve_queue_topic_lag_records", queue="jobs") == 2, "the lag", pause=0.3)
    assert describe(cluster, "jobs")["topic_lag"] == 2


def test_a_stopped_feed_shows_its_cause(make_cluster):
    cluster = make_cluster(1, SHORT_JOURNAL)
    cluster.create_topic("orders")
    for value in ("first", "payload"):
        cluster.api.produce("orders", [value])
    segment = stop_with_only_copy(cluster, b"payload")
    segment.write_bytes(segment.read_bytes().replace(b"payload", b"qayload"))
    cluster.start()
    cluster.varve("queue", "create", "jobs", "--topic", "orders")

    assert 'partition 0 of topic "orders" at offset 1' in wait_for(
        lambda: cause(cluster, "queue_feed_stopped"), "doctor", pause=0.3)
    wait_for(lambda: cluster[1].metric("varve_queue_problems", queue="jobs") == 1, "the metric")
    wait_for(lambda: describe(cluster, "jobs")["topic_lag"] == 1, "the lag", pause=0.3)
    cluster.api.produce("orders", ["behind", "the", "damage"])
    wait_for(lambda: describe(cluster, "jobs")["topic_lag"] == 4, "the lag to grow", pause=0.3)
    assert "queue_feed_stopped" in cluster.varve("queue", "describe", "jobs")
    cluster.varve("topic", "trim", "orders", "--before", 5, "--yes")
    cluster.api.produce("orders", ["last"])
    wait_for(lambda: describe(cluster, "jobs")["ready"] == 2, "the copy to go on", pause=0.3)
    assert receive(cluster, "jobs") == ["first", "last"]
    wait_for(lambda: not cause(cluster, "queue_feed_stopped"), "the condition to end", pause=0.3)
    assert "4 since the queue was created" in cause(cluster, "queue_lost_records")


def test_doctor_names_a_redelivery_loop(cluster):
    cluster.varve("queue", "create", "jobs", "--backoff", "0s")
    cluster.varve("queue", "send", "jobs", "poison")
    with cluster.amqp() as connection:
        channel = connection.channel()
        for _ in range(20):
            channel.basic_nack(channel.basic_get("jobs")[0].delivery_tag)
    assert "delivered 20 times" in wait_for(lambda: cause(cluster, "queue_redelivery_loop"), "doctor")
    assert receive(cluster, "jobs") == ["poison"]
    cluster.await_healthy()


class ProxyThatListsNoQueues(rpc.grpc.GenericRpcHandler):
    def __init__(self, broker):
        self.broker, self.released = broker, threading.Event()

    def service(self, details):
        def forward(request, _context):
            if details.method.endswith("/ListQueues"):
                self.released.wait()
            return self.broker.channel.unary_unary(details.method)(request, timeout=20)

        return rpc.grpc.unary_unary_rpc_method_handler(forward)


def test_doctor_is_not_healthy_while_the_queues_do_not_answer(make_cluster):
    address = reserved_address()
    cluster = make_cluster(1, {"advertise": address})
    proxy = ProxyThatListsNoQueues(cluster[1])
    server = rpc.grpc.server(ThreadPoolExecutor(16), [proxy])
    server.add_insecure_port(address)
    server.start()
    cluster.servers = address
    try:
        assert "DEADLINE_EXCEEDED" in wait_for(lambda: cause(cluster, "queues_unavailable"), "doctor")
        proxy.released.set()
        cluster.await_healthy()
    finally:
        proxy.released.set()
        server.stop(None)
