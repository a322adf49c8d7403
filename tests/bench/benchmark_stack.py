"""The rows stack-* of scripts/benchmark that compare libvarve on varve with a tuned librdkafka on Kafka."""

from collections.abc import Callable
from dataclasses import replace

from benchmark_broker import Bench, Figures
from benchmark_fleet import BROKER_CPU, CLIENT_CPU, WAITING, run_fleet
from benchmark_stack_systems import OUT, SIZES, Load, Stack, backlog, long_round_ms, records_for, with_kafka
from benchmark_turns import TO_KAFKA, Target, row_in_turns, take_turns

RATE, CPU = "k records/s", "CPU µs/record"
WAITING_SIZES = {"100 B": 100, "10 KiB": 10_240}


def rate_and_cpu(name: str, load: Load) -> Figures:
    return {f"{name}: {RATE}": load.rate, f"{name}: {CPU}": load.cpu_microseconds}


def for_each_size(bench: Bench, name: str, run: Callable[[Stack, int], Load]) -> list[Figures]:
    def measure(stack: Stack) -> Figures:
        figures: Figures = {}
        for label, size in SIZES.items():
            figures |= rate_and_cpu(f"{name}, {label}", run(stack, size))
        return figures

    return take_turns(bench, with_kafka(bench), measure)


def read(bench: Bench, stack: Stack, mode: str, size: int) -> Load:
    return stack.load(mode, topic=backlog(size), out=OUT.name, records=records_for(bench, size),
                      ms=long_round_ms(bench))


def producer(bench: Bench) -> list[Figures]:
    return for_each_size(bench, "one producer",
                         lambda stack, size: stack.load("produce", topic=OUT.name, size=size, ms=long_round_ms(bench)))


def consumer(bench: Bench) -> list[Figures]:
    """librdkafka has no loop of its own, so the program polls. One read of each backlog fills the page cache."""
    def run(stack: Stack, size: int) -> Load:
        return read(bench, stack, "run" if stack.varve else "poll", size)

    for stack in with_kafka(bench).values():
        for size in SIZES.values():
            read(bench, stack, "poll", size)
    return for_each_size(bench, "Run", run)


def transform(bench: Bench) -> list[Figures]:
    return for_each_size(bench, "Transform", lambda stack, size: read(bench, stack, "copy", size))


def waiting(bench: Bench) -> list[Figures]:
    def measure(stack: Stack) -> Figures:
        figures: Figures = {}
        for label, size in WAITING_SIZES.items():
            fleet = replace(WAITING, value_bytes=size, warm_up_seconds=0.3)
            report = run_fleet(stack.build, stack.endpoint, fleet, long_round_ms(bench) / 1000, OUT)
            name = f"32 waiting producers with TLS, {label}"
            figures |= {f"{name}: {RATE}": report["records/s"] / 1000, f"{name}: p99 ms": report["p99 ms"],
                        f"{name}: {CPU}": report[BROKER_CPU] + report[CLIENT_CPU]}
        return figures

    return take_turns(bench, with_kafka(bench, secure=True), measure)


def against_kafka(name: str, least: dict[str, float]) -> list[Target]:
    return [Target(TO_KAFKA, f"{name}, {label}: {RATE}", least=ratio) for label, ratio in least.items()]


ROWS = [
    row_in_turns("stack-consumer", consumer, *against_kafka("Run", {"100 B": 1.5, "1 KiB": 0.75})),
    row_in_turns("stack-transform", transform, *against_kafka("Transform", {"100 B": 2, "1 KiB": 1.8})),
    row_in_turns("stack-producer", producer, *against_kafka("one producer", dict.fromkeys(SIZES, 2.5))),
    row_in_turns("stack-waiting", waiting,
                 *against_kafka("32 waiting producers with TLS", dict.fromkeys(WAITING_SIZES, 1))),
]
