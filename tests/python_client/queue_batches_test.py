"""Sends and acknowledgements that wait anyway share a request, and each keeps its own outcome."""
import asyncio
import contextlib
import threading
from collections.abc import Awaitable, Callable, Iterator
from typing import Any

import pytest
import varve
from client_steps import lost_replies, numbers
from varve._connection import Connection
from varve._leases import Leases
from varve_harness import wait_for


def ready(client: varve.Client, queue: str) -> int:
    return next(each.ready + each.unacknowledged for each in client.list_queues() if each.name == queue)


@contextlib.contextmanager
def watched_sends(before: Callable[[Any], Awaitable[None]] | None = None) -> Iterator[list[int]]:
    """Collects the number of messages in each call."""
    sizes, original = [], Connection.call_once

    async def call_once(connection: Connection, broker: Any, method: str, request: Any, seconds: float) -> Any:
        if method == "Send":
            sizes.append(len(request.messages))
            if before:
                await before(request)
        return await original(connection, broker, method, request, seconds)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Connection, "call_once", call_once)
        yield sizes


def enqueue_together(cluster: Any, queue: str, values: list[bytes]) -> list[Any]:
    async def main() -> list[Any]:
        async with varve.aio.Client(cluster.servers) as client:
            return await asyncio.gather(*(client.enqueue(queue, value) for value in values),
                                        return_exceptions=True)

    return asyncio.run(main())


def test_waiting_messages_share_calls_and_are_stored_once_although_replies_are_lost(shared_cluster, client, name):
    client.create_queue(name, dedup_window=600)
    with lost_replies("Send", 6), watched_sends() as sizes:
        assert enqueue_together(shared_cluster, name, numbers(200)) == [None] * 200
    assert max(sizes) > 100 and ready(client, name) == 200


def test_a_refusal_of_a_shared_call_fails_only_the_bad_message(shared_cluster, client, name):
    async def refuse(request: Any) -> None:
        if any(each.body == b"20" for each in request.messages):
            raise varve.VarveError("MESSAGE_TOO_LARGE", "refused")

    client.create_queue(name)
    with watched_sends(refuse):
        results = enqueue_together(shared_cluster, name, numbers(30))
    assert {index: each.reason for index, each in enumerate(results) if each} == {20: "MESSAGE_TOO_LARGE"}
    assert ready(client, name) == 29


def test_every_caller_learns_that_the_queue_is_missing(shared_cluster, name):
    results = enqueue_together(shared_cluster, name, numbers(30))
    assert [each.reason for each in results] == ["UNKNOWN_QUEUE"] * 30 and len(set(results)) == 30


def test_the_cancellation_of_a_task_does_not_fail_the_messages_in_its_call(shared_cluster, client, name):
    async def cancel_first_shared_call(request: Any) -> None:
        if len(request.messages) > 1 and not cancelled:
            cancelled.append(int(request.messages[0].body))
            raise asyncio.CancelledError

    client.create_queue(name)
    cancelled: list[int] = []
    with watched_sends(cancel_first_shared_call):
        results = enqueue_together(shared_cluster, name, numbers(30))
    assert [index for index, each in enumerate(results) if each] == cancelled and ready(client, name) == 29


@pytest.mark.parametrize("concurrency", [1, 4])
def test_quick_jobs_share_requests_and_are_confirmed_when_the_run_ends(shared_cluster, client, name, concurrency,
                                                                       monkeypatch):
    """No request leaves until ten jobs have run, so a worker that awaited each acknowledgement would stand still."""
    def combine(leases: Leases, waiting: list[Any]) -> Iterator[Any]:
        if handled:
            ten_have_run.wait(60)
        for request in original(leases, waiting):
            acknowledgements.append(sum(each.action == each.ACKNOWLEDGE for each in request.settle.settlements))
            yield request

    def handle(message: varve.Message) -> None:
        wait_for(lambda: handled or len(worker._inner._leases.ready) > 20, "the prefetch")
        handled.append(message.body)
        if len(handled) >= 10:
            ten_have_run.set()
        if len(handled) >= 30:
            worker.stop()

    client.create_queue(name)
    enqueue_together(shared_cluster, name, numbers(50))
    handled, acknowledgements, ten_have_run, original = [], [], threading.Event(), Leases.combine
    monkeypatch.setattr(Leases, "combine", combine)
    monkeypatch.setattr("varve._worker._QUICK_JOB_SECONDS", 600)
    worker = client.worker(name, prefetch=50)
    worker.run(handle, concurrency=concurrency)
    assert max(acknowledgements) > 1 and sum(acknowledgements) == len(set(handled))
    assert shared_cluster.api.call("DescribeQueue", queue=name).queue.statistics.acknowledged == len(handled)


def test_a_crash_does_not_repeat_the_slow_job_before_it(shared_cluster, client, name, start_program):
    client.create_queue(name)
    shared_cluster.api.call("Send", queue=name, messages=[{"body": b"slow"}, {"body": b"crash"}])
    program = start_program("""
        import os
        varve._worker._QUICK_JOB_SECONDS = 0
        worker = varve.Client(sys.argv[1]).worker(sys.argv[2], prefetch=2)
        worker.run(lambda message: message.body == b"crash" and os._exit(7))
        """, shared_cluster.servers, name)
    assert program.wait(60) == 7
    assert client.worker(name).receive(60).body == b"crash"
