"""Restores of clusters on small disks, from a failing store, and of single topics, with real brokers and clients."""
import contextlib
import random
import re
import shutil
import subprocess
import sys

import confluent_kafka
import kafka
import pytest
from varve_harness import wait_for
from varve_harness.s3_server import KEY_VARIABLES, S3Server, refusal

DATA_MIB, PARTITIONS = 216, 12
RECORD = random.Random(1).randbytes(512 << 10)
RECORDS = DATA_MIB * 2 // PARTITIONS  # in each partition
MEMBER = """
import sys, confluent_kafka
consumer = confluent_kafka.Consumer({
    "bootstrap.servers": sys.argv[1], "group.id": sys.argv[2], "auto.offset.reset": "latest", "log_level": 0,
    "enable.auto.commit": False, "topic.metadata.refresh.interval.ms": 200, "heartbeat.interval.ms": 200})
consumer.subscribe(["orders", "other"], on_assign=lambda _, parts: print("assigned:", *sorted(p.topic for p in parts)))
while True:
    if (record := consumer.poll(0.1)) is not None and not record.error():
        print("record", record.value().decode())
"""


def backed_up(make_cluster, store, **settings):
    store.mkdir(exist_ok=True)
    return make_cluster(1, {"object_store.url": f"file://{store}", "backup.interval": "0s", **settings})


@pytest.fixture
def disks(tmp_path):
    """Three file systems, each of which holds 60 % of the data."""
    with contextlib.ExitStack() as mounted:
        paths = [tmp_path / f"disk{node}" for node in (1, 2, 3)]
        for path in paths:
            path.mkdir()
            command = ["mount", "-t", "tmpfs", "-o", f"size={DATA_MIB * 6 // 10}m", "tmpfs", path]
            if subprocess.run(command, check=False).returncode:
                pytest.skip("needs the right to mount a tmpfs")
            mounted.callback(subprocess.run, ["umount", path], check=True)
        yield paths


# The disks come first, so that they are unmounted after the brokers have ended.
def test_three_brokers_restore_what_none_of_them_has_room_for(disks, make_cluster, tmp_path):
    live = backed_up(make_cluster, tmp_path / "store")
    live.create_topic("t", PARTITIONS)
    for partition in range(PARTITIONS):
        for number in range(RECORDS):
            live.api.produce("t", [bytes([partition, number]) + RECORD], partition)
    live.varve("backup", "now")
    live.close()
    settings = {"restore": f"file://{tmp_path}/store", "restore.offset_gap": 0, "journal.file_bytes": "4MiB",
                "storage.dirty_budget_bytes": "32MiB"}

    alone = make_cluster(1, {**settings, "data_dir": disks[0] / "alone"}, start=False)[1]
    alone.launch()
    assert alone.await_exit() == 6 and f"the restore point needs {DATA_MIB + 1} MiB" in alone.log()
    assert "restoring the cluster" not in alone.log()
    shutil.rmtree(disks[0] / "alone")

    cluster = make_cluster(3, settings, start=False)
    for broker, disk in zip(cluster, disks, strict=True):
        broker.settings["data_dir"] = disk / "data"
    cluster.start()
    for partition in range(PARTITIONS):
        cluster.api.produce("t", ["next"], partition)
    consumer = confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "g"})
    with contextlib.closing(consumer):
        consumer.assign([confluent_kafka.TopicPartition("t", partition, 0) for partition in range(PARTITIONS)])
        for _ in range(PARTITIONS * (RECORDS + 1)):
            record = consumer.poll(60)
            expected = bytes([record.partition(), record.offset()]) + RECORD if record.offset() < RECORDS else b"next"
            intact = record.value() == expected
            assert intact, (record.partition(), record.offset())


def test_an_outage_is_outlasted_and_a_denial_is_named(make_cluster):
    with S3Server() as s3:
        def prepared(settings):
            cluster = make_cluster(1, {"object_store.endpoint": s3.endpoint, "object_store.timeout": "1s", **settings},
                                   start=False)
            cluster[1].environment.update(KEY_VARIABLES)
            return cluster

        live = prepared({"object_store.url": "s3://bucket/varve"})
        live.start()
        live.create_topic("t")
        live.api.produce("t", ["first"])
        live.varve("backup", "now")
        live.close()
        cluster = prepared({"restore": "s3://bucket/varve", "restore.offset_gap": 0})
        s3.script = [refusal(403, "AccessDenied")] * 100
        cluster[1].launch()
        assert cluster[1].await_exit() == 78 and "Give the broker access to the store" in cluster[1].log()
        s3.script = [refusal(503, "SlowDown")] * 1000
        cluster[1].launch()
        cluster[1].await_log("is repeated")
        s3.script = []
        cluster[1].await_ready()
        assert cluster.api.read("t") == [(0, "first")]


def test_a_running_group_with_the_policy_latest_skips_nothing(make_cluster, tmp_path):
    cluster = backed_up(make_cluster, tmp_path)
    for topic in ("orders", "other"):
        cluster.create_topic(topic)
    cluster.api.produce("orders", ["done", "waiting"])
    cluster.api.call("CommitOffsets", group="shop", offsets=[{"topic": "orders", "partition": 0, "offset": 1}])
    outputs = {group: cluster.directory / group for group in ("shop", "uncommitted")}
    for group, path in outputs.items():
        with path.open("w") as output:
            cluster.spawn([sys.executable, "-u", "-c", MEMBER, cluster.bootstrap, group], stdout=output)

    def await_line(pattern):
        wait_for(lambda: all(re.search(pattern, path.read_text()) for path in outputs.values()), pattern, 30)

    await_line("assigned: orders")
    cluster.varve("backup", "now")
    cluster.varve("topic", "delete", "orders", "--yes")
    await_line("assigned: other")
    cluster.varve("topic", "restore", "orders", "--offset-gap", 0)
    await_line("(?s)assigned: other.*record waiting")
    assert [("record done" in path.read_text()) for path in outputs.values()] == [False, True]


def test_parts_and_history_come_from_another_store_that_the_broker_names(make_cluster, tmp_path):
    url = f"file://{tmp_path}/theirs"
    theirs = backed_up(make_cluster, tmp_path / "theirs")
    theirs.create_topic("orders", settings={"remote.storage.enable": "true", "segment.ms": 1000,
                                            "local.retention.ms": 1000})
    theirs.api.produce("orders", ["old"])
    theirs.varve("vhost", "create", "shop")
    theirs.varve("queue", "create", "jobs", "--vhost", "shop")
    theirs.varve("queue", "send", "jobs", "task", "--vhost", "shop")
    wait_for(lambda: theirs.cli.json("topic", "describe", "orders")[0]["partitions"][0].get("local_start"),
             "the eviction")
    theirs.varve("backup", "now")
    theirs.close()

    ours = backed_up(make_cluster, tmp_path / "ours", **{"restore.sources": url})
    refused = ours.cli.attempt("topic", "restore", "orders", "--offset-gap", 0, "--store", f"{url}/../theirs")
    assert refused.returncode == 2 and "restore.sources does not list" in refused.stderr
    ours.varve("topic", "restore", "orders", "--store", f"{url}/", "--offset-gap", 100)
    ours.api.produce("orders", ["new"])
    assert ours.kcat("-C", "-t", "orders", "-e", "-q", "-f", "%o:%s ") == "0:old 101:new "
    assert ours.kcat("-C", "-t", "orders", "-o", 50, "-e", "-q", "-f", "%o:%s ") == "101:new "
    ours.varve("vhost", "create", "shop")
    assert ours.cli.json("queue", "restore", "jobs", "--vhost", "shop", "--store", url)["messages"] == 1
    assert "task" in ours.varve("queue", "peek", "jobs", "--vhost", "shop")

    restored = backed_up(make_cluster, tmp_path / "new", restore=url, **{"restore.offset_gap": 0})
    assert restored.api.read("orders") == [(0, "old")]
    restored.cli.await_success("backup", "now")
    shutil.rmtree(tmp_path / "theirs")
    restored.configure({"restore": None})
    restored[1].restart()
    assert restored.api.read("orders") == [(0, "old")]


def test_readers_without_epochs_that_are_beyond_the_end_get_all_new_records(make_cluster, tmp_path):
    cluster = backed_up(make_cluster, tmp_path)
    cluster.create_topic("t")
    cluster.api.produce("t", ["kept"])
    cluster.varve("backup", "now")
    cluster.varve("topic", "restore", "t", "--as", "back")
    cluster.api.produce("back", ["new 1", "new 2"])
    # Both clients have the reset policy "latest", and had read up to offset 9 before the restore.
    with contextlib.closing(confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "g"})) as rd:
        rd.assign([confluent_kafka.TopicPartition("back", 0, 9)])
        assert [record.value() for record in rd.consume(2, 20)] == [b"new 1", b"new 2"]
        assert rd.get_watermark_offsets(confluent_kafka.TopicPartition("back", 0), 20) == (0, 3)
    with contextlib.closing(kafka.KafkaConsumer(bootstrap_servers=cluster.bootstrap, consumer_timeout_ms=20000)) as py:
        py.assign([kafka.TopicPartition("back", 0)])
        py.seek(kafka.TopicPartition("back", 0), 9)
        assert [next(py).value, next(py).value] == [b"new 1", b"new 2"]


@pytest.mark.parametrize("whole_cluster", [False, True])
def test_readers_without_epochs_skip_nothing_when_new_records_come_first(make_cluster, tmp_path, whole_cluster):
    cluster = backed_up(make_cluster, tmp_path)
    cluster.create_topic("t")
    cluster.api.produce("t", ["kept"])
    cluster.varve("backup", "now")
    if whole_cluster:
        cluster.close()
        cluster = make_cluster(1, {"restore": f"file://{tmp_path}", "restore.offset_gap": "random"})
    else:
        cluster.varve("topic", "delete", "t", "--yes")
        cluster.varve("topic", "restore", "t", "--offset-gap", "random")
    assert cluster.kcat("-C", "-t", "t", "-e", "-q").split() == cluster.varve("consume", "t", "-e").split() == ["kept"]
    new = [f"new{number}" for number in range(5)]
    assert cluster.api.produce("t", new).base_offset > 1 << 38
    # Both clients had read two records that the restore has lost.
    assert cluster.kcat("-C", "-t", "t", "-o", 3, "-e", "-q").split() == new
    with contextlib.closing(kafka.KafkaConsumer(bootstrap_servers=cluster.bootstrap, consumer_timeout_ms=20000)) as py:
        py.assign([kafka.TopicPartition("t", 0)])
        for offset, expected in ((3, new), (0, ["kept", *new])):
            py.seek(kafka.TopicPartition("t", 0), offset)
            assert [next(py).value.decode() for _ in expected] == expected


@pytest.mark.parametrize("whole_cluster", [False, True])
@pytest.mark.parametrize("gap", [0, "random"])
def test_a_restore_names_its_ends_and_the_command_line_crosses_them(make_cluster, tmp_path, whole_cluster, gap):
    cluster = backed_up(make_cluster, tmp_path)
    cluster.create_topic("t")
    cluster.varve("produce", "t", stdin="".join(f"{number}\n" for number in range(5000)))
    cluster.varve("backup", "now")
    if whole_cluster:
        cluster.close()
        cluster = make_cluster(1, {"restore": f"file://{tmp_path}", "restore.offset_gap": gap})
        output = cluster.logs()
    else:
        cluster.varve("topic", "delete", "t", "--yes")
        output = cluster.cli.attempt("topic", "restore", "t", "--offset-gap", gap).stderr
    assert cluster.varve("consume", "t", "-e", "--from=-2").split() == ["4998", "4999"]
    unused = cluster.api.produce("t", ["new"]).base_offset - 5000
    assert "t: partition 0 ends at offset 5000; new records follow" in output
    if gap:
        assert unused >= 1 << 38 and f"a gap of {unused} offsets" in output
    else:
        assert unused == 0 and re.search("stores its offsets elsewhere.*offset.gap.random", output)
    assert cluster.varve("consume", "t", "-e", "--from=-3").split() == ["4998", "4999", "new"]
    assert (" unknown " in cluster.varve("topic", "describe", "t")) == bool(gap)


@pytest.mark.parametrize("first_pack", [False, True])
def test_policies_of_a_lost_pack_drop_nothing_and_can_be_changed(make_cluster, tmp_path, first_pack):
    cluster = backed_up(make_cluster, tmp_path)
    cluster.varve("queue", "create", "jobs")
    cluster.varve("policy", "set", "cap", "^jobs$", '{"max-length": 1, "delivery-limit": 1}')
    cluster.varve("backup", "now")
    for length in (7, 8, 9):
        cluster.varve("policy", "set", "cap", "^jobs$", "--max-length", length)
    for body in "abc":
        cluster.varve("queue", "send", "jobs", body)
    intact = set(tmp_path.glob("backup/*/packs/*"))
    cluster.varve("backup", "now")
    cluster.close()
    for pack in set(tmp_path.glob("backup/*/packs/*")) - (set() if first_pack else intact):
        # Only @routes has this key directly before the length of the value.
        pack.write_bytes(re.sub(rb"(?<=b)cap", b"???", pack.read_bytes()))
    cluster = make_cluster(1, {"restore": f"file://{tmp_path}", "restore.offset_gap": 0, "restore.accept_loss": True})

    def queue():
        return cluster.cli.json("queue", "describe", "jobs")[0]

    assert "the list of policies may be outdated" in cluster.logs()
    assert first_pack or "max-length=1" in cluster.logs()
    assert queue()["effective_policy"] == {"max-length": 9}
    cluster.varve("policy", "set", "other", "^other$", "--max-length", 1)
    assert "max-length" not in (queue()["effective_policy"] or {})
    cluster.varve("policy", "set", "cap", "^jobs$", "--max-length", 5)
    assert (queue()["effective_policy"], queue()["ready"]) == ({"max-length": 5}, 3)


def test_a_refused_queue_restore_continues_with_its_point_and_keeps_new_messages(make_cluster, tmp_path):
    cluster = backed_up(make_cluster, tmp_path)
    cluster.varve("queue", "create", "jobs")
    for task in "abcd":
        cluster.varve("queue", "send", "jobs", task)
    cluster.varve("backup", "now")
    cluster.varve("queue", "delete", "jobs", "--yes")
    cluster.varve("policy", "set", "short", "^jobs$", '{"max-length": 2, "overflow": "reject-publish"}')
    assert "repeat the command" in cluster.cli.attempt("queue", "restore", "jobs").stderr
    cluster.varve("backup", "now")  # This point has only a part of the queue.
    cluster.varve("policy", "set", "short", "^jobs$", '{"max-length": 20}')
    cluster.varve("queue", "send", "jobs", "live")
    restored = cluster.cli.json("queue", "restore", "jobs")
    assert (restored["messages"], restored["warnings"]) == (4, [])
    assert cluster.varve("queue", "receive", "jobs", "-n", 5).split() == ["a", "b", "live", "c", "d"]
    cluster.varve("policy", "set", "head", "^head$", '{"max-length": 1, "overflow": "drop-head"}')
    done = cluster.cli.attempt("queue", "restore", "jobs", "--as", "head")
    assert done.returncode == 8 and "partial" in done.stdout and "dead-lettered 1 messages" in done.stderr


def test_a_queue_restore_that_has_stored_nothing_keeps_its_point(make_cluster, tmp_path):
    cluster = backed_up(make_cluster, tmp_path)
    cluster.varve("queue", "create", "jobs")
    cluster.varve("queue", "send", "jobs", "task")
    cluster.varve("backup", "now")
    cluster.varve("queue", "delete", "jobs", "--yes")
    cluster.varve("policy", "set", "short", "^jobs$", '{"max-length-bytes": 1, "overflow": "reject-publish"}')
    assert "stopped after 0 messages" in cluster.cli.attempt("queue", "restore", "jobs").stderr
    cluster.varve("backup", "now")  # This point has the empty queue.
    cluster.varve("policy", "set", "short", "^jobs$", '{"max-length": 20}')
    restored = cluster.cli.json("queue", "restore", "jobs")
    assert (restored["messages"], restored["complete"], restored["warnings"]) == (1, True, [])
    assert "empty in this point" in cluster.cli.json("queue", "restore", "jobs", "--as", "late")["warnings"][0]


def test_a_queue_restore_that_is_repeated_after_a_purge_is_partial(make_cluster, tmp_path):
    cluster = backed_up(make_cluster, tmp_path)
    cluster.varve("queue", "create", "jobs")
    for task in "abcd":
        cluster.varve("queue", "send", "jobs", task)
    cluster.varve("backup", "now")
    cluster.varve("queue", "delete", "jobs", "--yes")
    cluster.varve("policy", "set", "short", "^jobs$", '{"max-length": 2, "overflow": "reject-publish"}')
    assert "stopped after 2 messages" in cluster.cli.attempt("queue", "restore", "jobs").stderr
    cluster.varve("queue", "purge", "jobs", "--yes")
    cluster.varve("policy", "set", "short", "^jobs$", '{"max-length": 20}')
    done = cluster.cli.attempt("queue", "restore", "jobs")
    assert done.returncode == 8 and "2 messages were purged" in done.stderr, done.stderr

    # Messages that clients have taken or hold are not missing.
    cluster.varve("policy", "set", "again", "^new$", '{"max-length": 3, "overflow": "reject-publish"}')
    again = ("queue", "restore", "jobs", "--as", "new")
    assert "stopped after 3 messages" in cluster.cli.attempt(*again).stderr
    with cluster.amqp() as connection:
        channel = connection.channel()
        assert [channel.basic_get("new", auto_ack=auto)[2] for auto in (True, False)] == [b"a", b"b"]
        assert cluster.cli.json(*again)["complete"]


def test_a_queue_without_one_of_its_bindings_is_partial(make_cluster, tmp_path):
    cluster = backed_up(make_cluster, tmp_path)
    cluster.varve("queue", "create", "jobs")
    cluster.varve("queue", "send", "jobs", "task")
    cluster.varve("queue", "send", "jobs", "later", "--delay", "1h")
    for exchange in ("gone", "kept"):
        cluster.varve("exchange", "create", exchange)
        cluster.varve("exchange", "bind", exchange, "--queue", "jobs", "--routing-key", "urgent")
    cluster.varve("backup", "now")
    cluster.varve("queue", "delete", "jobs", "--yes")
    cluster.varve("exchange", "delete", "gone", "--yes")
    done = cluster.cli.attempt("queue", "restore", "jobs")
    assert done.returncode == 8 and "partial" in done.stdout, done.stderr
    assert 'exchange "gone" with the key "urgent"' in done.stderr and done.stderr.count("\n") == 1
    assert "task" in cluster.varve("queue", "peek", "jobs")


def test_a_foreign_topic_takes_settings_and_offsets_only_as_asked(make_cluster, tmp_path):
    theirs = backed_up(make_cluster, tmp_path / "store")
    theirs.varve("topic", "defaults", "--set", "retention.ms=1h")
    theirs.create_topic("orders")
    theirs.api.produce("orders", ["done", "waiting"])
    theirs.api.call("CommitOffsets", group="shop", offsets=[{"topic": "orders", "partition": 0, "offset": 1}])
    theirs.varve("backup", "now")
    generation = theirs.cli.json("backup", "list")["generation"]
    theirs.varve("topic", "delete", "orders", "--yes")
    theirs.varve("backup", "now")
    theirs.close()

    ours = backed_up(make_cluster, tmp_path / "store", **{"bootstrap.abandon": generation})
    source = ("--generation", generation)
    ours.varve("topic", "defaults", "--set", "retention.ms=1s")
    for wrong in (["nonsense=1"], ["retention.ms=x"], ["retention.ms=1h", "--set", "retention.ms=2h"]):
        refused = ours.cli.attempt("topic", "restore", "orders", "--offset-gap", 0, *source, "--set", *wrong)
        assert refused.returncode == 2
    assert ours.cli.json("topic", "restore", "orders", "--offset-gap", 0, *source)["groups"] == 0
    assert ours.cli.json("topic", "restore", "orders", *source, "--as", "copy", "--offsets", "--offset-gap", 10,
                         "--set", "retention.ms=unlimited")["groups"] == 1
    ours[1].restart()
    admin = kafka.KafkaAdminClient(bootstrap_servers=ours.bootstrap)
    with contextlib.closing(admin):
        for topic, retention in (("orders", "3600000"), ("copy", "-1")):
            assert ours.api.read(topic) == [(0, "done"), (1, "waiting")]
            [reply] = admin.describe_configs([kafka.admin.ConfigResource("TOPIC", topic, {"retention.ms": None})])
            assert reply.resources[0][4][0][1] == retention
        offsets = admin.list_consumer_group_offsets("shop")
        assert {part.topic: at.offset for part, at in offsets.items()} == {"copy": 1}
