"""Tries every row of the table of rights in server/listeners/kafka/api_rights.cc against a real broker."""
import re

import pytest
from secure_cluster import OPERATIONS, SecureCluster, acl, fetch_request, produce_request, upsertion
from varve_harness import SOURCE, wait_for
from wire_client import APIS, error_codes

DENIALS = {"topic": 29, "group": 30, "cluster": 31, "transactional_id": 53}
TABLE = {api: dict(re.findall(r"\.(\w+) = k(\w+)", rights)) for api, rights in
         re.findall(r'\{"(\w+)",\s+\{(.*?)\}', (SOURCE / "server/listeners/kafka/api_rights.cc").read_text())}
BEFORE_LOGIN = {"ApiVersions", "SaslHandshake", "SaslAuthenticate"}

INDEXED = [{"name": "t", "partitions": [{"partition_index": 0}]}]
LISTED = [{"name": "t", "partition_indexes": [0]}]
ANY_ACL_OF_NOBODY = {"resource_type_filter": 1, "pattern_type_filter": 1, "principal_filter": "User:nobody",
                     "operation": 1, "permission_type": 1}
JOIN_MODERN = {"group_id": "modern", "member_id": "m", "rebalance_timeout_ms": 60_000,
               "subscribed_topic_names": ["t"], "topic_partitions": []}
SETTINGS = {"resources": [{"resource_type": 2, "resource_name": "t"}]}
BROKER_SETTINGS = {"resources": [{"resource_type": 4, "resource_name": "1"}]}
GROUP_SETTINGS = {"resources": [{"resource_type": 32, "resource_name": "g"}]}
SHARE_OFFSETS = {"group_id": "reset", "topics": [{"topic_name": "t", "partitions": [{}]}]}
SHARE_TOPIC = {"partitions": [{}]}  # It gets the id of topic t.
SHARE_SESSION = {"group_id": "shared", "member_id": "m"}

# A version and a request for each API. A key (API, kind) has the request for one right of its row.
SAMPLES = {
    "DescribeCluster": (2, {}),
    "Metadata": (12, {"topics": [{"name": "t"}]}),
    "DescribeTopicPartitions": (0, {"topics": [{"name": "t"}]}),
    "FindCoordinator": (3, {"key": "g"}),
    ("FindCoordinator", "transactional_id"): (6, {"key_type": 1, "coordinator_keys": ["x"]}),
    "Produce": (9, produce_request("t", transactional=True)),
    "Fetch": (12, fetch_request("t")),
    "ListOffsets": (7, {"topics": INDEXED}),
    "OffsetForLeaderEpoch": (4, {"topics": [{"topic": "t", "partitions": [{}]}]}),
    "DeleteRecords": (2, {"topics": INDEXED}),
    "JoinGroup": (9, {"group_id": "joined", "session_timeout_ms": 10_000, "rebalance_timeout_ms": 10_000,
                      "protocol_type": "consumer", "protocols": [{"name": "range"}]}),
    "SyncGroup": (5, {"group_id": "g", "member_id": "m"}),
    "Heartbeat": (4, {"group_id": "g", "member_id": "m"}),
    "LeaveGroup": (5, {"group_id": "g", "members": [{"member_id": "m"}]}),
    "ConsumerGroupHeartbeat": (1, JOIN_MODERN),
    "ShareGroupHeartbeat": (1, {"group_id": "shared", "member_id": "m", "subscribed_topic_names": ["t"]}),
    "ShareFetch": (2, {**SHARE_SESSION, "topics": [SHARE_TOPIC]}),
    "ShareAcknowledge": (2, {**SHARE_SESSION, "share_session_epoch": 1, "topics": [SHARE_TOPIC]}),
    "OffsetCommit": (9, {"group_id": "g", "topics": INDEXED}),
    "OffsetFetch": (9, {"groups": [{"group_id": "g", "topics": LISTED}]}),
    "OffsetDelete": (0, {"group_id": "g", "topics": INDEXED}),
    "ListGroups": (5, {}),
    "DescribeGroups": (5, {"groups": ["g"]}),
    "ConsumerGroupDescribe": (1, {"group_ids": ["modern"]}),
    "DeleteGroups": (2, {"groups_names": ["gone"]}),
    "ShareGroupDescribe": (1, {"group_ids": ["described"]}),
    "DescribeShareGroupOffsets": (1, {"groups": [{"group_id": "reset",
                                                  "topics": [{"topic_name": "t", "partitions": [0]}]}]}),
    "AlterShareGroupOffsets": (0, SHARE_OFFSETS),
    "DeleteShareGroupOffsets": (0, {"group_id": "reset", "topics": [{"topic_name": "t"}]}),
    "InitProducerId": (4, {"transactional_id": "x", "transaction_timeout_ms": 60_000}),
    ("InitProducerId", "cluster"): (4, {}),
    "AddPartitionsToTxn": (3, {"v3_and_below_transactional_id": "x",
                               "v3_and_below_topics": [{"name": "t", "partitions": [0]}]}),
    "AddOffsetsToTxn": (3, {"transactional_id": "x", "group_id": "g"}),
    "TxnOffsetCommit": (5, {"transactional_id": "x", "group_id": "g", "topics": INDEXED}),
    "EndTxn": (3, {"transactional_id": "x"}),
    "WriteTxnMarkers": (1, {"markers": [{"producer_id": 999_999, "topics": LISTED}]}),
    "DescribeProducers": (0, {"topics": LISTED}),
    "DescribeTransactions": (0, {"transactional_ids": ["open"]}),
    "ListTransactions": (1, {}),
    "CreateTopics": (7, {"topics": [{"name": "new", "num_partitions": 1, "replication_factor": 1}]}),
    "DeleteTopics": (5, {"topic_names": ["gone"]}),
    "CreatePartitions": (3, {"topics": [{"name": "t", "count": 2}], "validate_only": True}),
    "DescribeConfigs": (4, SETTINGS),
    ("DescribeConfigs", "group"): (4, GROUP_SETTINGS),
    ("DescribeConfigs", "cluster"): (4, BROKER_SETTINGS),
    "AlterConfigs": (2, SETTINGS),
    ("AlterConfigs", "group"): (2, GROUP_SETTINGS),
    ("AlterConfigs", "cluster"): (2, BROKER_SETTINGS),
    "IncrementalAlterConfigs": (1, SETTINGS),
    ("IncrementalAlterConfigs", "group"): (1, GROUP_SETTINGS),
    ("IncrementalAlterConfigs", "cluster"): (1, BROKER_SETTINGS),
    "AlterPartitionReassignments": (0, {"topics": INDEXED}),
    "ListPartitionReassignments": (0, {}),
    "ElectLeaders": (0, {"topic_partitions": [{"topic": "t", "partitions": [0]}]}),
    "AlterReplicaLogDirs": (2, {"dirs": [{"path": "/none", "topics": [{"name": "t", "partitions": [0]}]}]}),
    "DescribeLogDirs": (4, {}),
    "DescribeQuorum": (2, {"topics": [{"topic_name": "__cluster_metadata", "partitions": [{}]}]}),
    "ListConfigResources": (1, {}),
    "DescribeAcls": (3, ANY_ACL_OF_NOBODY),
    "CreateAcls": (3, {"creations": [acl("nobody", "Read", "topic")]}),
    "DeleteAcls": (3, {"filters": [ANY_ACL_OF_NOBODY]}),
    "DescribeUserScramCredentials": (0, {}),
    "AlterUserScramCredentials": (0, {"upsertions": [upsertion("nobody")]}),
    "DescribeClientQuotas": (1, {}),
    "AlterClientQuotas": (1, {"entries": [{"entity": [{"entity_type": "user", "entity_name": "nobody"}],
                                           "ops": [{"key": "producer_byte_rate", "value": 1}]}]}),
}
# Without these rights a response has no error, but leaves out this name.
HIDDEN = {("ListGroups", "group"): "modern", ("ListTransactions", "transactional_id"): "open",
          ("DescribeTransactions", "topic"): "t", ("ConsumerGroupDescribe", "topic"): "t",
          ("ShareGroupDescribe", "topic"): "t"}


@pytest.fixture(scope="module")
def cluster():
    yield from prepared_cluster({})


@pytest.fixture
def cluster_under_acls():
    yield from prepared_cluster({"security.authentication": "optional"})


def prepared_cluster(settings):
    with SecureCluster(1, settings) as cluster:
        cluster.create_topics("t")
        with cluster.connect("admin") as connection:
            prepare(connection)
        yield cluster


def prepare(admin):
    """Leaves a group that reads topic t, and a transaction that writes to it."""
    def succeeds(api, version, **fields):
        return wait_for(lambda: not error_codes(response := admin.ask(api, version, **fields)) and response, api)

    for key_type in (0, 1):
        succeeds("FindCoordinator", 3, key="g", key_type=key_type)
    for name in ("g", "joined", "gone", "shared"):
        succeeds("OffsetFetch", 7, group_id=name)
    succeeds("InitProducerId", 4, transactional_id="x", transaction_timeout_ms=600_000)
    producer = succeeds("InitProducerId", 4, transactional_id="open", transaction_timeout_ms=600_000)
    succeeds("AddPartitionsToTxn", 3, v3_and_below_transactional_id="open",
             v3_and_below_producer_id=producer["producer_id"], v3_and_below_producer_epoch=producer["producer_epoch"],
             v3_and_below_topics=[{"name": "t", "partitions": [0]}])
    succeeds("ConsumerGroupHeartbeat", 1, **JOIN_MODERN)
    succeeds("ShareGroupHeartbeat", 1, group_id="described", member_id="m", subscribed_topic_names=["t"])
    succeeds("AlterShareGroupOffsets", 0, **SHARE_OFFSETS)
    succeeds("ListGroups", 5)
    succeeds("ListTransactions", 1)


def ask_with(cluster, anonymous, api, kind, rights, denied=None):
    """Sends the sample as a user with just these rights, or with all but one on the kind `denied`."""
    user = "-".join(["user", *(f"{one}.{operation}" for one, operation in rights.items()), f"not.{denied}"])
    granted = [(operation, one) for one, operation in rights.items()]
    granted += [("All", denied), (rights[denied], denied, "*", False)] if denied else []
    if anonymous:
        cluster.administer("DeleteAcls", 3, filters=[ANY_ACL_OF_NOBODY | {"principal_filter": "User:ANONYMOUS"}])
        cluster.administer("CreateAcls", 3, creations=[acl("ANONYMOUS", *right) for right in granted])
    elif user not in users:
        users.add(user)
        cluster.add_user(user, *granted)
    version, request = SAMPLES.get((api, kind)) or SAMPLES[api]
    with cluster.connect(None if anonymous else user) as client:
        if api == "ShareAcknowledge":
            client.ask("ShareFetch", version, **SHARE_SESSION)
        return client.ask(api, version, **request)


def test_every_served_api_has_a_row_and_needs_a_login(cluster):
    names = {api.key: name for name, api in APIS.items()}
    with cluster.connect() as client:
        served = {names[row["api_key"]] for row in client.ask("ApiVersions", 0)["api_keys"]}
    assert served == set(TABLE), served ^ set(TABLE)
    for api in served - BEFORE_LOGIN:
        with cluster.connect() as client:
            client.send(api, SAMPLES[api][0], **SAMPLES[api][1])
            client.await_close()


@pytest.mark.parametrize("anonymous", [False, True])
def test_each_right_of_each_row_is_needed_and_is_enough(request, anonymous):
    cluster = request.getfixturevalue("cluster_under_acls" if anonymous else "cluster")
    SHARE_TOPIC["topic_id"] = cluster.administer("Metadata", 12, topics=[{"name": "t"}])["topics"][0]["topic_id"]
    wrong = []
    for api, rights in TABLE.items():
        for kind in [] if api in BEFORE_LOGIN else rights or [None]:
            hidden = repr(HIDDEN[api, kind]) if (api, kind) in HIDDEN else None
            response = ask_with(cluster, anonymous, api, kind, rights)
            if error_codes(response) & set(DENIALS.values()) or (hidden and hidden not in repr(response)):
                wrong.append(f"{api} with its rights: {response}")
            if kind is None:
                continue
            response = ask_with(cluster, anonymous, api, kind, rights, denied=kind)
            if error_codes(response) != (set() if hidden else {DENIALS[kind]}) or (hidden and hidden in repr(response)):
                wrong.append(f"{api} without its right on the {kind}: {response}")
    assert not wrong, "\n".join(wrong)


def test_a_denied_topic_fails_alone_and_does_not_show_whether_it_exists(cluster):
    _, secret = cluster.create_topics("mine", "secret")
    cluster.add_user("ann", ("Read", "topic", "mine"), ("Write", "topic", "mine"), ("Read", "group", "ann"))
    names = ["mine", "secret", "absent"]
    offsets = [{"name": name, "partitions": [{"committed_offset": 1}]} for name in names]
    with cluster.connect("ann") as ann:
        def codes(api, version, field, **request):
            return [error_codes(topic) for topic in ann.ask(api, version, **request)[field]]

        expected = [set(), {29}, {29}]
        assert codes("Produce", 9, "responses", **produce_request(*names)) == expected
        assert codes("Fetch", 12, "responses", **fetch_request(*names)) == expected
        assert codes("Metadata", 12, "topics", topics=[{"name": name} for name in names]) == expected
        wait_for(lambda: codes("OffsetCommit", 9, "topics", group_id="ann", topics=offsets) == expected, "a commit")
        (listed,) = ann.ask("Metadata", 12, include_topic_authorized_operations=True)["topics"]
        assert listed["name"] == "mine"
        assert listed["topic_authorized_operations"] == sum(1 << OPERATIONS[op] for op in ("Read", "Write", "Describe"))
        assert [topic["name"] for topic in ann.ask("DescribeTopicPartitions", 0)["topics"]] == ["mine"]
        for api, version, field in [("Metadata", 12, "topics"), ("DeleteTopics", 6, "responses")]:
            (by_id,) = ann.ask(api, version, topics=[{"topic_id": secret["topic_id"]}])[field]
            assert (by_id["error_code"], by_id["name"]) == (29, None), by_id
            (by_name,) = ann.ask(api, version, topics=[{"name": "secret"}])[field]
            assert (by_name["error_code"], by_name["topic_id"]) == (29, bytes(16)), by_name
        cluster.administer("OffsetCommit", 9, group_id="ann", topics=offsets[1:2])
        assert [topic["name"] for topic in ann.ask("OffsetFetch", 7, group_id="ann")["topics"]] == ["mine"]
        listed = [{"name": name, "partition_indexes": [0]} for name in names]
        fetched = ann.ask("OffsetFetch", 7, group_id="ann", topics=listed)["topics"]
        assert [(error_codes(one), one["partitions"][0]["committed_offset"]) for one in fetched] == [
            (set(), 1), ({29}, -1), ({29}, -1)], fetched
        assert ann.ask("InitProducerId", 4)["error_code"] == 0  # Write on one topic is enough.


def test_creation_on_first_use_needs_create(cluster):
    cluster.add_user("ben", ("Write", "topic", "ben-", True, True), ("Create", "topic", "ben-own"))
    with cluster.connect("ben") as ben:
        def error_of(name):
            return ben.ask("Metadata", 12, topics=[{"name": name}])["topics"][0]["error_code"]

        assert error_of("ben-other") == 29
        wait_for(lambda: error_of("ben-own") == 0, "the topic")
        assert [topic["name"] for topic in ben.ask("Metadata", 12)["topics"]] == ["ben-own"]


def test_describe_topic_partitions_pages_through_what_is_visible(cluster):
    cluster.create_topics("page-a", "page-b", partitions=3)
    cluster.add_user("pat", ("Describe", "topic", "page-", True, True))
    for limit in (1, 2, 3, 6):
        pages, cursor = [], None
        with cluster.connect("pat") as pat:
            while not pages or cursor:
                response = pat.ask("DescribeTopicPartitions", 0, response_partition_limit=limit, cursor=cursor)
                pages.append([(topic["name"], one["partition_index"])
                              for topic in response["topics"] for one in topic["partitions"]])
                cursor = response["next_cursor"]
        everything = [(name, index) for name in ("page-a", "page-b") for index in range(3)]
        assert pages == [everything[at:at + limit] for at in range(0, 6, limit)], pages


def test_dead_letters_need_write_on_their_topic_and_read_on_what_they_copy(cluster):
    def configure(name, value):
        configs = [{"name": "errors.deadletterqueue." + name, "value": value}]
        with cluster.connect("dora") as dora:
            return error_codes(dora.ask("IncrementalAlterConfigs", 1, resources=[
                {"resource_type": 32, "resource_name": "failing", "configs": configs}]))

    with cluster.connect("admin") as admin:
        wait_for(lambda: not error_codes(admin.ask("AlterShareGroupOffsets", 0, **SHARE_OFFSETS | {
            "group_id": "failing"})), "the group")
    cluster.add_user("dora", ("AlterConfigs", "group", "failing"), ("Write", "topic", "dlq.own"))
    assert configure("topic.name", "dlq.other") == {DENIALS["topic"]}
    assert not configure("topic.name", "dlq.own")
    assert configure("copy.record.enable", "true") == {DENIALS["topic"]}
    cluster.administer("CreateAcls", 3, creations=[acl("dora", "Read", "topic", "t")])
    assert not configure("copy.record.enable", "true")


users = set()
