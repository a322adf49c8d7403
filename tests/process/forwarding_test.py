"""Every broker takes every unary call that it may forward."""
import concurrent.futures
import contextlib
import time
import urllib.request

import pytest
from consume_group_test import Consumer
from json_api_test import post
from varve_harness import Refused, reserved_address, rpc, wait_for

PARTITIONS = range(3)


def forward(broker, method, /, _login=None, _headers=None, _timeout=30, _channel=None, **fields):
    own, broker.login = broker.login, _login or broker.login
    headers = broker.authorization() | {"varve-forward": "true"} | (_headers or {})
    broker.login = own
    return rpc.call(_channel or broker.channel, method, fields, headers, _timeout)


def refusal(*arguments, **fields):
    with pytest.raises(Refused) as caught:
        forward(*arguments, **fields)
    return caught.value


def item(value, partition=None, key=None, **producer):
    return {"partition": partition, "records": {"records": [{"key": key, "value": value}], **producer}}


def reasons(reply):
    return [rpc.refusal(result.error).reason for result in reply.results]


def everywhere(topic, **fields):
    return [{"topic": topic, "partition": partition, **fields} for partition in PARTITIONS]


def spread_topic(cluster, name):
    """Broker N leads partition N - 1."""
    cluster.create_topic(name, partitions=3, replicas=3)
    for partition in PARTITIONS:
        cluster.api.move_leader(name, partition + 1, partition)


@pytest.fixture(scope="module")
def trio(make_shared_cluster):
    cluster = make_shared_cluster(3, {"rebalance.auto": False}, start=False, login=True, tls=True)
    cluster[1].settings["external.grpc.address"] = reserved_address()
    cluster.start()
    wait_for(lambda: all(each.http_get("/metrics")[0] == 200 for each in cluster), "the admin to exist")
    return cluster


def test_one_request_reaches_several_leaders(trio, name):
    spread_topic(trio, name)
    items = [item(b"v%d" % partition, partition) for partition in (2, 0, 1)]
    assert reasons(trio[1].call("Produce", topic=name, items=items[:1])) == ["NOT_LEADER"]
    for offset, broker in enumerate(trio):
        results = forward(broker, "Produce", topic=name, items=items).results
        assert [(r.partition, r.base_offset, r.error.code) for r in results] == [(p, offset, 0) for p in (2, 0, 1)]
    fetched = forward(trio[2], "Fetch", partitions=everywhere(name), plain_records=True).results
    assert [[record.value for record in r.records] for r in fetched] == [[b"v%d" % p] * 3 for p in PARTITIONS]
    assert reasons(forward(trio[3], "DeleteRecords", items=everywhere(name, offset=2))) == [""] * 3
    asked = [*everywhere(name, position={"start": True}), {"topic": "none", "position": {"end": True}}]
    listed = forward(trio[1], "ListOffsets", items=asked)
    assert [r.offset for r in listed.results[:3]] == [2] * 3 and reasons(listed)[3] == "UNKNOWN_TOPIC"
    keyed = [item(b"", key=b"key-%d" % number) for number in range(12)]
    chosen = [[r.partition for r in reply.results] for reply in (
        forward(trio[1], "Produce", topic=name, items=keyed), trio[1].call("Produce", topic=name, items=keyed))]
    assert chosen[0] == chosen[1] and set(chosen[0]) == set(PARTITIONS)
    assert refusal(trio[1], "Produce", topic="none", items=items).reason == "UNKNOWN_TOPIC"
    assert "true or false" in refusal(trio[1], "GetCluster", _headers={"varve-forward": "yes"}).message


def test_a_backlog_at_one_leader_starves_no_other(trio, name):
    spread_topic(trio, name)
    forward(trio[1], "Produce", topic=name, items=[item(bytes(1000), p) for p in PARTITIONS for _ in range(18)])
    asked = everywhere(name, offset=0)
    for _ in range(18):
        results = forward(trio[1], "Fetch", partitions=asked, max_bytes=1500).results
        for wanted, result in zip(asked, results, strict=True):
            wanted["offset"] = result.next_offset
    assert all(wanted["offset"] > 0 for wanted in asked), asked


def test_the_largest_record_passes_in_both_directions(trio, name):
    trio.create_topic(name, replicas=1, settings={"max.message.bytes": 32 << 20})
    other, value = trio[trio.api.leader(name).node % 3 + 1], bytes((32 << 20) - 1000)
    assert reasons(forward(other, "Produce", topic=name, items=[item(value)])) == [""]
    assert len(forward(other, "Fetch", partitions=[{"topic": name}]).results[0].batches) > len(value)


def test_many_waiting_fetches_delay_nothing_and_end_with_a_record(trio, name):
    spread_topic(trio, name)
    with concurrent.futures.ThreadPoolExecutor(80) as pool:
        waiting = [pool.submit(forward, trio[1], "Fetch", partitions=everywhere(name), plain_records=True, min_bytes=1,
                               max_wait_ms=50_000, _timeout=55) for _ in range(80)]
        wait_for(lambda: trio[3].metric("varve_requests_in_flight") >= 80, "the fetches to wait at their leader")
        forward(trio[1], "Produce", topic=name, items=[item(b"news", 2)])
        for fetch in waiting:
            assert [len(result.records) for result in fetch.result(20).results] == [0, 0, 1]
    wait_for(lambda: trio[2].metric("varve_requests_in_flight") < 10, "the other leader's fetches to end", 20)


def test_groups_and_transactions_work_at_every_broker(trio, name):
    spread_topic(trio, name)
    names = [f"{name}-{number}" for number in range(9)]
    for number, each in enumerate(names):
        one, two = trio[number % 3 + 1], trio[(number + 1) % 3 + 1]
        me = {"group": each, "member": "m", "session": 1}
        epoch = forward(one, "Heartbeat", **me, subscription={"topics": [name]}).epoch
        offsets = everywhere(name, offset=0)
        assert reasons(forward(two, "CommitOffsets", **me, epoch=epoch, number=1, offsets=offsets)) == [""] * 3
        assert len(forward(one, "FetchOffsets", group=each).offsets) == 3
        assert len(forward(two, "DescribeGroup", group=each).members) == 1
        forward(one, "LeaveGroup", **me)
        forward(two, "ResetOffsets", group=each, resets=[{"topic": name, "position": {"start": True}}])
        reply = forward(one, "InitProducer", transactional_id=each)
        producer = {"producer_id": reply.producer_id, "producer_epoch": reply.producer_epoch}
        forward(two, "Produce", topic=name, transactional_id=each, items=[item(b"x", 0, **producer)])
        assert forward(one, "DescribeProducer", topic=name, producer_id=reply.producer_id).known
        assert forward(two, "DescribeTransaction", transactional_id=each).transaction.partitions == 1
        if number % 2:
            forward(one, "AbortTransaction", transactional_id=each)
        else:
            forward(one, "EndTransaction", transactional_id=each, commit=True, **producer)
    for method, field, key in (("ListGroups", "groups", "group"),
                               ("ListTransactions", "transactions", "transactional_id")):
        listed, token = [], ""
        while (page := forward(trio[2], method, page_size=2, page_token=token)) and (rows := getattr(page, field)):
            listed += [getattr(row, key) for row in rows]
            if not (token := page.next_page_token):
                break
        assert listed == names
        # Only its leader may answer for a coordinator, whatever the forwarding broker believes.
        answers = []
        for broker in trio:
            try:
                broker.call(method, required_features=["coordinators:5"])
                answers.append("OK")
            except Refused as error:
                answers.append(error.reason)
        assert sorted(answers) == ["LEADER_UNKNOWN", "LEADER_UNKNOWN", "OK"]
        assert refusal(trio[1], method, required_features=["coordinators:x"]).reason == "UNSUPPORTED_FEATURE"
    for each in names:
        forward(trio[3], "DeleteGroup", group=each)


def test_administration_works_at_every_broker(trio, name):
    for broker in trio:
        topic = f"{name}-{broker.node}"
        forward(broker, "CreateTopic", name=topic, replication_factor=3, partitions=1,
                settings=[{"name": "cleanup.policy", "value": "compact"}])
        forward(broker, "AddPartitions", name=topic, partitions=2)
        forward(broker, "AlterTopic", name=topic, set=[{"name": "segment.ms", "value": "86400000"}])
        wait_for(lambda: forward(broker, "CompactTopic", name=topic).replicas == 6, "six replicas")  # noqa: B023
        assert forward(broker, "PinPartitions", topic=topic).changed == 2
        forward(broker, "MovePartition", topic=topic, replica_nodes=[3, 2, 1])
        assert len(forward(broker, "Rebalance", dry_run=True).brokers) == 3
        assert refusal(broker, "SetBrokerDuty", node=9, leave=True).reason == "UNKNOWN_BROKER"
        assert not forward(broker, "CloseConnection", node=2, connection_id=1).ListFields()
        forward(broker, "DeleteTopic", name=topic)


def test_any_broker_transfers_a_leadership(trio, name):
    spread_topic(trio, name)

    def transferred():
        try:
            forward(trio[3], "TransferLeader", topic=name, partition=0, to_node=2)
        except Refused as error:  # The follower may still lag.
            assert error.reason == "OVERLOADED", error
        return trio.api.leader(name).node == 2

    wait_for(transferred, "broker 2 to lead")


def test_no_method_answers_not_leader(trio):
    """This also covers the methods that are added later."""
    for method in rpc.METHODS.values():
        if not (method.client_streaming or method.server_streaming):
            for broker in trio:
                try:
                    forward(broker, method.name)
                except Refused as error:
                    assert not error.retryable and error.reason != "INTERNAL", (method.name, broker, error)


def test_a_delivery_is_settled_at_any_broker(trio, name):
    forward(trio[1], "CreateQueue", queue=name)
    forward(trio[2], "Send", queue=name, messages=[{"body": b"job"}] * 2)
    with rpc.open_channel(trio[1].settings["external.grpc.address"], trio.authority) as outside:
        receipts = [forward(trio[1], "Receive", _channel=outside, queue=name, wait_ms=9000).deliveries[0].receipt,
                    forward(trio[2], "Receive", queue=name, wait_ms=9000).deliveries[0].receipt]
    settlements = [{"receipt": receipt, "action": "ACKNOWLEDGE"} for receipt in [*receipts, "1-1@9"]]
    assert reasons(forward(trio[3], "Settle", settlements=settlements)) == ["", "", "UNKNOWN_DELIVERY"]
    assert reasons(forward(trio[3], "Settle", settlements=settlements)) == ["UNKNOWN_DELIVERY"] * 3


def test_the_leader_applies_the_callers_rights_and_quota(trio, name):
    spread_topic(trio, name)
    trio.create_topic(name + "-secret")
    user = (name, "a long password")
    forward(trio[1], "CreateUser", user=name, password=user[1])
    forward(trio[1], "AlterQuota", user=name, client_id="slow", produce_bytes_per_second=1024)
    forward(trio[1], "CreateAcls", acls=[
        {"user": name, "resource": "ACL_RESOURCE_TOPIC", "name": name, "operation": operation}
        for operation in ("ACL_OPERATION_WRITE", "ACL_OPERATION_DELETE")])
    wait_for(lambda: all(each.call("ListAcls", filter={"user": name}).acls for each in trio), "the ACLs")
    assert reasons(forward(trio[1], "Produce", _login=user, topic=name, items=[item(b"x", 1)])) == [""]
    counted = [each.metric("varve_client_bytes_in_total", user=name, client_id="") for each in trio]
    assert counted == [None, len(b"x"), None]
    both = [{"topic": name, "partition": 1, "high_watermark": True}, {"topic": name + "-secret", "offset": 0}]
    for broker in trio:
        for method, fields in (("Fetch", {"partitions": everywhere(name)}), ("DeleteRecords", {"items": both}),
                               ("DescribeGroup", {"group": "g"}), ("InitProducer", {"transactional_id": "t"}),
                               ("Rebalance", {}), ("CloseConnection", {"node": 2, "connection_id": 1})):
            assert refusal(broker, method, _login=user, **fields).reason == "PERMISSION_DENIED", method
        assert not forward(broker, "ListTransactions", _login=user).transactions
    assert trio.api.offset(name, "start", 1) == 0
    large = {"_login": user, "topic": name, "items": [item(bytes(500_000), 1)], "_timeout": 3}
    with contextlib.suppress(Refused):  # The quota delays this acknowledgement.
        forward(trio[1], "Produce", _headers={"varve-client-id": "slow"}, **large)
    assert refusal(trio[3], "Produce", _headers={"varve-client-id": "slow"}, **large).reason == "QUOTA_EXCEEDED"
    assert reasons(forward(trio[3], "Produce", **large | {"_timeout": 30})) == [""]


def test_failovers_neither_lose_nor_repeat_a_plain_record(make_cluster):
    cluster = make_cluster(3, {"rebalance.auto": False})
    spread_topic(cluster, "t")
    forward(cluster[1], "Produce", topic="t", items=[item(b"first", 1)])
    cluster[2].freeze()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        write = cluster[1].channel.unary_unary("/varve.v1.LogService/Produce").future(
            rpc.MESSAGES["ProduceRequest"](topic="t", items=[item(b"in doubt", 1)]).SerializeToString(), timeout=30)
        posted = pool.submit(post, cluster[1], "LogService/Produce", {"topic": "t", "items": [item(None, 1)]})
        fetched = forward(cluster[1], "Fetch", partitions=everywhere("t"), plain_records=True)
        assert reasons(fetched) == [""] * 3 and fetched.results[1].records[0].value == b"first"
        cluster[2].kill()
        # Proxies repeat neither this code nor this status.
        status = rpc.MESSAGES["Status"].FromString(dict(write.trailing_metadata())["grpc-status-details-bin"])
        assert (write.code().name, status.code, rpc.refusal(status).metadata["outcome"]) == ("UNKNOWN", 2, "UNKNOWN")
        assert posted.result()[0] == 422
    assert reasons(forward(cluster[1], "Produce", topic="t", items=[item(b"last", 1)])) == [""]
    assert [value for _, value in cluster.api.read("t", 1)] == ["first", "last"]
    cluster[3].kill()
    began = time.monotonic()
    error = refusal(cluster[1], "ListOffsets", items=everywhere("t", position={"end": True})[1:], _timeout=2)
    assert error.retryable and time.monotonic() - began < 10
    cluster[1].stop()


def test_forwarded_calls_and_group_consumers_pass_a_cut_link(make_cluster):
    cluster = make_cluster(3, {"rebalance.auto": False}, cuttable=True, login=True)
    cluster.create_topic("orders", replicas=3)
    cluster.create_topic("large", replicas=3, settings={"max.message.bytes": 32 << 20})
    for topic in "orders", "large":
        cluster.api.move_leader(topic, 2)
    user = ("writer", "a long password")
    forward(cluster[1], "CreateUser", user=user[0], password=user[1])
    forward(cluster[1], "CreateAcls", acls=[
        {"user": user[0], "resource": "ACL_RESOURCE_TOPIC", "name": "large", "operation": "ACL_OPERATION_WRITE"}])
    cluster.cut(1, 2)
    wait_for(lambda: all("link_relayed" in [each.code for each in cluster[node].call("DescribeBroker").conditions]
                         for node in (1, 2)), "both ends to use the relay")

    consumer = Consumer(cluster[1], "orders")
    assert reasons(forward(cluster[1], "Produce", topic="orders", items=[item(b"first", 0)])) == [""]
    assert consumer.await_values(1) == ["first"]
    assert consumer.close() == "OK"

    value = b"x" * (31 << 20)
    assert reasons(forward(cluster[1], "Produce", _login=user, topic="large", items=[item(value, 0)])) == [""]
    fetched = forward(cluster[1], "Fetch", partitions=[{"topic": "large"}], plain_records=True)
    assert [record.value for record in fetched.results[0].records] == [value]

    console = urllib.request.Request(
        f"http://{cluster[1].http}/console/api/call?method=varve.v1.ClusterService/DescribeBroker&node=2", b"{}",
        cluster[1].authorization() | {"Content-Type": "application/json"})
    with urllib.request.urlopen(console, timeout=30) as response:
        assert "link_relayed" in response.read().decode()
