"""`run` bears failing records, uneven keys and gaps, and says why it ends."""
import asyncio
import contextlib
import logging
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import varve
from client_steps import committed, fill, held_back, numbers, take, values
from varve._pool import Pool
from varve_harness import wait_for


@contextlib.contextmanager
def running(consumer, handler, **options):
    with ThreadPoolExecutor() as pool:
        future = pool.submit(consumer.run, handler, **options)
        try:
            yield
        finally:
            consumer.stop()
            future.result(60)


def errors(caplog):
    return "\n".join(each.getMessage() for each in caplog.records if each.levelno == logging.ERROR)


@pytest.fixture
def dead(client, name):
    client.create_topic(f"{name}-dead")
    return f"{name}-dead"


def test_a_partition_that_waits_for_a_retry_leaves_buffer_space_for_the_others(client, name, caplog):
    def handle(record):
        if record.partition == 0:
            raise KeyError
        done.append(record.offset)

    client.create_topic(name, 2)
    fill(client, name, [bytes(100)] * 500, partition=0)
    consumer, done = client.consumer(name, group=name, buffer_bytes=10_000), []
    with running(consumer, handle, backoff=60, retries=10):
        wait_for(lambda: "will be retried" in caplog.text, "the failure")
        fill(client, name, [bytes(100)] * 500, partition=1)
        wait_for(lambda: len(done) == 500, "the other partition", 50)
    assert committed(client, name) == [0, 500] and done == list(range(500))


def test_a_throttled_partition_goes_on_in_order(client, name):
    client.create_topic(name, 2)
    fill(client, name, numbers(300), key=b"hot", partition=0)
    done = []
    with running(client.consumer(name, group=name), done.append, concurrency=4, window=16):
        wait_for(lambda: len(done) == 300, "the records")
    assert values(done) == numbers(300)


def test_no_record_starts_beyond_the_window_of_the_confirmed_commit(client, topic):
    def handle(record):
        position = consumer._inner._member.inbox.held[topic, 0].committed
        ahead.append(record.offset - (position[0] if position else 0))

    fill(client, topic, numbers(500))
    consumer, ahead = client.consumer(topic, group=topic), []
    with running(consumer, handle, concurrency=4, window=10):
        with held_back("CommitOffsets"):
            wait_for(lambda: len(ahead) >= 10, "the window to fill")
        wait_for(lambda: len(ahead) == 500, "the rest")
    assert max(ahead) < 10


def test_a_partition_moves_after_the_backlog_of_its_large_key_and_repeats_nothing(client, name):
    def handle(record):
        if record.offset == 0:
            assert released.wait(60)
        done.append(record[1:3])

    client.create_topic(name, 2)
    for partition in 0, 1:
        fill(client, name, numbers(20), key=b"large", partition=partition)
        fill(client, name, numbers(20), partition=partition)
    first, second = client.consumer(name, group=name), client.consumer(name, group=name)
    done, released = [], threading.Event()
    with running(first, handle, concurrency=4):
        wait_for(lambda: len(done) == 40, "the records without a key")
        with running(second, handle):
            wait_for(lambda: len(first.assignment()) == 1, "the revocation")
            released.set()
            wait_for(lambda: second.assignment() and committed(client, name) == [40, 40], "the rest")
    assert len(done) == 80


@pytest.mark.parametrize("then", ["run", "poll"])
def test_skip_passes_what_run_has_raised(shared_cluster, client, topic, then, caplog):
    def refuse(error):
        raise error

    fill(client, topic, [b"0", b"{", b"2", b"3"])
    consumer = client.consumer(topic, group=topic, value_format="json", on_unreadable=refuse)
    assert consumer.commit(take(consumer, 1))
    with pytest.raises(varve.DecodeError):
        consumer.run(print)
    shared_cluster.api.call("DeleteRecords", items=[{"topic": topic, "offset": 3}])
    with pytest.raises(varve.GapError):
        consumer.run(print)
    consumer.skip()
    with pytest.raises(RuntimeError, match="nothing to skip"):
        consumer.skip()
    if then == "poll":
        assert values(records := take(consumer, 1)) == [3] and consumer.commit(records)
    else:
        consumer.run(lambda record: consumer.stop())
        assert "records are missing" in errors(caplog)
    assert committed(client, topic) == [4]


def test_skip_passes_a_malformed_record_that_run_has_raised(client, topic):
    fill(client, topic, [b"{", b"1"])
    consumer = client.consumer(topic, group=topic, value_format="json")
    with pytest.raises(varve.DecodeError):
        consumer.run(print)
    consumer.skip()
    consumer.run(lambda record: consumer.stop())
    assert committed(client, topic) == [2]


def test_a_decode_error_that_on_unreadable_raises_again_gives_a_dead_letter(client, topic, dead):
    fill(client, topic, [b"{", b"1"])
    consumer = client.consumer(topic, group=topic, value_format="json", on_unreadable=varve.skip_gaps)
    consumer.run(lambda record: consumer.stop(), dead_letter_topic=dead)
    assert values(client.reader(dead, stop_at_end=True)) == [b"{"] and committed(client, topic) == [2]


def test_run_goes_on_in_a_recreated_topic(client, topic):
    fill(client, topic, numbers(5))
    done = []
    with running(client.consumer(topic, group=topic, on_unreadable=logging.error), done.append, window=3):
        wait_for(lambda: len(done) == 5, "the old records")
        client.delete_topic(topic)
        client.create_topic(topic)
        fill(client, topic, numbers(5, 15))
        wait_for(lambda: len(done) == 15, "the new records")
    assert values(done) == numbers(15)


def test_options_that_cannot_work_are_refused_and_logged(client, topic, dead, caplog):
    consumer = client.consumer(topic, group=topic, progress_timeout=10)
    for wrong in {"window": 3, "concurrency": 4}, {"stop_timeout": -1}, {"stop_timeout": 11}, {"backoff": -1}:
        with pytest.raises(ValueError, match=next(iter(wrong))):
            consumer.run(print, **wrong)
    for pattern in f"{topic}.*", f"{topic}[[:ascii:]]*", rf"{topic}-\pL+":
        with pytest.raises(ValueError, match="own dead-letter topic"):
            client.consumer(pattern=pattern, group=topic).run(print, dead_letter_topic=dead)
    assert errors(caplog).count("has ended with ValueError") == 7


def test_a_system_exit_between_two_steps_of_the_loop_ends_it(shared_cluster, client, topic, monkeypatch):
    """A signal handler can raise it after a record has started and before its task has."""
    async def start(pool, job, count):
        await original(pool, job, count)
        if job.record.offset == 2:
            raise SystemExit

    async def handle(record):
        pass

    async def main():
        async with varve.aio.Client(shared_cluster.servers) as own, asyncio.timeout(40):
            with pytest.raises(SystemExit):
                await own.consumer(topic, group=topic).run(handle, concurrency=4)

    original = Pool.start
    monkeypatch.setattr(Pool, "start", start)
    fill(client, topic, numbers(4))
    asyncio.run(main())
    assert sum(committed(client, topic)) == 0


def test_a_signal_handlers_exit_does_not_interrupt_asyncio_itself(shared_cluster, client, topic, start_program):
    """The signal arrives while asyncio is about to schedule a handler's task, which would then never run again."""
    fill(client, topic, [b"order"])
    program = start_program("""
        import asyncio, signal

        async def handle(record):
            loop, woken = asyncio.get_running_loop(), asyncio.Future()

            def interrupt(frame, event, argument):
                if event == "call" and frame.f_code.co_name == "call_soon":
                    sys.setprofile(None)
                    signal.getsignal(signal.SIGTERM)(signal.SIGTERM, frame)

            def wake():
                sys.setprofile(interrupt)
                woken.set_result(None)

            loop.call_soon(wake)
            await woken

        async def main():
            async with varve.aio.Client(sys.argv[1]) as client:
                await client.consumer(sys.argv[2], group=sys.argv[2]).run(handle)

        signal.signal(signal.SIGTERM, own := lambda *_: sys.exit(7))
        try:
            asyncio.run(main())
        finally:
            print(signal.getsignal(signal.SIGTERM) is own)
        """, shared_cluster.servers, topic)
    assert program.communicate(timeout=60)[0] == "True\n" and program.returncode == 7
