"""A transfer outlasts the client's timers while its broker answers, and ends when the broker does not.

The timers are shortened here. The contract of the client libraries has the scenarios in real time.
"""
import asyncio
import contextlib
import os
import select
import socket
import threading
from collections.abc import Iterator

import pytest
import varve
from client_steps import fill, take
from varve_harness import wait_for
from varve_harness.load_balancer import start_nginx

SIZE = 900_000


class Valve:
    """A TCP relay. While it is shut, each connection carries only `LEAK` more bytes in each direction."""

    LEAK = 100_000

    def __init__(self, target: str) -> None:
        self.shut = self.ended = False
        self.carried = 0
        self._target = target
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        with contextlib.suppress(OSError), self._listener:
            while True:
                threading.Thread(target=self._forward, args=(self._listener.accept()[0],), daemon=True).start()

    def _forward(self, near: socket.socket) -> None:
        host, port = self._target.rsplit(":", 1)
        with contextlib.suppress(OSError), near, socket.create_connection((host, int(port))) as far:
            leaked = {near: 0, far: 0}
            while not self.ended:
                sources = [each for each in leaked if not self.shut or leaked[each] < self.LEAK]
                for source in select.select(sources, [], [], 0.05)[0]:
                    if not (data := source.recv(16384)):
                        return
                    leaked[source] += len(data) if self.shut else 0
                    self.carried += len(data)
                    (far if source is near else near).sendall(data)

    def close(self) -> None:
        self.ended = True
        self._listener.shutdown(socket.SHUT_RDWR)


@pytest.fixture(autouse=True)
def short_timers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("varve._liveness.OVERDUE_SECONDS", 0.5)
    monkeypatch.setattr("varve._liveness.CHECK_SECONDS", 0.2)
    monkeypatch.setattr("varve._stream._RENEWAL_SECONDS", 0.2)


@pytest.fixture
def probes(monkeypatch: pytest.MonkeyPatch) -> list[int | None]:
    """The nodes of the probes that were answered."""
    async def probe(connection, broker, node):
        reply = await original(connection, broker, node)
        answered.append(node)
        return reply

    original, answered = varve._connection.Connection._probe_liveness, []
    monkeypatch.setattr(varve._connection.Connection, "_probe_liveness", probe)
    return answered


@pytest.fixture
def valve(shared_cluster) -> Iterator[Valve]:
    with contextlib.closing(Valve(shared_cluster[1].grpc)) as opened:
        yield opened


async def transfer(kind: str, client: varve.aio.Client, name: str, value: bytes) -> None:
    match kind:
        case "send":
            await (await client.producer().send(name, value))
        case "append":
            await client.append(name, [value], partition=0, expected_offset=1)
        case "enqueue":
            await client.enqueue(name, value)
        case "consumer":
            assert (await anext(client.consumer(name, group=name))).value == value
        case "reader":
            assert (await anext(client.reader(name))).value == value
        case "worker":
            assert (await anext(client.worker(name, lease=300))).body == value


@pytest.mark.parametrize("kind", ["send", "append", "enqueue", "consumer", "reader", "worker"])
def test_an_overdue_transfer_is_not_repeated_and_holds_up_no_other_call(
        probes: list[int | None], client: varve.Client, topic: str, valve: Valve, kind: str) -> None:
    async def main() -> None:
        async with varve.aio.Client(valve.address) as slow:
            valve.shut = True
            task = asyncio.create_task(transfer(kind, slow, topic, value))
            await asyncio.to_thread(wait_for, lambda: len(probes) >= 4 and valve.carried > valve.LEAK, "the probes")
            assert await slow.list_topics() and not task.done()
            valve.shut = False
            await task

    fill(client, topic, [value := os.urandom(SIZE)])
    client.create_queue(topic)
    client.enqueue(topic, value)
    asyncio.run(main())
    assert SIZE < valve.carried < SIZE + valve.LEAK


def test_the_time_of_an_upload_grows_with_the_uploads_ahead_of_it(
        client: varve.Client, name: str, valve: Valve, monkeypatch: pytest.MonkeyPatch) -> None:
    async def call_once(connection, broker, method, request, seconds):
        if method == "Send":
            limits.append(seconds)
        return await original(connection, broker, method, request, seconds)

    async def main() -> None:
        async with varve.aio.Client(valve.address) as slow:
            valve.shut = True
            sends = asyncio.gather(*[slow.enqueue(name, bytes(375_000)) for _ in range(4)])  # More would wait.
            await asyncio.to_thread(wait_for, lambda: len(limits) >= 4, "the calls")
            valve.shut = False
            await sends

    client.create_queue(name)
    original, limits = varve._connection.Connection.call_once, []
    monkeypatch.setattr(varve._connection.Connection, "call_once", call_once)
    asyncio.run(main())
    seconds_at_one_mbit = (3, 6, 9, 12)
    assert all(limit > 2 * seconds for seconds, limit in zip(seconds_at_one_mbit, limits[:4], strict=True)), limits


def test_a_stream_leaves_a_frozen_broker_although_its_load_balancer_answers(make_cluster) -> None:
    """The balancer gives the stream to the first broker, and all other calls to the second."""
    cluster = make_cluster(3)
    cluster.create_topic("orders", replicas=3)
    address = start_nginx(cluster, [cluster[2].grpc])
    with varve.Client(cluster[3].grpc) as direct, varve.Client(address) as client:
        connection = client._inner._connection
        broker = varve._waiting.block(connection.broker(varve._waiting.Deadline(60)))
        with broker.channel_for("ConsumeGroup"):
            link = broker._current[varve._broker.Traffic.DOWNLOAD]
            link.channel.close()
            link.channel = connection.security.open_channel(start_nginx(cluster, [cluster[1].grpc]), 5, {})
        consumer = client.consumer("orders", group="kitchen")
        fill(direct, "orders", [b"before"])
        assert (record := take(consumer, 1)[0]).value == b"before" and consumer.commit(record)
        cluster[1].freeze()
        fill(direct, "orders", [b"after"])
        assert take(consumer, 1)[0].value == b"after"
