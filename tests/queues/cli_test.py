"""varve queue, and what varve doctor says about queues."""
import json
import os
import pty
import re
import subprocess

import pika
from amqp_cluster import open_channel, shared, unique
from queue_cluster import await_counts, describe, json_lines, running
from varve_harness import program, wait_for


def queue(*arguments, **options):
    return shared().varve("queue", *arguments, **options)


def command(*arguments):
    return [program("VARVE"), "queue", *arguments, "--server", shared().servers]


def create(*flags):
    name = unique()
    queue("create", name, *flags)
    return name


def error_of(*arguments, code, stdin=b""):
    done = subprocess.run(command(*arguments, "-o", "json"), input=stdin, capture_output=True, timeout=60, check=False)
    assert done.returncode == code, done
    return json.loads(done.stderr.splitlines()[-1])["error"]


def test_messages_come_back_in_order_and_only_as_many_as_asked_for():
    name = create()
    queue("send", name, "first", "")
    assert json.loads(queue("send", name, "-o", "json", stdin="\ufeffthird\r\nfourth\r\n"))["messages"] == 2
    assert queue("peek", name) == "first\n\nthird\nfourth\n"
    assert queue("receive", name) == "first\n"
    await_counts(shared(), name, ready=3, delivered=1, acknowledged=1, unacknowledged=0)
    assert queue("receive", name, "--all") == "\nthird\nfourth\n"
    assert queue("receive", name) == ""
    lines = "".join(f"{number}\n" for number in range(5000))
    queue("send", name, stdin=lines)
    assert queue("receive", name, "--all") == lines


def test_every_flag_sets_its_argument():
    topic = unique("t")
    shared().varve("topic", "create", topic)
    name = create("--delivery-limit", "0", "--backoff", "1s", "--backoff-max", "1m", "--dead-letter-exchange",
                  "amq.direct", "--dead-letter-routing-key", "dead", "--dedup-window", "1h", "--message-ttl", "0s",
                  "--max-length", "10", "--max-length-bytes", "1KiB", "--overflow", "reject-publish", "--max-priority",
                  "5", "--expires", "1d", "--single-active-consumer", "--topic", topic, "--topic-from-latest",
                  "--content-type", "text/plain", "--transient", "--auto-delete")
    described = describe(shared(), name)
    assert (described["durable"], described["auto_delete"]) == (False, True)
    assert described["arguments"] == {
        "x-delivery-limit": 0, "x-varve-backoff-ms": 1000, "x-varve-backoff-max-ms": 60_000,
        "x-dead-letter-exchange": "amq.direct", "x-dead-letter-routing-key": "dead", "x-varve-dedup-ms": 3_600_000,
        "x-message-ttl": 0, "x-max-length": 10, "x-max-length-bytes": 1024, "x-overflow": "reject-publish",
        "x-max-priority": 5, "x-expires": 86_400_000, "x-single-active-consumer": True, "x-varve-topic": topic,
        "x-varve-topic-start": "latest", "x-varve-content-type": "text/plain"}


def test_dry_runs_change_nothing():
    name = unique()
    queue("create", name, "--dead-letter-queue", name + ".dead", "--dry-run")
    assert queue("list", "--prefix", name, "-o", "jsonl") == ""
    queue("create", name)
    queue("create", name)
    assert error_of("create", name, "--max-length", "1", "--dry-run", code=4)["reason"] == "QUEUE_MISMATCH"
    queue("send", name, "a", "b")
    for verb in ("purge", "delete"):
        assert json_lines(queue(verb, name, "--dry-run", "-o", "jsonl")) == [
            {"name": name, "messages": 2, "dry_run": True}]
        assert "--yes" in error_of(verb, name, code=2)["advice"]
    assert json.loads(queue("redrive", name, "--dry-run", "-o", "json"))["moved"] == 2
    for how in ("--dry-run", "--yes"):
        assert error_of("delete", name, "--if-empty", how, code=4)["reason"] == "QUEUE_NOT_EMPTY"
    assert json_lines(queue("purge", name, "--yes", "-o", "jsonl"))[0]["messages"] == 2
    queue("delete", name, "--if-empty", "--yes")
    queue("delete", name, "--if-exists", "--yes")


def test_errors_name_their_cause():
    for verb in (["describe"], ["peek"], ["receive"], ["receive", "--follow"], ["redrive"], ["purge", "-y"],
                 ["delete", "-y"]):
        assert error_of(*verb, "missing", code=3)["reason"] == "UNKNOWN_QUEUE", verb
    assert error_of("send", "missing", "a", code=3)["reason"] == "UNKNOWN_QUEUE"
    assert error_of("send", "missing", "--exchange", "a", code=3)["reason"] == "UNKNOWN_EXCHANGE"
    assert error_of("send", "amq.fanout", "--exchange", "a", code=3)["reason"] == "UNROUTABLE"
    assert "x-max-priority" in error_of("create", "bad", "--max-priority", "256", code=2)["message"]
    for dry_run in ([], ["--dry-run"]):
        assert error_of("create", "amq.mine", *dry_run, code=2)["reason"] == "RESERVED_NAME"
        assert error_of("create", "a\tb", *dry_run, code=2)["reason"] == "INVALID_QUEUE_NAME"
    name = create("--max-length", "1", "--overflow", "reject-publish")
    assert error_of("send", name, "fits", "does not", code=8)["reason"] == "QUEUE_FULL"
    assert error_of("send", name, stdin=b"x" * ((32 << 20) + 1), code=2)["reason"] == "MESSAGE_TOO_LARGE"
    assert "message_id" in error_of("send", name, "a", "--id", "x" * 256, code=2)["message"]
    assert "--id" in error_of("send", name, "a", "b", "--id", "7", code=2)["message"]


def test_dead_letters_have_a_history_and_can_be_redriven():
    name = unique()
    dead = name + ".dead"
    queue("create", name, "--delivery-limit", "1", "--backoff", "0s", "--dead-letter-queue", dead)
    queue("send", name, "rejected", "retried")
    queue("receive", name, "--reject")
    await_counts(shared(), dead, ready=1)
    attempts = [json.loads(queue("receive", name, "--release", "-o", "jsonl")) for _ in range(2)]
    assert [attempt["earlier_deliveries"] for attempt in attempts] == [0, 1]
    await_counts(shared(), dead, ready=2)
    deaths = [letter["headers"]["x-death"][0] for letter in json_lines(queue("peek", dead, "-o", "jsonl"))]
    assert [(death["queue"], death["reason"]) for death in deaths] == [(name, "rejected"), (name, "delivery_limit")]
    assert json.loads(queue("redrive", dead, "-n", "1", "-o", "json"))["moved"] == 1
    queue("send", dead, "never died")
    assert json.loads(queue("redrive", dead, "-o", "json", code=8)) == {
        "name": dead, "moved": 1, "skipped": 1, "dry_run": False}
    queue("redrive", dead, "--to", name)
    assert queue("receive", name, "--all") == "rejected\nretried\nnever died\n"


def test_priority_delay_and_deduplication():
    name = create("--max-priority", "9", "--dedup-window", "1h")
    queue("send", name, "late", "--delay", "1h")
    queue("send", name, "low", "--id", "1")
    queue("send", name, "low again", "--id", "1")
    queue("send", name, "high", "--priority", "9")
    await_counts(shared(), name, ready=2, delayed=1, duplicates=1)
    assert queue("receive", name, "--all") == "high\nlow\n"
    queue("send", name, "soon", "--delay", "300ms")
    assert queue("receive", name, "--wait", "30s") == "soon\n"


def test_amqp_clients_share_queues_messages_and_bindings():
    name = create()
    with open_channel() as channel:
        channel.queue_declare(name, durable=True)
        channel.queue_bind(name, "amq.topic", f"{name}.#")
        assert describe(shared(), name)["bindings"] == [
            {"exchange": "amq.topic", "routing_key": f"{name}.#", "arguments": {}}]
        assert f"{name}.#" in queue("describe", name)
        queue("send", "amq.topic", "--exchange", "--routing-key", f"{name}.a", "-H", "tenant=acme", "--id", "7",
              "--content-type", "text/plain", "--ttl", "1h", "native")
        _, properties, body = channel.basic_get(name, auto_ack=True)
        assert (body, properties.headers, properties.message_id, properties.content_type, properties.expiration) == (
            b"native", {"tenant": "acme"}, "7", "text/plain", "3600000")
        headers = {"n": 1, "yes": True, "none": None, "raw": b"\xff", "nested": {"list": [1, "two"]}}
        channel.basic_publish("", name, b"\xff\x00", pika.BasicProperties(headers=headers, reply_to="back"))
    message = json.loads(queue("receive", name, "-o", "jsonl"))
    assert (message["body_base64"], message["reply_to"]) == ("/wA=", "back")
    assert message["headers"] == {**headers, "raw": {"base64": "/w=="}}


def test_an_amqp_publish_lands_in_a_topic():
    topic = unique("t")
    shared().varve("topic", "create", topic)
    with open_channel(2) as channel:
        channel.basic_publish(f"varve.topic.{topic}", "anna", b"tea",
                              pika.BasicProperties(content_type="text/plain", headers={"till": "7"}))
    record = json.loads(shared().varve("consume", topic, "-e", "-o", "jsonl"))
    assert (record["key"], record["value"]) == ("anna", "tea")
    assert {"content-type": "text/plain", "till": "7"}.items() <= {
        header["key"]: header.get("value") for header in record["headers"]}.items()
    assert queue("receive", create("--topic", topic), "--wait", "30s") == "tea\n"


def test_names_and_bodies_cannot_steer_a_terminal():
    name = unique() + "\u202e"
    queue("create", name)
    queue("send", name, "\x1b[2Jgone")
    for output in (queue("list"), queue("describe", name), queue("peek", name, "-o", "jsonl")):
        assert "\u202e" not in output and "\x1b" not in output, output
    assert queue("peek", name) == "\x1b[2Jgone\n"
    ours, theirs = pty.openpty()
    subprocess.run(command("peek", name), stdout=theirs, timeout=60, check=True)
    assert os.read(ours, 100) == b"\\x1b[2Jgone\r\n"


def test_follow_prints_what_a_slow_pipe_sends():
    name = create()
    with running(command("receive", name, "--follow"), stdout=subprocess.PIPE) as follower, \
            running(command("send", name, "-q"), stdin=subprocess.PIPE, bufsize=0) as sender:
        for line in (b"the first line\n", b"the second line\n"):
            sender.stdin.write(line)
            assert follower.stdout.readline() == line
        await_counts(shared(), name, consumers=1, acknowledged=2)
        queue("delete", name, "--yes")
        assert follower.wait(60) == 8


def named():
    """What doctor says about queues."""
    done = subprocess.run([program("VARVE"), "doctor", "--queue-wait", "200ms", "-o", "jsonl", "-s", shared().servers],
                          capture_output=True, text=True, timeout=60, check=False)
    return " ".join(found["cause"] for found in json_lines(done.stdout) if found["code"] == "queue_not_drained")


def test_a_dead_letter_that_its_topic_refuses_is_reported_and_kept():
    topic = unique("t")
    shared().varve("topic", "create", topic, "--set", "value.format=json")
    name = create("--max-length", "0", "--overflow", "drop-head", "--dead-letter-exchange", f"varve.topic.{topic}")
    queue("send", name, "no JSON")
    cause = wait_for(lambda: re.search(f'"{name}" has 1 dead letter that cannot be published: .*', named()), "doctor")
    assert f'value.format of topic "{topic}"' in cause[0] and topic in queue("describe", name)
    leader = describe(shared(), name)["leader_node"]
    wait_for(lambda: shared()[leader].metric("varve_queue_refused_dead_letters", queue=name) == 1, "the metric")
    shared().varve("topic", "alter", topic, "--unset", "value.format")
    await_counts(shared(), name, refused_dead_letters=0, dead_letter_refusal="")
    assert name not in named()
    assert shared().varve("consume", topic, "-e") == "no JSON\n"


def test_doctor_names_a_queue_that_nobody_drains():
    waits = create("--message-ttl", "1h", "--dead-letter-exchange", "amq.direct")
    temporary, forgotten = create("--auto-delete"), create()
    for name in (waits, temporary, forgotten):
        queue("send", name, "a")
    wait_for(lambda: f'"{forgotten}" has 1 message ready, and no consumer' in named(), "doctor's warning")
    assert waits not in named() and temporary not in named()
    queue("receive", forgotten)
    assert forgotten not in named()
