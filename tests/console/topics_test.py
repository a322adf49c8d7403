"""The pages of topics, groups and transactions say only what they know, and change only what they have shown."""
import time
from typing import Any

import confluent_kafka
from console_api import Api, encode
from console_page import Page, submit
from varve_harness import Cluster, once_per_file, until_file_ends


@once_per_file
def world() -> tuple[Any, Any, Any]:
    cluster = until_file_ends(Cluster(1, {"shards": 1}))
    return cluster, Api(cluster[1]), until_file_ends(Page(cluster[1].http))


def begin_transaction(cluster: Any, topic: str, producer: Any = None) -> Any:
    """Writes one record in a transaction whose id is the topic's name."""
    producer = producer or cluster.api.init_producer(topic, transaction_timeout_ms=900_000)
    cluster.api.produce(topic, ["undecided"], producer=producer, transactional_id=topic)
    return producer


def test_an_open_transaction_is_named_as_hiding_records() -> None:
    cluster, _, page = world()
    cluster.create_topic("held")
    producer = begin_transaction(cluster, "held")
    cluster.api.produce("held", ["plain"])
    for query in ("", "from=tail", "from=oldest&filter=plain"):
        page.open(f"topics/held/records?{query}")
        page.see("An open transaction hides up to 2 records", "Waiting" if "tail" in query else "Nothing was found in")
    page.picture("records-held")
    cluster.api.end_transaction("held", producer, commit=False)
    page.open("topics/held/records?from=tail")
    page.rows("records", lambda rows: [row[4] for row in rows] == ["plain"])
    page.until(lambda: "An open transaction" not in page.text(), "the notice to go")


def test_the_newest_records_have_no_gap_if_one_partition_is_busier() -> None:
    cluster, api, page = world()
    cluster.create_topic("skewed", 10)
    clock = iter(range(int(time.time() * 1000) - 10_000, 2**62))
    for partition, records in enumerate([30] * 9 + [200]):
        batch = [{"value": encode("v"), "timestampMs": next(clock)} for _ in range(records)]
        cluster.api.leader("skewed", partition)
        items = [{"partition": partition, "records": {"records": batch}}]
        assert "error" not in api.call("LogService/Produce", {"topic": "skewed", "items": items})["results"][0]
    page.open("topics/skewed")
    page.see("Load more")
    listed = page.rows("records")
    page.press("Next")
    listed += page.rows("records", lambda rows: rows != listed)
    assert [row[:2] for row in listed] == [["9", str(offset)] for offset in range(199, 99, -1)]
    while "470 records" not in page.text():
        before = page.text()
        page.press("Load more")
        page.until(lambda before=before: (now := page.text()) != before and "Stop" not in now, "the next page")


def test_the_tail_reads_a_new_partition_from_its_start() -> None:
    cluster, _, page = world()
    cluster.create_topic("growing")
    cluster.api.produce("growing", ["old"])
    page.open("topics/growing/records?from=tail")
    page.rows("records")
    page.press("Pause")
    cluster.api.call("AddPartitions", name="growing", partitions=2)
    cluster.api.produce("growing", ["first", "second"], partition=1)
    page.press("Resume")
    page.rows("records", lambda rows: [row[4] for row in rows] == ["second", "first", "old"])


def test_an_indexed_topic_is_searched_by_key() -> None:
    cluster, _, page = world()
    cluster.varve("topic", "create", "accounts", "--partitions", 3, "--set", "key.index=true")
    lines = "".join(f"{key}:{number}\n" for number in range(120) for key in ("anna", "annabel"))
    cluster.varve("produce", "accounts", "--key-separator", ":", stdin=lines)
    page.open("topics/accounts/records?from=key&key=anna")
    assert [row[3:5] for row in page.rows("records")[:2]] == [["anna", "119"], ["anna", "118"]]
    page.press("Load more")
    page.see("120 records")
    page.open("topics/accounts/records?from=key&key=ann")
    page.see("No committed record has this key")


def test_a_header_loses_its_quotes() -> None:
    cluster, _, page = world()
    cluster.create_topic("headed")
    page.open("topics/headed")
    submit(page, "Produce a record", "Produce", Headers='n="7"\nm=8')
    (record,) = cluster.api.fetch("headed", 0).records
    assert [header.value for header in record.headers] == [b"7", b"8"]


def test_deleting_spares_a_topic_that_was_created_again() -> None:
    cluster, api, page = world()
    cluster.create_topic("reborn")
    page.open("topics/reborn")
    page.press("Delete")
    page.see_in_dialog("1 partition with no records,")
    page.fill("Type reborn", "reborn")
    cluster.api.call("DeleteTopic", name="reborn")
    page.poll_now()
    page.see("Create the topic")
    cluster.create_topic("reborn")
    cluster.api.produce("reborn", ["new", "newer"])
    page.poll_now()
    page.see("newer")
    page.press("Delete topic")
    page.see_in_dialog("was deleted and created again")
    page.picture("topic-delete-refused")
    assert "reborn" in api.topics()
    page.press("Cancel")
    page.press("Delete")
    page.see_in_dialog("with 2 records")


def test_retention_is_typed_with_units_and_shown_in_words() -> None:
    cluster, _, page = world()
    cluster.varve("topic", "defaults", "--set", "retention.ms=2d", "--yes")
    page.open("topics")
    submit(page, "Create topic", "Create", Name="kept", Settings="retention.ms=30d\nretention.bytes=1.5GiB")
    page.press("Settings")
    page.press("Edit: Change retention.ms")
    page.see_in_dialog("Now\n30 d", "Default\n2 d")
    page.fill("Value", "a week")
    page.press("Save")
    page.see_in_dialog("is no value for retention.ms")
    page.fill("Value", 3600)
    page.see_in_dialog("will keep only 3 s of records")
    page.tick("Go back to the default")
    page.see_in_dialog("will keep only 2 d of records")
    page.picture("retention")
    page.tick("Go back to the default")
    page.fill("Value", "7d")
    page.press("Save")
    page.see("Changed retention.ms of kept to 7 d")
    settings = {each.name: each.value for each in cluster.api.call("GetTopic", name="kept").topic.settings}
    assert (settings["retention.ms"], settings["retention.bytes"]) == ("604800000", str(3 << 29))


def test_a_change_that_loses_records_counts_them_and_asks() -> None:
    cluster, _, page = world()
    cluster.create_topic("table", settings={"cleanup.policy": "compact,delete"})
    cluster.api.produce("table", ["v"] * 5, key=b"k")
    before = cluster.api.call("GetTopic", name="table").topic.settings
    page.open("topics/table/settings")
    page.press("Add partitions")
    page.press("Add")
    page.see_in_dialog("table would lose track of the keys", "up to 5 of 5 records")
    page.picture("add-partitions-loss")
    assert cluster.api.call("GetTopic", name="table").topic.partition_count == 1
    page.fill("Type table", "table")
    page.press("Add anyway")
    page.see("table has 2 partitions now")
    page.press("Edit: Change retention.ms")
    for value, words in ((3600, "3.6s"), (86400, "1m26.4s")):  # An edit withdraws the question.
        page.fill("Value", value)
        page.press("Save")
        page.see_in_dialog(f"records older than retention.ms={value} ({words}): up to 5 of 5 records")
    page.picture("retention-loss")
    assert cluster.api.call("GetTopic", name="table").topic.settings == before
    page.fill("Type table", "table")
    page.press("Save and delete records")
    page.see("Changed retention.ms of table")


def test_a_trim_deletes_exactly_what_it_has_shown() -> None:
    cluster, _, page = world()
    cluster.create_topic("long", 2)
    for partition in range(2):
        cluster.api.produce("long", ["v"] * 10, partition)
    page.open("topics/long")
    page.press("Trim")
    page.fill("Offset", 11)
    page.press("Preview")
    page.see_in_dialog("Partition 0 ends at offset 10")
    page.fill("Offset", 4)
    page.fill("Partition", 1)
    page.press("Preview")
    assert page.rows("preview") == [["1", "4", "4", "6"]]
    page.fill("Type long", "long")
    page.press("Delete records")
    page.see("Deleted 4 records of long", "16 records")
    page.press("Trim")
    page.choose("Records to delete", "Appended")
    page.press("Preview")
    page.see_in_dialog("No record would be deleted")
    page.choose("Records to delete", "All")
    page.press("Preview")
    page.see_in_dialog("This deletes 16 records in 2 partitions")
    page.picture("trim")
    cluster.api.produce("long", ["late"])
    page.fill("Type long", "long")
    page.press("Delete records")
    page.rows("records", lambda rows: [row[4] for row in rows] == ["late"])
    assert [cluster.api.offset("long", "start", partition) for partition in range(2)] == [10, 10]


def test_a_time_means_the_timestamp_in_a_search_a_reset_and_a_trim() -> None:
    cluster, _, page = world()
    cluster.create_topic("moved")
    now, hour = int(time.time() * 1000), 3_600_000
    records = [{"value": f"{age} h".encode(), "timestamp_ms": now - age * hour} for age in (72, 12, 48, 0)]
    cluster.api.call("Produce", topic="moved", items=[{"partition": 0, "records": {"records": records}}])
    cluster.varve("consume", "moved", "--group", "replayers", "-e")
    for start, count in ("time", 3), ("appended", 4):
        page.open(f"topics/moved/records?from={start}&at={now - 24 * hour}")
        page.rows("records", lambda rows, count=count: len(rows) == count)
    for choice, offset in ("A time", "3"), ("An append time", "0"):  # The form suggests an hour ago.
        page.open("groups/replayers")
        page.press("Reset offsets")
        page.choose("Move to", choice)
        page.press("Preview")
        assert page.rows("preview")[0][3] == offset
        page.press("Cancel")
    page.open("topics/moved")
    page.press("Trim")
    page.choose("Records to delete", "Before a time")  # The form suggests a day ago.
    page.press("Preview")
    assert page.rows("preview") == [["0", "1", "1", "3"]]
    page.press("Cancel")


def test_a_trim_spares_a_topic_that_was_created_again() -> None:
    cluster, _, page = world()
    cluster.create_topic("twice")
    cluster.api.produce("twice", ["old"])
    page.open("topics/twice")
    page.press("Trim")
    page.fill("Offset", 1)
    page.press("Preview")
    page.fill("Type twice", "twice")
    cluster.api.call("DeleteTopic", name="twice")
    cluster.create_topic("twice")
    cluster.api.produce("twice", ["new"])
    page.press("Delete records")
    page.see_in_dialog("was deleted and created again")
    assert cluster.api.read("twice") == [(0, "new")]


def test_a_reset_counts_only_records_that_exist_and_fits_a_phone() -> None:
    cluster, _, page = world()
    cluster.create_topic("trimmed")
    cluster.api.produce("trimmed", ["v"] * 2)
    cluster.varve("consume", "trimmed", "--group", "slow", "--from", "start", "-e")
    cluster.api.produce("trimmed", ["v"] * 8)
    cluster.varve("topic", "trim", "trimmed", "--before", 7, "--yes")
    page.open("groups/slow")
    page.press("Reset offsets")
    page.press("Preview")
    assert page.rows("preview") == [["trimmed", "0", "2", "7", "skips nothing"]]
    page.choose("Move to", "The end")
    page.press("Preview")
    page.picture("reset-after-trim")
    with page.on_a_phone():
        page.rows("preview", lambda rows: [row[4] for row in rows] == ["skips 3"])
        lines = page.script("return document.querySelector('dialog td .name').getClientRects().length")
        assert lines == 1


def test_the_records_of_a_partition_that_was_added_to_a_stopped_group_are_lag() -> None:
    cluster, _, page = world()
    cluster.create_topic("grown")
    cluster.api.produce("grown", ["v"])
    cluster.varve("consume", "grown", "--group", "stopped", "--from", "start", "-e")
    cluster.varve("topic", "add-partitions", "grown", "--partitions", 2)
    cluster.api.produce("grown", ["v"] * 500, 1)
    page.open("groups/stopped")
    page.rows("partitions", lambda rows: [(row[1], row[3]) for row in rows] == [("0", "0"), ("1", "500")])
    page.picture("lag-of-added-partition")
    assert [row["lag_records"] for row in cluster.cli.json("group", "lag", "stopped")] == [0, 500]
    page.until(lambda: cluster[1].metric("varve_group_lag_records", group="stopped") == 500, "the metric")
    page.press("Reset offsets")
    page.choose("Move to", "The end")
    page.press("Preview")
    page.rows("preview", lambda rows: [row[4] for row in rows] == ["no change", "skips 500"])
    page.open("groups/stopped")
    page.press("Delete")
    page.see_in_dialog("1 committed offset")


def test_a_running_group_gives_up_a_topic_that_no_member_reads() -> None:
    cluster, _, page = world()
    for topic in "a-read", "b-left":
        cluster.create_topic(topic)
        cluster.api.produce(topic, ["v"] * 8)
        cluster.api.call("CommitOffsets", group="halved", offsets=[{"topic": topic, "offset": 1}])
    cluster.api.call("Heartbeat", group="halved", member="m", session=1, subscription={"topics": ["a-read"]})
    page.open("groups/halved")
    page.rows("partitions", lambda rows: [row[3] for row in rows] == ["7", "7"])
    page.press("Give up a topic")
    page.see_in_dialog("1 partition, with a lag of 7")
    page.press("Delete offsets")
    page.rows("partitions", lambda rows: [row[0] for row in rows] == ["a-read"])
    cluster.api.call("LeaveGroup", group="halved", member="m", session=1)


def test_a_failure_stays_in_the_consoles_words_after_its_dialog_was_closed() -> None:
    cluster, _, page = world()
    cluster.create_topic("busy")
    consumer = confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "busy"})
    consumer.subscribe(["busy"])
    page.until(lambda: consumer.poll(0.05) or consumer.assignment(), "an assignment")
    page.open("groups/busy")
    page.press("Delete")
    page.press("Delete group")
    page.see_in_dialog("The group has members", "Stop its consumers")
    cluster[1].freeze()
    try:
        page.press("Delete group")
        page.press("Close")
    finally:
        cluster[1].thaw()
    page.see("“Delete busy?” failed: The group has members")
    page.picture("failure-toast")
    page.press("Dismiss")
    consumer.close()


def test_an_abort_reports_that_the_transaction_was_committed() -> None:
    cluster, _, page = world()
    cluster.create_topic("raced")
    producer = begin_transaction(cluster, "raced")
    page.open("transactions")
    page.press("Abort")
    producer = cluster.api.end_transaction("raced", producer, commit=True)
    page.poll_now()
    page.see("No transaction is open")
    begin_transaction(cluster, "raced", producer)
    page.press("Abort transaction")
    page.see_in_dialog("was committed by its producer")
    page.picture("abort-refused")
    cluster.api.end_transaction("raced", producer, commit=True)
    assert page.script_errors() == []


def test_a_dead_broker_leaves_no_false_count_or_verdict(make_cluster: Any) -> None:
    _, _, page = world()
    cluster = make_cluster(3, {"shards": 1})
    cluster.create_topic("single", 3, replicas=1)
    partition, node = next(each for each in enumerate(Api(cluster[1]).leaders("single")) if each[1] == 3)
    for each in range(3):
        cluster.api.produce("single", ["needle" if each == partition else "hay"], each)
    page.open("", f"http://{cluster[2].http}")
    page.see("no problems were found")
    cluster[2].kill()
    page.poll_now()
    page.see("Not connected", "health is not known")
    assert "no problems" not in page.text() and "serving" not in page.text()
    page.picture("overview-not-connected")
    cluster[2].start()
    cluster[node].kill()
    origin = f"http://{cluster[1].http}"
    page.open("", origin)
    page.see("broker_unreachable", f"Node {node} ")
    causes = page.script("return [...document.querySelectorAll('.finding li')].map((cause) => cause.textContent)")
    assert not [cause for cause in causes if f"Node {node}Node {node}" in cause], causes
    page.open("topics/single/records?filter=needle", origin)
    page.see(f"Partition {partition} could not be read", "Nothing was found in the part", "at least 2")
    page.picture("records-unreadable")
    page.press("Trim")
    page.fill("Offset", 1)
    page.press("Preview")
    page.see_in_dialog(f"Partition {partition} could not be read, so nothing was deleted")
    page.open("")


def test_a_reset_spares_a_topic_that_was_created_again() -> None:
    def fill() -> None:
        cluster.varve("topic", "delete", "renewed", "--if-exists", "--yes")
        cluster.create_topic("renewed")
        cluster.api.produce("renewed", ["v"] * 3)

    cluster, _, page = world()
    fill()
    cluster.varve("consume", "renewed", "--group", "renewers", "-n", 1)
    page.open("groups/renewers")
    page.press("Reset offsets")
    page.choose("Move to", "The end")
    page.press("Preview")
    assert page.rows("preview")[0][4] == "skips 2"
    fill()
    page.press("Reset offsets")
    page.see("created again after the preview")
    assert cluster.varve("consume", "renewed", "--group", "renewers", "-e") == "v\n" * 3


def test_a_setting_of_the_cluster_changes_at_once_and_asks_before_a_loss() -> None:
    cluster, _, page = world()

    def stored(name: str) -> str:
        return next(each.value for each in cluster.api.call("GetClusterSettings").settings if each.name == name)

    page.open("settings")
    page.press("Edit: Change rebalance.dead_after")
    page.fill("Value", "soon")
    page.press("Save")
    page.see_in_dialog('is "soon"')
    page.fill("Value", "1h")
    page.press("Save")
    page.see("rebalance.dead_after is 1h now", "set by an operator")
    page.press("Edit: Change kafka.offsets_retention")
    page.fill("Value", "1d")
    page.press("Save")
    page.see_in_dialog("from 168h to 1d deletes the Kafka groups")
    page.picture("settings")
    assert stored("kafka.offsets_retention") == "168h"
    page.fill("Type kafka.offsets_retention", "kafka.offsets_retention")
    page.press("Save anyway")
    page.see("kafka.offsets_retention is 1d now")
    assert stored("kafka.offsets_retention") == "1d" and page.script_errors() == []
