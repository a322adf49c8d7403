"""The topic commands say what a change would lose, ask only then, and change only the topic that they have shown."""
import pytest
from command_cluster import cluster, on_terminal, varve

COMPACT = {"cleanup.policy": "compact"}


def fill(topic: str, settings: dict[str, str] | None = None) -> None:
    """Creates a topic with 10 records of 1 KiB in the first of its two partitions."""
    cluster().create_topic(topic, 2, settings=settings)
    cluster().api.produce(topic, ["x" * 1024] * 10, key=b"k")


def state(topic: str) -> object:
    described = cluster().api.call("GetTopic", name=topic).topic
    return described.id, described.partition_count, list(described.settings), len(cluster().api.read(topic))


@pytest.mark.parametrize(("settings", "change", "loss"), [
    ({}, "alter --set retention.ms=86400", "records older than retention.ms=86400 (1m26.4s): up to 10 of 10 records"),
    ({}, "alter --set retention.bytes=5KiB", "records beyond retention.bytes=5120 (5KiB): up to 7 of 10 records"),
    ({}, "alter --set cleanup.policy=compact", "all but the newest record of each key: up to 10 of 10 records"),
    (COMPACT | {"retention.ms": "600000"}, "alter --set cleanup.policy=delete", "records older than retention.ms="),
    (COMPACT | {"retention.ms": "600000"}, "alter --unset cleanup.policy", "records older than retention.ms="),
    (COMPACT, "add-partitions --partitions 3", "track of the keys"),
    ({}, "trim --before 4", "the records below offset 4 of partition 0: up to 4 of 10 records"),
    ({}, "trim --all --all-partitions", "all records of every partition: up to 10 of 10 records")])
def test_a_loss_is_counted_and_needs_a_yes(name: str, settings: dict[str, str], change: str, loss: str) -> None:
    fill(name, settings)
    command, before = ["topic", change.split()[0], name, *change.split()[1:]], state(name)
    assert f'topic "{name}" would lose {loss}' in varve(*command, "--dry-run").err
    refused = varve(*command, code=2).err
    assert loss in refused and "--yes" in refused
    assert state(name) == before
    varve(*command, "--yes")
    assert state(name) != before


@pytest.mark.parametrize("change", [
    "alter --set retention.ms=1d", "alter --set retention.bytes=1MiB", "alter --set max.message.bytes=2MiB",
    "add-partitions --partitions 3", "trim --all --partition 1"])
def test_a_change_that_loses_nothing_does_not_ask(name: str, change: str) -> None:
    fill(name)
    assert "would lose" not in varve("topic", change.split()[0], name, *change.split()[1:]).err


def test_an_empty_topic_has_nothing_to_lose(name: str) -> None:
    cluster().create_topic(name)
    change = ("topic", "alter", name, "--set", "retention.ms=1s", "--set", "cleanup.policy=compact,delete")
    assert "no records would be lost" in varve(*change, "--dry-run").err
    varve(*change)
    varve("topic", "add-partitions", name, "--partitions", "2")


@pytest.mark.parametrize("change", ["alter --set retention.ms=1s", "add-partitions --partitions 3", "trim --all",
                                    "delete"])
def test_a_yes_does_not_reach_a_topic_that_was_created_again(name: str, change: str) -> None:
    settings = {"cleanup.policy": "compact,delete"}
    fill(name, settings)
    with on_terminal("varve", "topic", change.split()[0], name, *change.split()[1:]) as command:
        command.expect("Type yes")
        assert "up to 10 of 10 records" in command.text()
        cluster().api.call("DeleteTopic", name=name)
        fill(name, settings)
        before = state(name)
        command.type("yes\n")
        assert "another id" in command.finish(code=3)
    assert state(name) == before


def test_a_trim_spares_the_records_that_arrive_during_its_question(name: str) -> None:
    fill(name)
    with on_terminal("varve", "topic", "trim", name, "--all") as command:
        command.expect("Type yes")
        cluster().api.produce(name, ["late"])
        command.type("yes\n")
        command.finish()
    assert cluster().api.read(name) == [(10, "late")]
