"""The rows memory-limit, idle-queues, fair-shares and beside-a-flood of scripts/benchmark."""

import contextlib
import itertools
import time
from collections.abc import Callable, Iterable

from benchmark_broker import Bench, Figures, Row, latency_seconds
from varve_harness import Cluster, wait_for
from varve_harness.crowd import BEHAVIOURS

LIMIT_MIB = 512


def limited_broker(bench: Bench) -> Cluster:
    return bench.cluster(1, {"memory.limit": f"{LIMIT_MIB}MiB"})


def press(bench: Bench, behaviours: list[str]) -> Figures:
    """These behaviours on every listener at once, beside a well-behaved client of each."""
    from varve_harness import fairness  # It needs grpcio, which most rows do not.
    kinds = itertools.cycle(itertools.product(fairness.LISTENERS, behaviours))
    peaks: Figures = {}
    with limited_broker(bench) as cluster, contextlib.ExitStack() as cleanup:
        stage = fairness.Stage(cluster)
        round_trips = [row.polite(cluster, cleanup) for row in fairness.LISTENERS.values()]
        with stage.crowd(list(itertools.islice(kinds, bench.size("CLIENTS", 1000, 16)))):
            end = time.monotonic() + bench.size("SECONDS", 30, 1)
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


def idle_queues(bench: Bench) -> Figures:
    """The resident memory that empty queues add, after their creation and after a restart."""
    count = bench.size("QUEUES", 100_000, 500)

    def bytes_each() -> float:
        wait_for(lambda: cluster[1].metric("varve_queues") == count + 1, "the survey of all queues", 120, 2)
        return (cluster[1].memory_mib("VmRSS") - before) * 2**20 / count

    with limited_broker(bench) as cluster:
        with cluster.amqp(heartbeat=0) as connection:
            channels = [connection.channel() for _ in range(250)]
            channels[0].queue_declare("first")
            before = cluster[1].memory_mib("VmRSS")
            for first in range(0, count, 5000):
                for number in range(first, min(first + 5000, count)):
                    # Only pika's inner channel declares a queue without waiting for the answer.
                    channels[number % 250]._impl.queue_declare(f"tenant.jobs.{number:06}", durable=True)
                channels[number % 250].queue_declare("first")
            for channel in channels:
                channel.queue_declare("first")
        figures = {"bytes a queue": bytes_each(), "peak resident MiB": cluster[1].memory_mib("VmHWM")}
        cluster[1].restart()
        return figures | {"bytes a queue after a restart": bytes_each(),
                          "peak resident MiB after a restart": cluster[1].memory_mib("VmHWM")}


def p99_ms(round_trip: Callable[[int], None], record_bytes: int, seconds: float) -> float:
    times = []
    end = time.monotonic() + seconds
    while (start := time.monotonic()) < end:
        round_trip(record_bytes)
        times.append(time.monotonic() - start)
        time.sleep(0.005)
    return 1000 * sorted(times)[len(times) * 99 // 100]


def beside_crowds(bench: Bench, behaviours: Iterable[str], seconds: int, clients: int) -> Figures:
    from varve_harness import fairness
    figures = {}
    for name, row in fairness.LISTENERS.items():
        with limited_broker(bench) as cluster, contextlib.ExitStack() as cleanup:
            stage = fairness.Stage(cluster)
            round_trip = row.polite(cluster, cleanup)
            round_trip(fairness.SMALL_BYTES)
            alone = figures[f"{name}: p99 ms alone"] = p99_ms(round_trip, fairness.SMALL_BYTES, seconds)
            # A flood comes last, because the disk is busy for some time after it.
            for behaviour in sorted(behaviours, key="flooding".__eq__):
                with stage.crowd([(name, behaviour)] * clients):
                    time.sleep(1)
                    figures[f"{name}: {behaviour}: ratio"] = p99_ms(round_trip, fairness.SMALL_BYTES, seconds) / alone
            figures[f"{name}: peak resident MiB"] = cluster[1].memory_mib("VmHWM")
    return figures


def ratios_met(figures: Figures) -> bool:
    return all(value <= 3 for name, value in figures.items() if name.endswith("ratio"))


ROWS = [
    Row("memory-limit", f"at most {LIMIT_MIB} MiB resident", memory_limit,
        lambda figures: all(value <= LIMIT_MIB for name, value in figures.items() if "resident" in name)),
    Row("idle-queues", "at most 2 KiB resident for each queue", idle_queues,
        lambda figures: all(value <= 2048 for name, value in figures.items() if name.startswith("bytes"))),
    Row("fair-shares", "p99 beside misbehaving clients at most 3 times the p99 alone",
        lambda bench: beside_crowds(bench, BEHAVIOURS, bench.size("SECONDS", 5, 1), bench.size("CLIENTS", 10, 1)),
        ratios_met),
    Row("beside-a-flood", "a quiet client's p99 beside a flooding one at most 3 times the p99 alone; 192 MiB resident",
        lambda bench: beside_crowds(bench, ["flooding"], latency_seconds(bench), 1),
        lambda figures: ratios_met(figures) and all(value <= 192 for name, value in figures.items() if "MiB" in name)),
]
