"""A message leaves its queue only when a worker has acknowledged or rejected it."""
import asyncio
import concurrent.futures
import logging
import threading
from datetime import UTC, datetime

import pytest
import varve
from varve_harness import wait_for


def test_a_message_comes_back_as_it_was_sent(client, name):
    headers = {"a": [1, 2.5, True, None, b"\xff", []], "b": {"c": "ä", "d": {}}, "e": datetime(2020, 1, 1, tzinfo=UTC)}
    client.create_queue(name, dedup_window=600)
    for _ in range(2):
        client.enqueue(name, {"size": 17}, value_format="json", headers=headers, message_id="m", reply_to="r")
    with client.worker(name, value_format="json").receive(60) as message:
        assert (message.value, message.headers, message.reply_to, message.attempt) == ({"size": 17}, headers, "r", 1)
    assert [(each.ready, each.unacknowledged) for each in client.list_queues() if each.name == name] == [(0, 0)]
    with pytest.raises(RuntimeError, match="already settled"):
        message.ack()


def test_a_header_may_hold_any_kind_of_bytes(client, name):
    client.create_queue(name)
    client.enqueue(name, b"", headers={"a": bytearray(b"1"), "b": [memoryview(b"2")]})
    assert client.worker(name).receive(60).headers == {"a": b"1", "b": [b"2"]}


def test_a_failing_job_is_retried_and_then_a_dead_letter(client, name, caplog):
    def handle(message):
        attempts.append(message.attempt)
        if message.body == b"1":
            worker.stop()
        elif message.attempt == 3:
            client.enqueue(name, b"1")
        return message.value

    client.create_queue(name, delivery_limit=2, backoff=0.01, dead_letter_queue=f"{name}.dead")
    client.enqueue(name, b"{")
    worker, attempts = client.worker(name, value_format="json"), []
    worker.run(handle)
    assert attempts == [1, 2, 3, 1] and "does not decode" in caplog.text
    client.enqueue(name, b"rejected")
    worker.close()
    assert client.worker(name).receive(60).reject()
    dead = client.worker(f"{name}.dead", prefetch=2)
    assert {dead.receive(60).body for _ in range(2)} == {b"{", b"rejected"}


def test_a_lease_is_renewed_while_the_event_loop_is_blocked(shared_cluster, client, name):
    async def main():
        async with varve.aio.Client(shared_cluster.servers) as other:
            message = await other.worker(name, lease=4).receive(60)
            assert client.worker(name).receive(5) is None
            assert await message.ack()

    client.create_queue(name)
    client.enqueue(name, b"")
    asyncio.run(main())


def test_an_unsettled_message_returns_when_its_worker_closes(client, name):
    client.create_queue(name)
    client.enqueue(name, b"")
    with client.worker(name) as worker:
        message = worker.receive(60)
    assert not message.ack()
    assert client.worker(name).receive(60).attempt == 2


def test_a_blocking_worker_refuses_a_handler_that_it_would_not_await(client, name):
    with pytest.raises(TypeError, match="plain function"):
        client.worker(name).run(asyncio.wait)


def test_a_deleted_queue_is_an_error(client, name):
    client.create_queue(name)
    with pytest.raises(varve.AlreadyExistsError, match="QUEUE_MISMATCH"):
        client.create_queue(name, delivery_limit=1)
    client.delete_queue(name)
    for call in lambda: client.enqueue(name, b""), client.worker(name).receive, lambda: client.delete_queue(name):
        with pytest.raises(varve.NotFoundError, match="UNKNOWN_QUEUE"):
            call()


def test_a_dead_letter_queue_brings_a_delivery_limit(client, name):
    client.create_queue(name, backoff=0, dead_letter_queue=f"{name}.dead")
    client.enqueue(name, b"failing")
    worker = client.worker(name)
    for _ in range(21):
        worker.receive(60).retry()
    assert client.worker(f"{name}.dead").receive(20).body == b"failing"


@pytest.mark.parametrize("options, limit", [({"delivery_limit": 0}, 0), ({"delivery_limit": -1}, -1),
                                            ({"arguments": {"x-delivery-limit": 7}}, 7)])
def test_a_given_delivery_limit_replaces_the_default(client, name, options, limit):
    client.create_queue(name, dead_letter_queue=f"{name}.dead", **options)
    assert [each.arguments.get("x-delivery-limit", -1) for each in client.list_queues() if each.name == name] == [limit]


@pytest.mark.parametrize("prefetch", [1, 10])
@pytest.mark.parametrize("stop_within_job", [False, True])
def test_a_job_that_never_reached_the_program_uses_up_no_attempt(client, name, prefetch, stop_within_job):
    client.create_queue(name)
    for _ in range(6):
        client.enqueue(name, b"")
    for _ in range(6):
        with client.worker(name, prefetch=prefetch) as worker, worker.receive(60) as message:
            assert message.attempt == 1
            if stop_within_job:
                worker.stop()


def test_a_job_that_the_program_has_dropped_uses_up_one_attempt(client, name):
    client.create_queue(name)
    for body in b"dropped", b"unseen":
        client.enqueue(name, body)
    with client.worker(name, prefetch=10) as worker:
        assert worker.receive(60).body == b"dropped"
    with client.worker(name, prefetch=10) as worker:
        messages = [worker.receive(60), worker.receive(60)]
    assert {message.body: message.attempt for message in messages} == {b"dropped": 2, b"unseen": 1}


def test_a_handler_that_awaits_something_cancelled_fails_only_its_attempt(client, shared_cluster, name):
    async def work():
        async def handle(message):
            attempts.append(message.attempt)
            if message.attempt == 1:
                future = asyncio.Future()
                future.cancel()
                await future
            worker.stop()

        async with varve.aio.Client(shared_cluster.servers) as own:
            worker = own.worker(name)
            await worker.run(handle)

    attempts = []
    client.create_queue(name)
    client.enqueue(name, b"job")
    asyncio.run(work())
    assert attempts == [1, 2]


def test_a_job_that_the_handler_passes_to_a_pool_is_retried_if_it_fails(client, name):
    def work(message):
        if message.attempt == 1:
            raise OSError("the first attempt fails")

    def handle(message):
        attempts.append(message.attempt)
        if message.attempt == 2:
            worker.stop()
        return pool.submit(work, message)

    attempts = []
    client.create_queue(name, backoff=0)
    client.enqueue(name, b"job")
    with concurrent.futures.ThreadPoolExecutor() as pool, client.worker(name) as worker:
        worker.run(handle)
    assert attempts == [1, 2]


def test_only_a_delivery_ends_the_outage_of_a_queue_without_a_leader(client, name, caplog, monkeypatch):
    """A broker also opens the call while it cannot reach the leader."""
    def replies(stream, *arguments, real=varve._stream.Stream.replies):
        if failures:
            raise failures.pop()
        for reply in real(stream, *arguments):
            yield reply
            opened.set()

    opened = threading.Event()
    failures = [varve.UnavailableError("QUEUE_SESSION_ENDED", "no leader", retryable=True)]
    monkeypatch.setattr(varve._stream.Stream, "replies", replies)
    client.create_queue(name)
    with client.worker(name) as worker:
        assert worker.receive(0) is None and opened.wait(60)
        varve._logging.log_later(logging.WARNING, "the call is open")
        wait_for(lambda: "the call is open" in caplog.text, "the earlier messages")
        assert f"{name!r} is connected" not in caplog.text
        client.enqueue(name, b"job")
        assert worker.receive(60).ack()
        wait_for(lambda: f"{name!r} is connected" in caplog.text, "the end of the outage")


def test_the_log_says_when_an_outage_has_ended(cluster, caplog):
    with varve.Client(cluster.servers) as client:
        client.create_queue("q")
        client.create_topic("t", partitions=1)
        client.enqueue("q", b"job")
        client.producer().send("t", b"record").result()
        worker, reader = client.worker("q"), client.reader("t")
        assert worker.receive(60).ack() and reader.poll(60)
        cluster[1].kill()
        wait_for(lambda: "reconnects after" in caplog.text and "keeps trying" in caplog.text, "the outage")
        cluster[1].restart()
        wait_for(lambda: "'q' is connected" in caplog.text and "progress again" in caplog.text, "its end")
