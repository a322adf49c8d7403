"""A confirmation covers what its preview has shown, and a reset of offsets says what it skips."""
import os
import select
import subprocess
from collections.abc import Callable
from typing import Any

import pika
import pytest
from varve_harness import Cluster, Refused, wait_for
from wire_client import WireClient, error_codes


def confirm(cluster: Cluster, command: str, meanwhile: Callable[[], object]) -> tuple[int, str]:
    """Runs the command on a terminal, and calls `meanwhile` between its question and the answer yes."""
    code, said = cluster.on_terminal(*command.split(), answer="yes", meanwhile=meanwhile)
    assert "Type yes" in said, said
    return code, said


def fill_queue(cluster: Cluster, queue: str, messages: int, host: str = "/") -> None:
    cluster.varve("queue", "delete", queue, "--if-exists", "--yes", "--vhost", host)
    cluster.varve("queue", "create", queue, "--vhost", host)
    cluster.varve("queue", "send", queue, *["m"] * messages, "--vhost", host)


def committed(cluster: Cluster, group: str) -> list[int]:
    return [row["committed"] for row in cluster.cli.json("group", "lag", group)]


def resets(cluster: Cluster, *filters: str) -> list[str]:
    events = cluster.cli.json("cluster", "events", *filters)["events"]
    return [event["fields"]["offsets"] for event in events if event["event"] == "offsets_reset"]


@pytest.mark.parametrize("verb", ["purge", "delete", "delete --if-exists"])
def test_a_yes_spares_a_queue_that_was_created_again(shared_cluster: Cluster, name: str, verb: str) -> None:
    fill_queue(shared_cluster, name, 2)
    code, said = confirm(shared_cluster, f"queue {verb} {name}", lambda: fill_queue(shared_cluster, name, 5))
    assert code != 0 and "(2 messages)" in said and "created again after the preview" in said, said
    code, said = confirm(shared_cluster, f"queue {verb} {name}", lambda: None)
    assert code == 0 and said.count("(5 messages)") == 2, said


def test_a_yes_spares_a_virtual_host_with_a_queue_that_was_not_shown(shared_cluster: Cluster, name: str) -> None:
    shared_cluster.varve("vhost", "create", name)
    for why in "was not in the preview", "created again":
        code, said = confirm(shared_cluster, f"vhost delete {name}", lambda: fill_queue(shared_cluster, "q", 5, name))
        assert code != 0 and why in said, said
    code, said = confirm(shared_cluster, f"vhost delete {name}", lambda: None)
    assert code == 0 and said.count("(1 queue, 5 messages)") == 2, said


@pytest.mark.parametrize("command", ["trim {} --all", "alter {} --set retention.ms=1s", "delete {}"])
def test_a_topic_that_was_created_again_is_not_called_missing(shared_cluster: Cluster, name: str, command: str) -> None:
    def fill() -> None:
        shared_cluster.varve("topic", "delete", name, "--if-exists", "--yes")
        shared_cluster.create_topic(name)
        shared_cluster.api.produce(name, ["v"])

    fill()
    code, said = confirm(shared_cluster, "topic " + command.format(name), fill)
    assert code == 3 and "created again" in said and "Create the topic" not in said, said


def test_a_reset_asks_only_if_it_skips_records(shared_cluster: Cluster, name: str) -> None:
    shared_cluster.create_topic(name)
    shared_cluster.api.produce(name, ["v"] * 10)
    reset = f"group reset {name} --topic {name} --to"
    shared_cluster.varve(*reset.split(), 2, "--create")
    shared_cluster.varve(*reset.split(), 1)
    shared_cluster.varve("topic", "trim", name, "--before", 3, "--yes")
    refused = shared_cluster.cli.attempt(*reset.split(), "end")
    assert refused.returncode == 2 and "7 unread records" in refused.stderr and "--yes" in refused.stderr
    assert committed(shared_cluster, name) == [1]
    shared_cluster.varve(*reset.split(), "start")
    assert confirm(shared_cluster, f"{reset} end", lambda: shared_cluster.api.produce(name, ["late"]))[0] == 0
    assert committed(shared_cluster, name) == [10]
    assert "skips up to 1 unread record" in shared_cluster.cli.attempt(*reset.split(), "end", "--yes").stderr
    assert committed(shared_cluster, name) == [11]


@pytest.mark.parametrize("to", [{"position": {"offset": 1}}, {"shift": 1}])
def test_the_broker_wants_the_partitions_of_an_offset(shared_cluster: Cluster, name: str, to: dict[str, Any]) -> None:
    shared_cluster.create_topic(name, 2)
    for partition in range(2):
        shared_cluster.api.produce(name, ["v"], partition)
    reset = ("group", "reset", name, "--topic", name)
    shared_cluster.varve(*reset, "--to", "start", "--create")
    with pytest.raises(Refused, match="needs the field partitions"):
        shared_cluster.api.call("ResetOffsets", group=name, resets=[{"topic": name} | to])
    assert committed(shared_cluster, name) == [0, 0]
    shared_cluster.varve(*reset, *(("--shift", 1) if "shift" in to else ("--to", 1)), "--all-partitions", "--yes")
    assert committed(shared_cluster, name) == [1, 1]


def test_the_events_keep_every_offset_of_a_wide_reset(shared_cluster: Cluster, name: str) -> None:
    partitions = 80  # Their offsets do not fit into one event.
    shared_cluster.create_topic(name, partitions)
    shared_cluster.varve("group", "reset", f"{name}-group", "--topic", name, "--to", "start", "--create")
    for option, value in ("--topic", name), ("--group", f"{name}-group"):
        assert ", ".join(resets(shared_cluster, option, value)) == ", ".join(
            f"{partition}: none to 0" for partition in range(partitions))


def test_the_deletion_of_a_group_is_an_event_with_its_offsets(shared_cluster: Cluster, name: str) -> None:
    shared_cluster.create_topic(name)
    shared_cluster.api.produce(name, ["v"] * 2)
    shared_cluster.varve("consume", name, "-g", name, "-e")
    shared_cluster.varve("group", "delete", name, "--yes")
    assert resets(shared_cluster, "--group", name) == ["0: 2 to none"]


@pytest.mark.parametrize("field", ["start", "end"])
def test_a_position_that_is_false_is_refused(shared_cluster: Cluster, name: str, field: str) -> None:
    shared_cluster.create_topic(name)
    shared_cluster.varve("group", "reset", name, "--topic", name, "--to", "start", "--create")
    with pytest.raises(Refused, match="names neither"):
        shared_cluster.api.call("ResetOffsets", group=name, resets=[{"topic": name, "position": {field: False}}])


def test_a_forward_reset_by_kafkas_tools_is_an_event(shared_cluster: Cluster, name: str) -> None:
    shared_cluster.create_topic(name)
    shared_cluster.api.produce(name, ["v"] * 10)
    shared_cluster.varve("consume", name, "-g", name, "-n", 3)
    topics = [{"name": name, "partitions": [{"partition_index": 0, "committed_offset": 7}]}]
    with WireClient(shared_cluster[1].kafka) as client:
        wait_for(lambda: not error_codes(client.ask("OffsetCommit", 9, group_id=name, topics=topics)), "the commit")
    assert resets(shared_cluster, "--group", name) == ["0: 3 to 7"]


def test_a_dry_run_has_its_settings_and_its_loss_in_json(shared_cluster: Cluster, name: str) -> None:
    shared_cluster.create_topic(name)
    shared_cluster.api.produce(name, ["v"] * 3)
    for ms, lost in (1000, [3]), (86_400_000, []):
        (topic,) = shared_cluster.cli.json("topic", "alter", name, "--set", f"retention.ms={ms}", "--dry-run")
        assert (topic["settings"]["retention.ms"], topic["loses"]) == (str(ms), bool(lost))
        assert [loss["records"] for loss in topic["losses"]] == lost


def test_the_time_zero_is_1970(shared_cluster: Cluster, name: str) -> None:
    shared_cluster.create_topic(name)
    shared_cluster.api.produce(name, ["v"] * 3)
    assert shared_cluster.cli.json("topic", "trim", name, "--before", "@0", "--yes") == {"log_start": 0}


@pytest.mark.parametrize("command", ["produce", "queue send"])
def test_a_closed_standard_input_is_an_error(shared_cluster: Cluster, name: str, command: str) -> None:
    shared_cluster.create_topic(name)
    shared_cluster.varve("queue", "create", name)
    words = [shared_cluster.cli.program, *command.split(), name]
    process = shared_cluster.spawn(["sh", "-c", 'exec "$@" <&-', "sh", *words], stderr=subprocess.PIPE, text=True)
    assert "standard input is closed" in process.communicate(timeout=30)[1] and process.returncode == 1


def test_a_closed_standard_output_commits_nothing(shared_cluster: Cluster, name: str) -> None:
    shared_cluster.create_topic(name)
    shared_cluster.varve("produce", name, "7 bytes")  # An eventfd that has taken the number accepts 8 bytes.
    words = [shared_cluster.cli.program, "consume", name, "-g", name, "-e"]
    process = shared_cluster.spawn(["sh", "-c", 'exec "$@" >&-', "sh", *words], stderr=subprocess.PIPE, text=True)
    assert "standard output is closed" in process.communicate(timeout=30)[1] and process.returncode == 1
    assert shared_cluster.varve("consume", name, "-g", name, "-e") == "7 bytes\n"


def test_a_reset_counts_the_records_of_a_partition_without_an_offset(shared_cluster: Cluster, name: str) -> None:
    shared_cluster.create_topic(name)
    shared_cluster.api.produce(name, ["v"])
    shared_cluster.varve("consume", name, "-g", name, "-e")
    shared_cluster.varve("topic", "add-partitions", name, "--partitions", 2)
    shared_cluster.api.produce(name, ["v"] * 5, 1)
    refused = shared_cluster.cli.attempt("group", "reset", name, "--topic", name, "--to", "end")
    assert refused.returncode == 2 and "5 unread records" in refused.stderr, refused


def test_a_yes_spares_the_offsets_of_a_topic_that_was_created_again(shared_cluster: Cluster, name: str) -> None:
    def fill() -> None:
        shared_cluster.varve("topic", "delete", name, "--if-exists", "--yes")
        shared_cluster.create_topic(name)
        shared_cluster.api.produce(name, ["v"] * 3)

    fill()
    shared_cluster.varve("consume", name, "-g", name, "-n", 1)
    code, said = confirm(shared_cluster, f"group reset {name} --topic {name} --to end", fill)
    assert code == 1 and "created again" in said, said
    assert shared_cluster.varve("consume", name, "-g", name, "-e") == "v\n" * 3


def test_a_yes_spares_the_next_transaction(shared_cluster: Cluster, name: str) -> None:
    def begin() -> None:
        api.produce(name, ["v"], producer=producers[-1], transactional_id=name)

    def commit_and_begin() -> None:
        producers.append(api.end_transaction(name, producers[-1], commit=True))
        begin()

    api = shared_cluster.api
    shared_cluster.create_topic(name)
    producers = [api.init_producer(name, transaction_timeout_ms=900_000)]
    begin()
    code, said = confirm(shared_cluster, f"txn abort {name}", commit_and_begin)
    assert code == 1 and "that transaction has ended" in said, said
    api.end_transaction(name, producers[-1], commit=True)
    wait_for(lambda: len(api.read(name)) == 2, "both records")


def test_a_yes_spares_an_acl_that_was_not_shown(cluster: Cluster, name: str) -> None:
    cluster.accept_users()
    cluster.varve("acl", "allow", name, "--topic", "t", "--read")
    code, said = confirm(cluster, f"acl delete {name} --topic t",
                         lambda: cluster.varve("acl", "deny", name, "--topic", "t", "--write"))
    assert code == 1 and "ACLs have changed" in said, said
    assert len(cluster.cli.json("acl", "list", name)) == 2


def test_an_unbinding_names_the_exchange_and_the_messages_that_go_with_it(shared_cluster: Cluster, name: str) -> None:
    with shared_cluster.amqp() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.exchange_declare(name, "x-delayed-message", auto_delete=True, arguments={"x-delayed-type": "fanout"})
        channel.queue_declare(name, durable=True)
        channel.queue_bind(name, name, "k")
        for _ in range(2):
            channel.basic_publish(name, "k", b"m", pika.BasicProperties(headers={"x-delay": 3_600_000}))
    unbind = ("exchange", "unbind", name, "--queue", name, "--routing-key", "k")
    dry_run = shared_cluster.cli.attempt(*unbind, "--dry-run")
    for said in dry_run.stderr, shared_cluster.on_terminal(*unbind, answer="no")[1]:
        assert "its last binding" in said and "2 delayed messages wait" in said, said


def test_no_command_waits_at_a_question_in_a_log(cluster: Cluster, name: str, cleanup: Any) -> None:
    cluster.accept_users()
    cluster.create_topic(name)
    keyboard, terminal = os.openpty()
    for descriptor in keyboard, terminal:
        cleanup.callback(os.close, descriptor)

    def start(*words: str) -> subprocess.Popen[bytes]:
        return cluster.spawn([cluster.cli.program, *words], stdin=terminal, stdout=subprocess.DEVNULL,
                             stderr=subprocess.DEVNULL)

    assert start("acl", "deny", name, "--topic", name, "--all").wait(30) == 0
    deletion = start("topic", "delete", name)
    assert select.select([keyboard], [], [], 30)[0] and b"Type yes" in os.read(keyboard, 4096)
    os.write(keyboard, b"yes\n")
    assert deletion.wait(30) == 0


@pytest.mark.parametrize("redirection", [">/dev/full", ">&-"])
def test_a_failed_output_does_not_deny_the_change(shared_cluster: Cluster, name: str, redirection: str) -> None:
    def fail(*words: str) -> str:
        command = ["sh", "-c", f'exec "$@" {redirection}', "sh", shared_cluster.cli.program, *words]
        process = shared_cluster.spawn(command, stderr=subprocess.PIPE, text=True)
        said = str(process.communicate(timeout=30)[1])
        assert process.returncode == 1, said
        return said

    shared_cluster.create_topic(name)
    assert '"outcome":"unknown"' in fail("produce", name, "once", "-o", "json")
    assert shared_cluster.api.read(name) == [(0, "once")]
    assert "output" in fail("--version")
