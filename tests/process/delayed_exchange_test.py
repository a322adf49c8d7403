"""An x-delayed-message exchange holds a message, and routes it when it is due."""
import pathlib
import random

import pika
import pytest
from pika.exceptions import ChannelClosedByBroker, UnroutableError
from varve_harness import wait_for
from varve_harness.delay_scenarios import (
    AFTER_REBINDING,
    DELAY_SCENARIOS,
    HOUR,
    SOON,
    bind_queue,
    declare_delayed,
    prepare,
    receive,
    send,
    waiting,
)
from varve_harness.management import Management
from varve_harness.queue_scenarios import VirtualHost

DELAY_QUEUE = "amq.delayed.later"
BESIDE_JOBS = "copy40"  # in the same partition as the queue "jobs", so that the two share their messages
HOLDS_ONE = {"x-max-length": 1, "x-overflow": "reject-publish"}


@pytest.fixture
def host(shared_cluster, name):
    with VirtualHost([shared_cluster[1].amqp], Management.of(shared_cluster[1]), name).created() as made:
        yield made


@pytest.fixture
def channel(host):
    return prepare(host.channel())


def statistics(cluster, queue=DELAY_QUEUE, host=""):
    return cluster.api.call("DescribeQueue", queue=queue, virtual_host=host).queue.statistics


@pytest.mark.parametrize("scenario", DELAY_SCENARIOS)
def test_as_with_the_plugin(host, scenario):
    scenario(host)


def test_mandatory_grpc_and_a_commit_count_a_held_message_as_routed(shared_cluster, host, channel):
    channel.basic_publish("later", "key", "held", pika.BasicProperties(headers={"x-delay": HOUR}), mandatory=True)
    with pytest.raises(UnroutableError):
        channel.basic_publish("later", "key", "not held", mandatory=True)
    sent = shared_cluster.api.call("Send", exchange="later", virtual_host=host.name, messages=[{"delay_ms": HOUR}])
    assert not sent.results[0].HasField("error")
    transaction = host.channel()
    transaction.tx_select()
    for end in (transaction.tx_rollback, transaction.tx_commit):
        send(transaction, "held", HOUR)
        end()
    assert waiting(host) == 3


def test_an_unroutable_message_goes_to_the_alternate_or_is_reported(shared_cluster, host, channel):
    declare_delayed(channel, "guarded", alternate="amq.fanout")
    bind_queue(channel, exchange="amq.fanout")
    send(channel, "next hour", HOUR, "guarded")
    send(channel, "soon", SOON, "guarded")
    assert receive(channel)[2] == b"soon"
    send(channel, "lost", SOON)
    shared_cluster[1].await_log("dropped delayed messages that had no target")
    wait_for(lambda: statistics(shared_cluster, host=host.name).dropped == 1, "the drop")
    assert shared_cluster[1].metric("varve_queue_discarded_messages_total", reason="delayed_unroutable") >= 1


def test_refused_messages_are_kept_and_let_others_pass(shared_cluster, host, channel):
    bind_queue(channel, "full", arguments=HOLDS_ONE)
    bind_queue(channel)
    batch = [{"body": b"%d" % number, "routing_key": "key", "delay_ms": SOON} for number in range(600)]
    shared_cluster.api.call("Send", exchange="later", virtual_host=host.name, messages=batch)
    wait_for(lambda: statistics(shared_cluster, host=host.name).refused_dead_letters == 599, "the refusals")
    assert [receive(channel)[2] for _ in batch] == [message["body"] for message in batch]
    assert receive(channel, "full")[2] != receive(channel, "full")[2]
    channel.queue_delete("full")
    wait_for(lambda: waiting(host) == 0, "the retries")
    assert channel.basic_get("jobs")[0] is None
    now = statistics(shared_cluster, host=host.name)
    assert (now.dead_lettered, now.expired, now.dropped, now.stalled_ms, list(now.problems)) == (0, 0, 0, 0, [])


def test_a_topic_waits_and_a_queue_deduplicates(shared_cluster, channel, name):
    shared_cluster.create_topic(name)
    channel.exchange_bind(f"varve.topic.{name}", "later", "key")
    bind_queue(channel, arguments={"x-varve-dedup-ms": HOUR})
    for body, delay in [("next hour", HOUR), ("a", SOON), ("a", SOON), ("b", SOON)]:
        send(channel, body, delay, message_id=body)
    assert [receive(channel)[2] for _ in range(2)] == [b"a", b"b"]
    wait_for(lambda: [value for _, value in shared_cluster.api.read(name)] == ["a", "a", "b"], "the records")


def test_max_queues_limits_delayed_exchanges_and_the_queues_that_they_leave(shared_cluster, host, channel):
    host.api.call("PUT", f"vhost-limits/{host.name}/max-queues", {"value": 3})
    for job in range(99):
        declare_delayed(channel, f"job{job}")
        if job < 4:
            send(channel, "next hour", HOUR, f"job{job}")
        if job < 2:
            channel.exchange_delete(f"job{job}")
    with pytest.raises(ChannelClosedByBroker, match=r"406.*max-queues.* 100 delayed exchanges"):
        declare_delayed(host.channel(), "more")
    for known in ("later", "job0"):
        declare_delayed(channel, known)
        send(channel, "next hour", HOUR, known)
    shared_cluster.varve("queue", "delete", "amq.delayed.job1", "--vhost", host.name, "--yes")
    declare_delayed(channel, "more")


def test_an_operator_lists_and_deletes_a_delay_queue_of_any_name(shared_cluster, host, channel):
    longest = "x" * 255
    declare_delayed(channel, longest)
    send(channel, "next hour", HOUR, longest)
    assert f"amq.delayed.{longest}" in str(shared_cluster.cli.json("queue", "list", "--vhost", host.name))
    assert not shared_cluster.api.call("ListQueues", virtual_host=host.name).queues
    shared_cluster.varve("queue", "delete", f"amq.delayed.{longest}", "--vhost", host.name, "--yes")
    assert waiting(host, longest) == 0
    bind_queue(channel, exchange=longest)
    send(channel, "soon", SOON, longest)
    assert receive(channel)[2] == b"soon"


def test_a_move_fails_while_the_source_holds_a_message(shared_cluster, cluster, host, channel):
    source = shared_cluster[1]
    cluster.varve("vhost", "create", host.name)
    move = ["queue", "move", "--from", f"amqp://guest:guest@{source.amqp}/{host.name}", "--all",
            "--management", f"http://{source.http}", "--statistics-age", "0s"]
    cluster.varve(*move)
    send(channel, "next hour", HOUR)
    result = cluster.cli.attempt(*move)
    assert result.returncode == 8 and "still holds delayed messages: 1" in result.stderr


def test_a_null_delay_is_no_delay(channel):
    bind_queue(channel)
    send(channel, "now", None)
    assert channel.basic_get("jobs")[1].headers == {"x-delay": None}


def hold_one_and_refuse_two(cluster, channel, host):
    bind_queue(channel, arguments=HOLDS_ONE)
    for body, delay in [("first", 0), ("refused", 1), ("refused", 1), ("next hour", HOUR)]:
        send(channel, body, delay)
    wait_for(lambda: statistics(cluster, host=host).refused_dead_letters == 2, "the refusals")


def test_deleting_a_delay_queue_discards_its_refused_messages(shared_cluster, host, channel):
    hold_one_and_refuse_two(shared_cluster, channel, host.name)
    counts = [shared_cluster.cli.json("queue", "delete", DELAY_QUEUE, "--vhost", host.name, flag)[0]["messages"]
              for flag in ("--dry-run", "--yes")]
    assert receive(channel)[2] == b"first"
    send(channel, "after the next retry", AFTER_REBINDING)
    assert (receive(channel)[2], counts) == (b"after the next retry", [3, 3])


def test_the_preview_of_deleting_an_exchange_counts_its_messages(shared_cluster, host, channel):
    preview = ("exchange", "delete", "later", "--vhost", host.name, "--dry-run")
    assert shared_cluster.cli.json(*preview)[0]["delayed_messages"] == 0
    hold_one_and_refuse_two(shared_cluster, channel, host.name)
    assert shared_cluster.cli.json(*preview)[0]["delayed_messages"] == 3
    assert "3 delayed messages wait" in shared_cluster.cli.attempt(*preview).stderr


def test_a_metric_shows_how_late_the_oldest_due_message_is(shared_cluster, host, channel):
    def overdue():
        return shared_cluster[1].metric("varve_queue_overdue_seconds", queue=DELAY_QUEUE, vhost=host.name)

    hold_one_and_refuse_two(shared_cluster, channel, host.name)
    wait_for(overdue, "the refused messages to be late")
    channel.queue_delete("jobs")
    wait_for(lambda: overdue() == 0, "only a message that is not due to be left")


@pytest.mark.parametrize(("exchange", "count", "batch"),
                         [("later", 4000, 500), ("later", 2000, 4), ("amq.fanout", 4000, 500)])
def test_messages_with_individual_delays_are_read_about_once(make_cluster, exchange, count, batch):
    def bytes_read():
        return int(pathlib.Path(f"/proc/{cluster[1].pid}/io").read_text().split()[1])

    cluster = make_cluster(1, settings={"storage.cache_bytes": 0})
    channel = prepare(cluster.amqp().channel())
    bind_queue(channel, exchange=exchange)
    if exchange == "amq.fanout":
        bind_queue(channel, BESIDE_JOBS, exchange=exchange)
    draw = random.Random(1)
    messages = [{"body": draw.randbytes(1000), "routing_key": "key", "delay_ms": draw.randrange(1000, 3000)}
                for _ in range(count)]
    before = bytes_read()
    for at in range(0, count, batch):
        cluster.api.call("Send", exchange=exchange, messages=messages[at:at + batch])
    deliveries = channel.consume("jobs", auto_ack=True, inactivity_timeout=60)
    assert {next(deliveries)[2] for _ in messages} == {message["body"] for message in messages}
    factor = (bytes_read() - before) / (1000 * count)
    print(f"the broker read {factor:.1f} times the size of the messages")
    assert factor < 20


def test_a_clean_restart_duplicates_no_due_message(make_cluster):
    # Waiting for the idle gRPC connection of this test would give the broker time to forward everything.
    cluster = make_cluster(1, settings={"drain_timeout": "0s"})
    with cluster.amqp() as connection:
        bind_queue(prepare(connection.channel()))
    for sent in range(0, 16000, 4000):
        cluster.api.call("Send", exchange="later",
                         messages=[{"routing_key": "key", "delay_ms": 1 + number // 8} for number in range(4000)])
        wait_for(lambda sent=sent: statistics(cluster, "jobs").ready > sent, "the forwarding to begin")
        cluster[1].stop()
        cluster[1].start()
    wait_for(lambda: not (held := statistics(cluster)).delayed + held.ready + held.dead_letters, "the last message")
    assert statistics(cluster, "jobs").ready == 16000


def test_deleting_a_virtual_host_counts_what_its_preview_counts(shared_cluster, name):
    shared_cluster.varve("vhost", "create", name)
    hold_one_and_refuse_two(shared_cluster, prepare(shared_cluster.amqp(virtual_host=name).channel()), name)
    for flag in ("--dry-run", "--yes"):
        deleted = shared_cluster.cli.json("vhost", "delete", name, flag)
        assert (deleted["queues"], deleted["messages"]) == (1, 4)


def test_clients_cannot_use_a_delay_queue(host, channel):
    send(channel, "next hour", HOUR)
    with pytest.raises(UnroutableError):
        channel.basic_publish("", DELAY_QUEUE, "by name", pika.BasicProperties(headers={"x-delay": 1}), mandatory=True)
    for method, *arguments in [("basic_get", DELAY_QUEUE), ("queue_purge", DELAY_QUEUE),
                               ("queue_bind", DELAY_QUEUE, "later"), ("queue_declare", "amq.delayed.other")]:
        with pytest.raises(ChannelClosedByBroker, match="403"):
            getattr(host.channel(), method)(*arguments)
    assert waiting(host) == 1


def test_the_rights_are_those_of_the_exchange_and_a_later_deny_holds_a_message(make_cluster):
    cluster = make_cluster(1, login=True)
    admin = prepare(cluster.amqp().channel())
    cluster.api.call("CreateUser", user="team", password="secret")
    cluster.varve("acl", "allow", "team", "--exchange", "later", "--queue", "*", "--create", "--read", "--write")
    cluster.varve("acl", "allow", "team", "--queue", "*", "--delete")
    team = prepare(cluster.amqp(credentials=pika.PlainCredentials("team", "secret")).channel())
    bind_queue(team, arguments=HOLDS_ONE)
    send(team, "first", 0)
    send(team, "second", SOON)
    cluster.api.call("CreateUser", user="watcher", password="secret")
    cluster.varve("acl", "allow", "watcher", "--exchange", "later", "--describe")
    assert Management.of(cluster[1], ("watcher", "secret")).get("exchanges/%2F/later")["messages_delayed"] == 1
    with pytest.raises(ChannelClosedByBroker, match=r"403.*exchange"):
        team.queue_delete(DELAY_QUEUE)
    cluster.varve("acl", "deny", "team", "--queue", "jobs", "--write")
    assert receive(admin)[2] == b"first"
    wait_for(lambda: "is denied" in statistics(cluster).dead_letter_refusal, "the refusal")
    assert admin.basic_get("jobs")[0] is None
    cluster.api.call("DeleteAcls", filters=[{"user": "team", "name": "jobs"}])
    assert receive(admin)[2] == b"second"


def test_messages_outlive_the_leader_of_their_delay_queue(make_cluster):
    cluster = make_cluster(3)
    bind_queue(prepare(cluster.amqp().channel()))
    batch = [{"body": b"%d" % number, "routing_key": "key", "delay_ms": AFTER_REBINDING} for number in range(50)]
    cluster.api.call("Send", exchange="later", messages=batch)
    leader = cluster.api.call("DescribeQueue", queue=DELAY_QUEUE).leader_node
    cluster[leader].kill()
    channel = cluster.amqp(leader % 3 + 1).channel()
    assert {receive(channel)[2] for _ in batch} == {message["body"] for message in batch}


def test_a_backup_has_the_waiting_and_the_refused_messages(make_cluster, tmp_path):
    live = make_cluster(1, {"object_store.url": f"file://{tmp_path}", "backup.interval": "0s"})
    channel = prepare(live.amqp().channel())
    bind_queue(channel, arguments=HOLDS_ONE)
    for body, delay in [("first", 0), ("refused", 1), ("next hour", HOUR)]:
        send(channel, body, delay)
    live.varve("backup", "now")
    assert [receive(channel)[2] for _ in range(2)] == [b"first", b"refused"]
    channel.queue_delete(DELAY_QUEUE)
    live.varve("queue", "restore", DELAY_QUEUE)
    assert (receive(channel)[2], statistics(live).delayed) == (b"refused", 1)
    restored = make_cluster(1, {"restore": f"file://{tmp_path}", "restore.offset_gap": 0})
    channel = restored.amqp().channel()
    assert [receive(channel)[2] for _ in range(2)] == [b"first", b"refused"]
    assert statistics(restored).delayed == 1


def test_the_advice_restores_messages_to_an_exchange_that_is_in_use(make_cluster, tmp_path):
    live = make_cluster(1, {"object_store.url": f"file://{tmp_path}", "backup.interval": "0s"})
    channel = prepare(live.amqp().channel())
    hold_one_and_refuse_two(live, channel, "")
    live.varve("backup", "now")
    channel.queue_delete(DELAY_QUEUE)
    send(channel, "new", HOUR)
    with pytest.raises(AssertionError, match=r"--as amq\.delayed\.NEW"):
        live.varve("queue", "restore", DELAY_QUEUE)
    channel.exchange_declare("old", "fanout", durable=True)
    channel.exchange_bind("later", "old")
    live.varve("queue", "restore", DELAY_QUEUE, "--as", "amq.delayed.old")
    assert [receive(channel)[2] for _ in range(3)] == [b"first", b"refused", b"refused"]
    assert statistics(live, "amq.delayed.old").delayed == 1
