"""The row stack-waits of scripts/benchmark: commands with so little work that any fixed wait shows."""

import statistics
import time

from benchmark_broker import Bench, Figures
from benchmark_fleet import by_round
from benchmark_stack_systems import PARTITIONS, Stack, new_name, plain_varve
from benchmark_turns import VARVE, Target, row_in_turns, take_turns
from varve_harness import wait_for

START, COMPACT, CREATE = "topic list: ms", "topic compact until its pass: ms", "topic create with a broker down: ms"


def start_of_a_command(stack: Stack) -> Figures:
    return {START: 1000 * statistics.median(stack.command("topic", "list").seconds for _ in range(5))}


def compaction(stack: Stack) -> Figures:
    """Ends when the leader has removed the older of two records with the same key."""
    cluster, topic = stack.cluster, new_name()
    cluster.create_topic(topic, 1, 3, {"cleanup.policy": "compact"})
    cluster.api.produce(topic, ["old", "new"], key=b"key")
    began = time.monotonic()
    stack.command("topic", "compact", topic)
    wait_for(lambda: len(cluster.api.fetch(topic, 0).records) == 1, "the compaction", pause=0.02)
    return {COMPACT: 1000 * (time.monotonic() - began)}


def creation(stack: Stack) -> Figures:
    return {CREATE: 1000 * stack.command("topic", "create", new_name(), "-p", PARTITIONS, "--timeout", "60s").seconds}


def waits(bench: Bench) -> list[Figures]:
    stacks = bench.keep(plain_varve)
    results = [take_turns(bench, stacks, start_of_a_command), take_turns(bench, stacks, compaction)]
    for stack in stacks.values():
        stack.cluster[3].stop()
    try:
        results.append(take_turns(bench, stacks, creation))
    finally:
        for stack in stacks.values():
            stack.cluster[3].start()
            stack.endpoint.brokers.pids[2] = stack.cluster[3].pid
    return by_round(*results)


ROWS = [row_in_turns("stack-waits", waits, Target(VARVE, COMPACT, most=1000), Target(VARVE, CREATE, most=1000))]
