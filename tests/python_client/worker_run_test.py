"""A worker's `run` handles several messages at once, and a worker that stands still says so."""
import asyncio
import logging
import sys

import pytest
import varve
from client_steps import numbers
from varve_harness import wait_for


@pytest.fixture
def queue(client, name):
    client.create_queue(name, dead_letter_queue=f"{name}-dead")
    for value in numbers(4):
        client.enqueue(name, value)
    return name


def await_ready(client, queue, count):
    wait_for(lambda: [(each.ready, each.unacknowledged) for each in client.list_queues() if each.name == queue]
             == [(count, 0)], "the settlements")


def test_a_cancelled_run_returns_the_messages_of_its_tasks(shared_cluster, client, queue):
    async def handle(message):
        await together.wait()
        await asyncio.Event().wait()

    async def main():
        async with varve.aio.Client(shared_cluster.servers) as own:
            worker = own.worker(queue, prefetch=3)
            task = asyncio.create_task(worker.run(handle, concurrency=3))
            await together.wait()
            task.cancel()
            await asyncio.wait([task])
            assert task.cancelled() and await worker.receive(60)

    together = asyncio.Barrier(4)
    asyncio.run(main())
    await_ready(client, queue, 4)


def test_the_exit_of_a_handler_ends_the_run(client, queue):
    with client.worker(queue, prefetch=2) as worker, pytest.raises(SystemExit):
        worker.run(lambda message: sys.exit(3), concurrency=2)
    await_ready(client, queue, 4)


def test_more_handlers_than_prefetch_are_refused_and_logged(client, queue, caplog):
    with pytest.raises(ValueError, match="prefetch=1"):
        client.worker(queue).run(print, concurrency=2)
    assert "has ended with ValueError" in caplog.text


@pytest.mark.parametrize(("keeps", "level"), [(True, logging.WARNING), (False, logging.ERROR)])
def test_a_prefetch_full_of_unsettled_messages_is_logged_once(client, queue, caplog, keeps, level):
    worker = client.worker(queue, prefetch=2, lease=2)
    messages = [worker.receive(60), worker.receive(60)]
    if not keeps:
        messages.clear()
    wait_for(lambda: not worker.receive(0.1) and "prefetch of 2 is full" in caplog.text, "the report")
    assert not worker.receive(0)
    assert [each.levelno for each in caplog.records if "prefetch" in each.getMessage()] == [level]


@pytest.mark.parametrize("kind", ["consumer", "worker"])
def test_the_log_does_not_call_a_reported_outage_an_assumption(client, name, caplog, kind):
    def handle(_):
        if "keeps retrying" not in caplog.text:
            raise ConnectionRefusedError
        loop.stop()

    if kind == "worker":
        client.create_queue(name, backoff=0.01)
        client.enqueue(name, b"job")
    else:
        client.create_topic(name)
        client.producer().send(name, b"").result()
    loop = client.worker(name) if kind == "worker" else client.consumer(name, group=name)
    loop.run(handle, outage=ConnectionError)
    assert "the outage has ended" in caplog.text and "assumes" not in caplog.text
