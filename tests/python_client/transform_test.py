"""`transform` stores the output of each record once, whatever becomes of its transactions."""
import asyncio
import collections
import contextlib
import functools
from concurrent.futures import ThreadPoolExecutor

import pytest
import varve
from client_steps import committed, fill, intercepted, numbers, read_error, stored, take
from varve._topic_writer import TopicWriter
from varve_harness import wait_for


@pytest.fixture
def source(client, name):
    client.create_topic(f"{name}-in")
    fill(client, f"{name}-in", numbers(6))
    return f"{name}-in"


@pytest.fixture
def dead(client, name):
    client.create_topic(f"{name}-dead")
    return f"{name}-dead"


@pytest.fixture
def consumer(client, name, source):
    return client.consumer(source, group=name)


def copy_to(topic):
    return lambda record, output: output.send(topic, record.value)


def await_commit(client, group, *expected):
    def so_far():
        with contextlib.suppress(varve.NotFoundError):
            return committed(client, group)

    wait_for(lambda: so_far() == list(expected), "the commit", seen=so_far)


@contextlib.contextmanager
def transforming(consumer, handler, transactional_id, **options):
    with ThreadPoolExecutor() as pool:
        future = pool.submit(consumer.transform, handler, transactional_id=transactional_id, **options)
        try:
            yield
        finally:
            consumer.stop()
            future.result(60)


def test_an_async_handler_sends_with_formats_and_only_while_it_runs(shared_cluster, client, topic, source):
    async def main():
        async def handle(record, output):
            outputs.append(output)
            output.send(topic, [record.value], key="k", headers={"h": "v"}, partition=0, timestamp_ms=7)
            reading.stop()

        async with varve.aio.Client(shared_cluster.servers) as own:
            reading = own.consumer(source, group=topic, value_format="json", auto_commit=False)
            await reading.transform(handle, transactional_id=topic, value_format="json", key_format="text")

    outputs = []
    asyncio.run(main())
    assert take(client.consumer(topic, group="check"), 1)[0][3:] == (b"k", b"[0]", 7, (("h", b"v"),))
    await_commit(client, topic, 1)
    with pytest.raises(RuntimeError, match="returned"):
        outputs[0].send(topic, 1)


@pytest.mark.parametrize("size", [2 << 20, 33 << 20], ids=["for the topic", "for the client"])
def test_the_input_of_an_output_that_is_too_large_fails_alone(client, topic, consumer, dead, size):
    def handle(record, output):
        output.send(topic, bytes(size) if record.offset == 2 else record.value)

    with pytest.raises((varve.DeliveryError, varve.PermanentError)) as raised:
        consumer.transform(handle, transactional_id=topic)
    assert "offset 2" in raised.value.__notes__[0]
    await_commit(client, topic, 2)
    with transforming(consumer, handle, topic, dead_letter_topic=dead):
        await_commit(client, topic, 6)
    assert stored(client, topic) == [b"0", b"1", b"3", b"4", b"5"] and stored(client, dead) == [b"2"]


def test_a_refused_dead_letter_ends_the_loop_after_the_records_before_it(client, topic, source, consumer):
    def fail_at_offset_2(record, output):
        if record.offset == 2:
            raise KeyError

    client.create_topic(dead := f"{topic}-dead", settings={"max.message.bytes": 128})  # The headers exceed it.
    with pytest.raises(varve.DeliveryError) as raised:
        consumer.transform(fail_at_offset_2, transactional_id=topic, retries=0, dead_letter_topic=dead)
    assert "dead letter of the record at offset 2" in raised.value.__notes__[0]
    await_commit(client, topic, 2)


def test_a_missing_topic_ends_the_loop_and_nothing_commits_its_input(client, topic, consumer, dead, caplog):
    with pytest.raises(varve.DeliveryError, match="UNKNOWN_TOPIC"):
        consumer.transform(copy_to("nowhere"), transactional_id=topic, dead_letter_topic=dead)
    assert consumer.commit()
    consumer.close()
    assert sum(committed(client, topic)) == 0 and "has ended with" in caplog.text


@pytest.mark.parametrize("method", ["CommitOffsets", "EndTransaction"])
def test_a_transaction_that_the_cluster_aborts_is_repeated(shared_cluster, client, topic, consumer, method):
    def abort():
        if not aborted:
            aborted.append(shared_cluster.api.call("AbortTransaction", transactional_id=topic))

    aborted = []
    with intercepted(method, before=abort), transforming(consumer, copy_to(topic), topic):
        await_commit(client, topic, 6)
    assert aborted and stored(client, topic) == numbers(6)


@pytest.mark.parametrize("moment", ["before", "after"])
@pytest.mark.parametrize("method", ["InitProducer", "Produce", "CommitOffsets", "EndTransaction"])
def test_an_outage_beyond_the_timeout_only_delays_it(shared_cluster, client, topic, source, caplog, method, moment):
    def fail():
        if caplog.text.count("the outage") < 3 or "the consumer of" not in caplog.text:
            raise varve.UnavailableError("UNAVAILABLE", "the outage", outcome="UNKNOWN", retryable=True)

    with varve.Client(shared_cluster.servers, timeout=1) as own, intercepted(method, **{moment: fail}):
        with transforming(own.consumer(source, group=topic), copy_to(topic), topic):
            wait_for(lambda: "the consumer of" in caplog.text, "the outage")
            await_commit(client, topic, 6)
    assert stored(client, topic) == numbers(6)


def test_transactions_that_are_too_large_for_their_time_get_smaller(client, topic, source, consumer, monkeypatch):
    async def write_small_batches(writer, batch):
        sizes[batch.transaction.producer_epoch] += len(batch.entries)
        if sizes[batch.transaction.producer_epoch] <= 2:
            return await write(writer, batch)
        late = varve.UnavailableError("DEADLINE_EXCEEDED", "the link is slow", retryable=True)
        batch.errors.update(dict.fromkeys(range(len(batch.entries)), late))

    write, sizes = TopicWriter.write, collections.Counter()
    with monkeypatch.context() as patch:
        patch.setattr(TopicWriter, "write", write_small_batches)
        patch.setattr("varve._transform._BATCH_RECORDS", 8)
        with transforming(consumer, copy_to(topic), topic):
            await_commit(client, topic, 6)
    assert stored(client, topic) == numbers(6)


def test_members_that_come_and_go_copy_each_record_once(client, topic):
    def handle(record, output):
        output.send(topic, record.value)
        if record.offset % 50 == 7 and record.value not in failed:
            failed.add(record.value)
            raise KeyError

    client.create_topic(source := f"{topic}-in", 4)
    failed = set()
    with transforming(client.consumer(source, group=topic), handle, topic, backoff=0.05):
        for first in range(0, 3000, 1000):
            other = client.consumer(source, group=topic)
            with transforming(other, handle, "other-" + topic, backoff=0.05):
                for partition in range(4):
                    fill(client, source, numbers(first + partition, first + 1000, 4), partition=partition)
                wait_for(other.assignment, "the rebalance")
        await_commit(client, topic, *[750] * 4)
    copied = list(map(int, stored(client, topic)))
    assert sorted(copied, key=lambda number: number % 4) == sorted(range(3000), key=lambda number: number % 4)


def test_a_handler_cannot_commit_by_itself(client, topic, source):
    def in_own_transaction(record):
        with client.producer(transactional_id="own-" + topic).transaction(consumer):
            pass

    consumer = client.consumer(source, group=topic, auto_commit=False)
    for call in in_own_transaction, consumer.commit_through, lambda record: consumer.commit():
        with pytest.raises(RuntimeError):
            consumer.transform(lambda record, output, call=call: call(record), transactional_id=topic, retries=0)
    assert sum(committed(client, topic)) == 0


@pytest.mark.parametrize(("handle", "copies"), [
    (lambda record, send: [send(record.value) for _ in range(record.offset % 3)], [1, 2, 2, 4, 5, 5]),
    (lambda record, send: record.offset > 3 and (send(record.value), send(b"9")), [4, 9, 5, 9]),
], ids=["list", "condition"])
def test_a_lambda_may_return_what_its_sends_return(client, topic, consumer, handle, copies):
    with transforming(consumer, lambda record, output: handle(record, functools.partial(output.send, topic)), topic):
        await_commit(client, topic, 6)
    assert list(map(int, stored(client, topic))) == copies


def test_a_send_that_has_raised_fails_its_input_even_if_the_handler_goes_on(client, topic, consumer, dead):
    def handle(record, output):
        output.send(topic, record.value)
        with contextlib.suppress(TypeError):
            output.send(topic, object() if record.offset == 2 else b"9")

    with transforming(consumer, handle, topic, retries=0, dead_letter_topic=dead):
        await_commit(client, topic, 6)
    assert stored(client, dead) == [b"2"] and b"2" not in stored(client, topic)


def test_a_commit_whose_reply_was_lost_is_no_rewind(shared_cluster, client, topic, source, caplog):
    def lose_reply():
        if "goes back" not in caplog.text:
            raise varve.UnavailableError("UNAVAILABLE", "the reply is lost", outcome="UNKNOWN", retryable=True)

    rewinds, handled = [], []
    with varve.Client(shared_cluster.servers, timeout=1) as own, intercepted("EndTransaction", after=lose_reply):
        consumer = own.consumer(source, group=topic)
        with transforming(consumer, lambda record, output: handled.append(record.value), topic,
                          on_rewind=rewinds.append):
            wait_for(lambda: consumer.stats().commits and "goes back" in caplog.text, "the outcome")
            await_commit(client, topic, 6)
    # A slow broker may cause a real rewind, which repeats records.
    assert bool(rewinds) == (handled != numbers(6))


def test_no_commit_passes_an_input_whose_record_for_a_plain_producer_has_failed(client, topic, consumer, dead):
    def handle(record, output):
        futures.append(producer.send(topic, bytes(2 << 20) if record.offset == 2 else record.value))
        wait_for(futures[-1].done, "the outcome")
        if record.offset == 5:
            consumer.stop()

    producer, futures = client.producer(), []
    with pytest.raises(varve.DeliveryError, match="BATCH_TOO_LARGE"):
        consumer.transform(handle, transactional_id=topic, dead_letter_topic=dead)
    assert read_error(futures[2]) and sum(committed(client, topic)) <= 2
