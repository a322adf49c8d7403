"""The row distance of scripts/benchmark: writes to three brokers that are as far apart as zones or regions."""

import contextlib
import queue
import socket
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

from benchmark_broker import RECORD_BYTES, SPREAD, Bench, Figures, Row, perf
from benchmark_kafka import alternating, create_varve_topic, named, rounds, with_ratios
from benchmark_machine import MachineProbe
from varve_harness import HOST, Cluster

ZONES_MS, REGIONS_MS = 2, 40
TOPICS = {"one": 1, "twelve": 12}
InTransit = queue.SimpleQueue[tuple[float, bytes]]  # with the time of arrival; no bytes end the connection


def in_background(work: Callable[..., None], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


class DelayingProxy:
    """Delays every byte by half a round trip. It limits nothing, so it shows varve's windows and not those of TCP."""

    def __init__(self) -> None:
        self.round_trip_ms = 0
        self._listeners: list[socket.socket] = []

    def forward_to(self, target: str) -> str:
        """Returns a new address that leads to `target`."""
        listener = socket.create_server((HOST, 0))
        self._listeners.append(listener)
        in_background(self._accept, listener, target)
        return f"{HOST}:{listener.getsockname()[1]}"

    def close(self) -> None:
        for listener in self._listeners:
            listener.shutdown(socket.SHUT_RDWR)  # Closing alone would not interrupt accept.
            listener.close()

    def _accept(self, listener: socket.socket, target: str) -> None:
        with contextlib.suppress(OSError):
            while True:
                in_background(self._connect, listener.accept()[0], target)

    def _connect(self, near: socket.socket, target: str) -> None:
        host, port = target.rsplit(":", 1)
        with contextlib.suppress(OSError), near, socket.create_connection((host, int(port))) as far:
            threads = []
            for source, sink in (near, far), (far, near):
                sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                in_transit = InTransit()
                threads += [in_background(self._receive, source, in_transit),
                            in_background(self._send, in_transit, sink)]
            for thread in threads:
                thread.join()

    def _receive(self, source: socket.socket, in_transit: InTransit) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(256 << 10):
                in_transit.put((time.monotonic() + self.round_trip_ms / 2000, data))
        in_transit.put((0, b""))

    @staticmethod
    def _send(in_transit: InTransit, sink: socket.socket) -> None:
        with contextlib.suppress(OSError):
            for arrival, data in iter(in_transit.get, (0, b"")):
                if (early := arrival - time.monotonic()) > 0:
                    time.sleep(early)
                sink.sendall(data)
            sink.shutdown(socket.SHUT_RDWR)


@contextlib.contextmanager
def distant_brokers(bench: Bench) -> Iterator[tuple[Cluster, DelayingProxy]]:
    with contextlib.closing(DelayingProxy()) as proxy, bench.cluster(start=False) as cluster:
        for broker in cluster:
            broker.settings["peer.advertise"] = proxy.forward_to(broker.peer)
        nodes = ",".join(f"{broker.node}@{broker.settings['peer.advertise']}" for broker in cluster)
        cluster.configure({"bootstrap.nodes": nodes})
        cluster.start()
        for topic, partitions in TOPICS.items():
            create_varve_topic(cluster, topic, partitions)
        yield cluster, proxy


def distance(bench: Bench) -> list[Figures]:
    """The client is near every broker. The baseline goes through the proxy too, without a delay."""
    seconds = bench.size("SECONDS", 4, 1)

    def produce(topic: str, *arguments: object) -> Any:
        return perf(cluster.cli, "produce", "--topic", topic, "--size", RECORD_BYTES, *SPREAD, *arguments,
                    "--warmup", "0s" if bench.tiny else "1s", "--duration", f"{seconds}s")

    def latency() -> Figures:
        with MachineProbe(bench.directory) as machine:
            micros = produce("twelve", "--rate", 200)["latency_us"]
            end = time.monotonic()
        return {"p50 ms": micros["p50"] / 1e3, "p99 ms": micros["p99"] / 1e3, **machine.figures(end - seconds, end)}

    def throughput() -> Figures:
        return {f"{partitions}-partition MB/s": produce(topic)["bytes_per_second"] / 1e6
                for topic, partitions in TOPICS.items()}

    results: list[Figures] = [{} for _ in rounds(bench)]
    with distant_brokers(bench) as (cluster, proxy):
        produce("twelve")  # The brokers make their journal files, which they then reuse.
        bench.rest()
        for measure in latency, throughput:  # The heavy load would disturb a light one that followed it.
            for number, figures in enumerate(results):
                for ms in alternating([0, ZONES_MS, REGIONS_MS], number):
                    proxy.round_trip_ms = ms
                    figures.update(named(f"{ms} ms: ", measure()))
    return [against_no_delay(figures) for figures in results]


def against_no_delay(figures: Figures) -> Figures:
    for ms in ZONES_MS, REGIONS_MS:
        added = figures[f"{ms} ms: p50 ms"] - figures["0 ms: p50 ms"]
        figures = with_ratios(figures, f"{ms} ms", "0 ms") | {f"{ms} ms: round trips of a write": added / ms}
    return figures


ROWS = [Row("distance", f"a write takes one round trip: {REGIONS_MS} ms between brokers add 0.8 to 1.2 x as much to "
            "its p50", distance, lambda figures: 0.8 <= figures[f"{REGIONS_MS} ms: round trips of a write"] <= 1.2)]
