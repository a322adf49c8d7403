"""The producer stores each record once and in order, or says that it has not."""
import asyncio
import collections
import random
import re
from concurrent.futures import ThreadPoolExecutor

import pytest
import varve
from client_steps import fill, held_back, lost_replies, numbers, read_error, stored, take, values


def test_a_record_comes_back_as_it_was_sent(client, topic):
    with client.producer() as producer:
        producer.send(topic, b"", key=b"", headers=[("a", "ä"), ("a", b""), ("b", None)], timestamp_ms=7)
        assert producer.send(topic, None, timestamp_ms=8).result() == (topic, 0, 1)
    assert take(client.consumer(topic, group=topic), 2) == [
        (topic, 0, 0, b"", b"", 7, (("a", "ä".encode()), ("a", b""), ("b", None))), (topic, 0, 1, None, None, 8, ())]


def test_a_record_keeps_the_bytes_that_mutable_arguments_had_at_the_send(client, topic):
    data = bytearray(b"old")
    with client.producer() as producer, held_back("GetTopic"):
        producer.send(topic, data, key=data, headers={"a": data, "b": memoryview(data)})
        data[:] = b"new"
    [record] = take(client.consumer(topic, group=topic), 1)
    assert (record.key, record.value, record.headers) == (b"old", b"old", (("a", b"old"), ("b", b"old")))


def test_futures_name_the_places_of_keyed_and_placed_records_although_replies_are_lost(client, name):
    client.create_topic(name, 3)
    with lost_replies("Produce", 2), client.producer() as producer:
        futures = [producer.send(name, value, key=value, partition=number % 3 if number // 50 % 2 else None)
                   for number, value in enumerate(numbers(300))]
    records = sorted(take(client.consumer(name, group=name), 300))
    assert {record[:3]: int(record.value) for record in records} == {
        future.result(): number for number, future in enumerate(futures)}
    assert records == sorted(records, key=lambda record: (record.partition, int(record.value)))
    assert [future.result().partition for future in futures[51:54]] == [0, 1, 2]


def test_a_key_goes_where_the_broker_would_put_it(shared_cluster, client, name):
    client.create_topic(name, 7)
    keys = [key for length in range(70) for key in (b"\xff" * length, random.Random(length).randbytes(length),
                                                    bytes(length), b"\xff" * length)]
    random.Random(1).shuffle(keys)
    reply = shared_cluster.api.call("Produce", topic=name, partition_by_key=True,
                                    items=[{"records": {"records": [{"key": key} for key in keys]}}])
    with client.producer() as producer:
        with held_back("GetTopic"):  # The keys of a batch are hashed together.
            futures = [producer.send(name, b"", key=key) for key in keys]
        assert {producer.send(name, b"").result().partition for _ in range(7)} == set(range(7))
    assert [future.result().partition for future in futures] == [result.partition for result in reply.results]
    assert [varve.partition_of_key(key, 7) for key in keys] == [result.partition for result in reply.results]


def test_records_fail_after_the_delivery_timeout_or_outlast_the_outage(cluster):
    cluster.create_topic("orders")
    with varve.Client(cluster.servers) as client:
        patient = client.producer()
        patient.send("orders", b"0").result()
        cluster.kill()
        patient.send("orders", b"1")
        error = read_error(client.producer(delivery_timeout=0.5).send("orders", b"late"))
        assert isinstance(error, varve.UnavailableError) and error.outcome == "NOT_APPLIED"
        cluster.start()
        patient.flush()
        assert stored(client, "orders") == numbers(2)


def test_threads_share_a_producer_with_a_small_buffer(client, topic):
    def send(first):
        for value in numbers(first, 24_000, 2):
            producer.send(topic, value)

    with client.producer(buffer_bytes=500_000) as producer, ThreadPoolExecutor() as pool:
        list(pool.map(send, [0, 1]))
    found = values(take(client.consumer(topic, group=topic), 24_000))
    assert sorted(found, key=lambda value: int(value) % 2) == numbers(0, 24_000, 2) + numbers(1, 24_000, 2)


def test_a_full_buffer_makes_send_wait_and_a_cancelled_send_still_sends(shared_cluster, client, topic):
    async def main():
        async with varve.aio.Client(shared_cluster.servers) as other:
            producer = other.producer(buffer_bytes=1)
            with held_back("Produce"):
                first = await producer.send(topic, b"first")
                with pytest.raises(TimeoutError):
                    await asyncio.wait_for(producer.send(topic, b"cancelled"), 0.1)
            await producer.send(topic, b"last")
            assert (await first).offset == 0

    asyncio.run(main())
    assert stored(client, topic) == [b"first", b"cancelled", b"last"]


def test_leaving_the_block_raises_for_failures_that_nobody_has_seen(client):
    with pytest.raises(varve.DeliveryError, match="2 records failed.*nowhere") as raised, client.producer() as producer:
        with held_back("GetTopic"):
            producer.send("nowhere", b"its callback fails").add_done_callback(varve.SendFuture.result)
        producer.send("nowhere", b"ignored")
        producer.send("nowhere", b"seen by a callback").add_done_callback(read_error)
        with pytest.raises(varve.NotFoundError):
            producer.send("nowhere", b"seen").result()
    assert (raised.value.reason, raised.value.outcome, raised.value.count) == ("UNKNOWN_TOPIC", "NOT_APPLIED", 2)


@pytest.mark.parametrize("leave, expected", [(SystemExit(0), varve.DeliveryError), (KeyError(), KeyError)])
def test_the_client_reports_for_a_producer_that_was_not_closed(shared_cluster, caplog, leave, expected):
    with pytest.raises(expected), varve.Client(shared_cluster.servers) as client:
        client.producer().send("nowhere", b"")
        raise leave
    assert "UNKNOWN_TOPIC" in caplog.text


@pytest.mark.parametrize("partition", [None, 0])
def test_a_refused_record_fails_alone(client, name, partition):
    client.create_topic(name, settings={"value.format": "json", "max.message.bytes": 2000})
    sent = [*numbers(100), b"{", *numbers(100, 200), random.Random(1).randbytes(3000), *numbers(200, 300)]
    with client.producer() as producer:
        with held_back("Produce"):
            futures = [producer.send(name, value, partition=partition) for value in sent]
        assert [index for index, future in enumerate(futures) if future.exception()] == [100, 201]
        assert [read_error(futures[index]).reason for index in (100, 201)] == ["INVALID_VALUE", "BATCH_TOO_LARGE"]
    assert stored(client, name) == numbers(300)


def test_the_record_after_one_with_an_unknown_outcome_is_no_duplicate_of_it(client, topic):
    with client.producer() as producer:
        with lost_replies("Produce", retryable=False):
            assert read_error(producer.send(topic, b"0")).outcome == "UNKNOWN"
        producer.send(topic, b"1")
    assert stored(client, topic) == numbers(2)


def test_the_timeout_of_close_fails_what_is_pending(client, topic):
    producer = client.producer()
    with held_back("Produce"):
        future = producer.send(topic, b"")
        for wait in future.result, producer.flush:
            with pytest.raises(TimeoutError):
                wait(0)
        with pytest.raises(varve.DeliveryError, match="CANCELLED"):
            producer.close(0)
    with pytest.raises(RuntimeError, match="closed"):
        producer.send(topic, b"")


def test_wrong_arguments_raise_at_once_and_send_nothing(client, topic):
    with client.producer() as producer:
        for wrong in ({"value": "text"}, {"key": 7}, {"topic": b"x"}, {"headers": {"a": 1}}, {"headers": ["ab"]},
                      {"partition": -1}, {"timestamp_ms": 1.5}, {"value": bytes(33 << 20)}):
            with pytest.raises((TypeError, ValueError)):
                producer.send(**{"topic": topic, "value": b"", **wrong})
        with held_back("Produce"):
            futures = [producer.send(topic, b"valid", partition=partition) for partition in (9, 8, 7, 0)]
        assert {read_error(future).reason for future in futures[:3]} == {"UNKNOWN_PARTITION"}
    assert stored(client, topic) == [b"valid"]


def test_a_record_may_exceed_the_buffers(client, name):
    client.create_topic(name, settings={"max.message.bytes": 6 << 20})
    fill(client, name, [bytes(5 << 20)])
    assert len(take(client.consumer(name, group=name, buffer_bytes=1024), 1)[0].value) == 5 << 20


def test_a_program_that_closes_nothing_still_sends(shared_cluster, client, topic, start_program):
    text = "varve.Client(sys.argv[1]).producer().send(sys.argv[2], b'last words')"
    assert start_program(text, shared_cluster.servers, topic).wait(60) == 0
    assert stored(client, topic) == [b"last words"]


@pytest.mark.parametrize("ending", [
    "client.close(0)",
    "with client: raise KeyboardInterrupt",
    "signal.setitimer(signal.ITIMER_REAL, 0.1, 0.1)",
], ids=["close", "Ctrl-C in the block", "Ctrl-C at the exit"])
def test_records_that_are_dropped_at_the_end_are_reported_without_any_logging_setup(shared_cluster, topic,
                                                                                    start_program, ending):
    program = start_program(f"""
        import os, signal, threading
        os.dup2(1, 2)

        def interrupt_the_exit(*_):
            if not threading.main_thread().is_alive():
                signal.setitimer(signal.ITIMER_REAL, 0)
                raise KeyboardInterrupt

        signal.signal(signal.SIGALRM, interrupt_the_exit)
        client = varve.Client(sys.argv[1])
        varve._topic_writer.TopicWriter.write = lambda _, batch: batch.outcome.wait(None)
        client.producer().send(sys.argv[2], b"dropped")
        {ending}
        """, shared_cluster.servers, topic)
    # The outcome is unknown if the batch had started before the interruption.
    assert re.search(f"1 of the records for topic {topic!r} failed: (OUTCOME_UNKNOWN: .* ended with )?CANCELLED",
                     program.communicate(timeout=60)[0])


def test_a_producer_follows_a_topic_that_was_recreated_with_fewer_partitions(client, name):
    client.create_topic(name, 4)
    with client.producer() as producer:
        producer.send(name, b"old").result()
        client.delete_topic(name)
        client.create_topic(name)
        futures = [producer.send(name, value, key=value[-1:]) for value in numbers(40)]
    log = stored(client, name)
    assert len(log) == 40 and [log[future.result().offset] for future in futures] == numbers(40)
    assert all(first.result() < second.result() for first, second in zip(futures, futures[10:], strict=False))


@pytest.mark.parametrize("bursts", [[4000], [1, 100] * 40], ids=["one burst", "uneven bursts"])
def test_records_without_a_key_are_spread_evenly(client, name, bursts):
    client.create_topic(name, 4)
    producer, futures = client.producer(), []
    for count in bursts:
        with held_back("Produce"):
            futures += [producer.send(name, bytes(200)) for _ in range(count)]
        producer.flush()
    counts = collections.Counter(future.result().partition for future in futures)
    assert all(800 < counts[partition] < 1200 for partition in range(4)), counts
