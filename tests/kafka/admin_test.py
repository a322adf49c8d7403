"""The admin clients of kafka-python and confluent-kafka manage topics on three brokers."""
import json

import confluent_kafka
import confluent_kafka.admin as rd
import kafka
import kafka.admin as kp
from varve_harness import Cluster, wait_for


def eventually(check):
    """Another broker's copy of the metadata may lag the one that answered."""
    wait_for(check, "a change to show")


def native_settings(cluster, topic):
    return json.loads(cluster.varve("topic", "describe", topic, "-o", "json"))[0]["settings"]


def with_kafka_python(cluster, servers):
    admin = kafka.KafkaAdminClient(bootstrap_servers=servers)

    def settings(kind, name):
        (response,) = admin.describe_configs([kp.ConfigResource(kind, name)])
        return {entry[0]: (entry[1], entry[3]) for entry in response.resources[0][4]}

    topic = kp.NewTopic("py", 2, 3, topic_configs={"min.insync.replicas": "2", "compression.type": "lz4"})
    admin.create_topics([topic])
    try:
        admin.create_topics([topic])
        raise AssertionError("the topic was created twice")
    except kafka.errors.TopicAlreadyExistsError:
        pass
    eventually(lambda: settings("topic", "py").get("min.insync.replicas") == ("2", 1))
    assert settings("topic", "py")["cleanup.policy"] == ("delete", 5)
    assert settings("broker", "3")["default.replication.factor"][0] == "3"
    altered = admin.alter_configs([kp.ConfigResource("topic", "py", {"retention.ms": str(2**63 - 1)})])
    assert altered.resources[0][0] == 0, altered
    eventually(lambda: settings("topic", "py")["retention.ms"] == (str(2**63 - 1), 1))
    eventually(lambda: settings("topic", "py")["compression.type"] == ("producer", 5))
    cluster.varve("topic", "alter", "py", "--set", "message.timestamp.type=LogAppendTime",
                  "--set", "local.retention.ms=-2")
    eventually(lambda: settings("topic", "py")["message.timestamp.type"] == ("LogAppendTime", 1))
    admin.create_partitions({"py": kp.NewPartitions(5)})
    eventually(lambda: len(admin.describe_topics(["py"])[0]["partitions"]) == 5)
    admin.delete_topics(["py"])
    eventually(lambda: "py" not in admin.list_topics())
    admin.close()


def with_confluent_kafka(cluster, servers):
    admin = rd.AdminClient({"bootstrap.servers": servers})

    def result(futures):
        (future,) = futures.values()
        return future.result(60)

    def error_of(futures):
        try:
            result(futures)
        except confluent_kafka.KafkaException as error:
            return error.args[0].code()
        return 0

    def setting(name):
        return result(admin.describe_configs([rd.ConfigResource("topic", "rd")]))[name]

    codes = confluent_kafka.KafkaError
    assert error_of(admin.create_topics([rd.NewTopic("rd", 1, 4)])) == codes.INVALID_REPLICATION_FACTOR
    assert error_of(admin.create_topics([rd.NewTopic("rd", 1, 3, config={"no.such": "1"})])) == codes.INVALID_CONFIG
    result(admin.create_topics([rd.NewTopic("rd", 1, replica_assignment=[[3, 2]], config={"segment.ms": "100"})]))
    eventually(lambda: "rd" in admin.list_topics(timeout=30).topics)
    assert admin.list_topics(timeout=30).topics["rd"].partitions[0].replicas == [3, 2]
    result(admin.alter_configs([rd.ConfigResource("topic", "rd", set_config={"max.message.bytes": "2000"})]))
    eventually(lambda: setting("max.message.bytes").value == "2000" and setting("segment.ms").is_default)
    eventually(lambda: native_settings(cluster, "rd")["max.message.bytes"] == "2000")
    assert result(admin.describe_configs([rd.ConfigResource("broker", "2")]))["broker.id"].value == "2"
    result(admin.create_partitions([rd.NewPartitions("rd", 3)]))
    assert error_of(admin.create_partitions([rd.NewPartitions("rd", 2)])) == codes.INVALID_PARTITIONS
    result(admin.delete_topics(["rd"]))
    assert error_of(admin.delete_topics(["rd"])) == codes.UNKNOWN_TOPIC_OR_PART


def test_admin_clients():
    with Cluster(3) as cluster:
        assert json.loads(cluster.varve("cluster", "describe", "-o", "json"))["feature_level"] >= 2
        with_kafka_python(cluster, cluster.brokers[2].kafka)
        with_confluent_kafka(cluster, cluster.brokers[3].kafka)
