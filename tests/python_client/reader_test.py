"""A reader returns each record of its range once, or says what is missing."""
import asyncio
import shutil
import threading
from datetime import UTC, datetime

import pytest
import varve
from client_steps import fill, numbers, take, values
from varve._records import gap_error
from varve_harness import wait_for


def places(records):
    return sorted(record[1:3] for record in records)


def test_it_reads_from_any_position_to_the_end_that_it_found(client, name):
    client.create_topic(name, 3)
    for partition in 0, 1:
        fill(client, name, numbers(2), partition=partition)
    assert client.offsets(name) == [(name, 0, 0, 2), (name, 1, 0, 2), (name, 2, 0, 0)]
    everything = [(0, 0), (0, 1), (1, 0), (1, 1)]
    cases = [({}, everything), ({"start": "end"}, []), ({"start": 1, "partitions": [1]}, [(1, 1)]),
             ({"start": {0: 1}}, everything[1:]), ({"start": datetime(2001, 1, 1, tzinfo=UTC)}, everything),
             ({"start": datetime(2201, 1, 1, tzinfo=UTC)}, [])]
    readers = [client.reader(name, stop_at_end=True, **options) for options, _ in cases]
    fill(client, name, [b"late"], partition=1)
    assert list(map(places, readers)) == [expected for _, expected in cases]


def test_another_reader_continues_at_its_positions(shared_cluster, client, name):
    async def rest():
        async with varve.aio.Client(shared_cluster.servers) as other:
            return [record async for record in other.reader(name, start=reader.positions(), stop_at_end=True)]

    client.create_topic(name, 2)
    fill(client, name, [bytes(10_000)] * 300)
    reader = client.reader(name)
    first = take(reader, 130)
    assert places(first + asyncio.run(rest())) == [(each.partition, offset) for each in client.offsets(name)
                                                   for offset in range(each.end)]


def test_it_follows_new_records_and_partitions_until_it_is_dropped(shared_cluster, client, topic):
    fill(client, topic, [b"old"])
    reader = client.reader(topic, start="end")
    assert reader.poll(0) == []
    shared_cluster.varve("topic", "add-partitions", topic, "--partitions", 2)
    for partition in 0, 1:
        fill(client, topic, [b"new"], partition=partition)
    assert places(take(reader, 2)) == [(0, 1), (1, 0)]
    del reader
    wait_for(lambda: not any(topic in each.name for each in threading.enumerate()), "the thread to end")


def test_it_ends_behind_an_aborted_transaction_and_can_read_an_open_one(client, topic):
    fill(client, topic, [b"plain"])
    producer = client.producer(transactional_id=topic)
    with pytest.raises(KeyError), producer.transaction():
        raise KeyError(producer.send(topic, b"aborted").result())
    assert values(client.reader(topic, stop_at_end=True)) == [b"plain"]
    with producer.transaction():
        offset = producer.send(topic, b"open").result().offset
        assert values(client.reader(topic, stop_at_end=True, read_uncommitted=True)) == [b"plain", b"aborted", b"open"]
        assert client.offsets(topic)[0].end == offset == client.offsets(topic, read_uncommitted=True)[0].end - 1


def test_unreadable_records_raise_until_they_are_skipped(shared_cluster, client, topic):
    fill(client, topic, [b"0", b"1", b"{", b"3"])
    shared_cluster.api.call("DeleteRecords", items=[{"topic": topic, "offset": 1}])
    reader, errors = client.reader(topic, start=0, value_format="json"), []
    assert values(reader.poll(60)) == [1]
    for _ in range(2):
        with pytest.raises(varve.DecodeError):
            reader.poll(60)
    reader.skip()
    assert values(reader.poll(60)) == [3]
    reader = client.reader(topic, start=0, value_format="json", on_unreadable=errors.append, stop_at_end=True)
    assert values(reader) == [1, 3] and [error.offset for error in errors] == [1, 2]


def test_a_record_without_a_plain_form_is_no_gap():
    error = gap_error(varve.TopicPartition("t", 0), 8, varve.VarveError("RECORD_UNREADABLE", "too large"))
    with pytest.raises(varve.UnreadableError) as caught:
        varve.skip_gaps(error)
    assert (type(caught.value), caught.value.offset) == (varve.UnreadableError, 7)


def test_a_large_compressed_record_is_read(client, name):
    client.create_topic(name, settings={"compression.type": "zstd"})
    fill(client, name, [b"a", bytes(9 << 20), b"b"])
    assert [len(record.value) for record in client.reader(name, stop_at_end=True)] == [1, 9 << 20, 1]


def test_what_does_not_exist_raises(client, topic):
    for wrong in {"topic": "nowhere"}, {"partitions": [1]}, {"start": {1: 0}}:
        with pytest.raises(varve.NotFoundError):
            client.reader(**{"topic": topic, **wrong})
    reader = client.reader(topic)
    client.delete_topic(topic)
    client.create_topic(topic)
    with pytest.raises(varve.NotFoundError):
        reader.poll(60)


def test_every_kind_of_client_goes_on_or_is_told_after_a_restore(make_cluster, tmp_path):
    cluster = make_cluster(1, {"object_store.url": f"file://{tmp_path}", "backup.interval": "0s"})
    with varve.Client(cluster.servers) as client:
        client.create_topic("orders")
        client.create_queue("jobs")
        producer, worker, gaps = client.producer(), client.worker("jobs"), []
        readers = [client.consumer("orders", group=f"g{number}", auto_commit=number % 2 == 0) for number in range(12)]
        readers.append(client.reader("orders", on_unreadable=gaps.append))
        assert worker.receive(0) is None
        for value in b"kept", b"lost":
            producer.send("orders", value)
            assert all(values(take(each, 1)) == [value] and not each.poll(0) for each in readers)
            if value == b"kept":
                cluster.varve("backup", "now")
        cluster[1].kill()
        shutil.rmtree(cluster[1].data_dir)
        cluster[1].flags = [f"--restore=file://{tmp_path}", "--restore.offset_gap=0"]
        cluster[1].start()
        producer.send("orders", b"fresh").result()
        client.enqueue("jobs", b"job")
        for each in readers:
            wait_for(lambda each=each: b"fresh" in values(each.poll(1)), "the new record")
        assert worker.receive(60).ack() and [gap.reason for gap in gaps] == ["LOG_DIVERGED"]


def test_a_start_beyond_the_end_is_a_gap_also_for_a_reader_that_stops_there(client, topic):
    with pytest.raises(varve.GapError):
        list(client.reader(topic, start=99_999, stop_at_end=True))
