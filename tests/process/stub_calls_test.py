"""The obvious call of a generated stub or of curl, with no metadata and no options, is right on three brokers."""
import json

import pytest
from forwarding_test import spread_topic
from json_api_test import BASE64, post
from varve_harness import Refused, rpc

KEYS = [b"key-%d" % number for number in range(12)]


@pytest.fixture(scope="module")
def trio(make_shared_cluster):
    return make_shared_cluster(3, {"rebalance.auto": False})


def call(broker, method, /, _headers=None, **fields):
    return rpc.stub_call(broker.channel, method, fields, _headers or {}, 30)


def refusal(*arguments, **fields):
    with pytest.raises(Refused) as caught:
        call(*arguments, **fields)
    return caught.value


def item(*records, partition=None, **producer):
    return {"partition": partition, "records": {"records": records, **producer}}


def keyed(keys, value=b"1"):
    return [{"key": key, "value": value} for key in keys]


def stored(cluster, topic):
    """The partition and offset of each record, by its key."""
    reply = call(cluster[1], "Fetch", partitions=[{"topic": topic, "partition": each} for each in range(3)],
                 plain_records=True)
    return {record.key: (result.partition, record.offset) for result in reply.results for record in result.records}


def test_a_call_is_forwarded_unless_it_asks_not_to_be(trio, name):
    spread_topic(trio, name)
    elsewhere = {"topic": name, "items": [item({"value": b"x"}, partition=2)]}
    for offset, headers in enumerate(({}, {"varve-client-id": "shop"})):
        assert call(trio[1], "Produce", headers, **elsewhere).results[0].base_offset == offset
    append = {"topic": name, "partition": 2, "expected": {"offset": 2}, "records": {"records": [{"value": b"x"}]}}
    for headers in {"varve-forward": "false"}, {"varve-broker": "2"}:
        for method, request in ("Produce", elsewhere), ("Append", append):
            refused = refusal(trio[1], method, headers, **request)
            assert (refused.reason, refused.metadata["leader_node"]) == ("NOT_LEADER", "3")
    assert call(trio[1], "Append", **append).next.offset == 3
    for broker in trio:
        call(broker, "CommitOffsets", group=name, offsets=[{"topic": name, "partition": 2, "offset": broker.node}])
        assert call(trio[1], "FetchOffsets", group=name).offsets[0].offset == broker.node
        assert [each.group for each in call(broker, "ListGroups").groups].count(name) == 1
    trimmed = call(trio[1], "DeleteRecords", items=[{"topic": name, "partition": 2, "offset": 1}])
    assert trimmed.results[0].log_start == 1


def test_any_broker_settles_a_message(trio, name):
    call(trio[1], "CreateQueue", queue=name)
    call(trio[1], "Send", queue=name, messages=[{"body": b"job"}])
    settlements = [{"receipt": call(trio[2], "Receive", queue=name, wait_ms=20_000).deliveries[0].receipt}]
    call(trio[3], "Settle", settlements=settlements)
    assert refusal(trio[3], "Settle", settlements=settlements).reason == "UNKNOWN_DELIVERY"


def test_each_record_goes_to_the_partition_of_its_key(trio, name):
    spread_topic(trio, name)
    alone = {key: call(trio[1], "Produce", topic=name, items=[item(*keyed([key]))]).results[0].partition
             for key in KEYS}
    assert set(alone.values()) == {0, 1, 2}
    producer = {"producer_id": call(trio[1], "InitProducer").producer_id}
    whole, divided, same = call(trio[2], "Produce", topic=name, items=[
        item(*keyed([b"a", b"b"]), partition=1, **producer), item({"value": b"no key"}, *keyed(KEYS)),
        item(*keyed([b"c", b"c"]))]).results
    places = stored(trio, name)
    assert [places[key][0] for key in KEYS] == [alone[key] for key in KEYS]
    assert [(each.partition, each.base_offset) for each in divided.record_results] == [
        places[key] for key in (b"", *KEYS)]
    assert [(each.partition, each.base_offset) for each in (whole, divided)] == [places[b"a"], places[b""]]
    assert not whole.record_results and not same.record_results


def test_records_that_cannot_be_divided_are_refused(trio, name):
    trio.create_topic(name, partitions=3)
    producer = {"producer_id": call(trio[1], "InitProducer").producer_id}
    for headers, records, cause in (({}, item(*keyed(KEYS), **producer), "partition_by_key"),
                                    ({"varve-forward": "false"}, item(*keyed(KEYS)), "only a forwarded call"),
                                    ({}, item(*keyed(KEYS * 834)), "limit is 10000")):
        assert cause in refusal(trio[1], "Produce", headers, topic=name, items=[records]).message
    assert stored(trio, name) == {}


def test_an_item_that_was_stored_in_part_says_so(trio, name):
    trio.create_topic(name, partitions=3, settings={"value.format": "json"})
    items = [item(*keyed([b"bad"], b"{")), item(*keyed(KEYS), *keyed([b"bad"], b"{"))]
    result = call(trio[1], "Produce", topic=name, items=items).results[1]
    error = rpc.refusal(result.error)
    assert (error.reason, error.metadata["outcome"], error.metadata["record"]) == ("INVALID_VALUE", "UNKNOWN", "12")
    succeeded = {key for key, each in zip(KEYS, result.record_results, strict=False) if not each.error.code}
    assert set() < succeeded == set(stored(trio, name)) < set(KEYS)


def failing_writes(name):
    """Each has the method, the reason, and the request in a form that suits both gRPC and JSON."""
    return [
        ("LogService/Produce", "UNKNOWN_PARTITION", {"topic": name, "items": [item({}, partition=7)]}),
        ("LogService/DeleteRecords", "OFFSET_OUT_OF_RANGE", {"items": [{"topic": name, "offset": 5}]}),
        ("GroupService/CommitOffsets", "UNKNOWN_TOPIC", {"group": name, "offsets": [{"topic": "none"}]}),
        ("QueueService/Send", "UNKNOWN_QUEUE", {"queue": "none", "messages": [{}, {}]}),
        ("QueueService/Settle", "UNKNOWN_DELIVERY", {"settlements": [{"receipt": "1-1"}]})]


def test_a_write_in_which_nothing_succeeds_fails(trio, name):
    trio.create_topic(name)
    for path, reason, request in failing_writes(name):
        method = path.split("/")[1]
        for headers in {}, {"varve-forward": "true"}, {"varve-client-id": "shop"}:
            assert refusal(trio[2], method, headers, **request).reason == reason
        assert rpc.refusal(call(trio[2], method, rpc.ITEM_ERRORS, **request).results[0].error).reason == reason
        status, body = post(trio[2], path, request)
        assert status in (400, 404, 409), body
        assert body["details"][0]["reason"] == body["results"][0]["error"]["details"][0]["reason"] == reason


def test_a_redrive_that_skips_every_message_fails(trio, name):
    call(trio[1], "CreateQueue", queue=name)
    call(trio[1], "Send", queue=name, messages=[{"body": b"it has never died"}])
    skipped = call(trio[1], "Redrive", rpc.ITEM_ERRORS, queue=name).first_skip
    assert refusal(trio[1], "Redrive", queue=name).message == skipped.message
    status, body = post(trio[1], "QueueService/Redrive", {"queue": name})
    assert status >= 400 and body["skipped"] == "1"


def test_the_clients_of_the_last_release_get_their_errors_in_the_results(trio, name):
    trio.create_topic(name, settings={"value.format": "json"})
    python_client = {"varve-forward": "true", "varve-client-id": "varve-python"}
    assert call(trio[1], "Send", python_client, queue="none", messages=[{}]).results[0].error.code
    records = item({"value": b"{"}, producer_id=call(trio[1], "InitProducer").producer_id)
    assert call(trio[1], "Produce", {"varve-forward": "true"}, topic=name, items=[records], partition_by_key=True,
                partition_count=1).results[0].error.code


def test_json_fails_if_any_item_fails(trio, name):
    trio.create_topic(name)
    status, body = post(trio[1], "LogService/Produce", {"topic": name, "items": [item({}), item({}, partition=7)]})
    assert (status, body["details"][0]["metadata"]["outcome"]) == (422, "UNKNOWN")
    assert ["error" in each for each in body["results"]] == [False, True]
    beyond = {"topic": name, "offset": 5}
    assert post(trio[1], "LogService/Fetch", {"partitions": [beyond]})[0] == 400
    status, body = post(trio[1], "LogService/Fetch?text=true", {"partitions": [{"topic": name}, {"topic": "none"}]})
    assert (status, len(body["results"][0]["records"])) == (422, 1)


def test_json_says_once_that_a_part_has_succeeded(trio, name):
    trio.create_topic(name, 3, settings={"value.format": "json"})
    records = [{"keyText": f"k{number}", "valueText": "1" if number else "{"} for number in range(12)]
    status, body = post(trio[1], "LogService/Produce", {"topic": name, "items": [item(*records)]})
    assert (status, body["message"].count("a part has succeeded")) == (422, 1), body
    assert body["details"][0]["metadata"]["outcome"] == "UNKNOWN"


@pytest.mark.parametrize("word", ["paid", "order 17", "cGFpZA==", ""])
def test_json_takes_no_word_for_base64(trio, name, word):
    trio.create_topic(name)
    append = {"topic": name, "partition": 0, "expected": {"offset": 0}}
    for record, field in (({"value": word}, "valueText"), ({"key": word, "valueText": "x"}, "keyText"),
                          ({"headers": [{"key": "h", "value": word}]}, "valueText")):
        for method, request in (("Produce", {"topic": name, "items": [item({}), item({}, record)]}),
                                ("Append", append | {"records": {"records": [record]}})):
            status, body = post(trio[1], f"LogService/{method}", request)
            assert status == 400 and field in body["message"] and "varve-base64" in body["message"], body
    for field in "messages", "moved":
        status, body = post(trio[1], "QueueService/Send", {"queue": "q", field: [{"body": word}]})
        assert status == 400 and "bodyText" in body["message"], body
    assert trio.api.read(name) == []


def test_json_takes_a_tombstone_and_declared_base64(trio, name):
    trio.create_topic(name)
    for record, headers in ({"keyText": "k", "value": None}, {}), ({"value": "/w=="}, BASE64):
        assert post(trio[1], "LogService/Produce", {"topic": name, "items": [item(record)]}, headers)[0] == 200
    records = trio.api.fetch(name, 0).records
    assert [each.value if each.HasField("value") else None for each in records] == [None, b"\xff"]
    status, body = post(trio[1], "LogService/Produce", {"topic": name}, {"varve-base64": "yes"})
    assert status == 400 and "true or false" in json.dumps(body)


def test_an_empty_filter_deletes_no_acl(trio):
    acl = {"user": "ANONYMOUS", "resource": "ACL_RESOURCE_TOPIC", "name": "t", "operation": "ACL_OPERATION_READ"}
    call(trio[1], "CreateAcls", acls=[acl])
    for filters in [{}], [{"match": True}], [{"user": "nobody"}, {}]:
        assert refusal(trio[1], "DeleteAcls", filters=filters).reason == "INVALID_REQUEST"
    assert len(call(trio[1], "DeleteAcls", filters=[{"user": "ANONYMOUS"}]).deleted) == 1
