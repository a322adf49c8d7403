"""What uses up a delivery, and the bounds of a share group, on a real broker."""
import pytest
from share_delivery_test import ACCEPT, Member, configure, start_group
from varve_harness import wait_for
from wire_client import WireClient, error_codes

GROUP_MAX_SIZE_REACHED = 81


@pytest.fixture(scope="module")
def cluster(make_shared_cluster):
    return make_shared_cluster(1, {"memory.limit": "256MiB", "kafka.idle_timeout": "2s", "group.share.max.size": 2})


def take_a_job(client, name, topic_id):
    member = Member(client, name, topic_id)
    wait_for(lambda: member.fetch() and member.held, "the job")
    return member


def test_a_clean_stop_uses_up_no_delivery(cluster, name):
    cluster.create_topic(name)
    cluster.api.produce(name, ["job"])
    topic_id = start_group(cluster, name)
    for _ in range(2):
        with WireClient(cluster[1].kafka) as client:
            assert take_a_job(client, name, topic_id).held[0]["delivery_count"] == 1
            cluster[1].stop()
        cluster[1].start()


def test_a_busy_member_is_not_closed_as_idle(cluster, name):
    cluster.create_topic(name)
    cluster.api.produce(name, ["job"])
    configure(cluster, name, {"share.record.lock.duration.ms": 3_600_000})
    topic_id = start_group(cluster, name)
    with WireClient(cluster[1].kafka) as client:
        member = take_a_job(client, name, topic_id)
        with WireClient(cluster[1].kafka) as idle:
            idle.ask("ApiVersions", 0)
            idle.await_close()
        response = member.fetch()
    assert not error_codes(response) and response["acquisition_lock_timeout_ms"] == 3_600_000


def test_the_broker_sets_the_size_of_a_group(cluster, name):
    cluster.create_topic(name)
    start_group(cluster, name)
    with WireClient(cluster[1].kafka) as client:
        answers = [client.ask("ShareGroupHeartbeat", 1, group_id=name, member_id=member, subscribed_topic_names=[name])
                   for member in "abc"]
    assert [each["error_code"] for each in answers] == [0, 0, GROUP_MAX_SIZE_REACHED]
    assert "group.share.max.size" in answers[2]["error_message"]


def test_a_group_that_reaches_its_bound_is_reported(cluster, name):
    """Every second record is accepted, which takes 12,000 ranges. The group may have about 10,900."""
    partitions, records = range(3), 8_000
    cluster.create_topic(name, partitions=len(partitions))
    for partition in partitions:
        cluster.api.produce(name, ["x"] * records, partition=partition)
    configure(cluster, name, {"share.partition.max.record.locks": 10_000, "share.record.lock.duration.ms": 600_000})
    topic_id = start_group(cluster, name, len(partitions))
    held = []
    with WireClient(cluster[1].kafka) as client:
        epochs = iter(range(1_000_000))

        def fetch():
            response = client.ask(
                "ShareFetch", 2, group_id=name, member_id="m", share_session_epoch=next(epochs), max_wait_ms=200,
                max_records=records, batch_size=records,
                topics=[{"topic_id": topic_id, "partitions": [{"partition_index": at} for at in partitions]}])
            held.extend(one["last_offset"] - one["first_offset"] + 1
                        for each in response["responses"][0]["partitions"] for one in each["acquired_records"])
            return sum(held) == records * len(partitions)

        wait_for(fetch, "all records")
        acks = [{"first_offset": at, "last_offset": at, "acknowledge_types": [ACCEPT]} for at in range(1, records, 2)]
        client.send("ShareAcknowledge", 2, group_id=name, member_id="m", share_session_epoch=next(epochs), topics=[
            {"topic_id": topic_id,
             "partitions": [{"partition_index": at, "acknowledgement_batches": acks} for at in partitions]}])
        wait_for(lambda: cluster[1].metric("varve_share_state_limit_reached_total", group=name), "the metric")
    cluster.await_conditions("client_limit_reached")
    assert f'share group "{name}" has reached its bound' in cluster.cli.attempt("doctor").stdout
