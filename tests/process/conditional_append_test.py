"""Conditional appends through gRPC, the JSON API and the command line."""
import http.client
import json

import pytest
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
    cluster.varve("partition", "recover", "--accept-loss")
    cluster.await_healthy()
    end = cluster.api.call("Append", **first).next
    assert (end.offset, end.topic_id) == (lost.offset, lost.topic_id)
    with pytest.raises(Refused, match="LOG_DIVERGED"):
        cluster.api.call("Append", **first | {"expected": lost})
