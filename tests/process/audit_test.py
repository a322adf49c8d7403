"""Every operation of every protocol either only reads, or carries data, or leaves a record in the audit log."""
import contextlib
import http.client
import json
import pathlib
import re

import pytest
from secure_cluster import acl, upsertion
from varve_harness import ADMIN_PASSWORD, SOURCE, wait_for
from varve_harness.rpc import METHODS
from wire_client import APIS, WireClient, error_codes

READS = re.compile("Get|List|Describe|Fetch|Verify|Check|Preview")
# The operations that are not administrative changes. Any other one needs a case in its protocol's test.
GRPC_TRAFFIC = {"Produce", "ProduceStream", "InitProducer", "EndTransaction", "Subscribe", "Heartbeat",
                "Send", "Receive", "Settle", "Consume", "ConsumeGroup", "Peek", "WhoAmI", "Append",
                "AppendIfKeysUnchanged", "ProduceOnce", "ReadKeys", "ReadKeyHistory"}
KAFKA_TRAFFIC = {"ApiVersions", "SaslHandshake", "SaslAuthenticate", "FindCoordinator", "Produce", "OffsetFetch",
                 "OffsetForLeaderEpoch", "JoinGroup", "SyncGroup", "Heartbeat", "ConsumerGroupHeartbeat",
                 "ConsumerGroupDescribe", "InitProducerId", "AddPartitionsToTxn", "AddOffsetsToTxn", "TxnOffsetCommit",
                 "EndTxn", "AlterReplicaLogDirs", "ShareGroupHeartbeat", "ShareGroupDescribe", "ShareFetch",
                 "ShareAcknowledge"}
AMQP_TRAFFIC = re.compile("Connection|Channel|Access|Basic|Confirm|Tx|.*(Ok|Method)$")


@pytest.fixture(scope="module")
def secured(make_shared_cluster, tmp_path_factory):
    backup = {"object_store.url": f"file://{tmp_path_factory.mktemp('backup')}", "backup.interval": "0s"}
    return make_shared_cluster(3, {"log.level": "error", "log.format": "json", "rebalance.auto": False, **backup},
                               login=True)


def changes(broker):
    lines = [json.loads(line) for line in broker.log().splitlines() if '"audit"' in line and line.endswith("}")]
    return [line for line in lines if line["msg"] == "change"]


class Auditor:
    def __init__(self, cluster, listener):
        self.cluster, self.listener, self.covered = cluster, listener, set()

    @contextlib.contextmanager
    def expects(self, operation, text):
        """A broker writes the record before it answers."""
        before = {broker: len(changes(broker)) for broker in self.cluster}
        yield
        written = [f"{event['action']} {event['detail']}" for broker in before
                   for event in changes(broker)[before[broker]:]
                   if (event["user"], event["address"], event["listener"]) == ("admin", "127.0.0.1", self.listener)]
        assert any(text in line for line in written), f"{operation} wrote {written}"
        self.covered.add(operation)

    def call(self, method, text, /, **fields):
        with self.expects(method, text):
            self.cluster.api.call(method, **fields)

    def run(self, method, text, command):
        with self.expects(method, text):
            self.cluster.varve(*command.split())

    def ask(self, api, version, text, /, **fields):
        def served_by(broker):
            with kafka_client(broker) as client:
                return not error_codes(client.ask(api, version, **fields)) - {unknown_member}

        unknown_member = 25
        with self.expects(api, text):
            wait_for(lambda: any(map(served_by, self.cluster)), api)


def kafka_client(broker):
    client = WireClient(broker.kafka)
    assert client.try_login("admin", ADMIN_PASSWORD)["error_code"] == 0
    return client


def open_transaction(cluster, topic):
    producer = cluster.api.init_producer(topic)
    cluster.api.produce(topic, ["open"], producer=producer, transactional_id=topic)
    return producer


def change_topics_and_groups(audit, cluster):
    audit.call("CreateTopic", 'topic "t", partitions 1, replicas 3, set "retention.ms=-1"', name="t", partitions=1,
               replication_factor=3, settings=[{"name": "retention.ms", "value": "-1"}])
    cluster.create_topic("t")
    cluster.api.produce("t", ["a", "b"])
    audit.call("DeleteRecords", '"t" partition 0 starts at 2', items=[{"topic": "t", "offset": 2}])
    audit.call("CommitOffsets", 'group "g", topic "t"', group="g", offsets=[{"topic": "t", "offset": 1}])
    audit.run("ResetOffsets", '"t" partition 0 from 1 to 2', "group reset g --topic t --to latest")
    cluster.api.call("Heartbeat", group="g", member="m", session=1, subscription={"pattern": "t"})
    audit.call("LeaveGroup", 'group "g"', group="g", member="m", session=1)
    audit.call("AlterGroupConfig", 'group "g", share.delivery.count.limit=3', group="g",
               set=[{"name": "share.delivery.count.limit", "value": "3"}])
    audit.call("DeleteGroupOffsets", 'group "g", topic "t"', group="g", topic="t")
    audit.call("DeleteGroup", 'group "g"', group="g")
    open_transaction(cluster, "t")
    audit.call("AbortTransaction", 'transactional_id "t"', transactional_id="t")
    audit.call("AlterTopic", 'set "cleanup.policy=compact", unset "retention.ms"', name="t", unset=["retention.ms"],
               set=[{"name": "cleanup.policy", "value": "compact"}])
    audit.call("AlterTopicDefaults", 'the cluster, set "flush.ms=5"', set=[{"name": "flush.ms", "value": "5"}])
    audit.call("AlterClusterSettings", 'the cluster, set "rebalance.dead_after=1h", unset "group.share.max.size"',
               set=[{"name": "rebalance.dead_after", "value": "1h"}], unset=["group.share.max.size"])
    audit.run("CompactTopic", 'topic "t"', "topic compact t")
    audit.call("AddPartitions", 'topic "t", partitions 2', name="t", partitions=2)
    audit.call("TransferLeader", 'topic "t", partition 0, to broker 2', topic="t", to_node=2)
    audit.call("MovePartition", 'topic "t", partition 0, to brokers 3 2 1', topic="t", replica_nodes=[3, 2, 1])
    audit.call("PinPartitions", 'topic "t", pin, partitions 1', topic="t", partitions=[1])
    audit.call("DeleteTopic", 'topic "t"', name="t")


def test_grpc(secured, cluster):
    audit = Auditor(secured, "grpc")
    change_topics_and_groups(audit, secured)
    audit.call("SetBrokerDuty", "broker 3 stays", node=3)
    audit.run("SetBrokerDuty", "finalize the upgrade", "cluster finalize-upgrade")
    with kafka_client(secured[1]) as client:
        address = "{}:{}".format(*client.socket.getsockname())
        (row,) = (row for row in secured[1].call("ListConnections").connections
                  if (row.listener, row.address) == ("kafka", address))
        audit.run("CloseConnection", f"from {address}", f"client close 1-{row.id}")
    audit.call("ConfirmClock", "the cluster")
    audit.call("Rebalance", "the cluster")
    secured.create_topic("saved")
    audit.call("CreateRestorePoint", "the cluster")
    earlier = "e5b9b10f-ed12-29b5-b571-21b525ea6ef0"
    folder = pathlib.Path(secured[1].settings["object_store.url"].removeprefix("file://"), "backup", earlier)
    folder.mkdir()
    (folder / "identity").write_text("varve backup\n")
    audit.run("CreateRestorePoint", f'drop generation "{earlier}"', f"backup drop-generation {earlier} --yes")
    audit.call("RestoreTopic", 'topic "saved", topic "copy"', topic="saved", new_name="copy")
    audit.call("CreateMirror", cluster.bootstrap, spec={"name": "m", "servers": [cluster.bootstrap], "topics": "none"})
    audit.call("AlterMirror", 'name: "m"', spec={"name": "m", "groups": "g"}, fields=["groups"])
    for method in ("PauseMirror", "ResumeMirror", "PromoteMirror", "DeleteMirror"):
        audit.call(method, 'name: "m"', name="m")
    audit.call("CreateUser", 'user "ann"', user="ann")
    audit.call("AlterUser", 'user "ann", set password', user="ann", set_password="her secret")
    audit.call("AlterQuota", "connections=3", user="ann", connections=3)
    audit.call("AlterPermission", 'user "ann" in virtual host "/", configure "", write "^a", read ""',
               permission={"user": "ann", "write": "^a"})
    audit.call("AlterLimit", 'user "ann", max-channels=2', limit={"user": "ann", "name": "max-channels", "value": 2})
    audit.run("CreateAcls", 'deny user "ann" from * to read topic "t"', "acl deny ann --topic t --read")
    audit.call("DeleteAcls", 'deny user "ann" from * to read topic "t"', filters=[{"user": "ann"}])
    audit.call("DeleteUser", 'user "ann"', user="ann")
    for queue in ("from", "to"):
        audit.call("CreateQueue", f'queue "{queue}"', queue=queue)
    secured.varve("queue", "send", "from", "letter")
    audit.call("Redrive", 'queue "from", 1 to queue "to"', queue="from", target="to")
    audit.run("SetPolicy", 'policy "p", pattern "^to", for all, priority 0, "max-length=5"',
              "policy set p ^to --max-length 5")
    audit.call("DeletePolicy", 'policy "p"', policy="p")
    binding = {"source": "hub", "destination": "to", "routing_key": "k"}
    audit.call("CreateExchange", 'exchange "hub"', exchange={"name": "hub"})
    audit.call("CreateBinding", 'Bind OK: exchange "hub" to queue "to", key "k"', binding=binding)
    audit.call("DeleteBinding", 'Unbind OK: exchange "hub" to queue "to"', binding=binding)
    audit.call("DeleteExchange", 'exchange "hub"', exchange="hub")
    audit.call("PurgeQueue", 'queue "to"', queue="to")
    secured.varve("backup", "now")
    audit.call("RestoreQueue", 'queue "to", queue "back"', queue="to", new_name="back")
    audit.call("DeleteQueue", 'queue "to"', queue="to")
    audit.call("CreateVirtualHost", 'virtual host "shop"', virtual_host="shop")
    audit.call("CreateQueue", 'queue "to", virtual host "shop"', queue="to", virtual_host="shop")
    audit.call("DeleteVirtualHost", 'virtual host "shop"', virtual_host="shop")
    assert audit.covered == {name for name in METHODS if not READS.match(name)} - GRPC_TRAFFIC
    assert not any("her secret" in broker.log() for broker in secured)


def change_kafka_topics(audit, cluster):
    audit.ask("Metadata", 12, 'CreateTopic OK: topic "used"', topics=[{"name": "used"}])
    audit.ask("DeleteTopics", 5, 'topic "used"', topic_names=["used"])
    audit.ask("CreateTopics", 7, 'topic "k"', topics=[{"name": "k", "num_partitions": 1, "replication_factor": 3}])
    for api in ("AlterConfigs", "IncrementalAlterConfigs"):
        audit.ask(api, 1, 'set "retention.ms=9000000"', resources=[
            {"resource_type": 2, "resource_name": "k", "configs": [{"name": "retention.ms", "value": "9000000"}]}])
    audit.ask("CreatePartitions", 3, "partitions 2", topics=[{"name": "k", "count": 2}])
    producer = open_transaction(cluster, "k")
    audit.ask("WriteTxnMarkers", 1, f'"k" partition 0, producer {producer[0]}', markers=[
        {"producer_id": producer[0], "producer_epoch": producer[1],
         "topics": [{"name": "k", "partition_indexes": [0]}]}])
    audit.ask("AlterPartitionReassignments", 0, "to brokers 2 3 1",
              topics=[{"name": "k", "partitions": [{"replicas": [2, 3, 1]}]}])

    def elects():
        """The cluster may return the leadership by itself first."""
        cluster.api.move_leader("k", 3)
        with kafka_client(cluster[3]) as client:
            return not error_codes(client.ask("ElectLeaders", 1, topic_partitions=[{"topic": "k", "partitions": [0]}]))

    with audit.expects("ElectLeaders", 'topic "k", partition 0'):
        wait_for(elects, "an election")


def test_kafka(secured):
    audit = Auditor(secured, "kafka")
    change_kafka_topics(audit, secured)
    first, second = ([{"name": "k", "partitions": [{"partition_index": index}]}] for index in (0, 1))
    audit.ask("DeleteRecords", 2, '"k" partition 0 starts at 0', topics=first)
    audit.ask("OffsetCommit", 9, 'group "kg", topic "k"', group_id="kg", topics=first + second)
    audit.ask("OffsetDelete", 0, 'delete offsets, "k" partition 0 OK', group_id="kg", topics=first)
    audit.ask("LeaveGroup", 5, 'group "kg"', group_id="kg", members=[{"member_id": "m"}])
    audit.ask("DeleteGroups", 2, 'group "kg"', groups_names=["kg"])
    audit.ask("AlterShareGroupOffsets", 0, 'group "ks", topic "k"', group_id="ks",
              topics=[{"topic_name": "k", "partitions": [{}]}])
    audit.ask("DeleteShareGroupOffsets", 0, "delete offsets", group_id="ks", topics=[{"topic_name": "k"}])
    audit.ask("AlterUserScramCredentials", 0, 'user "kim"', upsertions=[upsertion("kim")])
    audit.ask("CreateAcls", 3, 'allow user "kim"', creations=[acl("kim", "Read", "topic")])
    audit.ask("DeleteAcls", 3, 'allow user "kim"', filters=[
        {"resource_type_filter": 1, "pattern_type_filter": 1, "principal_filter": "User:kim", "operation": 1,
         "permission_type": 1}])
    audit.ask("AlterClientQuotas", 1, "produce_bytes_per_second=5000", entries=[
        {"entity": [{"entity_type": "user", "entity_name": "kim"}],
         "ops": [{"key": "producer_byte_rate", "value": 5000}]}])
    names = {api.key: name for name, api in APIS.items()}
    with kafka_client(secured[1]) as client:
        served = {names[row["api_key"]] for row in client.ask("ApiVersions", 0)["api_keys"]}
    assert audit.covered == {name for name in served if not READS.match(name)} - KAFKA_TRAFFIC


def test_amqp(secured):
    audit = Auditor(secured, "amqp")
    with secured.amqp() as connection:
        channel = connection.channel()
        for method, text, *arguments in [
                ("exchange_declare", 'DeclareExchange OK: exchange "x", topic', "x", "topic"),
                ("queue_declare", 'queue "q", exclusive, "x-message-ttl=5"', "q", False, False, True, False,
                 {"x-message-ttl": 5}),
                ("queue_bind", 'Bind OK: exchange "x" to queue "q", key "a\\nb"', "q", "x", "a\nb"),
                ("queue_unbind", 'Unbind OK: exchange "x" to queue "q"', "q", "x", "a\nb"),
                ("exchange_bind", 'Bind OK: exchange "x" to exchange "amq.fanout", key "#"', "amq.fanout", "x", "#"),
                ("exchange_unbind", 'Unbind OK: exchange "x" to exchange "amq.fanout"', "amq.fanout", "x", "#"),
                ("queue_purge", 'PurgeQueue OK: queue "q"', "q"),
                ("queue_delete", 'DeleteQueue OK: queue "q"', "q"),
                ("exchange_delete", 'DeleteExchange OK: exchange "x"', "x")]:
            with audit.expects(method.title().replace("_", ""), text):
                getattr(channel, method)(*arguments)
    header = (SOURCE / "common/amqp/methods.h").read_text()
    methods = re.findall(r"^(?:struct|using) (\w+) [:=] \w*Method<", header, re.M)
    assert audit.covered == {name for name in methods if not AMQP_TRAFFIC.match(name)}


@pytest.mark.parametrize("node", [1, 2])
def test_the_console_calls_the_same_methods_on_any_broker(secured, node):
    with (Auditor(secured, "http").expects("ConfirmClock", "ConfirmClock OK"),
          contextlib.closing(http.client.HTTPConnection(secured[1].http, timeout=60)) as connection):
        connection.request("POST", f"/console/api/call?method=varve.v1.ClusterService/ConfirmClock&node={node}", "{}",
                           {"Content-Type": "application/json", **secured[1].authorization()})
        assert connection.getresponse().status == 200


def test_a_long_request_cannot_hide_its_last_item(secured):
    padding = {f"note{number}": "x" * 100 for number in range(25)}
    with Auditor(secured, "amqp").expects("QueueDeclare", '"x-max-length=0"'), secured.amqp() as connection:
        connection.channel().queue_declare("padded", arguments={**padding, "x-max-length": 0})


def test_a_consumer_without_a_group_membership_does_not_fill_the_log(secured):
    secured.create_topic("steady")
    for offset in range(20):
        secured.api.call("CommitOffsets", group="steady", offsets=[{"topic": "steady", "offset": offset}])
    assert 1 <= sum('group "steady"' in event["detail"] for broker in secured for event in changes(broker)) < 10
