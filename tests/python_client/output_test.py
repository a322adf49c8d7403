"""Which call of a handler answers for a record: the Output, and what lets no call pass a failure."""
import asyncio
import contextlib
import inspect
from concurrent.futures import ThreadPoolExecutor, wait

import pytest
import varve
from client_steps import committed, fill, held_back, mock_of, numbers, stored


@pytest.fixture
def consumer(client, topic):
    fill(client, topic, numbers(3))
    return client.consumer(topic, group=topic)


@pytest.fixture
def dead(client, topic):
    client.create_topic(name := f"{topic}-dead")
    return name


@pytest.fixture
def json_topic(client, topic):
    client.create_topic(name := f"{topic}-json", settings={"value.format": "json"})
    return name


def on_another_thread(function, *arguments):
    with ThreadPoolExecutor() as pool:
        wait([future := pool.submit(function, *arguments)])
    return future


def test_an_output_may_belong_to_another_client(shared_cluster, client, topic, consumer, dead, json_topic):
    def handle(record, output):
        on_another_thread(output.send, json_topic, b"{" if record.offset == 1 else record.value)
        if record.offset == 2:
            consumer.stop()

    with varve.Client(shared_cluster.servers) as other:
        consumer.run(handle, output=other.producer(), retries=0, dead_letter_topic=dead, outage=ConnectionError)
    assert committed(client, topic) == [3] and stored(client, dead) == [b"1"]


def test_an_exception_of_the_output_fails_the_call_although_nobody_reads_it(client, topic, consumer):
    with pytest.raises(TypeError):
        consumer.run(lambda record, output: on_another_thread(output.send, topic, 7).done(), output=client.producer(),
                     retries=0, outage=ConnectionError)
    assert sum(committed(client, topic)) == 0


def test_a_record_after_the_end_of_its_call_ends_the_loop(client, topic, consumer, json_topic, caplog):
    def handle(record, output):
        outputs.append(output)
        if record.offset == 1:
            late.append(on_another_thread(outputs[0].send, json_topic, b"{}"))
            consumer.stop()

    outputs, late = [], []
    with pytest.raises(varve.DeliveryError, match="already returned"):
        consumer.run(handle, output=client.producer())
    assert isinstance(late[0].exception(), RuntimeError) and "came too late" in caplog.text


def test_a_late_record_of_a_failed_call_concerns_nobody(client, topic, consumer, json_topic):
    def handle(record, output):
        outputs.append(output)
        if len(outputs) == 1:
            raise KeyError
        assert isinstance(on_another_thread(outputs[0].send, json_topic, b"{}").exception(), RuntimeError)
        if record.offset == 2:
            consumer.stop()

    outputs = []
    consumer.run(handle, output=client.producer(), backoff=0)
    assert committed(client, topic) == [3]


def test_a_producer_that_no_commit_waits_for_is_refused_as_an_output(client, topic, consumer):
    for options in {"holds_commits": False}, {"transactional_id": topic}:
        with pytest.raises(ValueError, match="output needs"):
            consumer.run(print, output=client.producer(**options))
    with pytest.raises(TypeError, match="must be a Producer"):
        consumer.run(print, output=topic)


def test_a_handler_that_ignores_the_error_of_its_flush_has_not_finished(client, topic, consumer, dead, json_topic):
    def handle(record):
        producer.send(json_topic, b"{" if record.offset == 1 else record.value)
        with contextlib.suppress(varve.DeliveryError):
            producer.flush()
        if record.offset == 2:
            consumer.stop()

    producer = client.producer()
    consumer.run(handle, dead_letter_topic=dead)
    assert committed(client, topic) == [3] and stored(client, dead) == [b"1"]


def test_the_records_of_a_failed_call_of_transform_concern_nobody(client, topic, consumer):
    def handle(record, output):
        calls.append(record.offset)
        if len(calls) == 1:
            producer.send("nowhere", b"")
            producer.flush()
        if record.offset == 2:
            consumer.stop()

    producer, calls = client.producer(), []
    consumer.transform(handle, transactional_id=topic, backoff=0)
    assert calls == [0, 0, 1, 2] and committed(client, topic) == [3]


def test_a_commit_does_not_wait_for_an_unrelated_producer(client, topic, consumer, json_topic):
    records = consumer.poll(60)
    with held_back("Produce"):
        future = client.producer(holds_commits=False).send(json_topic, b"{}")
        assert consumer.commit(records) and not future.done()


def test_a_task_that_has_overfilled_the_buffer_waits_before_the_next_call(shared_cluster, topic, consumer, json_topic):
    async def main():
        async def handle(record, output):
            pending.append(sum(not each.done() for each in futures))
            futures.extend(output.send(json_topic, b"{}") for _ in range(2))
            if record.offset == 2:
                own.stop()

        async with varve.aio.Client(shared_cluster.servers) as client:
            own = client.consumer(topic, group=topic)
            await own.run(handle, output=client.producer(buffer_bytes=1))

    futures, pending = [], []
    asyncio.run(asyncio.wait_for(main(), 60))
    assert pending == [0, 0, 0] and all(each.done() for each in futures)


def test_a_mock_of_the_asyncio_producer_can_be_awaited():
    sending = mock_of(varve.aio.Producer).send("orders", b"tea")
    assert inspect.iscoroutine(sending)
    sending.close()


def test_a_handler_that_only_asks_for_the_exception_has_not_finished(client, topic, consumer, dead, json_topic):
    def handle(record):
        producer.send(json_topic, b"{" if record.offset == 1 else record.value).exception()
        if record.offset == 2:
            consumer.stop()

    producer = client.producer()
    consumer.run(handle, dead_letter_topic=dead)
    assert committed(client, topic) == [3] and stored(client, dead) == [b"1"]
