"""Whoever sent a failed record learns of it, and a handler is not blamed for the record of another."""
import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import varve
from client_steps import committed, fill, read_error, stored
from varve_harness import wait_for


class Pair:
    """Two concurrent handlers. The good one flushes and ends while the bad one has not looked at its failed record."""

    def __init__(self, producer: varve.Producer, topic: str) -> None:
        self.producer, self.topic = producer, topic
        self.failed, self.good_has_flushed = threading.Event(), threading.Event()
        self.raised: dict[bytes, bool] = {}

    def handle(self, value: bytes) -> None:
        if value == b"bad":
            wait_for((future := self.producer.send("nowhere", value)).done, "the failure")
            self.failed.set()
            assert self.good_has_flushed.wait(60)
        else:
            assert self.failed.wait(60)
            future = self.producer.send(self.topic, value)
        try:
            self.producer.flush()
        except varve.DeliveryError:
            self.raised[value] = future.exception() is not None and bool(read_error(future))
        else:
            self.raised[value] = False
        self.good_has_flushed.set()


def test_a_consumers_handler_is_not_blamed_for_the_record_of_another(client: varve.Client, topic: str) -> None:
    def handle(record: varve.Record) -> None:
        pair.handle(record.value)
        if len(pair.raised) == 2:
            consumer.stop()

    client.create_topic(target := f"{topic}-out")
    fill(client, topic, [b"good", b"bad"])
    with client.producer() as producer:
        pair, consumer = Pair(producer, target), client.consumer(topic, group=topic)
        consumer.run(handle, concurrency=2)
    assert pair.raised == {b"good": False, b"bad": True}
    assert committed(client, topic) == [2] and stored(client, target) == [b"good"]


def test_a_job_is_acknowledged_although_the_record_of_another_has_failed(shared_cluster, name: str) -> None:
    async def main() -> None:
        async def handle(message: varve.aio.Message) -> None:
            attempts.append((message.body, message.attempt))
            if message.attempt > 1:
                worker.stop()
            elif message.body == b"bad":
                await started.wait()
                await asyncio.wait([await producer.send("nowhere", b"")])
                failed.set()
                await runs[0]
            else:
                started.set()
                await failed.wait()
                await producer.flush()
                first.stop()

        started, failed = asyncio.Event(), asyncio.Event()
        async with varve.aio.Client(shared_cluster.servers) as client:
            await client.create_queue(name)
            producer, first, worker = client.producer(), client.worker(name), client.worker(name)
            runs = [asyncio.create_task(first.run(handle))]
            await client.enqueue(name, b"good")
            await started.wait()
            await client.enqueue(name, b"bad")
            await worker.run(handle)
            with pytest.raises(varve.DeliveryError, match="1 record failed"):
                await producer.close()

    attempts: list[tuple[bytes, int]] = []
    asyncio.run(asyncio.wait_for(main(), 60))
    assert attempts == [(b"good", 1), (b"bad", 1), (b"bad", 2)]


def test_a_handler_learns_of_the_records_that_its_own_threads_have_sent(client: varve.Client, name: str) -> None:
    def handle(message: varve.Message) -> None:
        worker.stop()
        with ThreadPoolExecutor() as pool:
            pool.submit(producer.send, "nowhere", b"")
        try:
            producer.flush()
        except varve.DeliveryError as error:
            counts.append(error.count)

    client.create_queue(name)
    client.enqueue(name, b"job")
    producer, worker, counts = client.producer(), client.worker(name), []
    worker.run(handle)
    assert counts == [1]


def test_a_flush_outside_and_the_handler_both_learn_of_its_record(client: varve.Client, name: str) -> None:
    def handle(message: varve.Message) -> None:
        worker.stop()
        producer.send("nowhere", b"")
        with ThreadPoolExecutor() as pool:
            errors.append(pool.submit(producer.flush).exception())
        try:
            producer.flush()
        except varve.DeliveryError as error:
            errors.append(error)

    client.create_queue(name)
    client.enqueue(name, b"job")
    producer, worker, errors = client.producer(), client.worker(name), []
    worker.run(handle)
    assert [error.count for error in errors] == [1, 1]
    producer.close()


def test_a_task_that_outlives_its_handler_sends_for_all_handlers(shared_cluster, name: str) -> None:
    async def main() -> None:
        async def send_for_others() -> None:
            await producer.send("nowhere", await outbox.get())

        async def handle(message: varve.aio.Message) -> None:
            if message.body == b"first":
                tasks.append(asyncio.create_task(send_for_others()))
                return
            worker.stop()
            outbox.put_nowait(message.body)
            await tasks[0]
            errors.extend(await asyncio.gather(producer.flush(), return_exceptions=True))

        outbox, tasks = asyncio.Queue(), []
        async with varve.aio.Client(shared_cluster.servers) as client:
            await client.create_queue(name)
            for body in b"first", b"second":
                await client.enqueue(name, body)
            producer, worker = client.producer(), client.worker(name)
            await worker.run(handle)

    errors: list[object] = []
    asyncio.run(main())
    assert isinstance(errors[0], varve.DeliveryError)
