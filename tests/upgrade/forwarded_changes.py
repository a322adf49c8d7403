"""Sends each kind of change to a broker that must pass it on to the controller."""
from operator_calls import BROKER, RATE, TOPIC, alter, ask, is_moving, throttles
from varve_harness import rpc, wait_for
from wire_client import error_codes

APPEND, UNKNOWN_TOPIC, NO_REASSIGNMENT = 2, 3, 85


def forward(broker, method, **fields):
    return rpc.call(broker.channel, method, fields, {"varve-forward": "true"}, 60)


def settings_of(topic):
    return {each.name: each.value for each in topic.settings if not each.is_default}


def check_changes_over_grpc(broker, name):
    def topic():
        return broker.call("GetTopic", name=name).topic

    forward(broker, "CreateTopic", name=name, validate_only=True)
    forward(broker, "CreateTopic", name=name, partitions=2, replication_factor=1, config={"segment_bytes": 1 << 20},
            settings=[{"name": "retention.ms", "value": "9000000"}])
    created = topic()
    assert (created.partition_count, created.replication_factor) == (2, 1)
    assert settings_of(created) == {"segment.bytes": "1048576", "retention.ms": "9000000"}
    for validate_only in True, False:
        assert (topic().partition_count, settings_of(topic())) == (2, settings_of(created))
        forward(broker, "AddPartitions", name=name, id=created.id, partitions=3, validate_only=validate_only)
        forward(broker, "AlterTopic", name=name, id=created.id, unset=["retention.ms"], validate_only=validate_only)
    assert (topic().partition_count, settings_of(topic())) == (3, {"segment.bytes": "1048576"})
    forward(broker, "DeleteTopic", name=name, id=created.id)
    assert error_codes(ask(broker, "DeleteTopics", 5, topic_names=[name])) == {UNKNOWN_TOPIC}


def check_changes_over_kafka(broker, name):
    def replicas():
        return [list(each.replica_nodes) for each in broker.call("GetTopic", name=name).topic.partitions]

    def reassign(nodes):
        return error_codes(ask(broker, "AlterPartitionReassignments", 0,
                               topics=[{"name": name, "partitions": [{"partition_index": 1, "replicas": nodes}]}]))

    assert not error_codes(ask(broker, "CreateTopics", 5, timeout_ms=30_000, topics=[
        {"name": name, "num_partitions": -1, "replication_factor": -1, "assignments": [{"broker_ids": [3]}]}]))
    assert not error_codes(ask(broker, "CreatePartitions", 3, timeout_ms=30_000,
                               topics=[{"name": name, "count": 2, "assignments": [{"broker_ids": [2]}]}]))
    assert replicas() == [[3], [2]]
    assert not reassign([2, 1])
    wait_for(lambda: not is_moving(broker), "the move")
    assert replicas() == [[3], [2, 1]]
    assert reassign(None) == {NO_REASSIGNMENT}

    assert not alter(broker, TOPIC, name, {"retention.ms": 9_000_000})
    assert not error_codes(ask(broker, "AlterConfigs", 1, resources=[{"resource_type": TOPIC, "resource_name": name}]))
    assert not error_codes(ask(broker, "IncrementalAlterConfigs", 1, resources=[{
        "resource_type": TOPIC, "resource_name": name,
        "configs": [{"name": "cleanup.policy", "config_operation": APPEND, "value": "compact"}]}]))
    settings = settings_of(broker.call("GetTopic", name=name).topic)
    assert list(settings) == ["cleanup.policy"] and set(settings["cleanup.policy"].split(",")) == {"compact", "delete"}
    assert not error_codes(ask(broker, "DeleteTopics", 5, timeout_ms=30_000, topic_names=[name]))

    rate = RATE.format("leader")
    assert not alter(broker, BROKER, broker.node, {rate: 5_000_000})
    assert throttles(broker)[rate][0] == "5000000"
    assert not alter(broker, BROKER, broker.node, {rate: None})
    assert not throttles(broker)

    quorum = ask(broker, "DescribeQuorum", 2, topics=[{"topic_name": "__cluster_metadata", "partitions": [{}]}])
    assert sorted(each["node_id"] for each in quorum["nodes"]) == [1, 2, 3]
    wait_for(lambda: not error_codes(ask(broker, "Metadata", 12, topics=[{"name": name + "-on-first-use"}],
                                         allow_auto_topic_creation=True)), "the topic to be created on first use")


def check_forwarded_changes(broker, name):
    assert broker.call("GetCluster").controller_node != broker.node
    check_changes_over_grpc(broker, name + "-grpc")
    check_changes_over_kafka(broker, name + "-kafka")
