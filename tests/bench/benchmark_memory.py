"""The rows memory-limit, fair-shares and queue-churn of scripts/benchmark."""

import asyncio
import contextlib
import itertools
import os
import pathlib
import struct
import sys
import time
from collections.abc import Callable

from benchmark_broker import Bench
from benchmark_rows import Row

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tests" / "support"))
from varve_harness import Cluster  # noqa: E402
from varve_harness.crowd import BEHAVIOURS, AmqpClient  # noqa: E402

LIMIT_MIB = 512
Figures = dict[str, float]


def size(name: str, default: int) -> int:
    return int(os.environ.get(f"BENCHMARK_{name}", default))


def limited_broker(bench: Bench) -> Cluster:
    return Cluster(1, {"memory.limit": f"{LIMIT_MIB}MiB"}, small=False, varved=str(bench.varved),
                   varve=str(bench.program), parent=bench.directory)


def press(bench: Bench, behaviours: list[str]) -> Figures:
    """These behaviours on every listener at once, beside a well-behaved client of each."""
    from varve_harness import fairness  # It needs grpcio, which most rows do not.
    kinds = itertools.cycle(itertools.product(fairness.LISTENERS, behaviours))
    peaks: Figures = {}
    with limited_broker(bench) as cluster, contextlib.ExitStack() as cleanup:
        stage = fairness.Stage(cluster)
        round_trips = [row.polite(cluster, cleanup) for row in fairness.LISTENERS.values()]
        with stage.crowd(list(itertools.islice(kinds, size("CLIENTS", 1000)))):
            end = time.monotonic() + size("SECONDS", 30)
            while time.monotonic() < end:
                for round_trip in round_trips:
                    round_trip(fairness.SMALL_BYTES)
                for series, value in cluster[1].metrics().items():
                    if series.startswith("varve_memory_used_bytes"):
                        name = "peak MiB of " + series.split('"')[1]
                        peaks[name] = max(peaks.get(name, 0), value / 2**20)
                time.sleep(0.1)
        peaks["peak resident MiB"] = cluster[1].memory_mib("VmHWM")
        peaks["evictions"] = cluster[1].metric("varve_memory_evictions_total") or 0
    return peaks


def memory_limit(bench: Bench) -> Figures:
    """Stalled clients hold the rest of a crowd back, so the costliest behaviours also run without them."""
    crowds = {"all": list(BEHAVIOURS), "busy": ["flooding", "never_reading"]}
    return {f"{crowd}: {name}": value for crowd, behaviours in crowds.items()
            for name, value in press(bench, behaviours).items()}


def p99_ms(round_trip: Callable[[int], None], record_bytes: int) -> float:
    times = []
    end = time.monotonic() + size("SECONDS", 5)
    while (start := time.monotonic()) < end:
        round_trip(record_bytes)
        times.append(time.monotonic() - start)
        time.sleep(0.005)
    return 1000 * sorted(times)[len(times) * 99 // 100]


def fair_shares(bench: Bench) -> Figures:
    from varve_harness import fairness
    figures = {}
    for name, row in fairness.LISTENERS.items():
        with limited_broker(bench) as cluster, contextlib.ExitStack() as cleanup:
            stage = fairness.Stage(cluster)
            round_trip = row.polite(cluster, cleanup)
            round_trip(fairness.SMALL_BYTES)
            alone = figures[f"{name}: p99 ms alone"] = p99_ms(round_trip, fairness.SMALL_BYTES)
            # A flood comes last, because the disk is busy for some time after it.
            for behaviour in sorted(BEHAVIOURS, key="flooding".__eq__):
                with stage.crowd([(name, behaviour)] * size("CLIENTS", 10)):
                    time.sleep(1)
                    figures[f"{name}: {behaviour}: ratio"] = p99_ms(round_trip, fairness.SMALL_BYTES) / alone
    return figures


async def use_exclusive_queues(address: str, connections: int) -> None:
    """Each connection declares 20 exclusive queues, publishes to each, and closes. 50 run at a time."""
    host, port = address.rsplit(":", 1)
    places = asyncio.Semaphore(50)

    async def visit() -> None:
        async with places:
            reader, writer = await asyncio.open_connection(host, int(port))
            client = AmqpClient(reader, writer, {})
            await client.open()
            content = client.frame(2, 1, struct.pack(">HHQH", 60, 0, 50, 0)) + client.frame(3, 1, bytes(50))
            names = [b"\x20" + os.urandom(16).hex().encode() for _ in range(20)]
            await client.write(b"".join(client.method(50, 10, b"\0\0" + name + b"\x04\0\0\0\0")
                                        + client.method(60, 40, bytes(3) + name + b"\0") + content for name in names))
            await asyncio.wait_for(reader.readuntil(struct.pack(">HH", 50, 11) + names[-1]), 60)
            await client.write(client.method(10, 50, struct.pack(">HBHH", 200, 0, 0, 0)))
            await reader.readuntil(client.method(10, 51, b""))
            writer.close()

    await asyncio.gather(*(visit() for _ in range(connections)))


def queue_churn(bench: Bench) -> Figures:
    figures: Figures = {}
    with limited_broker(bench) as cluster:
        for quarter in range(1, 5):
            asyncio.run(use_exclusive_queues(cluster[1].amqp, size("QUEUES", 68_000) // 80))
            figures[f"resident MiB after {quarter}/4"] = cluster[1].memory_mib()
    return figures


ROWS = [
    Row("memory-limit", f"at most {LIMIT_MIB} MiB resident", memory_limit,
        lambda figures: all(value <= LIMIT_MIB for name, value in figures.items() if "resident" in name)),
    Row("fair-shares", "p99 beside misbehaving clients at most 3 times the p99 alone", fair_shares,
        lambda figures: all(value <= 3 for name, value in figures.items() if name.endswith("ratio"))),
    Row("queue-churn", "the second half of the queues adds at most 10 MiB", queue_churn,
        lambda figures: figures["resident MiB after 4/4"] - figures["resident MiB after 2/4"] <= 10),
]
