"""A failed record uses up attempts only of the handler, thread or task that has sent it."""
import asyncio
import contextlib
from concurrent.futures import ThreadPoolExecutor

import pytest
import varve
from client_steps import committed, fill, read_error
from varve_harness import wait_for


@pytest.fixture
def queue(client, name):
    client.create_queue(name)
    client.enqueue(name, b"job")
    return name


@pytest.fixture
def producer(client):
    opened = client.producer()
    yield opened
    with contextlib.suppress(varve.DeliveryError):
        opened.close()


def on_another_thread(function, *arguments):
    with ThreadPoolExecutor() as pool:
        return pool.submit(function, *arguments).result()


@pytest.mark.parametrize("flushes", [False, True])
def test_a_job_comes_again_without_using_up_an_attempt(client, producer, queue, flushes, caplog):
    def handle(message):
        attempts.append(message.attempt)
        if len(attempts) == 1:
            on_another_thread(producer.send, "nowhere", b"")
        else:
            worker.stop()
        if flushes:
            producer.flush()

    worker, attempts = client.worker(queue), []
    worker.run(handle)
    assert attempts == [1, 1]
    assert "another thread or task has sent" in caplog.text


@pytest.mark.parametrize(("sender", "next_attempt"), [("other", 1), ("own", 2), ("both", 2)])
def test_a_loop_of_the_program_answers_for_its_own_records(client, producer, queue, sender, next_attempt):
    worker = client.worker(queue)
    message = worker.receive(60)
    if sender != "other":
        producer.send("nowhere", b"")
    if sender != "own":
        on_another_thread(producer.send, "nowhere", b"")
    with pytest.raises(varve.DeliveryError):
        message.ack()
    assert worker.receive(60).attempt == next_attempt


def test_the_record_of_another_task_uses_up_no_attempt_of_any_job(shared_cluster, client, queue):
    async def main():
        async def handle(message):
            attempts.append(message.attempt)
            if len(attempts) == 4:
                worker.stop()
            if len(attempts) <= 2:
                await together.wait()
                await together.wait()

        together = asyncio.Barrier(3)
        async with varve.aio.Client(shared_cluster.servers) as own:
            worker = own.worker(queue, prefetch=2)
            run = asyncio.create_task(worker.run(handle, concurrency=2))
            await together.wait()
            await own.producer().send("nowhere", b"")
            await together.wait()
            await run

    attempts = []
    client.enqueue(queue, b"second")
    with pytest.raises(varve.DeliveryError):
        asyncio.run(asyncio.wait_for(main(), 60))
    assert attempts == [1] * 4


def test_a_record_does_not_become_a_dead_letter_for_that_of_another_thread(client, producer, topic):
    def handle(record):
        calls.append(record.offset)
        if len(calls) > 1:
            consumer.stop()
        else:
            future = sender.submit(producer.send, small, bytes(5000)).result()
            try:
                producer.flush()
            finally:
                assert read_error(future) and sender.submit(producer.flush).exception() is None

    client.create_topic(small := f"{topic}-small", settings={"max.message.bytes": "2048"})
    client.create_topic(dead := f"{topic}-dead")
    fill(client, topic, [b"innocent", b"next"])
    consumer, calls = client.consumer(topic, group=topic), []
    with ThreadPoolExecutor(1) as sender:
        consumer.run(handle, retries=0, dead_letter_topic=dead)
    assert calls == [0, 0] and consumer.stats().dead_letters == 0


def test_the_record_of_a_job_does_not_end_the_run_of_a_consumer(client, producer, queue):
    def do_job(message):
        worker.stop()
        wait_for(producer.send("nowhere", b"").done, "the failure")

    def handle(record):
        on_another_thread(worker.run, do_job)
        consumer.stop()

    client.create_topic(queue)
    fill(client, queue, [b"innocent"])
    worker, consumer = client.worker(queue), client.consumer(queue, group=queue)
    consumer.run(handle)
    assert committed(client, queue) == [1] and worker.stats().failures == 1
