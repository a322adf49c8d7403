"""Tiered storage with real brokers, stock Kafka clients and the command line."""
import contextlib
import shutil
import time

import confluent_kafka
import kafka
import pytest
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic
from varve_harness import Refused, wait_for
from varve_harness.manual import run_page
from varve_harness.s3_server import KEY_VARIABLES, S3Server
from wire_client import WireClient

TIERED = {"remote.storage.enable": "true", "segment.bytes": 65536, "local.retention.bytes": 1}
RECORDS = 100  # About seven segments.
FIRST_RECORDS = range(RECORDS)
FIRST_TIME = 1_700_000_000_000
EARLIEST, MAX_TIMESTAMP, EARLIEST_LOCAL, LATEST_TIERED = -2, -3, -4, -5
OFFSET_OUT_OF_RANGE, CORRUPT_MESSAGE, INVALID_CONFIG = 1, 2, 40
RETRIABLE = (6, 78)  # NOT_LEADER_OR_FOLLOWER and OFFSET_NOT_AVAILABLE


def settings_for(store):
    return {"object_store.url": f"file://{store}", "backup.interval": "0s", "storage.sync_interval": "100ms",
            "archive.collection_interval": "1s"}


@pytest.fixture(scope="module")
def broker(make_shared_cluster, tmp_path_factory):
    """A cluster of one broker whose store stays healthy."""
    return make_shared_cluster(1, settings_for(tmp_path_factory.mktemp("store")))


def value(number):
    return f"{number:06}".ljust(4096, "abcdefg"[number % 7])


def producer_of(cluster, **settings):
    return confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True,
                                     "batch.size": 16384, "log_level": 0, **settings})


def write(cluster, topic, numbers=FIRST_RECORDS, producer=None, time_of=lambda number: FIRST_TIME + 10 * number):
    producer, errors = producer_of(cluster) if producer is None else producer, []
    for number in numbers:
        producer.produce(topic, value(number), timestamp=time_of(number),
                         on_delivery=lambda error, _: error and errors.append(error))
    assert producer.flush(60) == 0 and not errors


def partition(cluster, topic):
    return cluster.cli.json("topic", "describe", topic)[0]["partitions"][0]


def await_eviction(cluster, topic, offset):
    """Waits until the records before `offset` are only in the store, and returns the local start."""
    return wait_for(lambda: (start := partition(cluster, topic).get("local_start") or 0) >= offset and start,
                    f"the eviction of {topic} up to {offset}", pause=0.1)


def tiered_topic(cluster, topic, **options):
    cluster.create_topic(topic, settings=TIERED)
    write(cluster, topic, **options)
    return await_eviction(cluster, topic, RECORDS - 32)


def consume(cluster, topic, *options):
    """The offset and the number of each record, as librdkafka reads them. Each value must be intact."""
    lines = cluster.kcat("-C", "-t", topic, "-e", "-q", "-X", "check.crcs=true", "-X", "fetch.wait.max.ms=20",
                         "-f", "%o %s\n", *options).splitlines()
    records = [line.split() for line in lines]
    assert all(text == value(int(text[:6])) for _, text in records)
    return [(int(offset), int(text[:6])) for offset, text in records]


def in_place(start, end):
    return [(number, number) for number in range(start, end)]


def list_offset(cluster, topic, timestamp):
    with WireClient(cluster.api.leader(topic).kafka) as client:
        asked = {"partition_index": 0, "current_leader_epoch": -1, "timestamp": timestamp}
        response = client.ask("ListOffsets", 9, replica_id=-1, topics=[{"name": topic, "partitions": [asked]}])
    answer = response["topics"][0]["partitions"][0]
    assert answer["error_code"] == 0
    return answer["offset"]


def fetch_error(cluster, topic, offset):
    """The error code of the first Kafka fetch that has an error or records."""
    def answer():
        asked = {"partition": 0, "current_leader_epoch": -1, "fetch_offset": offset, "partition_max_bytes": 1}
        response = client.ask("Fetch", 11, replica_id=-1, max_wait_ms=100, min_bytes=1, max_bytes=1 << 20,
                              session_epoch=-1, topics=[{"topic": topic, "partitions": [asked]}])
        result = response["responses"][0]["partitions"][0]
        return (result["error_code"] or result["records"]) and result

    with WireClient(cluster.api.leader(topic).kafka) as client:
        return wait_for(answer, "records or an error")["error_code"]


def bytes_in(directory, pattern):
    with contextlib.suppress(FileNotFoundError):  # The broker is deleting files.
        return sum(path.stat().st_size for path in directory.glob(pattern) if path.is_file())
    return bytes_in(directory, pattern)


def test_every_client_reads_across_the_boundary(broker, name):
    local = tiered_topic(broker, name)
    assert local < RECORDS
    assert consume(broker, name) == in_place(0, RECORDS)
    assert consume(broker, name, "-o", local - 1) == in_place(local - 1, RECORDS)
    assert broker.api.read(name) == [(number, value(number)) for number in range(RECORDS)]
    assert broker.varve("consume", name, "-e").split() == [value(number) for number in range(RECORDS)]
    with contextlib.closing(kafka.KafkaConsumer(name, bootstrap_servers=broker.bootstrap, fetch_max_wait_ms=20,
                                                auto_offset_reset="earliest", consumer_timeout_ms=60_000)) as consumer:
        assert [next(consumer).value.decode() for _ in range(RECORDS)] == [value(number) for number in range(RECORDS)]
    assert list_offset(broker, name, EARLIEST) == 0
    assert local <= list_offset(broker, name, EARLIEST_LOCAL) <= list_offset(broker, name, LATEST_TIERED) + 1
    assert broker[1].metric("varve_archive_read_bytes_total") > 0


def test_aborted_records_stay_hidden_from_consumers_and_queues(broker, name):
    """Each transaction spans segments, and the last aborted one ends in the local log."""
    broker.create_topic(name, settings=TIERED)
    producer = producer_of(broker, **{"transactional.id": name})
    producer.init_transactions(60)
    for turn in range(4):
        producer.begin_transaction()
        write(broker, name, range(40 * turn, 40 * turn + 40), producer)
        (producer.abort_transaction if turn % 2 else producer.commit_transaction)(60)
    assert await_eviction(broker, name, 125) < 164
    committed = [(number + number // 40, number) for number in (*range(40), *range(80, 120))]
    assert consume(broker, name) == committed
    assert consume(broker, name, "-o", 70) == committed[40:]
    assert len(consume(broker, name, "-X", "isolation.level=read_uncommitted")) == 160
    assert broker.varve("consume", name, "-e").split() == [value(number) for _, number in committed]

    write(broker, name, [999])
    broker.varve("queue", "create", name, "--topic", name)
    numbers = []
    with contextlib.closing(broker.amqp()) as connection:
        for _, _, body in connection.channel().consume(name, auto_ack=True, inactivity_timeout=60):
            numbers.append(int(body[:6]))
            if numbers[-1] == 999:
                break
    assert numbers == [*(number for _, number in committed), 999]


def test_finds_remote_records_by_time(broker, name):
    latest = FIRST_TIME + 10_000
    started = time.time()
    tiered_topic(broker, name, time_of=lambda number: latest if number == 50 else FIRST_TIME + 10 * number)
    for after, offset in ((-5, 0), (195, 20), (200, 20), (900, 50), (10_000, 50), (10_001, -1)):
        assert list_offset(broker, name, FIRST_TIME + after) == offset
    assert list_offset(broker, name, MAX_TIMESTAMP) == 50
    assert consume(broker, name, "-o", f"s@{FIRST_TIME + 300}") == in_place(30, RECORDS)
    appended = [{"topic": name, "position": {"append_time_ms": int(started * 1000) - 1000}}]
    assert broker.api.call("ListOffsets", items=appended).results[0].offset == 0
    stamped = [{"topic": name, "position": {"timestamp_ms": FIRST_TIME + after}} for after in (195, 900, 10_001)]
    found = broker.api.call("ListOffsets", items=stamped, required_features=["timestamp_lookup"]).results
    assert [(each.offset, each.timestamp_ms) for each in found] == [(20, FIRST_TIME + 200), (50, latest), (RECORDS, 0)]
    assert found[0].append_time_ms >= int(started * 1000) and found[2].append_time_ms == -1


def test_deleting_records_and_retention_cover_both_tiers(broker, name):
    tiered_topic(broker, name)
    stored = partition(broker, name)["remote_bytes"]
    with WireClient(broker.bootstrap) as client:
        asked = [{"name": name, "partitions": [{"partition_index": 0, "offset": 21}]}]
        answer = client.ask("DeleteRecords", 2, topics=asked, timeout_ms=30_000)["topics"][0]["partitions"][0]
    assert (answer["error_code"], answer["low_watermark"]) == (0, 21)
    assert consume(broker, name) == in_place(21, RECORDS)
    assert fetch_error(broker, name, 20) == OFFSET_OUT_OF_RANGE
    assert list_offset(broker, name, FIRST_TIME) == 21

    broker.varve("topic", "alter", name, "--set", f"retention.bytes={40 * 4096}", "--yes")
    start = wait_for(lambda: (offset := list_offset(broker, name, EARLIEST)) > 40 and offset, "retention by size")
    assert start <= RECORDS - 39
    assert consume(broker, name)[-39:] == in_place(RECORDS - 39, RECORDS)
    assert partition(broker, name)["remote_bytes"] < stored

    broker.varve("topic", "alter", name, "--set", "retention.ms=1000", "--yes")
    wait_for(lambda: list_offset(broker, name, EARLIEST) == RECORDS, "retention by age")
    wait_for(lambda: partition(broker, name)["remote_bytes"] == 0, "an empty archive", pause=0.1)


@pytest.mark.parametrize(("settings", "named"), [
    ({"cleanup.policy": "compact"}, "compact"),
    ({"cleanup.policy": "compact,delete"}, "compact"),
    ({"retention.ms": "60000", "local.retention.ms": "60001"}, "local.retention.ms"),
    ({"retention.bytes": "1000000", "local.retention.bytes": "-1"}, "local.retention.bytes"),
    ({"local.retention.bytes": "-3"}, "local.retention.bytes"),
    ({"remote.log.copy.disable": "true", "local.retention.ms": "60000"}, "remote.log.copy.disable")])
def test_refuses_the_settings_that_kafka_refuses(broker, name, settings, named):
    admin = AdminClient({"bootstrap.servers": broker.bootstrap})
    with pytest.raises(confluent_kafka.KafkaException) as refused:
        admin.create_topics([NewTopic(name, 1, 1, config={"remote.storage.enable": "true", **settings})])[name].result()
    assert refused.value.args[0].code() == INVALID_CONFIG and named in refused.value.args[0].str()


def test_turning_it_off_deletes_remote_records_only_on_request(broker, name):
    local = tiered_topic(broker, name)
    for change in (["--set", "remote.storage.enable=false"], ["--unset", "remote.storage.enable"]):
        assert "remote.log.delete.on.disable" in broker.cli.attempt("topic", "alter", name, *change).stderr
    admin = AdminClient({"bootstrap.servers": broker.bootstrap})
    with pytest.raises(confluent_kafka.KafkaException, match="remote.log.delete.on.disable"):
        next(iter(admin.alter_configs([ConfigResource("topic", name, {"retention.ms": "-1"})]).values())).result()
    assert consume(broker, name) == in_place(0, RECORDS)

    broker.varve("topic", "alter", name, "--set", "remote.storage.enable=false",
                 "--set", "remote.log.delete.on.disable=true", "--yes")
    start = wait_for(lambda: list_offset(broker, name, EARLIEST), "the remote records to go")
    assert local <= start < RECORDS
    broker.varve("topic", "alter", name, "--set", "remote.storage.enable=true")
    write(broker, name, range(RECORDS, 2 * RECORDS))
    await_eviction(broker, name, RECORDS)
    assert consume(broker, name) == in_place(start, 2 * RECORDS)


def test_a_new_leader_serves_the_history_and_a_new_replica_copies_only_the_local_part(make_cluster, tmp_path):
    cluster = make_cluster(3, settings_for(tmp_path) | {"rebalance.auto": False})
    tiered_topic(cluster, "t")
    first = cluster.api.leader("t")
    first.wipe()
    write(cluster, "t", range(RECORDS, 500))
    await_eviction(cluster, "t", 500 - 32)
    assert consume(cluster, "t") == in_place(0, 500)

    first.start()
    cluster.api.move_leader("t", first.node)
    assert partition(cluster, "t")["size_bytes"] < 100 * 4096
    assert not first.metric("varve_archive_downloaded_bytes_total")
    assert consume(cluster, "t") == in_place(0, 500)
    assert bytes_in(tmp_path, "archive/**/*") < 1.2 * 500 * 4096, "a new leader uploaded segments again"
    with WireClient(first.kafka) as client:
        asked = [{"topic": "t", "partitions": [{"partition": 0, "current_leader_epoch": -1, "leader_epoch": 1}]}]
        answer = client.ask("OffsetForLeaderEpoch", 3, replica_id=-1, topics=asked)["topics"][0]["partitions"][0]
    assert (answer["error_code"], answer["end_offset"]) == (0, RECORDS)


@pytest.mark.parametrize("mount_point_stays", [False, True])
def test_an_outage_stops_only_remote_reads(make_cluster, tmp_path, mount_point_stays):
    """A missing mount leaves an empty directory, which must not pass for the store."""
    store = tmp_path / "store"
    store.mkdir()
    cluster = make_cluster(1, settings_for(store))
    tiered_topic(cluster, "t")
    store.rename(tmp_path / "away")
    if mount_point_stays:
        store.mkdir()
    write(cluster, "t", range(RECORDS, 2 * RECORDS))
    wait_for(lambda: "archive_failing" in cluster.cli.attempt("doctor").stdout, "doctor to name it", pause=0.2)
    assert str(store) in cluster.cli.attempt("doctor").stdout
    assert fetch_error(cluster, "t", 0) in RETRIABLE
    assert consume(cluster, "t", "-o", RECORDS) == in_place(RECORDS, 2 * RECORDS)
    assert partition(cluster, "t")["local_start"] <= RECORDS

    waiting = confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "g", "log_level": 0,
                                        "auto.offset.reset": "latest"})
    with contextlib.closing(waiting):
        waiting.assign([confluent_kafka.TopicPartition("t", 0, 0)])
        assert waiting.poll(0.3) is None
        shutil.rmtree(store, ignore_errors=True)
        (tmp_path / "away").rename(store)
        assert [record.offset() for record in waiting.consume(2 * RECORDS, 60)] == list(range(2 * RECORDS))
    await_eviction(cluster, "t", 2 * RECORDS - 32)
    cluster.await_healthy()


def test_a_broker_that_starts_without_the_mount_evicts_nothing(make_cluster, tmp_path):
    store = tmp_path / "store"
    store.mkdir()
    cluster = make_cluster(1, settings_for(store))
    tiered_topic(cluster, "t")
    cluster[1].kill()
    store.rename(tmp_path / "away")
    store.mkdir()
    cluster.start()
    write(cluster, "t", range(RECORDS, 2 * RECORDS))
    wait_for(lambda: "archive_failing" in cluster.cli.attempt("doctor").stdout, "doctor to name it", pause=0.2)
    assert partition(cluster, "t")["local_start"] <= RECORDS
    shutil.rmtree(store)
    (tmp_path / "away").rename(store)
    await_eviction(cluster, "t", 2 * RECORDS - 32)
    assert consume(cluster, "t") == in_place(0, 2 * RECORDS)


def test_a_damaged_or_missing_object_is_an_error_and_no_gap(make_cluster, tmp_path):
    cluster = make_cluster(1, settings_for(tmp_path))
    tiered_topic(cluster, "t")

    def part_with(number):
        return next(path for path in tmp_path.glob("archive/**/*.0") if value(number).encode() in path.read_bytes())

    damaged, missing = part_with(5), part_with(40)
    originals = {path: path.read_bytes() for path in (damaged, missing)}
    damaged.write_bytes(originals[damaged].replace(b"000005", b"000006"))
    missing.unlink()
    for offset, path in ((5, damaged), (40, missing)):
        assert fetch_error(cluster, "t", offset) == CORRUPT_MESSAGE
        with pytest.raises(Refused) as refused:
            wait_for(lambda offset=offset: cluster.api.fetch("t", offset, _for=0).records, "an answer")
        assert refused.value.reason == "DATA_LOSS" and "object in the store" in str(refused.value)
        assert "archive/" not in str(refused.value) and path.name in cluster.cli.attempt("doctor").stdout
    done = cluster.cli.attempt("consume", "t", "-e")
    assert done.returncode != 0 and "varve doctor" in done.stderr and damaged.name not in done.stderr
    assert consume(cluster, "t", "-o", 60) == in_place(60, RECORDS)
    assert cluster[1].metric("varve_archive_reads_failed_total") > 0

    for path, content in originals.items():
        path.write_bytes(content)
    assert consume(cluster, "t") == in_place(0, RECORDS)


def test_a_backup_restores_a_tiered_topic_and_its_cluster(make_cluster, tmp_path):
    live = make_cluster(1, settings_for(tmp_path))
    tiered_topic(live, "t")
    live.varve("backup", "now")
    live.varve("topic", "delete", "t", "--yes")
    live.varve("backup", "verify")
    live.varve("topic", "restore", "t", "--offset-gap", 0)
    assert consume(live, "t") == in_place(0, RECORDS)
    write(live, "t", range(RECORDS, 2 * RECORDS))
    await_eviction(live, "t", 2 * RECORDS - 32)
    live.varve("backup", "now")
    live.close()

    former = list(tmp_path.glob("[ab]*/*"))
    restore = {"restore": f"file://{tmp_path}", "restore.offset_gap": "random"}
    restored = make_cluster(1, settings_for(tmp_path) | restore)
    # The source is needed until the history has been copied, and points are partial until then.
    restored.cli.await_success("backup", "now")
    for generation in former:
        shutil.rmtree(generation)
    gap = restored.api.offset("t", "end") - 2 * RECORDS
    write(restored, "t", range(2 * RECORDS, 3 * RECORDS))
    await_eviction(restored, "t", gap + 3 * RECORDS - 32)
    assert consume(restored, "t") == in_place(0, 2 * RECORDS) + [
        (gap + offset, number) for offset, number in in_place(2 * RECORDS, 3 * RECORDS)]


def test_segments_go_to_s3_and_leave_it_with_their_topic(make_cluster):
    with S3Server() as s3:
        def segments():
            return [key for key in list(s3.objects) if key.endswith((".index", ".0"))]

        cluster = make_cluster(1, settings_for("") | {"object_store.url": "s3://bucket/varve",
                                                      "object_store.endpoint": s3.endpoint}, start=False)
        cluster[1].environment.update(KEY_VARIABLES)
        cluster.start()
        cluster.create_topic("kept", settings=TIERED)
        write(cluster, "kept")
        tiered_topic(cluster, "gone")
        await_eviction(cluster, "kept", RECORDS - 32)
        both = len(segments())
        cluster.varve("topic", "delete", "gone", "--yes")
        cluster[1].restart()
        wait_for(lambda: len({key.split("/")[3] for key in segments()}) == 1, "the objects of one topic to go")
        assert 0 < len(segments()) < both
        assert consume(cluster, "kept") == in_place(0, RECORDS)


def test_the_manual_works_as_written(make_cluster):
    output = run_page(make_cluster(1, start=False), "docs/operations/tiered-storage.md")
    assert "LOCAL START" in output and output.count("first event") == 1


def test_uploads_wait_for_a_missing_file_of_the_only_replica(make_cluster, tmp_path):
    (tmp_path / "store").mkdir()
    cluster = make_cluster(1, settings_for(tmp_path / "store"))
    cluster.create_topic("events", settings={"segment.bytes": TIERED["segment.bytes"]})
    write(cluster, "events")
    replica = cluster[1].data_dir / "groups" / f"{int(partition(cluster, 'events')['group_id']):016x}"
    cluster[1].stop()
    segment = sorted(replica.glob("*.log"))[1]
    shutil.move(segment, tmp_path / "away")
    cluster[1].start()
    cluster.varve("topic", "alter", "events", "--set", "remote.storage.enable=true", "--set", "local.retention.bytes=1")
    wait_for(lambda: "archive_failing" in cluster.cli.attempt("doctor").stdout, "an upload to reach the file", 90, 0.5)
    cluster[1].stop()
    shutil.move(tmp_path / "away", segment)
    cluster[1].start()
    await_eviction(cluster, "events", RECORDS - 32)
    assert consume(cluster, "events") == [(number, number) for number in FIRST_RECORDS]
