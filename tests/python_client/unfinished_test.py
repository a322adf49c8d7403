"""Input is not committed or acknowledged if its result has failed, or if the program has not reached it."""
import asyncio
import contextlib
import itertools
import pickle
from concurrent.futures import ThreadPoolExecutor

import pytest
import varve
from client_steps import committed, fill, held_back, numbers, stored, take, values
from varve_harness import wait_for


@pytest.fixture
def source(shared_cluster, topic):
    shared_cluster.api.produce(topic, numbers(3))
    return topic


def send_and_read_on(producer, consumer):
    with held_back("GetTopic"):
        future = producer.send("nowhere", next(consumer).value)
        take(consumer, 2)
    return future


def test_a_failed_result_ends_the_loop_and_its_input_comes_again(client, source):
    producer = client.producer()
    consumer = client.consumer(source, group=source, auto_commit=True)
    with pytest.raises(varve.DeliveryError, match="UNKNOWN_TOPIC"), consumer:
        send_and_read_on(producer, consumer)
        consumer.poll(20)
    assert committed(client, source) == []
    with pytest.raises(varve.DeliveryError):
        producer.flush()


def test_closing_does_not_commit_past_a_failed_result(client, source):
    with pytest.raises(varve.DeliveryError), client.consumer(source, group=source, auto_commit=True) as consumer:
        with client.producer() as producer:
            send_and_read_on(producer, consumer)
    assert committed(client, source) == []


def test_a_manual_commit_raises_for_a_failed_result_and_repeats_its_input(client, source):
    consumer = client.consumer(source, group=source, auto_commit=False)
    future = send_and_read_on(client.producer(), consumer)
    with pytest.raises(varve.DeliveryError):
        consumer.commit()
    assert committed(client, source) == []
    assert consumer.commit() and committed(client, source) == []
    assert values(take(consumer, 3)) == numbers(3)
    assert future.exception()


@pytest.mark.parametrize("told_by", ["future", "flush"])
def test_a_program_that_knows_of_the_failure_may_go_on(client, source, told_by):
    producer, consumer = client.producer(), client.consumer(source, group=source, auto_commit=True)
    future = send_and_read_on(producer, consumer)
    wait_for(future.done, "the failure")
    with pytest.raises(varve.VarveError, match="UNKNOWN_TOPIC"):
        {"future": future.result, "flush": producer.flush}[told_by]()
    wait_for(lambda: not consumer.poll(0) and committed(client, source) == [3], "the automatic commit")
    assert future.exception()


def test_a_job_whose_result_has_failed_is_retried(client, topic):
    client.create_queue(topic)
    client.enqueue(topic, b"job")
    producer, worker = client.producer(), client.worker(topic)
    with pytest.raises(varve.DeliveryError), worker.receive(60) as message:
        failed = producer.send("nowhere", message.body)
    with worker.receive(60) as message:
        sent = producer.send(topic, message.body)
    assert message.attempt == 2 and sent.done() and failed.exception()


@pytest.mark.parametrize("callback", ["logs", "logs_and_flush", "resends"])
def test_a_callback_passes_a_failure_only_with_a_flush_or_another_record(client, source, callback):
    def on_done(future):
        if future.exception() and callback == "resends":
            producer.send(source, b"dead letter")

    producer, consumer = client.producer(), client.consumer(source, group=source)
    take(consumer, 3)
    with held_back("GetTopic"):
        producer.send("nowhere", b"").add_done_callback(on_done)
    if callback == "logs_and_flush":
        producer.flush()
    with pytest.raises(varve.DeliveryError) if callback == "logs" else contextlib.nullcontext():
        consumer.commit()
    assert committed(client, source) == ([] if callback == "logs" else [3])


def test_each_record_of_a_batch_may_have_its_own_transaction(client, source):
    client.create_topic(target := f"{source}-out")
    producer, consumer = client.producer(transactional_id=source), client.consumer(source, group=source)
    for record in consumer.poll(60):
        with producer.transaction(consumer):
            producer.send(target, record.value)
        wait_for(lambda end=record.offset + 1: committed(client, source) == [end], "the transaction's marker")
    assert stored(client, target) == numbers(3)


@pytest.mark.parametrize("interface", ["blocking", "asyncio"])
@pytest.mark.parametrize("batches", [False, True])
def test_a_commit_after_a_break_leaves_out_what_the_loop_ended_at(shared_cluster, client, source, interface, batches):
    async def main():
        async with varve.aio.Client(shared_cluster.servers) as other:
            consumer = other.consumer(source, group=source)
            async for item in consumer.batches(1) if batches else consumer:
                if (item[0] if batches else item).offset == 2:
                    break
            await consumer.commit()
            return await anext(consumer)

    if interface == "asyncio":
        again = asyncio.run(main())
    else:
        consumer = client.consumer(source, group=source)
        for item in consumer.batches(1) if batches else consumer:
            if (item[0] if batches else item).offset == 2:
                break
        consumer.commit()
        again = next(consumer)
    assert (again.offset, committed(client, source)) == (2, [2])


def test_a_loop_that_reads_on_without_a_commit_is_reminded_once(client, source, caplog, monkeypatch):
    monkeypatch.setattr(varve._loop_problems, "_LONG_SECONDS", 0)
    with client.consumer(source, group=source) as consumer:
        for _ in range(3):
            take(consumer, 1)
        assert "committed none" in caplog.text
    assert caplog.text.count("committed none") == 1


def test_stop_does_not_finish_a_batch_that_the_program_has_left(client, source):
    with client.consumer(source, group=source, auto_commit=True) as consumer:
        for records in consumer.batches():
            for _ in records:
                consumer.stop()
                break
    assert committed(client, source) in ([], [0])
    assert pickle.loads(pickle.dumps(records)) == records


@pytest.mark.parametrize("reverse", [False, True])
def test_loops_that_always_end_early_get_each_record_once(client, name, reverse):
    client.create_topic(name, partitions=2)
    with client.producer() as producer:
        for number, value in enumerate(numbers(12)):
            producer.send(name, value, partition=number % 2).result()
    seen = []
    with client.consumer(name, group=name) as consumer:
        while len(seen) < 12:
            assert (records := consumer.poll(20, max_records=8))
            records.sort(key=lambda record: record.offset, reverse=reverse)
            for number, record in enumerate(records):
                if number == 2:
                    break
                seen.append(record.value)
        assert not consumer.poll(0) and consumer.commit()
    assert sorted(seen) == sorted(numbers(12))
    assert committed(client, name) == [6, 6]


def test_a_list_that_the_program_has_overwritten_comes_again_by_position(client, source):
    consumer = client.consumer(source, group=source)
    records = consumer.poll(60)
    records[:] = "abc"
    assert any(records)
    assert values(consumer.poll(0)) == numbers(3)


@pytest.mark.parametrize("failing", range(3))
def test_a_new_loop_starts_with_the_record_that_has_raised(client, source, failing):
    fill(client, source, [b"last"])
    consumer = client.consumer(source, group=source)
    with contextlib.suppress(OSError):
        for record in consumer:
            if record.offset == failing:
                raise OSError
    assert next(iter(consumer)).offset == failing
    assert [next(consumer).offset for _ in range(2)] == [failing, failing + 1]


@pytest.mark.parametrize("loop", [aiter, lambda consumer: consumer.batches(2)], ids=["records", "batches"])
def test_a_new_loop_starts_with_what_a_cancelled_one_has_left(shared_cluster, source, loop):
    async def work(consumer):
        async for item in loop(consumer):
            items.append(item)
            asyncio.current_task().cancel()
            await asyncio.Event().wait()

    async def main():
        async with varve.aio.Client(shared_cluster.servers) as client:
            consumer = client.consumer(source, group=source)
            for _ in range(2):
                await asyncio.wait([asyncio.create_task(work(consumer))])

    items = []
    asyncio.run(main())
    assert items[0] == items[1]


def test_a_new_loop_repeats_nothing_else(client, topic):
    fill(client, topic, numbers(9))
    consumer = client.consumer(topic, group=topic, auto_commit=False)
    assert next(consumer).offset == 0
    loop = iter(consumer)
    assert [record.offset for _ in range(2) for record in itertools.islice(loop, 1)] == [1, 2]
    consumer.commit()
    assert next(iter(consumer)).offset == 3
    consumer.seek(topic, 0, 5)
    assert next(iter(consumer)).offset == 5
    with client.producer(transactional_id=topic).transaction(consumer):
        assert [next(consumer).offset for _ in range(2)] == [5, 6]


def test_a_flush_of_another_thread_hides_no_failure(client, name):
    client.create_queue(name)
    client.enqueue(name, b"job")
    producer, message = client.producer(), client.worker(name).receive(60)
    producer.send("nowhere", message.body)
    with ThreadPoolExecutor() as pool:
        assert isinstance(pool.submit(producer.flush).exception(), varve.DeliveryError)
    for call in message.ack, producer.flush:
        with pytest.raises(varve.DeliveryError):
            call()
    producer.flush()


def test_a_flush_of_another_task_hides_no_failure(shared_cluster):
    async def request(producer):
        await producer.send("nowhere", b"")
        await sent.wait()
        with pytest.raises(varve.DeliveryError):
            await producer.flush()

    async def main():
        async with varve.aio.Client(shared_cluster.servers) as client, client.producer() as producer:
            await asyncio.gather(request(producer), request(producer))

    sent = asyncio.Barrier(2)
    asyncio.run(main())


@pytest.mark.parametrize("flushed_by", ["sender", "reader"])
def test_a_flush_of_the_sender_or_the_reader_lets_the_commit_pass(client, source, flushed_by):
    producer, consumer = client.producer(), client.consumer(source, group=source)
    take(consumer, 3)
    with ThreadPoolExecutor(1) as pool, pytest.raises(varve.DeliveryError):
        pool.submit(producer.send, "nowhere", b"").result()
        (pool.submit(producer.flush).result if flushed_by == "sender" else producer.flush)()
    assert consumer.commit()


def test_a_program_that_ends_on_an_earlier_future_gets_its_input_again(client, source):
    with pytest.raises(varve.NotFoundError), client.consumer(source, group=source, auto_commit=True) as consumer:
        send_and_read_on(client.producer(), consumer).result()
    assert committed(client, source) == []


def test_steady_failures_that_the_program_handles_do_not_stop_commits(client, source):
    def read_and_fail():
        consumer.poll(0)
        producer.send("nowhere", b"")
        with pytest.raises(varve.DeliveryError):
            producer.flush()
        return committed(client, source) == [3]

    producer, consumer = client.producer(), client.consumer(source, group=source, auto_commit=True)
    take(consumer, 3)
    wait_for(read_and_fail, "the automatic commit", 20)


def test_a_read_that_raises_for_a_failed_result_goes_back_to_its_input(client, source):
    producer, consumer = client.producer(), client.consumer(source, group=source, auto_commit=True)
    with pytest.raises(varve.DeliveryError):
        for _ in consumer:
            producer.send("nowhere", b"")
            with ThreadPoolExecutor() as pool:
                pool.submit(producer.flush)
    assert next(iter(consumer)).offset == 0
    producer.send("nowhere", b"")
    with pytest.raises(varve.DeliveryError, match="2 records"):
        producer.flush()
