"""A queue of the command line or of gRPC drops no confirmed message unless it was told to."""
import json

import pytest
from pika.exceptions import ChannelClosedByBroker
from queue_cluster import await_counts, describe, json_lines
from varve_harness import Refused, rpc, wait_for

Value = rpc.MESSAGES["QueueValue"]


@pytest.fixture
def cluster(shared_cluster):
    return shared_cluster


def send(cluster, queue, count):
    """Returns how many of the messages were confirmed."""
    messages = [{"body": b"%d" % number} for number in range(count)]
    return sum(not each.error.code for each in cluster.api.call("Send", queue=queue, messages=messages).results)


def reject_all(cluster, queue):
    cluster.varve("queue", "receive", queue, "--all", "--reject")


def test_a_length_limit_refuses_unless_the_overflow_is_named(cluster):
    cluster.varve("queue", "create", "own-limit", "--max-length", 3)
    cluster.varve("queue", "create", "policy-limit", "policy-drops")
    cluster.varve("queue", "create", "own-drops", "--max-length", 3, "--overflow", "drop-head")
    cluster.varve("policy", "set", "limit", "^policy-limit$", "--max-length", 3)
    cluster.varve("policy", "set", "drops", "^policy-drops$", "--max-length", 3, "--overflow", "drop-head")
    for queue, confirmed in ("own-limit", 3), ("policy-limit", 3), ("own-drops", 5), ("policy-drops", 5):
        assert send(cluster, queue, 5) == confirmed
        await_counts(cluster, queue, ready=3, dropped=confirmed - 3)


def test_failed_messages_are_kept_shown_and_redriven(cluster):
    cluster.varve("queue", "create", "failing", "--delivery-limit", 0, "--max-length", 2)
    send(cluster, "failing", 2)
    cluster.varve("queue", "receive", "failing", "--reject")
    cluster.varve("queue", "receive", "failing", "--release")
    cluster[1].restart()
    await_counts(cluster, "failing", ready=0, dropped=0, refused_dead_letters=2,
                 dead_letter_refusal="the queue has no dead-letter target")
    wait_for(lambda: cluster[1].metric("varve_queue_refused_dead_letters", queue="failing") == 2, "the metric")
    letters = json_lines(cluster.varve("queue", "peek", "failing", "--kept", "-o", "jsonl"))
    assert [each["headers"]["x-death"][0]["reason"] for each in letters] == ["rejected", "delivery_limit"]
    assert send(cluster, "failing", 1) == 0
    assert cluster.cli.json("queue", "redrive", "failing", "--kept")["moved"] == 2
    again = json_lines(cluster.varve("queue", "receive", "failing", "--all", "-o", "jsonl"))
    assert [(each["body"], each["earlier_deliveries"], each["headers"]) for each in again] == [
        ("0", 0, {}), ("1", 0, {})]
    await_counts(cluster, "failing", refused_dead_letters=0, dropped=0)


def test_kept_messages_are_purged_only_on_request_and_deleted_with_their_queue(cluster):
    cluster.varve("queue", "create", "purged")
    for command in ("purge", "purged", "--kept"), ("delete", "purged"):
        send(cluster, "purged", 3)
        reject_all(cluster, "purged")
        assert cluster.cli.json("queue", "purge", "purged", "--yes")[0]["messages"] == 0
        for mode in "--dry-run", "--yes":
            assert cluster.cli.json("queue", *command, mode)[0]["messages"] == 3


def test_kept_messages_move_when_they_get_a_target(cluster):
    cluster.varve("queue", "create", "no-target")
    to_late = ("--dead-letter-exchange", "late")
    cluster.varve("queue", "create", "missing-target", *to_late)
    for queue in "no-target", "missing-target":
        send(cluster, queue, 2)
        reject_all(cluster, queue)
        await_counts(cluster, queue, refused_dead_letters=2)
    cluster.varve("queue", "create", "late")
    cluster.varve("exchange", "create", "late", "--type", "fanout")
    cluster.varve("exchange", "bind", "late", "--queue", "late")
    cluster.varve("policy", "set", "target", "^no-target$", *to_late)
    await_counts(cluster, "late", ready=4)
    await_counts(cluster, "no-target", refused_dead_letters=0, dropped=0)


def test_a_queue_drops_what_it_was_told_to_drop(cluster):
    cluster.varve("queue", "create", "expiring", "--message-ttl", "0s")
    cluster.api.call("CreateQueue", queue="at-most-once",
                     arguments={"x-dead-letter-strategy": Value(text="at-most-once")})
    for queue in "expiring", "at-most-once":
        send(cluster, queue, 2)
        reject_all(cluster, queue)
        await_counts(cluster, queue, dropped=2, waiting_dead_letters=0)


@pytest.mark.parametrize("options, delayed", [((), 1), (("--backoff", "0s"), 0), (("--single-active-consumer",), 0)])
def test_a_released_message_waits_by_default(cluster, options, delayed):
    cluster.varve("queue", "create", queue := f"backoff{len(options)}", *options)
    send(cluster, queue, 1)

    def release():
        for each in cluster.api.call("Receive", queue=queue).deliveries:
            cluster.api.call("Settle", settlements=[{"receipt": each.receipt, "action": "RELEASE"}])
            return cluster.api.call("DescribeQueue", queue=queue).queue.statistics.delayed == delayed

    wait_for(release, f"{delayed} delayed messages")


def test_a_declaration_neither_compares_nor_changes_the_defaults_unless_it_names_them(cluster):
    cluster.varve("queue", "create", "ours", "--max-length", 5)
    with cluster.amqp() as connection:
        channel = connection.channel()
        for queue in "ours", "theirs":
            channel.queue_declare(queue, durable=True, arguments={"x-max-length": 5})
        channel.queue_declare("chosen", durable=True, arguments={"x-varve-defaults": "safe"})
        with pytest.raises(ChannelClosedByBroker, match="x-varve-defaults"):
            channel.queue_declare("chosen", durable=True, arguments={"x-varve-defaults": "rabbitmq"})
    cluster.varve("queue", "create", "theirs", "--max-length", 5)
    assert [describe(cluster, queue)["safe_defaults"] for queue in ("ours", "theirs", "chosen")] == [True, False, True]
    assert describe(cluster, "chosen")["arguments"] == {}
    with pytest.raises(Refused, match="INVALID_QUEUE_ARGUMENT"):
        cluster.api.call("CreateQueue", queue="wrong", arguments={"x-varve-defaults": Value(text="kind")})


def test_an_export_and_an_import_keep_the_defaults(cluster, tmp_path):
    cluster.varve("vhost", "create", "exported")
    host = ("--vhost", "exported")
    cluster.varve("queue", "create", "ours", *host)
    cluster.api.call("CreateQueue", queue="theirs", virtual_host="exported", classic_by_default=True)
    queues = json.loads(cluster.varve("definitions", "export", *host))["queues"]
    (path := tmp_path / "definitions.json").write_text(json.dumps({"queues": queues}))
    cluster.varve("queue", "delete", "ours", "theirs", "--yes", *host)
    cluster.varve("definitions", "import", path, *host)
    assert [(each["safe_defaults"], each["type"], each["arguments"])
            for each in cluster.cli.json("queue", "describe", "ours", "theirs", *host)] == [
                (True, None, {}), (False, "classic", {})]


def test_a_restore_keeps_the_defaults_and_the_kept_messages(make_cluster, tmp_path):
    cluster = make_cluster(1, {"object_store.url": tmp_path.as_uri(), "backup.interval": "0s"})
    cluster.varve("queue", "create", "ours")
    cluster.api.call("CreateQueue", queue="theirs", classic_by_default=True)
    send(cluster, "ours", 2)
    reject_all(cluster, "ours")
    cluster.varve("backup", "now")
    for queue, expected in ("ours", (True, 2)), ("theirs", (False, 0)):
        cluster.varve("queue", "restore", queue, "--as", queue + "-again")
        restored = describe(cluster, queue + "-again")
        assert (restored["safe_defaults"], restored["ready"]) == expected


@pytest.mark.parametrize("overflow", ["drop-head", "reject-publish", "reject-publish-dlx"])
@pytest.mark.parametrize("named", [False, True])
def test_a_redrive_stops_at_the_limit_of_its_target(cluster, overflow, named):
    queue = f"{overflow}-{named}"
    cluster.varve("queue", "create", queue, "--max-length", 2, "--overflow", overflow,
                  "--dead-letter-queue", queue + ".dead")
    for total in 2, 4:
        assert send(cluster, queue, 2) == 2
        reject_all(cluster, queue)
        await_counts(cluster, queue + ".dead", ready=total)
        await_counts(cluster, queue, waiting_dead_letters=0)
    done = cluster.cli.attempt("queue", "redrive", queue + ".dead", *(("--to", queue) if named else ()), "-o", "json")
    assert done.returncode == 8 and "length limit" in done.stderr
    assert json.loads(done.stdout) | {"moved": 2, "skipped": 2} == json.loads(done.stdout)
    assert cluster.varve("queue", "peek", queue + ".dead") == "0\n1\n"
    await_counts(cluster, queue, ready=2, dead_lettered=4, dropped=0)


def test_create_warns_of_an_existing_queue_that_may_drop_messages(cluster):
    with cluster.amqp() as connection:
        connection.channel().queue_declare("declared-first", durable=True)
    cluster.varve("queue", "create", "created-first")
    assert "may drop messages" in cluster.cli.attempt("queue", "create", "declared-first").stderr
    assert "may drop messages" not in cluster.cli.attempt("queue", "create", "created-first").stderr
