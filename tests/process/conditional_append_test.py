"""Conditional appends through gRPC, the JSON API and the command line."""
import http.client
import json

import pytest
from kafka.partitioner.default import murmur2
from kafka.record.default_records import DefaultRecordBatchBuilder
from varve_harness import Refused, wait_for


@pytest.fixture(scope="module")
def three(make_shared_cluster):
    return make_shared_cluster(3)


@pytest.fixture
def topic(three, name):
    three.create_topic(name)
    return name


def request(topic, offset, value=b"a", **producer):
    return {"topic": topic, "partition": 0, "expected": {"offset": offset},
            "records": {"records": [{"value": value}], **producer}}


def append_keys(broker, topic, since, *keys, partition=0, **producer):
    return broker.call("AppendIfKeysUnchanged", topic=topic, partition=partition,
                       since={"offset": since} if isinstance(since, int) else since,
                       records={"records": [{"key": key, "value": b"v"} for key in keys], **producer})


def batch(transactional=False):
    builder = DefaultRecordBatchBuilder(2, 0, transactional, 7, 0, 0, 1000)
    builder.append(0, None, None, b"a", [])
    return bytes(builder.build())


def post(broker, method, body):
    connection = http.client.HTTPConnection(broker.http)
    connection.request("POST", f"/v1/LogService/{method}", json.dumps(body), {"Content-Type": "application/json"})
    reply = connection.getresponse()
    result = reply.status, json.load(reply)
    connection.close()
    return result


def test_any_broker_appends_and_a_conflict_is_only_counted(three, topic):
    for offset, broker in enumerate(three):
        assert broker.call("Append", **request(topic, offset)).next.offset == offset + 1
    three.kcat("-P", "-t", topic, stdin="kafka\n")
    for broker in three:
        with pytest.raises(Refused, match="OFFSET_CONFLICT") as conflict:
            broker.call("Append", **request(topic, 3))
        assert conflict.value.metadata.items() >= {"log_end": "4", "outcome": "NOT_APPLIED"}.items()
    three.varve("produce", topic, "-p", 0, "--expected-offset", 3, "x", code=4)
    assert three.kcat("-C", "-e", "-q", "-t", topic).split() == ["a", "a", "a", "kafka"]
    assert sum(broker.metric("varve_append_conflicts_total", topic=topic) or 0 for broker in three) == 4
    for broker in three:
        assert not broker.metric("varve_request_errors_total", reason="OFFSET_CONFLICT")
        assert "OFFSET_CONFLICT" not in broker.log() and "append expected" not in broker.log()


def test_the_next_leader_recognises_a_retry_and_nothing_else(three, topic):
    producer = {"producer_id": three.api.init_producer()[0], "first_sequence": 10}
    first = three.api.call("Append", **request(topic, 0, **producer))
    three.api.move_leader(topic, three.api.leader(topic).node % 3 + 1)
    again = three.api.call("Append", **request(topic, 0, **producer))
    assert (again.duplicate, again.next.offset) == (True, 1)
    for reused in request(topic, 1, **producer), request(topic, 0, b"other", **producer):
        with pytest.raises(Refused, match="OUT_OF_ORDER_SEQUENCE"):
            three.api.call("Append", **reused)
    assert three.api.call("Append", **request(topic, 0) | {"expected": first.next}).next.offset == 2


def test_bad_requests_name_their_cause(three, topic):
    for changes, cause in [({"partition": None}, "must name its partition"), ({"partition": 9}, "UNKNOWN_PARTITION"),
                           ({"expected": None}, "expected offset"), ({"expected": {"offset": -1}}, "expected offset"),
                           ({"expected": {"offset": 0, "topic_id": b"x"}}, "topic id has 16 bytes"),
                           ({"expected": {"offset": 0, "leader_epoch": 2**31}}, "LOG_DIVERGED"),
                           ({"records": None}, "neither a batch nor records"), ({"records": {}}, "record"),
                           ({"records": None, "batch": batch(transactional=True)}, "part of a transaction"),
                           ({"records": None, "batch": batch() * 2}, "exactly one batch")]:
        with pytest.raises(Refused, match=cause):
            three.api.call("Append", **request(topic, 0) | changes)
    assert three.api.call("Append", **request(topic, 0) | {"records": None, "batch": batch()}).next.offset == 1


def test_the_json_api_appends_at_a_fetched_position(three, topic):
    three.api.produce(topic, ["first"])
    fetched = post(three[1], "Fetch", {"partitions": [{"topic": topic}]})[1]["results"][0]
    position = {"offset": fetched["nextOffset"], "leaderEpoch": fetched["leaderEpoch"], "topicId": fetched["topicId"]}
    body = {"topic": topic, "partition": 0, "expected": position, "records": {"records": [{"valueText": "sold"}]}}
    status, reply = post(three[2], "Append", body)
    assert (status, reply["next"]["offset"], reply["next"]["topicId"]) == (200, "2", fetched["topicId"])
    status, reply = post(three[3], "Append", body)
    assert (status, reply["details"][0]["metadata"]["log_end"]) == (409, "2")


def test_the_command_stores_its_whole_input_or_nothing(three, topic):
    produce = ("produce", topic, "-p", 0, "--expected-offset")
    report = three.cli.json(*produce, 0, "-k", "key", "a", "b")
    assert (report["records"], report["next_offset"]) == (2, 2)
    for arguments, stdin, cause in [((2, "--records", "jsonl"), '{"value": "x"}\nbad\n', "line 2"),
                                    ((2,), ("x" * 700_000 + "\n") * 2, "at most 1048588"),
                                    ((2,), "", "at least one record"), (("2:1",), "x", "not a position"),
                                    ((2, "--transactional-id", "t"), "x", "--transactional-id"),
                                    (("2:1:" + "0" * 32,), "x", "another topic"), ((1,), "x", "ends at offset 2")]:
        failed = three.cli.attempt(*produce, *arguments, stdin=stdin)
        assert failed.returncode and cause in failed.stderr
    assert "needs a partition" in three.cli.attempt("produce", topic, "--expected-offset", 2, "x").stderr
    three.varve(*produce, report["next_position"], stdin="c\n")
    assert three.api.read(topic) == [(0, "a"), (1, "b"), (2, "c")]


def test_a_position_that_a_recovery_has_discarded_does_not_match(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("t", partitions=3, replicas=1)
    cluster.await_healthy()
    number = next(each for each in range(3) if cluster.api.leader("t", each) is cluster[3])
    first = request("t", 0) | {"partition": number}
    lost = cluster.api.call("Append", **first).next
    cluster[3].wipe()
    cluster[3].start()
    wait_for(lambda: f"t/{number}" in cluster.varve("partition", "recover"), "the lost partition to be listed")
    cluster.varve("partition", "recover", "--all-topics", "--accept-loss")
    cluster.await_healthy()
    end = cluster.api.call("Append", **first).next
    assert (end.offset, end.topic_id) == (lost.offset, lost.topic_id)
    with pytest.raises(Refused, match="LOG_DIVERGED"):
        cluster.api.call("Append", **first | {"expected": lost})
    key = next(key for key in (b"%d" % each for each in range(99)) if (murmur2(key) & 0x7FFFFFFF) % 3 == number)
    with pytest.raises(Refused, match="LOG_DIVERGED"):
        append_keys(cluster.api, "t", lost, key, partition=number)


def test_any_broker_appends_unless_a_key_was_written(three, topic):
    for offset, broker in enumerate(three):
        assert append_keys(broker, topic, 0, b"%d" % offset).base_offset == offset
    for since, keys, cause in [(1, (b"new", b"1", b"0"), "record 1 was written at offset 1"),
                               (4, (b"new",), "ends at offset 3")]:
        with pytest.raises(Refused, match=cause) as conflict:
            append_keys(three.api, topic, since, *keys)
        assert conflict.value.metadata.items() >= {"log_end": "3", "outcome": "NOT_APPLIED"}.items()
    assert append_keys(three.api, topic, 2, b"1", b"1", b"0").base_offset == 3
    assert sum(broker.metric("varve_append_conflicts_total", topic=topic) or 0 for broker in three) == 2
    body = {"topic": topic, "partition": 0, "since": {"offset": 0}, "records": {"records": [{"keyText": "json"}]}}
    status, reply = post(three[2], "AppendIfKeysUnchanged", body)
    assert (status, reply["baseOffset"]) == (200, "6")
    assert post(three[3], "AppendIfKeysUnchanged", body)[0] == 409


def test_a_leader_that_cannot_tell_accepts_only_a_writer_at_the_end(three, topic):
    def move_leader():
        three.api.move_leader(topic, three.api.leader(topic).node % 3 + 1)

    def evict():
        since = three.api.offset(topic, "end")
        for part in range(7):
            append_keys(three.api, topic, since, *(b"%d.%d" % (part, each) for each in range(10_000)))

    for event in (move_leader, lambda: three.api.produce(topic, ["plain"]), evict):
        since = append_keys(three.api, topic, three.api.offset(topic, "end"), b"a").base_offset
        event()
        with pytest.raises(Refused, match="cannot tell") as conflict:
            append_keys(three.api, topic, since, b"a")
        end = int(conflict.value.metadata["log_end"])
        assert [append_keys(three.api, topic, end, key).base_offset for key in (b"a", b"b")] == [end, end + 1]


def test_the_next_leader_recognises_the_retry_of_keys(three, topic):
    producer = {"producer_id": three.api.init_producer()[0]}
    append_keys(three.api, topic, 0, b"other")
    append_keys(three.api, topic, 0, b"a", **producer)
    three.api.move_leader(topic, three.api.leader(topic).node % 3 + 1)
    again = append_keys(three.api, topic, 0, b"a", **producer)
    assert (again.duplicate, again.base_offset) == (True, 1)
    for since, key in (2, b"a"), (0, b"b"):
        with pytest.raises(Refused, match="OUT_OF_ORDER_SEQUENCE"):
            append_keys(three.api, topic, since, key, **producer)


def test_bad_conditions_on_keys_name_their_cause(three, topic):
    for since, keys, cause in [(0, (b"a", None), "record 1 of the batch has no key"), (None, (b"a",), "position"),
                               (0, (b"a",) * 10_001, "allows 10000"),
                               ({"offset": 0, "topic_id": bytes(16)}, (b"a",), "another topic")]:
        with pytest.raises(Refused, match=cause):
            append_keys(three.api, topic, since, *keys)
    assert append_keys(three.api, topic, 0, b"").base_offset == 0


def test_the_command_appends_unless_a_key_was_written(three, topic):
    produce = ("produce", topic, "-p", 0, "--keys-unchanged-since", 0)
    three.varve(*produce, "-k", "a", "1")
    report = three.cli.json(*produce, "-k", "b", "2", "3")
    assert report["partitions"][0]["first_offset"] == 1 and "next_position" not in report
    three.varve(*produce, "-k", "a", "x", code=4)
    assert "has no key" in three.cli.attempt(*produce, "x").stderr
    assert "--expected-offset" in three.cli.attempt(*produce, "--expected-offset", 3, "-k", "c", "x").stderr
    assert three.api.read(topic) == [(0, "1"), (1, "2"), (2, "3")]
