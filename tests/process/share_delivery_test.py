"""Share groups read remote segments, keep to quotas and follow leaders, on real brokers."""
import re
import time

import pytest
from varve_harness import wait_for
from wire_client import WireClient, error_codes

NOT_LEADER_OR_FOLLOWER = 6
ACCEPT, RELEASE, REJECT, RENEW = 1, 2, 3, 4
TIERED = {"remote.storage.enable": "true", "segment.bytes": 65536, "local.retention.bytes": 1}
# A Member talks to one broker, and the controller moves the leaders of busy partitions that have other replicas.
FIXED_LEADER = 1


@pytest.fixture(scope="module")
def cluster(make_shared_cluster, tmp_path_factory):
    return make_shared_cluster(3, {"object_store.url": f"file://{tmp_path_factory.mktemp('store')}",
                                   "backup.interval": "0s", "storage.sync_interval": "100ms",
                                   "rebalance.auto": False})


def start_group(cluster, name, partitions=1):
    """Sets the group `name` to the start of the topic `name`, and returns the topic's id."""
    def altered():
        for broker in cluster:
            with WireClient(broker.kafka) as client:
                client.ask("FindCoordinator", 3, key=name)
                response = client.ask("AlterShareGroupOffsets", 0, group_id=name,
                                      topics=[{"topic_name": name, "partitions": [
                                          {"partition_index": at, "start_offset": 0} for at in range(partitions)]}])
            if not error_codes(response):
                return response["responses"][0]["topic_id"]
        return None

    return wait_for(altered, "the start offset")


class Member:
    """Each fetch acknowledges the records of the one before."""

    def __init__(self, client, group, topic_id):
        self.client, self.group, self.topic_id = client, group, topic_id
        self.epoch, self.held, self.offsets = 0, [], []

    def fetch(self, verdict=ACCEPT, **fields):
        acks = [{"first_offset": one["first_offset"], "last_offset": one["last_offset"], "acknowledge_types": [verdict]}
                for one in self.held]
        response = self.client.ask(
            "ShareFetch", 2, group_id=self.group, member_id="m", share_session_epoch=self.epoch,
            **{"max_wait_ms": 200, "max_records": 30, "batch_size": 30} | fields,
            topics=[{"topic_id": self.topic_id, "partitions": [{"acknowledgement_batches": acks}]}])
        self.epoch += 1
        self.held = response["responses"][0]["partitions"][0]["acquired_records"]
        self.offsets += [at for one in self.held for at in range(one["first_offset"], one["last_offset"] + 1)]
        return response


def configure(cluster, group, settings):
    cluster.cli.json("group", "settings", group, *(f"--set={key}={value}" for key, value in settings.items()))


def fill(cluster, name, settings=None, replicas=FIXED_LEADER):
    cluster.create_topic(name, replicas=replicas, settings=settings or {})
    for _ in range(20):
        cluster.api.produce(name, ["x" * 4096] * 5)
    return start_group(cluster, name)


def test_a_group_reads_from_remote_segments_into_local_ones(cluster, name):
    topic_id = fill(cluster, name, TIERED)
    wait_for(lambda: (cluster.cli.json("topic", "describe", name)[0]["partitions"][0].get("local_start") or 0) >= 60,
             "the eviction", pause=0.1)
    with WireClient(cluster.api.leader(name).kafka) as client:
        member = Member(client, name, topic_id)
        wait_for(lambda: member.fetch() and len(member.offsets) >= 100, "all records")
    assert member.offsets == list(range(100))


def test_finished_records_that_were_trimmed_do_not_hide_the_lag(cluster, name):
    topic_id = fill(cluster, name)
    with WireClient(cluster.api.leader(name).kafka) as client:
        member = Member(client, name, topic_id)
        wait_for(lambda: member.fetch() and member.held, "records")
        member.held = []  # These stay locked, and hold the start offset at 0.
        wait_for(lambda: member.fetch() and len(member.offsets) == 100 and not member.held, "all records")
        cluster.api.produce(name, ["waiting"] * 5)
        assert not error_codes(client.ask("DeleteRecords", 2, timeout_ms=10_000, topics=[
            {"name": name, "partitions": [{"offset": 100}]}]))

    def lags():
        for broker in cluster:
            with WireClient(broker.kafka) as client:
                response = client.ask("DescribeShareGroupOffsets", 1, groups=[{"group_id": name, "topics": None}])
            if not error_codes(response):
                return [partition["lag"] for partition in response["groups"][0]["topics"][0]["partitions"]]
        return None

    wait_for(lambda: lags() == [5], "the lag of the waiting records")


def test_a_fetch_does_not_get_back_the_records_that_it_releases(cluster, name):
    topic_id = fill(cluster, name)
    with WireClient(cluster.api.leader(name).kafka) as client:
        member = Member(client, name, topic_id)
        wait_for(lambda: member.fetch() and member.held, "records")
        assert not error_codes(member.fetch(RELEASE)) and not member.held
        wait_for(lambda: member.fetch() and member.held, "the released records")
    assert (member.held[0]["first_offset"], member.held[0]["delivery_count"]) == (0, 2)


def test_a_follower_names_the_leader(cluster, name):
    topic_id = fill(cluster, name, replicas=3)

    def redirected():
        leader = cluster.api.leader(name)
        with WireClient(next(broker for broker in cluster if broker.kafka != leader.kafka).kafka) as client:
            response = Member(client, name, topic_id).fetch()
        named = [f"{node['host']}:{node['port']}" for node in response["node_endpoints"]]
        return error_codes(response) == {NOT_LEADER_OR_FOLLOWER} and named == [leader.kafka]

    wait_for(redirected, "a redirect")


def test_a_quota_limits_and_delays_fetches(cluster, name):
    topic_id = fill(cluster, name)
    with WireClient(cluster.api.leader(name).kafka, client_id=name) as client:
        entity = [{"entity_type": "client-id", "entity_name": name}]
        assert not error_codes(client.ask("AlterClientQuotas", 1, entries=[
            {"entity": entity, "ops": [{"key": "consumer_byte_rate", "value": 3_000}]}]))
        wait_for(lambda: client.ask("DescribeClientQuotas", 1)["entries"], "the quota")
        member = Member(client, name, topic_id)
        assert wait_for(lambda: member.fetch()["throttle_time_ms"], "a delay") <= 500
        response = member.fetch()
        assert not error_codes(response) and response["throttle_time_ms"] and not member.held
    assert member.offsets == list(range(len(member.offsets))) and 0 < len(member.offsets) < 100


def test_a_poison_record_takes_no_record_of_another_partition_to_the_delivery_limit(cluster, name):
    cluster.create_topic(name, partitions=4, replicas=FIXED_LEADER)
    for partition in range(4):
        cluster.api.produce(name, ["job"], partition=partition)
    topic_id = start_group(cluster, name, 4)
    leaders = {partition: cluster.api.leader(name, partition) for partition in range(4)}
    leader = max(leaders.values(), key=list(leaders.values()).count)
    led = [partition for partition in leaders if leaders[partition] is leader]
    attempts, last_responses = dict.fromkeys(led, 0), []

    def crash_after_one_fetch():
        with WireClient(leader.kafka) as client:
            response = client.ask(
                "ShareFetch", 2, group_id=name, member_id="m", max_wait_ms=200, max_records=30, batch_size=30,
                topics=[{"topic_id": topic_id, "partitions": [{"partition_index": each} for each in led]}])
            client.ask("ShareAcknowledge", 2, group_id=name, member_id="m", share_session_epoch=-1)
        counts = {each["partition_index"]: acquired["delivery_count"]
                  for each in response["responses"][0]["partitions"] for acquired in each["acquired_records"]}
        attempts.update(counts)
        if 5 in counts.values():
            last_responses.append(len(counts))
        return set(attempts.values()) == {5}

    wait_for(crash_after_one_fetch, "the last attempts")
    assert last_responses == [1] * len(led)


def test_a_member_that_holds_up_a_full_window_does_not_wait_in_its_prefetch(cluster, name):
    topic_id = fill(cluster, name)
    configure(cluster, name, {"share.partition.max.record.locks": 100})
    with WireClient(cluster.api.leader(name).kafka) as client:
        member = Member(client, name, topic_id)

        def prefetch(**fields):
            member.held = []
            return member.fetch(**fields)

        wait_for(lambda: prefetch() and len(member.offsets) == 100, "a full window")
        began = time.monotonic()
        assert not error_codes(prefetch(max_wait_ms=20_000))
        assert time.monotonic() - began < 10


def test_small_fetches_get_every_record_that_was_not_deleted(cluster, name):
    topic_id = fill(cluster, name)
    with WireClient(cluster.api.leader(name).kafka) as client:
        member = Member(client, name, topic_id)
        wait_for(lambda: member.fetch(max_records=3, share_acquire_mode=1) and member.held, "records")
        assert not error_codes(client.ask("DeleteRecords", 2, timeout_ms=10_000, topics=[
            {"name": name, "partitions": [{"offset": 7}]}]))
        wait_for(lambda: member.fetch(max_records=3, share_acquire_mode=1) and 99 in member.offsets, "all", pause=0)
    assert member.offsets == [0, 1, 2, *range(7, 100)]


def test_a_reset_reaches_a_member_whose_first_fetch_asks_for_nothing(cluster, name):
    topic_id = fill(cluster, name)
    with WireClient(cluster.api.leader(name).kafka) as client:
        member = Member(client, name, topic_id)
        wait_for(lambda: member.fetch() and member.held, "records")
        member.fetch(max_records=0)
        start_group(cluster, name)
        Member(client, name, topic_id).fetch(max_records=0)
        response = client.ask("ShareFetch", 2, group_id=name, member_id="m", share_session_epoch=1,
                              max_wait_ms=10_000, max_records=1, batch_size=1)
    assert response["responses"][0]["partitions"][0]["acquired_records"][0]["first_offset"] == 0


def test_members_that_only_renew_get_a_changed_lock_duration(cluster, name):
    topic_id = fill(cluster, name)
    with WireClient(cluster.api.leader(name).kafka) as client:
        member = Member(client, name, topic_id)
        wait_for(lambda: member.fetch() and member.held, "records")
        configure(cluster, name, {"share.record.lock.duration.ms": 50_000})
        held = member.held

        def renew():
            member.held = held
            response = member.fetch(RENEW, is_renew_ack=True, max_wait_ms=0, max_records=0, max_bytes=0)
            assert not error_codes(response)
            return response["acquisition_lock_timeout_ms"] == 50_000

        wait_for(renew, "the new duration", pause=0.2)


def test_the_log_names_every_record_that_reaches_the_delivery_limit(cluster, name):
    topic_id = fill(cluster, name)
    configure(cluster, name, {"share.delivery.count.limit": 3})
    leader = cluster.api.leader(name)
    with WireClient(leader.kafka) as client:
        member = Member(client, name, topic_id)
        wait_for(lambda: member.fetch(RELEASE) and len(member.offsets) == 300 and not member.held, "drops", pause=0)
        start_group(cluster, name)
        Member(client, name, topic_id).fetch()  # The window closes, and logs the rest at once.

    def lines():
        found = re.findall(rf"group=\S*{name}.* records=(\d+) offsets=\"?([-,\d]+)", leader.log())
        return found if sum(int(records) for records, _ in found) == 100 else None

    ranges = [each.split("-") for _, offsets in wait_for(lines, "the log lines") for each in offsets.split(",")]
    assert sorted(at for ends in ranges for at in range(int(ends[0]), int(ends[-1]) + 1)) == list(range(100))


def test_a_large_dead_letter_reaches_another_broker(cluster, name):
    large = {"max.message.bytes": 8 << 20}
    cluster.create_topic(name, replicas=FIXED_LEADER, settings=large)
    cluster.create_topic(dead := f"dlq.{name}", settings=large | {"errors.deadletterqueue.group.enable": "true"})
    leader = cluster.api.leader(name)
    cluster.api.move_leader(dead, next(broker.node for broker in cluster if broker is not leader))
    cluster.api.produce(name, [job := "x" * (5 << 20)])
    configure(cluster, name, {"errors.deadletterqueue.topic.name": dead,
                              "errors.deadletterqueue.copy.record.enable": "true"})
    with WireClient(leader.kafka) as client:
        member = Member(client, name, start_group(cluster, name))
        wait_for(lambda: member.fetch() and member.held, "the record")
        member.fetch(REJECT)
    assert wait_for(lambda: cluster.api.read(dead), "the dead letter")[0] == (0, job)


def test_the_log_counts_the_records_that_are_deleted_before_their_delivery(cluster, name):
    topic_id = fill(cluster, name)
    leader = cluster.api.leader(name)
    leader.call("DeleteRecords", items=[{"topic": name, "offset": 42}])
    with WireClient(leader.kafka) as client:
        member = Member(client, name, topic_id)
        wait_for(lambda: member.fetch() and len(member.offsets) >= 58, "the remaining records")
    assert member.offsets == list(range(42, 100))
    wait_for(lambda: re.search(rf"had not finished.*{name}.* first_offset=0 last_offset=41 records=42", leader.log()),
             "the log line")


def test_start_offsets_that_no_leader_has_read_skip_nothing_after_a_forced_recovery(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("jobs", replicas=1)
    cluster.api.produce("jobs", ["lost"] * 10)
    lost = cluster.api.leader("jobs")

    def coordinator_answers(api, version, group, **fields):
        for broker in cluster:
            with WireClient(broker.kafka) as client:
                client.ask("FindCoordinator", 3, key=group)
                if not error_codes(response := client.ask(api, version, group_id=group, **fields)):
                    return response
        return None

    def alter(group, start):
        topics = [{"topic_name": "jobs", "partitions": [{"start_offset": start}]}]
        return wait_for(lambda: coordinator_answers("AlterShareGroupOffsets", 0, group, topics=topics), "the reset")

    def join():
        coordinator_answers("ShareGroupHeartbeat", 1, "joined", member_id="m", subscribed_topic_names=["jobs"])
        return [row.committed.offset for row in cluster.api.call("DescribeGroup", group="joined").partitions] == [10]

    topic_id = alter("altered", 10)["responses"][0]["topic_id"]
    for group in ("shifted", "joined"):
        alter(group, -1 if group == "joined" else 0)
    cluster.varve("group", "reset", "shifted", "--all-topics", "--shift", 10, "--yes")
    wait_for(join, "the latest offset")
    cluster.await_healthy()
    lost.wipe()
    lost.start()
    wait_for(lambda: "jobs/0" in cluster.varve("partition", "recover"), "the lost partition to be listed")
    cluster.varve("partition", "recover", "--all-topics", "--accept-loss")
    cluster.await_healthy()
    cluster.api.produce("jobs", ["new"] * 12)
    for group in ("altered", "shifted", "joined"):
        with WireClient(cluster.api.leader("jobs").kafka) as client:
            member = Member(client, group, topic_id)
            wait_for(lambda member=member: member.fetch() and 11 in member.offsets, "the new records")
        assert member.offsets == list(range(12)), group
