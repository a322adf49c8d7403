"""Input is not committed or acknowledged if its result has failed."""
import asyncio
import itertools
from concurrent.futures import ThreadPoolExecutor, wait

import pytest
import varve
from client_steps import committed, held_back, numbers, read_error, stored, take, values
from varve_harness import wait_for


@pytest.fixture
def source(shared_cluster, topic):
    shared_cluster.api.produce(topic, numbers(3))
    return topic


def send_and_read_on(producer, consumer):
    with held_back("GetTopic"):
        future = producer.send("nowhere", (first := next(consumer)).value)
        consumer.finish([first, *take(consumer, 2)])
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
    read_error(future)


@pytest.mark.parametrize("look", [varve.SendFuture.exception, lambda future: wait([future], 60, "FIRST_EXCEPTION")])
def test_a_call_of_exception_lets_no_commit_or_flush_pass(client, source, look):
    producer, consumer = client.producer(), client.consumer(source, group=source)
    look(future := send_and_read_on(producer, consumer))
    look(future)
    for call in consumer.commit, producer.flush:
        with pytest.raises(varve.DeliveryError):
            call()
    assert committed(client, source) == []


def test_a_wait_for_a_wrapped_future_lets_no_job_be_acknowledged(shared_cluster, client, name):
    async def main():
        async with varve.aio.Client(shared_cluster.servers) as opened:
            producer, message = opened.producer(), await opened.worker(name).receive(60)
            await asyncio.wait([asyncio.wrap_future(await producer.send("nowhere", b""))])
            for call in message.ack, producer.flush:
                with pytest.raises(varve.DeliveryError):
                    await call()

    client.create_queue(name)
    client.enqueue(name, b"job")
    asyncio.run(main())


def test_a_program_that_has_read_the_future_may_go_on(client, source):
    producer, consumer = client.producer(), client.consumer(source, group=source, auto_commit=True)
    future = send_and_read_on(producer, consumer)
    wait_for(future.done, "the failure")
    with pytest.raises(varve.VarveError, match="UNKNOWN_TOPIC"):
        future.result()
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
    assert message.attempt == 2 and sent.done() and read_error(failed)


@pytest.mark.parametrize("callback", ["logs", "logs_and_flush", "resends", "is_added_late"])
def test_a_callback_lets_no_commit_pass(client, source, callback):
    def on_done(future):
        if read_error(future) and callback == "resends":
            producer.send(source, b"dead letter")

    producer, consumer = client.producer(), client.consumer(source, group=source)
    consumer.finish(take(consumer, 3))
    with held_back("GetTopic"):
        future = producer.send("nowhere", b"")
        if callback != "is_added_late":
            future.add_done_callback(on_done)
    if callback == "is_added_late":
        wait_for(future.done, "the failure")
        future.add_done_callback(on_done)
    if callback == "logs_and_flush":
        producer.flush()
    with pytest.raises(varve.DeliveryError):
        consumer.commit()
    assert committed(client, source) == []


def test_each_record_of_a_loop_may_have_its_own_transaction(client, source):
    client.create_topic(target := f"{source}-out")
    producer, consumer = client.producer(transactional_id=source), client.consumer(source, group=source)
    for record in itertools.islice(consumer, 3):
        with producer.transaction(consumer):
            producer.send(target, record.value)
            consumer.finish(record)
        wait_for(lambda end=record.offset + 1: committed(client, source) == [end], "the transaction's marker")
    assert stored(client, target) == numbers(3)


def test_a_loop_that_reads_on_without_a_commit_is_reminded_once(client, source, caplog, monkeypatch):
    monkeypatch.setattr(varve._loop_problems, "_LONG_SECONDS", 0)
    with client.consumer(source, group=source) as consumer:
        for _ in range(3):
            take(consumer, 1)
        assert "committed none" in caplog.text
    assert caplog.text.count("committed none") == 1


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
def test_a_flush_lets_no_commit_pass(client, source, flushed_by):
    producer, consumer = client.producer(), client.consumer(source, group=source)
    consumer.finish(take(consumer, 3))
    with ThreadPoolExecutor(1) as pool, pytest.raises(varve.DeliveryError):
        pool.submit(producer.send, "nowhere", b"").result()
        (pool.submit(producer.flush).result if flushed_by == "sender" else producer.flush)()
    with pytest.raises(varve.DeliveryError):
        consumer.commit()
    assert committed(client, source) == []


def test_a_program_that_ends_on_an_earlier_future_gets_its_input_again(client, source):
    with pytest.raises(varve.NotFoundError), client.consumer(source, group=source, auto_commit=True) as consumer:
        send_and_read_on(client.producer(), consumer).result()
    assert committed(client, source) == []


def test_steady_failures_that_the_program_handles_do_not_stop_commits(client, source):
    def read_and_fail():
        consumer.poll(0)
        read_error(producer.send("nowhere", b""))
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
