"""`run` works on records at once, in order for each key, and never commits past an unfinished one."""
import asyncio
import contextlib
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import varve
from client_steps import committed, fill, held_back, numbers, read_error, take, values
from varve_harness import wait_for


@pytest.fixture
def consumer(client, topic):
    """Its topic has 40 records with four keys in turn."""
    with client.producer() as producer:
        for number in range(40):
            producer.send(topic, b"%d" % number, key=b"%d" % (number % 4))
    return client.consumer(topic, group=topic)


class Handler:
    """Notes the records. It holds those at one offset until they are released."""

    def __init__(self, slow=None):
        self.slow, self.released, self.started, self.done = slow, threading.Event(), [], []

    def __call__(self, record):
        self.started.append(record)
        if record.offset == self.slow:
            self.released.wait()
        self.done.append(record)


@contextlib.contextmanager
def running(consumer, handler, **options):
    with ThreadPoolExecutor() as pool:
        future = pool.submit(consumer.run, handler, **options)
        try:
            yield
        finally:
            consumer.stop()
            if isinstance(handler, Handler):
                handler.released.set()
            future.result(60)


def offsets(records):
    return [record.offset for record in records]


def await_commit(client, group, *expected):
    def so_far():
        with contextlib.suppress(varve.NotFoundError):
            return committed(client, group)

    wait_for(lambda: so_far() == list(expected), "the commit", seen=so_far)


def test_tasks_keep_to_their_number_and_end_with_a_cancelled_run(shared_cluster, client, topic):
    async def handle(record):
        if record.offset not in (0, 2):
            try:
                await together.wait()
                await asyncio.Event().wait()
            finally:
                cancelled.append(record.offset)

    async def main():
        async with varve.aio.Client(shared_cluster.servers) as other:
            task = asyncio.create_task(other.consumer(topic, group=topic).run(handle, concurrency=3))
            await together.wait()
            task.cancel()
            await asyncio.wait([task])
            assert task.cancelled() and sorted(cancelled) == [1, 3, 4]
            assert take(client.consumer(topic, group=topic), 1)[0].offset <= 1

    cancelled, together = [], asyncio.Barrier(4)
    fill(client, topic, numbers(10))
    asyncio.run(main())


def test_the_records_behind_a_slow_key_stay_at_the_broker(client, topic):
    fill(client, topic, [bytes(1000)] * 300, key=b"hot")
    consumer = client.consumer(topic, group=topic, buffer_bytes=10_000)
    with running(consumer, handler := Handler(slow=1), concurrency=4):
        await_commit(client, topic, 1)
        assert consumer._inner._member.inbox.membership.offsets[0].offset < 30  # the end of the newest reply
        handler.released.set()
        wait_for(lambda: len(handler.done) == 300, "the rest")
    assert offsets(handler.done) == list(range(300))


def test_a_record_that_keeps_failing_ends_the_run_and_starts_the_next(client, topic, consumer):
    def handle(record):
        assert threading.current_thread() is threading.main_thread()
        seen.append(record.offset)
        if record.offset == 2:
            raise KeyError

    seen = []
    for retries in 2, 0:
        with pytest.raises(KeyError) as raised:
            consumer.run(handle, retries=retries, backoff=0.001)
    assert seen == [0, 1, 2, 2, 2, 2] and committed(client, topic) == [2]
    assert "offset 2" in raised.value.__notes__[0]


def test_failed_and_malformed_records_become_dead_letters(client, topic):
    def handle(record):
        seen.append(record.value.pop())
        if 1 / seen[-1]:
            consumer.stop()

    client.create_topic(dead := f"{topic}-dead")
    fill(client, topic, [b"[ 0 ]", b"{", b"[1]"], key=b"k", headers={"trace": "t"}, timestamp_ms=7)
    consumer, seen = client.consumer(topic, group=topic, value_format="json"), []
    consumer.run(handle, concurrency=2, retries=1, backoff=0, dead_letter_topic=dead)
    letters = take(client.consumer(dead, group=dead), 2)
    assert seen == [0, 0, 1] and values(letters) == [b"[ 0 ]", b"{"] and committed(client, topic) == [3]
    assert letters[0].key == b"k" and dict(letters[0].headers) == {
        "trace": b"t", "varve-topic": topic.encode(), "varve-partition": b"0", "varve-offset": b"0",
        "varve-timestamp-ms": b"7", "varve-error": b"ZeroDivisionError('division by zero')",
        "varve-group": topic.encode()}


def test_a_dead_letter_that_cannot_be_stored_is_not_committed(client, topic):
    fill(client, topic, [b"0", b"{"])
    consumer, dead = client.consumer(topic, group=topic, value_format="json"), f"{topic}-dead"
    with pytest.raises(varve.NotFoundError):
        consumer.run(Handler(), dead_letter_topic=dead)
    client.create_topic(dead, settings={"value.format": "json"})
    with pytest.raises(varve.DeliveryError):
        consumer.run(Handler(), dead_letter_topic=dead)
    assert committed(client, topic) == [1]


def test_unreadable_records_raise_or_go_to_on_unreadable(shared_cluster, client, topic):
    fill(client, topic, [b"0", b"{", b"{", b"3"])
    with pytest.raises(varve.DecodeError):
        client.consumer(topic, group=topic, value_format="json").run(Handler())
    shared_cluster.api.call("DeleteRecords", items=[{"topic": topic, "offset": 2}])
    errors = []
    consumer = client.consumer(topic, group=topic, value_format="json", on_unreadable=errors.append)
    consumer.run(lambda record: consumer.stop())
    assert list(map(type, errors)) == [varve.GapError, varve.DecodeError] and committed(client, topic) == [4]


@pytest.mark.parametrize("stops", [False, True])
def test_input_whose_result_has_failed_unnoticed_comes_again(client, topic, consumer, stops):
    def handle(record):
        if record.offset == 0:
            futures.append(producer.send("nowhere", b""))
            if stops:
                consumer.stop()

    producer, futures = client.producer(), []
    with pytest.raises(varve.DeliveryError):
        consumer.run(handle, concurrency=2)
    consumer.poll(0)
    consumer.close()
    assert read_error(futures[0]) and sum(committed(client, topic)) == 0


def test_a_failed_result_that_the_handler_asks_for_is_retried(client, topic, consumer):
    def handle(record):
        if record.offset == 0 and targets:
            future = producer.send(targets.pop(), b"")
            wait_for(future.done, "the failure")
            future.result()

    producer, targets = client.producer(), ["nowhere"] * 2
    with running(consumer, handle, concurrency=4, backoff=0):
        await_commit(client, topic, 40)
    assert not targets


def test_a_partition_moves_after_its_running_handler_and_repeats_nothing(client, name):
    client.create_topic(name, 2)
    for partition in 0, 1:
        fill(client, name, numbers(10), key=b"k", partition=partition)
    handler, revoked = Handler(slow=3), []
    first, second = client.consumer(name, group=name, on_revoked=revoked.extend), client.consumer(name, group=name)
    with running(first, handler, concurrency=4):
        wait_for(lambda: len(handler.started) == 8, "both slow records")
        with running(second, handler):
            wait_for(lambda: len(first.assignment()) == 1, "the revocation")
            await_commit(client, name, 3, 3)
            assert not revoked and not second.assignment()
            handler.released.set()
            wait_for(lambda: len(handler.done) == 20, "the rest")
            assert revoked == second.assignment()
    assert offsets(sorted(handler.started, key=lambda record: record.partition)) == list(range(10)) * 2


def test_a_new_membership_waits_for_the_handlers_of_the_old_one(client, topic, consumer):
    with running(consumer, handler := Handler(slow=36), concurrency=4):
        await_commit(client, topic, 36)
        member = consumer._inner._member
        member.end_call()
        wait_for(lambda: member.inbox.ready and not member.inbox.reassigned, "the records to come again")
        assert offsets(handler.started).count(36) == 1
        handler.released.set()
        await_commit(client, topic, 40)


def test_one_hanging_handler_gives_up_the_partitions(client, topic, consumer):
    with running(client.consumer(topic, group=topic, progress_timeout=1), handler := Handler(slow=0), concurrency=2):
        wait_for(lambda: handler.started, "the first record")
        assert offsets(take(consumer, 1)) == [0]


def test_a_pause_holds_back_the_records_that_wait_for_a_handler(client, topic, consumer):
    with running(consumer, lambda record: record.offset == 2 and consumer.pause(topic)):
        await_commit(client, topic, 3)
        consumer.resume(topic)
        await_commit(client, topic, 40)


def test_only_on_assigned_may_move_the_position(client, topic, consumer):
    consumer = client.consumer(topic, group=topic, on_assigned=lambda keys: consumer.seek(*keys[0], 7))
    for call in consumer.commit, consumer.poll, lambda: consumer.seek(topic, 0, 9), lambda: consumer.run(print):
        with pytest.raises(RuntimeError, match="controls"):
            consumer.run(lambda record, call=call: call(), retries=0)
    assert committed(client, topic) == [7]


def test_mistakes_raise_and_finish_nothing(client, topic, consumer):
    client.create_topic(dead := f"{topic}-dead")
    for wrong in ({"concurrency": 0}, {"retries": -1}, {"dead_letter_topic": topic}, {"handler": asyncio.wait},
                  {"handler": lambda record: asyncio.wait([]), "dead_letter_topic": dead}):
        with pytest.raises((TypeError, ValueError)):
            consumer.run(**{"handler": print, **wrong})
    with pytest.raises(ValueError, match="auto_commit"):
        client.consumer(topic, group=topic, auto_commit=False).run(print)
    assert sum(committed(client, topic)) == 0


@pytest.mark.parametrize("concurrency", [1, 2])
def test_ctrl_c_ends_a_program_whose_handler_hangs(shared_cluster, client, topic, consumer, start_program, concurrency):
    program = start_program("""
        import signal, threading
        signal.signal(signal.SIGINT, signal.default_int_handler)
        def handle(record):
            if record.offset == 0:
                print("hanging")
                while not threading.Event().wait(0.1):
                    pass
        with varve.Client(sys.argv[1]) as client:
            client.consumer(sys.argv[2], group=sys.argv[2]).run(handle, concurrency=int(sys.argv[3]))
        """, shared_cluster.servers, topic, concurrency)
    assert program.stdout.readline() == "hanging\n"
    program.send_signal(signal.SIGINT)
    assert program.wait(60) == -signal.SIGINT and sum(committed(client, topic)) == 0


@pytest.mark.parametrize("by_future", [False, True])
def test_a_later_handler_that_waits_does_not_hide_a_lost_result(client, topic, consumer, by_future):
    def handle(record):
        if record.offset == 0:
            futures.append(producer.send("nowhere", b""))
        else:
            consumer.stop()
            delay.close()
            (futures[0].result if by_future else producer.flush)()

    producer, futures = client.producer(), []
    with contextlib.ExitStack() as delay, pytest.raises(varve.DeliveryError):
        delay.enter_context(held_back("GetTopic"))
        consumer.run(handle, backoff=0)
    assert read_error(futures[0]) and sum(committed(client, topic)) == 0


@pytest.mark.parametrize("by_future", [False, True])
def test_waiting_in_on_revoked_does_not_hide_a_lost_result(client, name, by_future):
    def flush(partitions):
        delay.close()
        if by_future and not errors:
            errors.extend(read_error(future) for future in futures)
            raise errors[0]
        producer.flush()

    def handle(record):
        futures.append(producer.send("nowhere", b""))
        if len(futures) == 2:
            other.poll(0)

    client.create_topic(name, partitions=2)
    for partition in range(2):
        fill(client, name, [b""], partition=partition)
    producer, other, futures, errors = client.producer(), client.consumer(name, group=name), [], []
    with contextlib.ExitStack() as delay, pytest.raises(varve.DeliveryError):
        delay.enter_context(held_back("GetTopic"))
        client.consumer(name, group=name, on_revoked=flush).run(handle)
    assert sum(committed(client, name)) == 0


def test_a_handler_may_return_the_future_of_a_send(client, topic, consumer):
    producer = client.producer()
    consumer.run(lambda record: consumer.stop() or producer.send(topic, record.value))
    assert committed(client, topic) == [1]


@pytest.mark.parametrize("first_attempt", ["returns a coroutine", "awaits a cancelled future"])
def test_an_async_handler_is_run_to_its_end(shared_cluster, topic, consumer, first_attempt):
    async def main():
        async def fail():
            raise KeyError

        async def handle(record):
            attempts.append(record.offset)
            if len(attempts) > 1:
                return reading.stop()
            if first_attempt == "returns a coroutine":
                return fail()
            (future := asyncio.Future()).cancel()
            return await future

        async with varve.aio.Client(shared_cluster.servers) as client, asyncio.TaskGroup() as tasks:
            reading = client.consumer(topic, group=topic)
            tasks.create_task(reading.run(handle, backoff=0))

    attempts = []
    asyncio.run(main())
    assert attempts == [0, 0]


def test_closing_the_client_lets_the_running_handlers_finish(shared_cluster, client, topic, consumer):
    async def main():
        async def handle(record):
            started.set()
            for _ in range(10):
                await (await producer.send(topic, b""))

        async with varve.aio.Client(shared_cluster.servers) as closing:
            started, producer = asyncio.Event(), closing.producer()
            reading = closing.consumer(topic, group=topic, on_revoked=revoked.extend, on_lost=print)
            task = asyncio.create_task(reading.run(handle))
            await started.wait()
        await task

    revoked = []
    asyncio.run(main())
    assert (committed(client, topic), revoked) == ([1], [(topic, 0)])


@pytest.mark.parametrize("concurrency", [1, 2])
def test_a_handler_that_closes_the_consumer_does_not_wait_for_itself(client, topic, consumer, concurrency):
    consumer.run(lambda record: consumer.close(86_400), concurrency=concurrency)
    assert sum(committed(client, topic)) == 0


def test_a_dead_letter_outlasts_an_outage(client, topic, consumer, monkeypatch):
    async def expire(writer, batch):
        monkeypatch.undo()
        batch.errors[0] = varve.UnavailableError("UNAVAILABLE", "no broker answers", retryable=True)

    client.create_topic(dead := f"{topic}-dead")
    monkeypatch.setattr("varve._topic_writer.TopicWriter.write", expire)
    consumer.run(lambda record: 1 / record.offset and consumer.stop(), retries=0, dead_letter_topic=dead)
    assert values(client.reader(dead, stop_at_end=True)) == [b"0"]
