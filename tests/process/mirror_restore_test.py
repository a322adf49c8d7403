"""With an offset gap, a promotion and a restore from a point before it give no new record the offset of a lost one."""
import contextlib

import kafka
import pytest
from varve_harness import wait_for
from varve_harness.errors import Refused

COPIED = ["a", "b"]
RANDOM_GAP = {"restore.offset_gap": "random"}
NEW = [f"new{number}" for number in range(5)]


def with_store(make_cluster, store, size=1, **settings):
    store.mkdir()
    return make_cluster(size, {"object_store.url": f"file://{store}", "backup.interval": "0s", **settings})


def mirrored(make_cluster, store, *options, size=1):
    """Returns a source and its copy, which has a restore point."""
    source, copy = make_cluster(), with_store(make_cluster, store, size)
    source.create_topic("t")
    source.api.produce("t", COPIED)
    copy.varve("mirror", "create", "old", "--from", source.bootstrap, "--topics", "t", "--wait", *options)
    wait_for(lambda: copy.api.offset("t", "end") == len(COPIED), "the copy")
    copy.cli.await_success("backup", "now")
    return source, copy


def promote(cluster):
    cluster.cli.await_success("mirror", "promote", "old", "--force", "--offset-gap", 0)


def write_lost_records(cluster):
    """Returns the position of a reader that has read them."""
    cluster.api.produce("t", ["lost 1", "lost 2"])
    return cluster.api.read("t")[-1][0] + 1


def check_reader(cluster, position):
    """Neither client sends a leader epoch."""
    assert cluster.kcat("-C", "-t", "t", "-o", position, "-e", "-q").split() == NEW
    with contextlib.closing(kafka.KafkaConsumer(bootstrap_servers=cluster.bootstrap, consumer_timeout_ms=20000)) as py:
        py.assign([kafka.TopicPartition("t", 0)])
        py.seek(kafka.TopicPartition("t", 0), position)
        assert [next(py).value.decode() for _ in NEW] == NEW


def test_a_forced_promotion_leaves_the_gap_that_the_operator_asks_for(make_cluster, tmp_path):
    source, copy = mirrored(make_cluster, tmp_path / "store")
    copy.varve("mirror", "pause", "old")
    position = write_lost_records(source)
    assert "requires an offset gap" in copy.cli.attempt("mirror", "promote", "old", "--force").stderr
    for wrong in ("many", "-2", "1000000001"):
        assert "gap" in copy.cli.attempt("mirror", "promote", "old", "--force", f"--offset-gap={wrong}").stderr
    copy.varve("mirror", "promote", "old", "--force", "--offset-gap", 100)
    assert copy.api.produce("t", NEW).base_offset == len(COPIED) + 100
    check_reader(copy, position)


@pytest.mark.parametrize("deletes", [False, True], ids=["promote", "delete"])
def test_a_reader_of_lost_records_gets_the_first_new_one(make_cluster, tmp_path, deletes):
    _, copy = mirrored(make_cluster, tmp_path / "first")
    promote(copy)
    position = write_lost_records(copy)
    assert position == 4
    copy.close()

    restored = with_store(make_cluster, tmp_path / "second", restore=f"file://{tmp_path}/first", **RANDOM_GAP)
    assert "offset gap once the topic is promoted" in restored[1].log()
    assert restored.api.offset("t", "end") == len(COPIED)
    assert "--offset-gap" in restored.cli.attempt("mirror", "delete", "old", "--keep-topics").stderr
    restored.varve("mirror", "promote", "old", "--force", "--offset-gap=0")
    if deletes:
        restored.varve("mirror", "delete", "old", "--keep-topics")
    restored.api.call("CommitOffsets", group="billing", offsets=[{"topic": "t", "offset": 1}])
    first = restored.api.produce("t", NEW).base_offset
    assert first > 1 << 38
    check_reader(restored, position)
    assert restored.kcat("-C", "-t", "t", "-e", "-q", "-X", "check.crcs=true").split() == COPIED + NEW
    assert [each["lag_records"] for each in restored.cli.json("group", "lag", "billing")] == [1 + len(NEW)]

    # The backup holds the empty batches, and the next restore adds only its own gap.
    restored.cli.await_success("backup", "now")
    restored.close()
    again = make_cluster(1, {"restore": f"file://{tmp_path}/second", "restore.offset_gap": "100"})
    assert again.api.read("t") == [*enumerate(COPIED), *enumerate(NEW, first)]
    assert again.api.produce("t", ["last"]).base_offset == first + len(NEW) + 100


@pytest.mark.parametrize("gap", [0, 100])
def test_the_gap_follows_what_a_resumed_mirror_has_copied(make_cluster, tmp_path, gap):
    source, copy = mirrored(make_cluster, tmp_path / "store")
    copy.close()
    source.api.produce("t", ["later"] * 200)
    restored = make_cluster(1, {"restore": f"file://{tmp_path}/store", "restore.offset_gap": str(gap)})
    restored.varve("mirror", "resume", "old")
    wait_for(lambda: restored.api.offset("t", "end") == 202, "the copy")
    restored.varve("mirror", "promote", "old")
    producer = restored.api.init_producer("writer")
    assert restored.api.produce("t", ["own"], producer=producer, transactional_id="writer").base_offset == 202 + gap
    restored.api.end_transaction("writer", producer, True)
    source.api.produce("t", ["left behind"])
    assert "promoted at offset 202, and reaches 203" in restored.cli.attempt("mirror", "delete", "old").stderr


@pytest.mark.parametrize("promoted", [False, True], ids=["still_mirrored", "promoted_but_not_written"])
def test_the_gaps_of_several_restores_add_up(make_cluster, tmp_path, promoted):
    _, copy = mirrored(make_cluster, tmp_path / "first")
    copy.close()
    restored = with_store(make_cluster, tmp_path / "second", restore=f"file://{tmp_path}/first",
                          **{"restore.offset_gap": "1000"})
    if promoted:
        promote(restored)
    restored.cli.await_success("backup", "now")
    promote(restored)
    position = write_lost_records(restored)
    assert position == 1004
    restored.close()

    again = make_cluster(1, {"restore": f"file://{tmp_path}/second", "restore.offset_gap": "10"})
    promote(again)
    assert again.api.produce("t", NEW).base_offset == 1012
    check_reader(again, position)


def test_a_mirrored_topic_that_is_restored_alone_has_the_gap(make_cluster, tmp_path):
    _, copy = mirrored(make_cluster, tmp_path / "store")
    promote(copy)
    position = write_lost_records(copy)
    copy.varve("topic", "delete", "t", "--yes")
    copy.varve("topic", "restore", "t", "--offset-gap", "random")
    assert copy.api.produce("t", NEW).base_offset > 1 << 38
    check_reader(copy, position)


def test_a_new_leader_leaves_the_gap_and_the_next_one_adds_none(make_cluster, tmp_path):
    _, copy = mirrored(make_cluster, tmp_path / "store", size=3)
    promote(copy)
    position = write_lost_records(copy)
    copy.close()

    restored = make_cluster(3, {"restore": f"file://{tmp_path}/store", **RANDOM_GAP})
    promote(restored)
    restored.api.move_leader("t", restored.api.leader("t").node % 3 + 1)
    producer = restored.api.init_producer()
    first = restored.api.produce("t", NEW, producer=producer).base_offset
    assert first > 1 << 38
    restored.api.move_leader("t", restored.api.leader("t").node % 3 + 1)
    check_reader(restored, position)
    assert restored.api.produce("t", ["last"], producer=producer, sequence=len(NEW)).base_offset == first + len(NEW)


def test_a_partition_without_a_leader_at_the_promotion_has_the_gap(make_cluster, tmp_path):
    _, copy = mirrored(make_cluster, tmp_path / "store", "--replicas", 1)
    copy.close()
    restored = make_cluster(3, {"restore": f"file://{tmp_path}/store", "restore.offset_gap": "100"})

    def metadata_has_three_voters():
        replicas = restored.cli.json("cluster", "describe")["metadata"]["replicas"]
        return [each["membership"] for each in replicas] == ["voter"] * 3

    wait_for(metadata_has_three_voters, "the replicas of the metadata", pause=0.3)
    restored.api.leader("t").kill()
    promote(restored)
    restored.start()

    def write():
        try:
            return restored.api.produce("t", NEW)
        except Refused as error:
            assert error.reason == "TOPIC_MIRRORED"

    assert wait_for(write, "the restarted broker to learn of the promotion").base_offset == len(COPIED) + 100
