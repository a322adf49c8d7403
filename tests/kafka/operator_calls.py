"""What the tests of follower reads, replication throttles and group migration share."""
import struct

from varve_harness import wait_for
from wire_client import WireClient, error_codes

TOPIC, BROKER = 2, 4
RATE = "{}.replication.throttled.rate"


def ask(broker, api, version, /, **fields):
    with WireClient(broker.kafka) as client:
        return client.ask(api, version, **fields)


def start_in_racks(make_cluster, cuttable=False):
    """Broker N is in the rack rN."""
    cluster = make_cluster(3, {"rebalance.auto": False}, start=False, cuttable=cuttable)
    for broker in cluster:
        broker.settings["rack"] = f"r{broker.node}"
    cluster.start()
    return cluster


def create_on(cluster, topic, *assignments):
    assert not error_codes(ask(cluster[1], "CreateTopics", 5, timeout_ms=30_000, topics=[{
        "name": topic, "num_partitions": -1, "replication_factor": -1,
        "configs": [{"name": "segment.bytes", "value": "65536"}],
        "assignments": [{"partition_index": i, "broker_ids": nodes} for i, nodes in enumerate(assignments)]}]))
    cluster.create_topic(topic)
    for partition, nodes in enumerate(assignments):
        cluster.api.move_leader(topic, nodes[0], partition)


def alter(broker, kind, name, settings, **options):
    """Returns the error codes. The value None deletes a setting."""
    configs = [{"name": key, "config_operation": int(value is None), "value": None if value is None else str(value)}
               for key, value in settings.items()]
    return error_codes(ask(broker, "IncrementalAlterConfigs", 1, **options,
                           resources=[{"resource_type": kind, "resource_name": str(name), "configs": configs}]))


def throttles(broker, kind=BROKER, name=None):
    """Returns the value and the source of each throttle setting that is set."""
    resource = {"resource_type": kind, "resource_name": str(broker.node) if name is None else name}
    configs = ask(broker, "DescribeConfigs", 4, resources=[resource])["results"][0]["configs"]
    return {each["name"]: (each["value"], each["config_source"]) for each in configs
            if "throttled" in each["name"] and each["value"]}


def as_configs(settings):
    return [{"name": name, "value": value} for name, value in settings.items()]


def is_moving(broker):
    return bool(ask(broker, "ListPartitionReassignments", 0)["topics"])


def join_classic(broker, group, topic):
    subscription = struct.pack(">hih", 0, 1, len(topic)) + topic.encode() + struct.pack(">i", 0)
    return ask(broker, "JoinGroup", 3, group_id=group, session_timeout_ms=600_000, rebalance_timeout_ms=600_000,
               protocol_type="consumer", protocols=[{"name": "range", "metadata": subscription}])


def mix_protocols(broker, group, topic):
    """A classic member joins the group, and then the KIP-848 member `modern`."""
    wait_for(lambda: not error_codes(ask(broker, "FindCoordinator", 1, key=group)), "a coordinator")
    wait_for(lambda: not error_codes(join_classic(broker, group, topic)), "the classic join")
    assert not error_codes(ask(broker, "ConsumerGroupHeartbeat", 1, group_id=group, member_id="modern",
                               rebalance_timeout_ms=600_000, subscribed_topic_names=[topic]))


def member_types(broker, group):
    """0 is classic and 1 is KIP-848. The list is empty unless the broker coordinates such a consumer group."""
    described = ask(broker, "ConsumerGroupDescribe", 1, group_ids=[group])["groups"][0]
    return sorted(each["member_type"] for each in described["members"])
