"""The row light-load of scripts/benchmark: the latency of varve and Kafka while both have CPU time to spare."""

from benchmark_broker import Bench, Figures, Row
from benchmark_kafka import MEMORY_BUDGET, alternating, both_systems, deliver, memory_met, named, rounds, with_ratios
from benchmark_machine import IDLE

LEAST_IDLE_PERCENT = 33


def light_load(bench: Bench) -> list[Figures]:
    """Each record is a request of its own and rarely waits for another, so varve's latency follows the disk's."""
    kafka, varve = bench.keep(both_systems)
    rate = bench.size("RATE", 100, 100)
    bench.rest()
    results = []
    for number in rounds(bench):
        figures: Figures = {"records/s": rate, "varve: peak resident MiB": varve.peak_resident_mib()}
        for system in alternating([kafka, varve], number):
            figures |= named(f"{system.name}: ", deliver(bench, system, rate))
        results.append(with_ratios(figures))
    return results


def budgets_met(figures: Figures) -> bool:
    return min(figures[f"varve: {IDLE}"], figures[f"Kafka: {IDLE}"]) >= LEAST_IDLE_PERCENT and memory_met(figures)


ROWS = [Row("light-load", f"both systems leave {LEAST_IDLE_PERCENT} % of the machine idle; {MEMORY_BUDGET}", light_load,
            budgets_met, warm_kafka=True)]
