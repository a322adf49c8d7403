"""Python's own ways to write a loop or a handler commit no record whose work has failed."""
import asyncio
import contextlib

import pytest
import varve
import varve.aio
from client_steps import committed, numbers, stored


@pytest.fixture
def source(shared_cluster, topic):
    shared_cluster.api.produce(topic, numbers(3))
    return topic


def work(record):
    if record.offset == 1:
        raise OSError("the database is down")


def work_on_all(records):
    for record in records:
        work(record)


@pytest.mark.parametrize(("loop", "offsets"), [
    (lambda consumer: [work(each) for each in consumer.poll(20)], [1]),
    (lambda consumer: work_on_all(each for each in consumer.poll(20)), [1]),
    (lambda consumer: work_on_all(each for each in consumer), [1]),
    (lambda consumer: work_on_all(sorted(consumer.poll(20))), []),
    (lambda consumer: work(consumer.poll(20)[1]), []),
], ids=["comprehension", "generator_of_list", "generator", "copy", "index"])
def test_a_commit_during_an_exception_does_not_pass_the_record_that_raised_it(client, source, loop, offsets):
    consumer = client.consumer(source, group=source)
    try:
        loop(consumer)
    except OSError:
        consumer.commit()
    assert committed(client, source) == offsets


def test_a_record_whose_exception_is_caught_in_the_loop_is_passed_by_the_next_commit(client, source):
    consumer = client.consumer(source, group=source)
    for record in consumer.poll(20):
        try:
            work(record)
        except OSError:
            consumer.commit()
    consumer.commit()
    assert committed(client, source) == [3]


def test_a_loop_ends_also_within_asynchronous_generators(shared_cluster, client, source):
    async def wrapped(records):
        async for record in records:
            yield record

    async def main():
        async with varve.aio.Client(shared_cluster.servers) as opened:
            consumer = opened.consumer(source, group=source)
            with contextlib.suppress(OSError):
                async for record in wrapped(wrapped(consumer)):
                    work(record)
            await consumer.commit()

    asyncio.run(main())
    assert committed(client, source) == [1]


def test_a_handler_must_not_return_a_lazy_map(client, source):
    consumer = client.consumer(source, group=source)

    def handle(records):
        consumer.stop()
        return map(work, records)

    with pytest.raises(TypeError, match="map object"):
        consumer.run_batches(handle)
    assert not any(committed(client, source))


@pytest.mark.parametrize("loop", ["run", "run_batches", "transform", "worker"])
def test_a_handler_fails_with_the_record_that_it_has_given_to_another_client(shared_cluster, client, source, loop):
    output, topics = source + "-out", iter(["nowhere"])
    client.create_topic(output)
    if loop == "worker":
        client.create_queue(source, backoff=0.01)
        for job in numbers(3):
            client.enqueue(source, job)
    reader = client.worker(source) if loop == "worker" else client.consumer(source, group=source)
    with varve.Client(shared_cluster.servers) as other:
        producer = other.producer()

        def handle(*_):
            producer.send(topic := next(topics, output), b"result")
            if topic == output:
                reader.stop()

        options = {"transactional_id": source} if loop == "transform" else {}
        getattr(reader, "run" if loop == "worker" else loop)(handle, **options)
    assert reader.stats().failures == 1 and stored(client, output)
