"""The usual loops of a program, written with `finish` and `commit`, and the edges of those calls."""
import asyncio
import contextlib
import copy
import pickle
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import varve
from client_steps import COMPACTED, committed, compact_to, fill, numbers, take, values
from varve_harness import wait_for

COUNT = 90


@pytest.fixture
def source(client, name):
    """It has three partitions, whose records have the values from 0 to COUNT."""
    client.create_topic(name, 3)
    with client.producer(value_format="json") as producer:
        for number in range(COUNT):
            producer.send(name, number, partition=number % 3)
    return name


@pytest.fixture
def consumer(client, source):
    return client.consumer(source, group=source, value_format="json")


@pytest.fixture
def single(client, topic):
    fill(client, topic, numbers(10))
    return client.consumer(topic, group=topic)


def test_a_filter(client, source, consumer):
    even, seen = [], 0
    for records in consumer.batches(20):
        for record in records:
            if record.value % 2:
                continue
            even.append(record.value)
        consumer.commit(records)
        if (seen := seen + len(records)) == COUNT:
            break
    assert sorted(even) == list(range(0, COUNT, 2)) and sum(committed(client, source)) == COUNT


def test_a_bulk_insert_that_commits_only_after_success_loses_nothing(client, source, consumer):
    def insert_all(records):
        if next(database_is_away, False):
            raise ConnectionRefusedError
        table.update(values(records))

    table, database_is_away = set(), iter([False, False, True, True])
    for _ in range(COUNT // 10):
        records = take(consumer, 10)
        with contextlib.suppress(ConnectionRefusedError):
            insert_all(records)
            consumer.commit(records)
    assert len(table) == COUNT - 20
    consumer.close()
    successor = client.consumer(source, group=source, value_format="json")
    insert_all(records := take(successor, COUNT - sum(committed(client, source))))
    assert successor.commit(records) and table == set(range(COUNT))


def test_a_list_that_is_collected_over_several_reads(client, source, consumer):
    table = []
    while len(table) < COUNT:
        rows = []
        for record in consumer:
            rows.append(record)
            if len(rows) == 10:
                break
        table += values(rows)
        consumer.commit(rows)
        assert sum(committed(client, source)) == len(table)
    assert sorted(table) == list(range(COUNT))


def test_a_thread_pool(client, source, consumer):
    def work(record):
        if record.value == 30:
            assert slow_job_may_end.wait(60)
        consumer.finish(record)

    slow_job_may_end, jobs = threading.Event(), []
    with ThreadPoolExecutor(4) as pool:
        while len(jobs) < COUNT:
            jobs += [pool.submit(work, record) for record in consumer.poll(60, max_records=7)]
            consumer.commit([])
        wait_for(lambda: consumer.commit() and committed(client, source) == [10, 30, 30], "the quick jobs")
        slow_job_may_end.set()
    assert consumer.commit() and committed(client, source) == [30, 30, 30]


def test_tasks_commit_their_own_records_while_another_one_reads(shared_cluster, client, source):
    async def work(consumer, record):
        if record.value == 0:
            await last_has_come.wait()
        await consumer.commit(record)

    async def main():
        async with varve.aio.Client(shared_cluster.servers) as opened:
            consumer, jobs = opened.consumer(source, group=source, value_format="json"), []
            async for record in consumer:
                jobs.append(asyncio.create_task(work(consumer, record)))
                if len(jobs) == COUNT:
                    break
            reading = asyncio.create_task(anext(consumer.batches(), None))
            last_has_come.set()
            await asyncio.gather(*jobs)
        assert await reading is None

    last_has_come = asyncio.Event()
    asyncio.run(main())
    assert committed(client, source) == [30, 30, 30]


def test_what_a_program_does_with_a_polled_list_changes_nothing(client, topic, single):
    records = single.poll(60)
    assert type(records) is list and any(record.offset == 3 for record in records)
    kept = sorted(records, reverse=True)
    records.clear()
    assert single.poll(0) == []
    try:
        raise KeyError
    except KeyError:
        single.commit(record for record in kept)
    assert committed(client, topic) == [10]


@pytest.mark.parametrize("duplicate", [copy.copy, copy.deepcopy, lambda record: record._replace(value="parsed")])
def test_a_copy_of_a_record_finishes_only_its_own_delivery(client, topic, single, duplicate):
    stale = duplicate(next(single))
    single.seek(topic, 0, 0)
    record = next(single)
    assert single.commit(stale) and sum(committed(client, topic)) == 0
    assert single.commit(duplicate(record)) and committed(client, topic) == [1]


def test_a_deep_copy_has_its_own_value(client, topic):
    fill(client, topic, [b"[1]"])
    copied = copy.deepcopy(record := next(client.consumer(topic, group=topic, value_format="json")))
    assert copied == record and copied.value is not record.value


def test_a_pickled_record_is_refused_with_the_remedy(client, topic, single):
    records = take(single, 2)
    copied = pickle.loads(pickle.dumps(records[1]))
    assert copied == records[1] and repr(copied) == repr(records[1]) and isinstance(records[1], varve.Record)
    with pytest.raises(TypeError, match="keep the original"):
        single.finish([records[0], copied])
    assert single.commit([]) and committed(client, topic) == []


@pytest.mark.parametrize("named, warns", [([0, 1, 2, 4], True), ([0, 1, 2], False), ([4, 3, 2, 1, 0], False)])
def test_a_close_warns_of_finished_records_behind_an_unnamed_one(topic, single, caplog, named, warns):
    records = take(single, 6)
    single.commit(records[index] for index in named)
    single.close()
    single.close()
    warnings = [each.getMessage() for each in caplog.records if each.levelname == "WARNING"]
    assert len(warnings) == warns
    assert all(f"offset 3 in partition 0 of topic {topic!r}" in each and "come again" in each for each in warnings)


def test_a_record_of_another_consumer_finishes_nothing(client, topic, single):
    foreign = take(client.consumer(topic, group=topic + "-other"), 3)
    take(single, 3)
    assert single.commit(foreign) and committed(client, topic) == []


@pytest.mark.parametrize("wrong", [lambda records: [*records, 7], values, lambda records: "orders", lambda records: 2])
def test_anything_but_records_is_refused_as_a_whole(client, topic, single, wrong):
    with pytest.raises(TypeError, match="only a Record"):
        single.finish(wrong(take(single, 2)))
    assert single.commit([]) and committed(client, topic) == []


def test_a_number_is_the_timeout_of_a_commit(client, topic, single):
    records = take(single, 2)
    with pytest.raises(varve.VarveError, match=r"RECORD_UNFINISHED.*commit\(records\)"):
        single.commit(5.0)
    single.finish(records)
    assert single.commit(5.0) and committed(client, topic) == [2]


def test_a_handler_of_run_cannot_name_records(single):
    with pytest.raises(RuntimeError, match="cannot finish records"):
        single.run(single.finish, retries=0)


def test_compacted_records_need_no_name(shared_cluster, client, name):
    client.create_topic(name, settings=COMPACTED)
    with client.producer() as producer:
        for value, key in zip(numbers(6), "abcbdd", strict=True):
            producer.send(name, value, key=key.encode())
    compact_to(shared_cluster, name, ["0", "2", "3", "5"])
    consumer = client.consumer(name, group=name)
    records = take(consumer, 4)
    for index, offset in (0, 2), (2, 2), (1, 5), (3, 6):
        assert consumer.commit(records[index]) and committed(client, name) == [offset]


def test_a_skipped_record_needs_no_name_and_finishes_no_other(client, topic):
    fill(client, topic, [b"0", b"{", b"2"])
    consumer = client.consumer(topic, group=topic, value_format="json")
    first = next(consumer)
    with pytest.raises(varve.DecodeError):
        next(consumer)
    consumer.skip()
    assert consumer.commit(next(consumer)) and committed(client, topic) == []
    assert consumer.commit(first) and committed(client, topic) == [3]


def test_commit_through_finishes_all_before_its_record(client, topic, single):
    records = take(single, 8)
    single.finish(records[5])
    assert single.commit_through(records[3]) and single.commit() and committed(client, topic) == [4]
    assert single.commit(records[4]) and committed(client, topic) == [6]


def test_a_seek_passes_unnamed_records(client, topic, single):
    take(single, 2)
    single.seek(topic, 0, 7)
    assert single.commit() and committed(client, topic) == [7]


def test_a_record_from_before_a_broken_call_does_not_finish_its_repetition(client, topic, single):
    old = take(single, 3)
    single._inner._member.end_call()
    new = take(single, 3)
    assert new == old and not single.commit(old) and committed(client, topic) == []
    assert single.commit(new) and committed(client, topic) == [3]


def test_auto_commit_also_takes_a_named_record_of_the_last_read(client, topic):
    fill(client, topic, numbers(10))
    with client.consumer(topic, group=topic, auto_commit=True) as consumer:
        consumer.finish(take(consumer, 5)[:3])
    assert committed(client, topic) == [3]


def test_on_revoked_names_and_commits_what_a_list_has_collected(client, source):
    def flush(partitions):
        results.append(first.commit(rows))

    results = []
    first, second = client.consumer(source, group=source, on_revoked=flush), client.consumer(source, group=source)
    rows = take(first, COUNT)
    wait_for(lambda: first.poll(0) or second.poll(0) or second.assignment(), "the rebalance")
    assert results == [True] and committed(client, source) == [30, 30, 30]
