"""Share groups read remote segments, keep to quotas and follow leaders, on real brokers."""
import pytest
from varve_harness import wait_for
from wire_client import WireClient, error_codes

NOT_LEADER_OR_FOLLOWER = 6
ACCEPT, RELEASE = 1, 2
TIERED = {"remote.storage.enable": "true", "segment.bytes": 65536, "local.retention.bytes": 1}


@pytest.fixture(scope="module")
def cluster(make_shared_cluster, tmp_path_factory):
    return make_shared_cluster(3, {"object_store.url": f"file://{tmp_path_factory.mktemp('store')}",
                                   "backup.interval": "0s", "storage.sync_interval": "100ms"})


def start_group(cluster, name):
    """Sets the group `name` to the start of the topic `name`, and returns the topic's id."""
    def altered():
        for broker in cluster:
            with WireClient(broker.kafka) as client:
                client.ask("FindCoordinator", 3, key=name)
                response = client.ask("AlterShareGroupOffsets", 0, group_id=name,
                                      topics=[{"topic_name": name, "partitions": [{"start_offset": 0}]}])
            if not error_codes(response):
                return response["responses"][0]["topic_id"]
        return None

    return wait_for(altered, "the start offset")


class Member:
    """Each fetch acknowledges the records of the one before."""

    def __init__(self, client, group, topic_id):
        self.client, self.group, self.topic_id = client, group, topic_id
        self.epoch, self.held, self.offsets = 0, [], []

    def fetch(self, verdict=ACCEPT):
        acks = [{"first_offset": one["first_offset"], "last_offset": one["last_offset"], "acknowledge_types": [verdict]}
                for one in self.held]
        response = self.client.ask(
            "ShareFetch", 2, group_id=self.group, member_id="m", share_session_epoch=self.epoch, max_wait_ms=200,
            max_records=30, batch_size=30,
            topics=[{"topic_id": self.topic_id, "partitions": [{"acknowledgement_batches": acks}]}])
        self.epoch += 1
        self.held = response["responses"][0]["partitions"][0]["acquired_records"]
        self.offsets += [at for one in self.held for at in range(one["first_offset"], one["last_offset"] + 1)]
        return response


def fill(cluster, name, settings=None):
    cluster.create_topic(name, settings=settings or {})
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
    topic_id = fill(cluster, name)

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
            {"entity": entity, "ops": [{"key": "consumer_byte_rate", "value": 30_000}]}]))
        wait_for(lambda: client.ask("DescribeClientQuotas", 1)["entries"], "the quota")
        member = Member(client, name, topic_id)
        wait_for(lambda: member.fetch()["throttle_time_ms"] > 0, "a delay")
    assert member.offsets == list(range(len(member.offsets))) and 0 < len(member.offsets) < 100
