"""The rows of scripts/benchmark that hold varve and Kafka under one load for a whole round."""

import contextlib
import functools
import itertools
from collections.abc import Callable, Iterator

import java_programs
from benchmark_broker import RECORD_BYTES, Bench, Figures, Row, latency_seconds, load_seconds
from benchmark_kafka import (MEMORY_BUDGET, MODERATE_RATE, RATE_BUDGET, OverloadError, System, both_systems,
                             create_topic, deliver, load, memory_met, named, read_backlog, rounds, with_ratios)

TOPIC, PARTITIONS = "keyed", 24
P99_LIMIT_MS = 100
LOWEST_RATE = 250  # records per second
HEAVY_TOPICS = itertools.count()


@contextlib.contextmanager
def keyed_systems(bench: Bench) -> Iterator[tuple[System, System]]:
    systems = bench.keep(both_systems)
    for system in systems:
        create_topic(system, TOPIC, PARTITIONS)
        load(bench, system, "produce", 2000, 1, TOPIC)  # The first record of a partition creates its files.
    yield systems


def in_turns(bench: Bench, systems: tuple[System, System], measure: Callable[[System], Figures]) -> Figures:
    """One round of each system, which starts on a disk at rest."""
    figures: Figures = {}
    for system in systems:
        bench.rest()
        figures |= named(f"{system.name}: ", measure(system) | {"peak resident MiB": system.peak_resident_mib()})
    return with_ratios(figures)


def moderate_load(bench: Bench, system: System, seconds: int = 0) -> Figures:
    figures = deliver(bench, system, 1000 if bench.tiny else MODERATE_RATE, TOPIC, seconds)
    return figures | {"p99 / bare sync p99": figures["p99 ms"] / max(figures["bare sync p99 ms"], 1e-3)}


def steady_latency(bench: Bench) -> list[Figures]:
    systems = bench.keep(keyed_systems)
    return [in_turns(bench, systems, lambda system: moderate_load(bench, system)) for _ in rounds(bench)]


def latency_after_deletion(bench: Bench) -> list[Figures]:
    """Retention deletes segments during the heavy load, and the round starts as soon as its topic is deleted."""
    def measure(system: System, topic: str) -> Figures:
        create_topic(system, topic)
        written = load(bench, system, "produce", 0, topic=topic)["MB/s"]
        java_programs.tool(system.bootstrap, "topics", "--delete", "--topic", topic)
        return moderate_load(bench, system) | {"MB/s before": written}

    systems = bench.keep(keyed_systems)
    return [in_turns(bench, systems, functools.partial(measure, topic=f"heavy-{next(HEAVY_TOPICS)}"))
            for _ in rounds(bench)]


def highest_rate(holds: Callable[[int, bool], bool], start: int, ceiling: int, refinements: int) -> int:
    """Doubles and then bisects with short rounds, and lowers the result until a full round holds; 0 if none does."""
    low, high = 0, start
    while high <= ceiling and holds(high, False):
        low, high = high, 2 * high
    for _ in range(refinements):
        middle = (low + high) // 2
        low, high = (middle, high) if holds(middle, False) else (low, middle)
    while low >= LOWEST_RATE and not holds(low, True):
        low = low * 4 // 5
    return low if low >= LOWEST_RATE else 0


def sustained_rate(bench: Bench) -> Figures:
    def measure(system: System) -> Figures:
        def holds(rate: int, full: bool) -> bool:
            bench.rest()
            seconds = latency_seconds(bench) if full else load_seconds(bench)
            try:
                report = load(bench, system, "deliver", rate, seconds, TOPIC, ("give_up_ms=5000",))
            except OverloadError:
                return False
            return report["p99_ms"] < P99_LIMIT_MS

        rate = (highest_rate(holds, LOWEST_RATE, LOWEST_RATE, 1) if bench.tiny
                else highest_rate(holds, MODERATE_RATE, 1_000_000, 3))
        return {"MB/s": rate * RECORD_BYTES / 1e6}

    systems = bench.keep(keyed_systems)
    return in_turns(bench, systems, measure)


def backlog_readers(bench: Bench) -> list[Figures]:
    """The disk rests before each system's reads, so it is still at rest when the next system writes."""
    def measure(system: System) -> Figures:
        figures = named("write ", load(bench, system, "produce", 0), "MB/s", "CPU s/GB") | read_backlog(bench, system)
        return named(f"{system.name}: ", figures | {"peak resident MiB": system.peak_resident_mib()})

    kafka, varve = bench.keep(both_systems)
    bench.rest()
    return [with_ratios(measure(kafka) | measure(varve)) for _ in rounds(bench)]


def latency_met(figures: Figures) -> bool:
    return (figures["varve: p99 / bare sync p99"] <= 2 and figures["varve / Kafka: p99 ms"] <= 0.5
            and memory_met(figures))


def steady_latency_met(figures: Figures) -> bool:
    return figures["varve / Kafka: CPU s/GB"] <= 0.6 and latency_met(figures)


def rate_met(figures: Figures) -> bool:
    return figures["varve: MB/s"] > 0 and figures["varve: MB/s"] >= 2 * figures["Kafka: MB/s"] and memory_met(figures)


def readers_met(figures: Figures) -> bool:
    ratios = [figures[f"varve / Kafka: {name} MB/s"] for name in ("write", "first read", "second read", "third read")]
    return min(ratios) >= RATE_BUDGET and memory_met(figures)


LATENCY_BUDGET = f"in every round, a p99 of 2 x a bare sync's and 0.5 x Kafka's at 15 MB/s; {MEMORY_BUDGET}"
ROWS = [
    Row("steady-latency", f"{LATENCY_BUDGET}; 0.6 x Kafka's broker CPU", steady_latency, steady_latency_met,
        every_round=True, warm_kafka=True),
    Row("latency-after-deletion", LATENCY_BUDGET, latency_after_deletion, latency_met, every_round=True,
        warm_kafka=True),
    Row("sustained-rate", f"2 x Kafka's highest rate with a p99 under {P99_LIMIT_MS} ms; {MEMORY_BUDGET}",
        sustained_rate, rate_met, warm_kafka=True),
    Row("backlog-readers",
        f"a backlog is written, and read three times, at {RATE_BUDGET} x Kafka's rate; {MEMORY_BUDGET}",
        backlog_readers, readers_met, warm_kafka=True),
]
