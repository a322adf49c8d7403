"""varve's own readers cross the offset gap of a restore, and no figure counts its offsets as records."""
import pytest
from varve_harness import wait_for
from wire_client import WireClient, error_codes

OLD, NEW = ["a", "b", "c"], ["d", "e"]
ACCEPT = 1


@pytest.fixture(params=["5", "random"])
def cluster(make_cluster, tmp_path, request):
    """The topic "t" has OLD and then a gap. The group "g" has read one record."""
    cluster = make_cluster(1, {"object_store.url": f"file://{tmp_path}", "backup.interval": "0s"})
    cluster.create_topic("t")
    cluster.api.produce("t", OLD)
    assert cluster.varve("consume", "t", "-g", "g", "--from", "start", "-n", 1).split() == OLD[:1]
    cluster.cli.await_success("backup", "now")
    cluster.varve("topic", "delete", "t", "--yes")
    cluster.varve("topic", "restore", "t", "--offset-gap", request.param)
    return cluster


def test_a_group_a_queue_and_a_mirror_get_each_record_once(make_cluster, cluster):
    def await_lag(records):
        wait_for(lambda: records in [each["lag_records"] for each in cluster.cli.json("group", "lag", "g")], "the lag")
        wait_for(lambda: cluster[1].metric("varve_group_lag_records") == records, "the metric")

    def await_messages(expected):
        wait_for(lambda: cluster.varve("queue", "peek", "q").split() == expected, "the messages")

    copy = make_cluster()
    copy.varve("mirror", "create", "old", "--from", cluster.bootstrap, "--topics", "t", "--wait")
    cluster.varve("queue", "create", "q", "--topic", "t")
    await_messages(OLD)
    await_lag(2)

    first = cluster.api.produce("t", NEW).base_offset
    await_lag(4)
    cluster.varve("group", "reset", "g", "--topic", "t", "--shift", 3, "--yes")
    await_lag(1)
    cluster.varve("group", "reset", "g", "--topic", "t", "--shift=-2")
    assert cluster.varve("consume", "t", "-g", "g", "-n", 3).split() == OLD[2:] + NEW
    await_messages(OLD + NEW)
    wait_for(lambda: copy.api.offset("t", "end") == first + len(NEW), "the copy")
    assert copy.api.read("t") == [*enumerate(OLD), *enumerate(NEW, first)]


def test_a_share_group_has_the_right_lag_while_it_holds_a_record_before_the_gap(cluster):
    first = cluster.api.produce("t", NEW).base_offset
    with WireClient(cluster.bootstrap) as client:
        def ask(api, version, **fields):
            return wait_for(lambda: not error_codes(response := client.ask(api, version, **fields)) and response, api)

        def await_lag(records):
            wait_for(lambda: [each["lag_records"] for each in cluster.cli.json("group", "lag", "s")] == [records],
                     "the lag")

        member = {"group_id": "s", "member_id": "m"}
        ask("FindCoordinator", 3, key="s")
        ask("AlterShareGroupOffsets", 0, group_id="s", topics=[{"topic_name": "t", "partitions": [{}]}])
        await_lag(5)
        topic_id = wait_for(lambda: ask("ShareGroupHeartbeat", 1, **member, subscribed_topic_names=["t"])
                            ["assignment"]["topic_partitions"], "the assignment")[0]["topic_id"]
        acquired, epochs = [], iter(range(1000))

        def has_all():
            response = client.ask("ShareFetch", 1, **member, share_session_epoch=next(epochs), max_wait_ms=500,
                                  max_records=100, batch_size=100, topics=[{"topic_id": topic_id, "partitions": [{}]}])
            acquired.extend(offset for topic in response["responses"]
                            for each in topic["partitions"][0]["acquired_records"]
                            for offset in range(each["first_offset"], each["last_offset"] + 1)[:100])
            return first + 1 in acquired

        wait_for(has_all, "the records")
        assert acquired == [0, 1, 2, first, first + 1]
        batches = [{"first_offset": offset, "last_offset": offset, "acknowledge_types": [ACCEPT]}
                   for offset in (1, first)]
        ask("ShareAcknowledge", 1, **member, share_session_epoch=next(epochs),
            topics=[{"topic_id": topic_id, "partitions": [{"acknowledgement_batches": batches}]}])
        await_lag(3)
