"""Any broker previews a change of a topic, and trims, resets and changes of retention are events with an author."""
from typing import Any

import pytest
from varve_harness import ADMIN_PASSWORD, Cluster, Refused, wait_for
from wire_client import WireClient, error_codes

SHORT = [{"name": "retention.ms", "value": "60000"}]


@pytest.fixture(scope="module")
def trio(make_shared_cluster: Any) -> Any:
    return make_shared_cluster(3, {"rebalance.auto": False}, login=True)


def events(cluster: Cluster, event: str, subject: str) -> list[dict[str, str]]:
    return [{field.name: field.value for field in [*each.fields, *occurrence.details]}
            for broker in cluster for each in broker.call("ListEvents").events if each.name == event
            for occurrence in each.occurrences if occurrence.subject.name == subject]


def expect_events(cluster: Cluster, event: str, subject: str, names: str, wanted: set[str]) -> None:
    def found() -> list[str]:
        return sorted(" ".join(each.get(name, "-") for name in names.split())
                      for each in events(cluster, event, subject))

    wait_for(lambda: found() == sorted(wanted), f"the events {wanted}", seen=found)


def ask_kafka(cluster: Cluster, api: str, version: int, **fields: Any) -> None:
    def served_by(broker: Any) -> bool:
        with WireClient(broker.kafka) as client:
            assert client.try_login("admin", ADMIN_PASSWORD)["error_code"] == 0
            return not error_codes(client.ask(api, version, **fields))

    wait_for(lambda: any(map(served_by, cluster)), api)


def test_every_broker_counts_the_records_of_all_leaders(trio: Cluster, name: str) -> None:
    trio.create_topic(name, 3, 1)
    for partition in range(3):
        trio.api.produce(name, ["v"] * (partition + 1), partition)
    for broker in trio:
        preview = broker.call("PreviewTopicChange", alter_topic={"name": name, "set": SHORT})
        assert [(loss.topic, loss.records, loss.total_records) for loss in preview.losses] == [(name, 6, 6)]
        assert preview.topic_id == broker.call("GetTopic", name=name).topic.id
        trims = broker.call("PreviewTopicChange", trim={"name": name, "all_partitions": True, "offset": 2}).trims
        assert [(each.new_log_start, each.error_reason) for each in trims] == [
            (0, "OFFSET_OUT_OF_RANGE"), (2, ""), (2, "")]
    for change, reason in [({}, "INVALID_REQUEST"), ({"trim": {"name": name, "offset": 1}}, "INVALID_REQUEST"),
                           ({"alter_topic": {"name": name, "unset": ["nonsense"]}}, "INVALID_CONFIG"),
                           ({"delete_topic": {"name": name, "id": b"x" * 16}}, "UNKNOWN_TOPIC")]:
        with pytest.raises(Refused) as refused:
            trio[1].call("PreviewTopicChange", **change)
        assert refused.value.reason == reason


def test_a_preview_needs_the_rights_of_its_change(trio: Cluster, name: str) -> None:
    trio.create_topic(name)
    trio.varve("user", "create", "reader", "--password-stdin", stdin="a long password")
    trio.varve("acl", "allow", "reader", "--topic", name, "--read")
    reader = trio.command_line(("reader", "a long password"))
    reader.await_success("topic", "describe", name)
    assert reader.attempt("topic", "delete", name, "--dry-run").returncode == 5


def test_changes_of_retention_are_events(trio: Cluster, name: str) -> None:
    trio.create_topic(name)
    trio.varve("topic", "alter", name, "--set", "retention.ms=1d", "--set", "max.message.bytes=2MiB")
    for broker, value in zip(trio, (3, 2, 1), strict=True):  # Two of them pass it on to the controller.
        with WireClient(broker.kafka) as client:
            client.try_login("admin", ADMIN_PASSWORD)
            assert not error_codes(client.ask("IncrementalAlterConfigs", 1, resources=[
                {"resource_type": 2, "resource_name": name,
                 "configs": [{"name": "retention.bytes", "config_operation": 0, "value": f"{value}000"}]}]))
    expect_events(trio, "retention_changed", name, "setting from to user protocol", {
        "retention.ms -1 86400000 admin grpc", "retention.bytes -1 3000 admin kafka",
        "retention.bytes 3000 2000 admin kafka", "retention.bytes 2000 1000 admin kafka"})
    trio.varve("topic", "defaults", "--set", "retention.ms=30d")
    expect_events(trio, "retention_changed", "", "setting to user", {"retention.ms 2592000000 admin"})


def test_trims_and_resets_are_events(trio: Cluster, name: str) -> None:
    trio.create_topic(name)
    trio.api.produce(name, ["v"] * 10)

    def partition(**fields: int) -> list[dict[str, Any]]:
        return [{"name": name, "partitions": [{"partition_index": 0, **fields}]}]

    for offset in (4, 8, 6):  # Only the last commit is more than a consumer's progress.
        ask_kafka(trio, "OffsetCommit", 9, group_id=name, topics=partition(committed_offset=offset))
    trio.varve("group", "reset", name, "--topic", name, "--to", "start", "--dry-run")
    trio.varve("group", "reset", name, "--topic", name, "--to", "end", "--yes")
    ask_kafka(trio, "OffsetDelete", 0, group_id=name, topics=partition())
    expect_events(trio, "offsets_reset", name, "source_topic offsets user protocol", {
        f"{name} 0: 8 to 6 admin kafka", f"{name} 0: 6 to 10 admin grpc", f"{name} 0: 10 to none admin kafka"})
    ask_kafka(trio, "AlterShareGroupOffsets", 0, group_id="share",
              topics=[{"topic_name": name, "partitions": [{"start_offset": 7}]}])
    ask_kafka(trio, "DeleteShareGroupOffsets", 0, group_id="share", topics=[{"topic_name": name}])
    expect_events(trio, "offsets_reset", "share", "offsets user", {"0: none to 7 admin", "0: 7 to none admin"})
    for _ in range(2):
        trio.varve("topic", "trim", name, "--before", 3, "--yes")
    ask_kafka(trio, "DeleteRecords", 2, topics=partition(offset=5))
    expect_events(trio, "topic_trimmed", name, "first_offset last_offset user protocol address",
                  {"0 2 admin grpc 127.0.0.1", "3 4 admin kafka 127.0.0.1"})


def test_going_back_to_a_default_asks(cluster: Cluster) -> None:
    cluster.create_topic("own", settings={"retention.ms": -1})
    cluster.api.produce("own", ["v"] * 3)
    cluster.varve("topic", "defaults", "--set", "retention.ms=1m")
    refused = cluster.cli.attempt("topic", "alter", "own", "--unset", "retention.ms")
    assert refused.returncode == 2 and "retention.ms=60000 (1m): up to 3 of 3 records" in refused.stderr


def test_a_partition_that_cannot_be_asked_is_a_possible_loss(trio: Cluster, name: str) -> None:
    trio.create_topic(name, 1, 1)
    leader = trio.api.leader(name)
    leader.stop()
    try:
        preview = trio.api.call("PreviewTopicChange", alter_topic={"name": name, "set": SHORT})
    finally:
        leader.start()
    assert [(loss.records, loss.unanswered_partitions) for loss in preview.losses] == [(0, 1)]
    assert "1 partition that could not be asked" in preview.losses[0].effect
