"""What operators see of share groups: Kafka's admin requests, the command line, metrics and mirrors."""
import json

import pytest
from varve_harness import Cluster, wait_for
from wire_client import WireClient, error_codes

UNKNOWN_PARTITION, INVALID_CONFIG, INVALID_REQUEST, NON_EMPTY_GROUP, GROUP_ID_NOT_FOUND = 3, 40, 42, 68, 69
NO_COORDINATOR = {14, 15, 16}
GROUP, GROUP_SOURCE = 32, 8
SET, DELETE, APPEND = 0, 1, 2
ACCEPT = 1


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3) as cluster:
        yield cluster


def ask(cluster, api, version, /, **fields):
    """Returns the response of the broker that coordinates the request's group."""
    def attempt():
        for broker in cluster.running():
            with WireClient(broker.kafka) as client:
                if not error_codes(response := client.ask(api, version, **fields)) & NO_COORDINATOR:
                    return response
        return None

    return wait_for(attempt, api)


def alter(cluster, group, topic, *starts):
    partitions = [{"partition_index": index, "start_offset": start} for index, start in enumerate(starts)]
    return ask(cluster, "AlterShareGroupOffsets", 0, group_id=group,
               topics=[{"topic_name": topic, "partitions": partitions}])


def delete_offsets(cluster, group, topic):
    return error_codes(ask(cluster, "DeleteShareGroupOffsets", 0, group_id=group, topics=[{"topic_name": topic}]))


def offsets(cluster, group, topics=None):
    """Returns the start offset and the lag of each partition."""
    response = ask(cluster, "DescribeShareGroupOffsets", 1, groups=[{"group_id": group, "topics": topics}])
    assert not error_codes(response), response
    return [(one["start_offset"], one["lag"]) for topic in response["groups"][0]["topics"]
            for one in topic["partitions"]]


def varve_json(where, *arguments):
    return json.loads(where.varve(*arguments, "-o", "json"))


def filled_topic(cluster, name, records=10):
    cluster.create_topic(name)
    cluster.api.produce(name, [str(number) for number in range(records)])


def configure(broker, group, *changes, validate_only=False):
    configs = [{"name": name, "config_operation": operation, "value": value} for operation, name, value in changes]
    with WireClient(broker.kafka) as client:
        return error_codes(client.ask("IncrementalAlterConfigs", 1, validate_only=validate_only, resources=[
            {"resource_type": GROUP, "resource_name": group, "configs": configs}]))


def overrides(broker, group):
    with WireClient(broker.kafka) as client:
        response = client.ask("DescribeConfigs", 4, resources=[{"resource_type": GROUP, "resource_name": group}])
    assert not error_codes(response), response
    return {one["name"]: one["value"] for one in response["results"][0]["configs"]
            if one["config_source"] == GROUP_SOURCE}


def test_every_broker_reads_and_changes_the_settings_of_a_group(cluster):
    limit, lock = "share.delivery.count.limit", "share.record.lock.duration.ms"
    for broker in cluster:
        assert not configure(broker, "tuned", (SET, limit, str(broker.node + 1)))
        assert [overrides(other, "tuned") for other in cluster] == [{limit: str(broker.node + 1)}] * 3
    broker = cluster[1]
    assert configure(broker, "tuned", (SET, lock, "5000"), (SET, limit, "26")) == {INVALID_CONFIG}
    assert configure(broker, "tuned", (SET, "retention.ms", "1")) == {INVALID_CONFIG}
    assert configure(broker, "tuned", (APPEND, limit, "3")) == {INVALID_CONFIG}
    assert configure(broker, "tuned", (SET, limit, "3"), (DELETE, limit, None)) == {INVALID_REQUEST}
    assert not configure(broker, "tuned", (SET, limit, "9"), validate_only=True)
    cluster.varve("group", "settings", "tuned", "--set", f"{limit}=9", "--dry-run")
    assert overrides(broker, "tuned") == {limit: "4"}

    shown = varve_json(cluster, "group", "settings", "tuned", "--set", f"{lock}=45s", "--unset", limit)
    assert {"name": limit, "value": "5", "source": "default"} in shown, shown
    assert overrides(broker, "tuned") == {lock: "45000"}
    assert {"resource_name": "tuned", "resource_type": GROUP} in ask(
        cluster, "ListConfigResources", 1, resource_types=[GROUP])["config_resources"]
    assert not error_codes(ask(cluster, "AlterConfigs", 2, resources=[
        {"resource_type": GROUP, "resource_name": "tuned", "configs": [{"name": limit, "value": "2"}]}]))
    assert overrides(broker, "tuned") == {limit: "2"}


def test_offsets_are_set_described_reset_and_deleted(cluster):
    filled_topic(cluster, "idle")
    named = [{"topic_name": "idle", "partitions": [0, 1]}, {"topic_name": "absent", "partitions": [0]}]
    assert offsets(cluster, "idle") == [] and offsets(cluster, "idle", named) == [(-1, -1)] * 3
    assert delete_offsets(cluster, "idle", "idle") == {GROUP_ID_NOT_FOUND}
    altered = alter(cluster, "idle", "idle", 4, 4)["responses"][0]["partitions"]
    assert [one["error_code"] for one in altered] == [0, UNKNOWN_PARTITION]
    assert offsets(cluster, "idle") == [(4, 6)] and offsets(cluster, "idle", named) == [(4, 6), (-1, -1), (-1, -1)]

    assert {"group": "idle", "state": "empty", "members": 0, "type": "share"} in varve_json(cluster, "group", "list")
    (moved,) = varve_json(cluster, "group", "reset", "idle", "--all-topics", "--shift", "3", "--yes")
    assert (moved["former_offset"], moved["offset"], offsets(cluster, "idle")) == (4, 7, [(7, 3)]), moved
    assert delete_offsets(cluster, "idle", "idle") == set() and offsets(cluster, "idle") == []
    assert delete_offsets(cluster, "idle", "idle") == {UNKNOWN_PARTITION}
    cluster.varve("group", "delete", "idle", "--yes")
    assert error_codes(ask(cluster, "ShareGroupDescribe", 1, group_ids=["idle"])) == {GROUP_ID_NOT_FOUND}


def test_a_working_group_shows_its_members_and_a_lag_without_finished_records(cluster):
    filled_topic(cluster, "busy")
    topic_id = alter(cluster, "busy", "busy", 0)["responses"][0]["topic_id"]
    member = {"group_id": "busy", "member_id": "m"}
    assert wait_for(lambda: (ask(cluster, "ShareGroupHeartbeat", 1, subscribed_topic_names=["busy"],
                                 **member)["assignment"]
                             or {}).get("topic_partitions"), "an assignment")
    with WireClient(cluster.api.leader("busy").kafka) as worker:
        fetched = worker.ask("ShareFetch", 1, max_records=10, batch_size=10, max_wait_ms=10_000, min_bytes=1,
                             topics=[{"topic_id": topic_id, "partitions": [{}]}], **member)
        assert fetched["responses"][0]["partitions"][0]["acquired_records"], fetched
        done = [{"first_offset": first, "last_offset": last, "acknowledge_types": [ACCEPT]}
                for first, last in [(0, 1), (5, 7)]]
        assert not error_codes(worker.ask("ShareAcknowledge", 1, share_session_epoch=1, topics=[
            {"topic_id": topic_id, "partitions": [{"acknowledgement_batches": done}]}], **member))
    assert offsets(cluster, "busy") == [(2, 5)]
    assert [(row["committed"], row["lag_records"]) for row in varve_json(cluster, "group", "lag", "busy")] == [(2, 5)]
    wait_for(lambda: any(broker.metric("varve_group_lag_records", group="busy") == 5
                         and broker.metric("varve_group_is_share", group="busy") for broker in cluster), "the metrics")

    (group,) = ask(cluster, "ShareGroupDescribe", 1, group_ids=["busy"])["groups"]
    assert (group["group_state"], group["assignor_name"]) == ("Stable", "simple"), group
    assert [one["assignment"]["topic_partitions"] for one in group["members"]] == [
        [{"topic_id": topic_id, "topic_name": "busy", "partitions": [0]}]]
    assert alter(cluster, "busy", "busy", 0)["error_code"] == NON_EMPTY_GROUP
    assert delete_offsets(cluster, "busy", "busy") == {NON_EMPTY_GROUP}
    assert error_codes(ask(cluster, "DeleteGroups", 2, groups_names=["busy"])) == {NON_EMPTY_GROUP}


def test_share_groups_and_consumer_groups_are_not_mistaken_for_each_other(cluster):
    filled_topic(cluster, "kinds")
    alter(cluster, "kind-share", "kinds", 1)
    cluster.api.call("CommitOffsets", group="kind-plain", offsets=[{"topic": "kinds", "offset": 2}])

    def listed(*types):
        found = set()
        for broker in cluster:
            with WireClient(broker.kafka) as client:
                found |= {(one["group_id"], one["group_type"], one["protocol_type"])
                          for one in client.ask("ListGroups", 5, types_filter=list(types))["groups"]}
        return {one for one in found if one[0].startswith("kind-")}

    assert listed("Share") == {("kind-share", "share", "share")}
    assert listed("classic", "consumer") == {("kind-plain", "classic", "")}
    assert error_codes(ask(cluster, "ConsumerGroupDescribe", 1, group_ids=["kind-share"])) == {GROUP_ID_NOT_FOUND}
    assert error_codes(ask(cluster, "DescribeGroups", 6, groups=["kind-share"])) == {GROUP_ID_NOT_FOUND}
    assert ask(cluster, "DescribeGroups", 5, groups=["kind-share"])["groups"][0]["group_state"] == "Dead"
    assert ask(cluster, "OffsetFetch", 7, group_id="kind-share")["topics"] == []
    assert error_codes(ask(cluster, "ShareGroupDescribe", 1, group_ids=["kind-plain"])) == {GROUP_ID_NOT_FOUND}
    assert alter(cluster, "kind-plain", "kinds", 0)["error_code"] == GROUP_ID_NOT_FOUND
    assert offsets(cluster, "kind-plain") == []
    assert "share group" in cluster.cli.attempt("consume", "kinds", "-g", "kind-share", "-n", "1").stderr


def test_a_mirror_copies_start_offsets_and_settings(cluster):
    filled_topic(cluster, "moved")
    alter(cluster, "moved", "moved", 3)
    assert not configure(cluster[1], "moved", (SET, "share.isolation.level", "read_uncommitted"))
    alter(cluster, "unstarted", "moved", -1)
    assert not configure(cluster[1], "unstarted", (SET, "share.auto.offset.reset", "earliest"))
    with Cluster() as copy:
        copy.varve("mirror", "create", "m", "--from", cluster.bootstrap, "--topics", "moved")
        wait_for(lambda: varve_json(copy, "group", "list"), "the group")
        alter(cluster, "moved", "moved", 6)
        copy.varve("mirror", "promote", "m")
        group = varve_json(copy, "group", "describe", "moved")
        assert (group["type"], [row["committed"] for row in group["partitions"]]) == ("share", [6]), group
        assert overrides(copy[1], "moved") == {"share.isolation.level": "read_uncommitted"}
        assert overrides(copy[1], "unstarted") == {"share.auto.offset.reset": "earliest"}
