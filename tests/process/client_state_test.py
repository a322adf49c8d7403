"""State that clients leave behind does not lock others out, and the limits lie above what clients bring."""
import contextlib
import itertools

import confluent_kafka
import pytest
from kafka.partitioner.default import murmur2
from varve_harness import wait_for
from varve_harness.client_churn import ClientChurn
from wire_client import WireClient, error_codes

UNKNOWN_PARTITION, NOT_ENOUGH_REPLICAS, UNKNOWN_MEMBER, TOPIC_EXISTS = 3, 19, 25, 36
INVALID_TXN_STATE, PRODUCER_FENCED = 48, 90


def of_one_coordinator(count):
    names = (f"j{number}" for number in itertools.count())
    return list(itertools.islice((name for name in names if murmur2(name.encode()) % 16 == 0), count))


@contextlib.contextmanager
def churning(cluster):
    with contextlib.closing(ClientChurn(cluster.bootstrap, "t")) as churn:
        churn.await_coordinators()
        yield churn
        assert not churn.refusals


def ask(cluster, api, version, **fields):
    def answer():
        response = client.ask(api, version, **fields)
        return not error_codes(response) & {14, 15, 16, 51} and response

    with WireClient(cluster.bootstrap) as client:
        return wait_for(answer, "the coordinator")


def transactional_ids(cluster):
    return [each["transactional_id"] for each in ask(cluster, "ListTransactions", 0)["transaction_states"]]


def committed(cluster, group, field="committed_offset"):
    topics = ask(cluster, "OffsetFetch", 7, group_id=group)["topics"]
    return [each[field] for topic in topics for each in topic["partitions"]]


def test_idle_transactional_ids_repeat_their_commit_and_fence(cluster):
    cluster.create_topic("t")
    ids = of_one_coordinator(10_100)
    used, unfinished = ids[:1], ids[1:2]
    with churning(cluster) as churn:
        first, second = churn.init(used), churn.init(unfinished)
        churn.produce(used + unfinished, first + second)
        churn.commit(used, first)
        churn.init(ids[2:])
        churn.commit(used, first)
    cluster[1].kill()
    cluster[1].start()
    with churning(cluster) as churn:
        assert [name for name in transactional_ids(cluster) if name[0] == "j"] == sorted(ids)
        churn.commit(used + unfinished, first + second)
        producer = first[0][0]
        assert churn.init(used) == [(producer, 2)]
        churn.commit(used, [(producer, 1)])
        assert churn.refusals.pop() == PRODUCER_FENCED
    wait_for(lambda: len(cluster.api.read("t")) == 2, "both records")


def test_idle_groups_keep_their_offsets_and_metrics(cluster):
    def await_metrics():
        wait_for(lambda: cluster[1].metric("varve_groups") == 100 + len(groups), "all groups to count", pause=0.5)

    cluster.create_topic("t")
    cluster.api.produce("t", ["x"] * 10)
    groups = of_one_coordinator(12_100)
    with churning(cluster) as churn:
        churn.commit_offsets(groups[:1], 7)
        churn.commit_offsets(groups[1:], 7)
        churn.commit_offsets([groups[3000]], 8)
    assert not error_codes(ask(cluster, "DeleteGroups", 2, groups_names=[groups.pop(3001)]))
    await_metrics()
    wait_for(lambda: cluster[1].metric("varve_group_lag_records", group=groups[0]) == 3, "the oldest group's lag")
    cluster[1].kill()
    cluster[1].start()
    with churning(cluster):
        listed = [each["group_id"] for each in ask(cluster, "ListGroups", 0)["groups"]]
    assert [name for name in listed if name[0] == "j"] == sorted(groups)
    assert [committed(cluster, groups[index]) for index in (3000, 3001, -1)] == [[8], [7], [7]]
    await_metrics()


def test_recent_producers_are_remembered_up_to_a_limit_that_names_itself(make_cluster):
    cluster = make_cluster(1, {"producers.max_remembered": 20_100})
    cluster.create_topic("t")
    cluster.create_topic("other")
    with churning(cluster) as churn:
        *producers, last = [(1_000_000 + number, 0) for number in range(20_101)]
        offsets = churn.produce([None] * len(producers), producers)
        churn.produce([None], [last])
        assert churn.refusals.pop() == NOT_ENOUGH_REPLICAS
        assert churn.produce([None], producers[:1]) == offsets[:1]
    described = ask(cluster, "DescribeProducers", 0, topics=[{"name": "t", "partition_indexes": [0, 1]}])
    full, missing = described["topics"][0]["partitions"]
    assert [(each["producer_id"], each["producer_epoch"]) for each in full["active_producers"]] == producers
    assert missing["error_code"] == UNKNOWN_PARTITION
    cluster.api.produce("other", ["x"], producer=cluster.api.init_producer())
    cluster[1].await_log("producers.max_remembered")
    assert "producers.max_remembered" in cluster.cli.attempt("doctor").stdout


def test_operators_set_the_expiries(make_cluster):
    cluster = make_cluster(1, {"producers.id_expiration": "1s", "transactions.id_expiration": "1500ms"})
    cluster.create_topic("t")
    expected = {"producer.id.expiration.ms": "1000", "transactional.id.expiration.ms": "1500"}
    resource = {"resource_type": 4, "resource_name": "1", "configuration_keys": list(expected)}
    described = ask(cluster, "DescribeConfigs", 1, resources=[resource])["results"][0]["configs"]
    assert {each["name"]: each["value"] for each in described} == expected
    with churning(cluster) as churn:
        producers = churn.init([None])
        churn.produce([None], producers)
        churn.init(of_one_coordinator(2000))
    wait_for(lambda: not cluster.api.call("DescribeProducer", topic="t", producer_id=producers[0][0]).known,
             "the producer to expire")
    wait_for(lambda: not transactional_ids(cluster), "the ids to expire", pause=0.5)


@pytest.mark.parametrize(("protocol", "length"), [("classic", 300), ("consumer", 300), ("classic", 32_767)])
def test_long_ids_work_and_read_back(shared_cluster, name, protocol, length):
    shared_cluster.create_topic(name)
    long_id, client_id = name.ljust(length, "x"), "c" * 300
    common = {"bootstrap.servers": shared_cluster.bootstrap, "client.id": client_id}
    producer = confluent_kafka.Producer({**common, "transactional.id": long_id})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce(name, b"x")
    producer.commit_transaction(60)
    assert long_id in transactional_ids(shared_cluster)
    if protocol == "consumer":
        assert not error_codes(join_consumer(shared_cluster, long_id, name))
        member = ask(shared_cluster, "ConsumerGroupDescribe", 0, group_ids=[long_id])["groups"][0]["members"][0]
        assert member["instance_id"] == long_id
        return
    settings = {**common, "group.id": long_id, "group.instance.id": long_id, "auto.offset.reset": "earliest"}
    with contextlib.closing(confluent_kafka.Consumer(settings)) as consumer:
        consumer.subscribe([name])
        consumer.commit(consumer.poll(60), asynchronous=False)
        member = ask(shared_cluster, "DescribeGroups", 5, groups=[long_id])["groups"][0]["members"][0]
    assert (member["client_id"], member["group_instance_id"]) == (client_id, long_id)
    assert committed(shared_cluster, long_id)


def test_the_command_line_takes_long_ids(shared_cluster, name):
    shared_cluster.create_topic(name)
    long_id, varve = name.ljust(300, "x"), shared_cluster.varve
    varve("produce", name, "--transactional-id", long_id, stdin="one\n")
    assert varve("consume", name, "--group", long_id, "--count", 1) == "one\n"
    for kind in ("group", "txn"):
        assert long_id in varve(kind, "list") and long_id in varve(kind, "describe", long_id)


def test_a_group_takes_over_a_thousand_members(shared_cluster, name):
    shared_cluster.create_topic(name)
    assert not error_codes(join_consumer(shared_cluster, name, name))
    with contextlib.ExitStack() as stack:
        joins = [stack.enter_context(WireClient(shared_cluster.bootstrap)) for _ in range(50)]
        for _ in range(20):
            for client in joins:
                client.send("ConsumerGroupHeartbeat", 0, group_id=name, rebalance_timeout_ms=60_000,
                            subscribed_topic_names=[name], topic_partitions=[])
            assert not error_codes([client.response("ConsumerGroupHeartbeat", 0) for client in joins])
    assert len(ask(shared_cluster, "ConsumerGroupDescribe", 0, group_ids=[name])["groups"][0]["members"]) == 1001


def join_consumer(cluster, group, topic):
    return ask(cluster, "ConsumerGroupHeartbeat", 0, group_id=group, instance_id=group, rebalance_timeout_ms=60_000,
               subscribed_topic_names=[topic], topic_partitions=[])


def test_a_full_group_names_itself(cluster):
    member = ask(cluster, "JoinGroup", 3, group_id="big", session_timeout_ms=60_000, rebalance_timeout_ms=60_000,
                 protocol_type="any", protocols=[{"name": "any"}])["member_id"]
    response = ask(cluster, "SyncGroup", 2, group_id="big", generation_id=1, member_id=member,
                   assignments=[{"member_id": member, "assignment": bytes(5 << 20)}])
    assert response["error_code"]
    cluster[1].await_log("the assignments of a group may take")
    assert 'group "big"' in cluster.cli.attempt("doctor").stdout


def test_commits_are_answered_as_by_kafka(shared_cluster, name):
    def commit(generation, *partitions):
        offsets = [{"partition_index": each, "committed_leader_epoch": 0} for each in partitions]
        response = ask(shared_cluster, "OffsetCommit", 8, group_id=name, generation_id_or_member_epoch=generation,
                       topics=[{"name": name, "partitions": offsets}])
        return [each["error_code"] for each in response["topics"][0]["partitions"]]

    shared_cluster.create_topic(name, partitions=1)
    assert commit(-1, 0) == [0]
    assert committed(shared_cluster, name, "committed_leader_epoch") == [0]
    assert shared_cluster.api.call("FetchOffsets", group=name).offsets[0].leader_epoch == 0
    assert commit(3, 0, 1) == [UNKNOWN_MEMBER, UNKNOWN_PARTITION]


def test_an_empty_transaction_can_only_be_aborted(shared_cluster, name):
    started = ask(shared_cluster, "InitProducerId", 5, transactional_id=name, transaction_timeout_ms=60_000)
    assert [ask(shared_cluster, "EndTxn", 5, transactional_id=name, producer_id=started["producer_id"],
                producer_epoch=started["producer_epoch"], committed=commit)["error_code"]
            for commit in (True, False)] == [INVALID_TXN_STATE, 0]


def test_an_existing_topic_is_reported_before_an_invalid_count(shared_cluster, name):
    shared_cluster.create_topic(name)
    assert error_codes(ask(shared_cluster, "CreateTopics", 7, topics=[{"name": name}])) == {TOPIC_EXISTS}
