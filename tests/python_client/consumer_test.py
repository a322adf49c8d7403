"""The consumer commits what the program has finished, and nothing else."""
import asyncio
from datetime import UTC, datetime

import pytest
import varve
from client_steps import committed, fill, held_back, numbers, take, values
from varve._records import parse_group_reply
from varve._wire import pb
from varve_harness import wait_for


def test_the_record_in_progress_is_never_committed(client, topic):
    fill(client, topic, numbers(10))
    with client.consumer(topic, group=topic, auto_commit=True) as consumer:
        assert [next(consumer).value for _ in range(4)] == numbers(4)
        wait_for(lambda: committed(client, topic) == [3], "the automatic commit")
        next(consumer)
    assert [(each.committed, each.records) for each in client.lag(topic)] == [(4, 6)]
    assert values(take(client.consumer(topic, group=topic, auto_commit=True), 6)) == numbers(4, 10)


def test_stop_ends_the_loop_and_finishes_its_record(shared_cluster, client, topic):
    async def main():
        async with varve.aio.Client(shared_cluster.servers) as other:
            consumer = other.consumer(pattern=topic, group=topic, auto_commit=True)
            waiting = asyncio.create_task(consumer.poll())
            await asyncio.wait([waiting], timeout=0.1)
            waiting.cancel()
            await asyncio.wait([waiting])
            fill(client, topic, numbers(10))
            async for record in consumer:
                if record.offset == 4:
                    consumer.stop()

    asyncio.run(main())
    assert committed(client, topic) == [5]


def test_a_manual_consumer_reads_beyond_its_buffer_and_commits_only_when_told(client, topic):
    fill(client, topic, numbers(1000))
    with client.consumer(topic, group=topic, auto_commit=False, buffer_bytes=1024) as consumer:
        assert consumer.commit(take(consumer, 900))
        consumer.finish(take(consumer, 100))
        consumer.poll(0)
    assert committed(client, topic) == [900]


def test_a_commit_waits_for_what_the_client_has_sent(client, topic):
    fill(client, topic, numbers(1))
    consumer = client.consumer(topic, group=topic, auto_commit=True)
    with held_back("Produce"):
        client.producer().send(topic, (record := next(consumer)).value)
        with pytest.raises(varve.UnavailableError, match="waits for records"):
            consumer.commit(record, 0.1)
        assert committed(client, topic) == []
    wait_for(lambda: committed(client, topic) == [1], "the automatic commit")


def test_a_rebalance_drops_buffered_records_and_repeats_none(client, name):
    client.create_topic(name, 2)
    first, second = (client.consumer(name, group=name, auto_commit=True) for _ in range(2))
    seen = []
    for partition in 0, 1:
        fill(client, name, numbers(50), partition=partition)
        seen += take(first, 10)
        first.pause(name, partition)
    second.poll(0)
    wait_for(lambda: len(first.assignment()) == 1, "the revocation")
    first.resume(name)
    seen += take(first, 40) + take(second, 40)
    assert sorted(record[1:3] for record in seen) == [(part, offset) for part in (0, 1) for offset in range(50)]
    assert first.poll(0) == []


def test_a_stuck_program_loses_its_partitions_and_joins_again(client, topic):
    fill(client, topic, numbers(3))
    stuck = client.consumer(topic, group=topic, progress_timeout=1)
    late = take(stuck, 1)
    with client.consumer(topic, group=topic) as other:
        assert values(records := take(other, 2)) == numbers(2)
        assert other.commit(records)
        assert not stuck.commit(late)
    assert values(take(stuck, 1)) == [b"2"]


def test_a_paused_partition_does_not_hold_up_the_others(client, name):
    client.create_topic(name, 2)
    fill(client, name, numbers(500), partition=0)
    consumer = client.consumer(name, group=name, buffer_bytes=1024)
    take(consumer, 1)
    consumer.pause(name, 0)
    fill(client, name, numbers(500), partition=1)
    assert {record.partition for record in take(consumer, 500)} == {1}
    consumer.resume(name, 0)
    assert values(take(consumer, 499)) == numbers(1, 500)


def test_a_seek_moves_the_reading_and_the_commit(client, topic):
    fill(client, topic, numbers(10))
    consumer = client.consumer(topic, group=topic, start="end", auto_commit=True)
    wait_for(lambda: consumer.poll(0) or consumer.assignment(), "the assignment")
    assert committed(client, topic) == [10]
    for position, offset in (7, 7), ("start", 0), (3, 3), (datetime(2001, 1, 1, tzinfo=UTC), 0):
        consumer.seek(topic, 0, position)
        assert committed(client, topic) == [offset]
        assert next(consumer).offset == offset
    with pytest.raises(varve.VarveError, match="PARTITION_NOT_HELD"):
        consumer.seek(topic, 1, 0, timeout=0)


@pytest.mark.parametrize("chosen, value", [("text", "ä"), ("json", {"a": [1, None]}), ("msgpack", {1: b"x"}),
                                           (varve.Format(b"%d".__mod__, int), 0)])
def test_formats(client, topic, chosen, value):
    client.producer(key_format=chosen, value_format=chosen).send(topic, value, key=value)
    record = next(client.consumer(topic, group=topic, key_format=chosen, value_format=chosen))
    assert record.key == record.value == value


def test_a_malformed_value_stops_the_consumer_until_it_is_skipped(client, topic):
    fill(client, topic, [b"0", b"{", b"2"])
    consumer = client.consumer(topic, group=topic, value_format="json")
    assert values(records := consumer.poll()) == [0]
    for read in next, varve.Consumer.poll:
        with pytest.raises(varve.DecodeError, match="offset 1 in partition 0") as raised:
            read(consumer)
    assert (raised.value.offset, raised.value.value) == (1, b"{")
    assert consumer.commit(records) and committed(client, topic) == [1]
    consumer.skip()
    assert values(consumer.poll()) == [2]


def test_deleted_and_malformed_records_go_to_on_unreadable(shared_cluster, client, topic):
    fill(client, topic, [*numbers(5), b"{", b"6"])
    with client.consumer(topic, group=topic) as consumer:
        consumer.seek(topic, 0, 1)
        consumer.commit()
    shared_cluster.api.call("DeleteRecords", items=[{"topic": topic, "offset": 4}])

    def refuse(error):
        raise error

    with client.consumer(topic, group=topic, on_unreadable=refuse) as consumer, pytest.raises(varve.GapError):
        consumer.poll()
    errors = []
    consumer = client.consumer(topic, group=topic, value_format="json", on_unreadable=errors.append)
    assert values(take(consumer, 2)) == [4, 6]
    assert [(type(error), error.offset) for error in errors] == [(varve.GapError, 4), (varve.DecodeError, 5)]


def test_a_missing_topic_is_logged_and_read_each_time_it_is_created(client, name, caplog):
    consumer = client.consumer(name, group=name)
    consumer.poll(0)
    wait_for(lambda: "does not exist" in caplog.text, "the warning")
    for value in numbers(2):
        client.create_topic(name)
        fill(client, name, [value])
        assert values(take(consumer, 1)) == [value]
        client.delete_topic(name)


def test_a_second_static_member_fences_the_first(client, topic):
    fill(client, topic, numbers(1))
    first, second = (client.consumer(topic, group=topic, member="one") for _ in range(2))
    assert take(first, 1) == take(second, 1)
    with pytest.raises(varve.FencedError):
        first.poll(60)


@pytest.mark.parametrize("where", [range(0), range(1), range(20, 21), range(40)])
@pytest.mark.parametrize("change", [{"key": None}, {"key": b""}, {"value": None}, {"value": b""}, {"offset": 0},
                                    {"timestamp_ms": 0}, {"timestamp_ms": -1}, {"headers": (("name", None),)}])
def test_each_record_of_a_large_reply_keeps_its_own_fields(where, change):
    records = [varve.Record("t", 3, 7 + number, b"k%d" % number, b"v%d" % number, 1000 + number, ())
               ._replace(**(change if number in where else {})) for number in range(40)]
    reply = pb.ConsumeGroupReply(id=1, topic="t", partition=3, records=[
        {"offset": each.offset, "key": each.key, "value": each.value, "timestamp_ms": each.timestamp_ms,
         "headers": [{"key": name} for name, _ in each.headers]} for each in records])
    converted = parse_group_reply(reply.SerializeToString()).convert(varve.Record)
    assert converted == records and {type(each) for each in converted} == {varve.Record}
