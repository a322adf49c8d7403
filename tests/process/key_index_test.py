"""Reads by key and records that are stored once, through gRPC and the JSON API of any broker."""
import contextlib
import http.client
import json
import math
import shutil

import pytest
from varve_harness import Refused, wait_for

KEYS = [f"account-{number}".encode() for number in range(24)]


@pytest.fixture(scope="module")
def three(make_shared_cluster):
    return make_shared_cluster(3)


def create(cluster, topic, partitions=3):
    cluster.varve("topic", "create", topic, "--partitions", partitions, "--set", "key.index=true")
    for broker in cluster:
        wait_for(lambda broker=broker: topic in str(broker.call("ListTopics")), "every broker to know the topic")


def store(broker, topic, *records):
    """Each record is an id, a key and a value."""
    return broker.call("ProduceOnce", topic=topic, records=[
        {"id": id_, "record": {"key": key, "value": value}} for id_, key, value in records]).results


def places(results):
    return [(result.partition, result.offset) for result in results]


def latest(broker, topic, keys):
    reply = broker.call("ReadKeys", topic=topic, keys=[{"key": key} for key in keys])
    return [result.latest.record.value if result.HasField("latest") else None for result in reply.results]


def history(broker, topic, key):
    values, token = [], ""
    while True:
        page = broker.call("ReadKeyHistory", topic=topic, key=key, page_size=2, page_token=token)
        values += [stored.record.value for stored in page.records]
        if not (token := page.next_page_token):
            return values


def test_reads_and_ids_hold_while_a_topic_grows(three, name):
    create(three, name, 2)
    first, second, third = three
    rounds = []
    for count in (2, 3, 5):
        if rounds:
            three.varve("topic", "add-partitions", name, "--partitions", count)
        rounds.append([(f"round-{count}", key, str(count).encode()) for key in KEYS])
        stored = store(first, name, *rounds[-1])
        assert not any(result.duplicate or result.error.code for result in stored), stored
        assert places(store(second, name, *rounds[-1])) == places(stored)
    for records in rounds:
        assert all(result.duplicate for result in store(third, name, *records))
    assert len(three.kcat("-C", "-e", "-q", "-t", name).split()) == 3 * len(KEYS)
    for broker in three:
        assert latest(broker, name, [*KEYS, b"other"]) == [b"5"] * len(KEYS) + [None]
    for key in KEYS:
        assert history(second, name, key) == [b"5", b"3", b"2"]


def test_a_kafka_client_with_another_hash_is_read_too(three, name):
    create(three, name)
    three.kcat("-P", "-t", name, "-K:", "-z", "zstd", stdin="".join(f"{key.decode()}:v\n" for key in KEYS))
    assert latest(three[1], name, KEYS) == [b"v"] * len(KEYS)


def test_the_position_of_a_read_guards_a_conditional_append(three, name):
    create(three, name, 1)

    def append(since):
        three[1].call("AppendIfKeysUnchanged", topic=name, partition=0, since=since,
                      records={"records": [{"key": b"a", "value": b"v"}]})

    position = three[2].call("ReadKeys", topic=name, keys=[{"key": b"a"}]).positions[0].position
    append(position)
    with pytest.raises(Refused, match="OFFSET_CONFLICT"):
        append(position)


def test_the_json_api_takes_keys_as_text(three, name):
    def post(method, query="", **body):
        connection = http.client.HTTPConnection(three[1].http)
        connection.request("POST", f"/v1/LogService/{method}{query}", json.dumps({"topic": name, **body}),
                           {"Content-Type": "application/json"})
        reply = connection.getresponse()
        result = json.load(reply)
        connection.close()
        assert reply.status == 200, result
        return result

    create(three, name)
    payment = {"id": "p-1", "record": {"keyText": "anna", "valueText": "5"}}
    assert [post("ProduceOnce", records=[payment])["results"][0]["duplicate"] for _ in range(2)] == [False, True]
    read = post("ReadKeys", "?text=true", keys=[{"keyText": "anna"}])["results"][0]
    assert read["latest"]["record"]["valueText"] == "5"
    assert len(post("ReadKeyHistory", keyText="anna")["records"]) == 1


@pytest.mark.parametrize(("method", "fields", "cause"), [
    ("ReadKeys", {"keys": [{"key": b"k"}] * 10_001}, "10001 keys"),
    ("ReadKeys", {"keys": [{"key": b"k" * 40_000}]}, "key 0 has 40000 bytes"),
    ("ReadKeys", {"keys": [{"key": b"k", "partition": 7}]}, "no partition 7"),
    ("ReadKeyHistory", {"key": b"k", "page_token": "5,0:1"}, "another key"),
    ("ProduceOnce", {"records": [{"id": "", "record": {"value": b"v"}}]}, "the id of record 0"),
])
def test_a_refusal_names_its_cause(three, name, method, fields, cause):
    create(three, name)
    with pytest.raises(Refused, match=cause):
        three[1].call(method, topic=name, **fields)


def test_the_index_is_kept_over_a_restart_and_rebuilt_if_it_is_lost(cluster):
    create(cluster, "payments")
    broker = cluster[1]
    records = [("p", key, b"v") for key in KEYS]
    stored = places(store(broker, "payments", *records))
    assert latest(broker, "payments", KEYS) == [b"v"] * len(KEYS)
    assert broker.metric("varve_key_index_entries") == 2 * len(KEYS)
    broker.stop()
    broker.start()
    assert places(store(broker, "payments", *records)) == stored
    broker.stop()  # It logs the events that it has collected.
    assert "key_index_building" not in broker.log()
    shutil.rmtree(broker.data_dir / "index")
    broker.start()
    assert places(store(broker, "payments", *records)) == stored
    broker.await_log("key_index_built")
    assert broker.metric("varve_key_index_lag_records") == 0
    later = [("q", key, b"w") for key in KEYS]
    stored += places(store(broker, "payments", *later))
    broker.restart()  # A kill loses the rows that are not flushed.
    assert places(store(broker, "payments", *records, *later)) == stored


def test_the_command_line_stores_once_and_reads_by_key(three, name):
    def produce(*arguments, stdin):
        return json.loads(three.varve("produce", name, *arguments, "-o", "json", stdin=stdin))

    create(three, name)
    lines = "".join(f"key-{number % 7}:{number}\n" for number in range(2500))
    first, second = (produce("--id", "import", "--key-separator", ":", stdin=lines) for _ in range(2))
    assert first["records"] == 2500 and second == first | {"duplicates": 2500}
    assert three.varve("key", "get", name, "key-0", "key-1", "-f", "%k=%v ") == "key-0=2499 key-1=2493 "
    assert three.varve("key", "history", name, "key-0", "-n", 2) == "2492\n2499\n"
    assert three.varve("consume", name, "-e", "--key", "key-3") == three.varve("key", "history", name, "key-3")

    deletion = '{"id": "d", "key": "key-0", "value": null}\n'
    assert produce("--records", "jsonl", "--once", stdin=2 * deletion)["duplicates"] == 1
    assert three.varve("key", "get", name, "key-0", code=3) == ""
    assert three.varve("key", "get", name, "key-0", "key-1", code=8) == "2493\n"
    three.varve("produce", name, "--records", "jsonl", stdin=deletion, code=2)
    three.varve("produce", name, "--records", "jsonl", "--once", stdin='{"value": "v"}\n', code=2)
    three.varve("consume", name, "-e", "--key", "key-3", "--group", name, code=2)


def test_the_command_line_reads_an_empty_key(three, name):
    create(three, name, 1)
    store(three[1], name, ("1", b"", b"old"), ("2", b"", b"new"), ("3", b"k", b"other"))
    assert three.varve("key", "get", name, "", "k") == "new\nother\n"
    assert three.varve("key", "history", name, "") == "old\nnew\n"


def test_deleting_the_last_indexed_topic_frees_the_space_of_the_index(cluster, name):
    def stored_bytes():
        with contextlib.suppress(FileNotFoundError):  # A compaction has just removed the file.
            return sum(file.stat().st_size for file in cluster.directory.glob("*/index/*.sst"))
        return math.inf

    create(cluster, name, 1)
    store(cluster[1], name, *((str(number), str(number).encode(), b"v") for number in range(1000)))
    assert latest(cluster[1], name, [b"999"]) == [b"v"]
    cluster[1].stop()
    assert stored_bytes() > 30_000
    cluster.start()
    cluster.varve("topic", "delete", name, "--yes")
    wait_for(lambda: stored_bytes() < 10_000, "the index to shrink")


def test_a_script_appends_at_the_position_of_its_read(three, name):
    create(three, name, 1)
    position = three.varve("key", "get", name, "seat", "--print-position").strip()
    for code in 0, 4:
        three.varve("produce", name, "-p", 0, "--keys-unchanged-since", position, "-k", "seat", "sold", code=code)


def test_the_copy_of_a_grown_topic_keeps_its_ids_and_its_order(three, cluster, name):
    create(three, name, 1)
    old = [("old", key, b"1") for key in KEYS]
    three.kcat("-P", "-t", name, stdin=("x" * 100_000 + "\n") * 100)  # The mirror copies the first partition last.
    store(three[1], name, *old)
    three.varve("topic", "add-partitions", name, "--partitions", 4)
    store(three[1], name, *(("new", key, b"2") for key in KEYS))
    cluster.varve("mirror", "create", "old", "--from", three.bootstrap, "--topics", name, "--wait")
    cluster.cli.await_success("mirror", "promote", "old")
    assert latest(cluster[1], name, KEYS) == [b"2"] * len(KEYS)
    assert all(result.duplicate for result in store(cluster[1], name, *old))


def test_a_deleted_key_does_not_return_from_its_former_partition(cluster):
    cluster.create_topic("t", settings={"key.index": "true", "cleanup.policy": "compact", "delete.retention.ms": 0})
    lines = "".join(f"{key.decode()}:\n" for key in KEYS)
    cluster.varve("produce", "t", "--key-separator", ":", stdin=lines.replace(":", ":v"))
    cluster.varve("topic", "add-partitions", "t", "--partitions", 4, "--yes")
    cluster.varve("produce", "t", "--key-separator", ":", "--tombstones", stdin=lines)
    for _ in range(2):
        cluster.varve("topic", "compact", "t")
    assert latest(cluster[1], "t", KEYS) == [None] * len(KEYS)
