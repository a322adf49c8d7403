"""The rows stack-* of scripts/benchmark that compare a feature with the plainest way to do its work.

Both run on the same brokers, one after the other. Each has a small and a large input."""

import http.client
import json
import queue
import random
import time
from collections.abc import Callable, Mapping
from pathlib import Path

from benchmark_broker import Bench, BenchmarkError, Figures
from benchmark_fleet import by_round
from benchmark_kafka import create_varve_topic
from benchmark_run import run_python
from benchmark_stack_systems import (AMQP, LIBRDKAFKA, LIBVARVE, OUT, PARTITIONS, SIZES, Load, Stack, backlog, new_name,
                                     plain_varve, records_for, round_ms, secure_varve)
from benchmark_turns import VARVE, Target, row_in_turns, take_turns

QUEUE_SIZES = {"100 B": 100, "16 KiB": 16_384}
FETCH_SIZES = {"100 B": 100, "10 KiB": 10_240}
LINE_SIZES = {"100 B": 100, "4 KiB": 4096}
CHECKED_SIZES = {"440 B": 440, "4 KiB": 4096}
IN_FLIGHT = 500
# For each feature and what it is compared with, the loads of both.
Comparisons = Mapping[tuple[str, str], tuple[Load, Load]]


def share_name(feature: str, reference: str, label: str) -> str:
    return f"{feature} / {reference}, {label}"


def compare(bench: Bench, stacks: Mapping[str, Stack], sizes: Mapping[str, int],
            run: Callable[[Stack, int], Comparisons]) -> list[Figures]:
    def measure(stack: Stack) -> Figures:
        figures: Figures = {}
        for label, size in sizes.items():
            for (feature, reference), (load, other) in run(stack, size).items():
                figures |= {f"{feature}, {label}: k/s": load.rate,
                            share_name(feature, reference, label): load.rate / other.rate}
        return figures

    return take_turns(bench, stacks, measure)


def timed(bench: Bench, most_records: int, step: Callable[[int], int]) -> Load:
    """Repeats `step`, which gets the number of records so far and returns the new one."""
    began, records = time.monotonic(), 0
    while records < most_records and time.monotonic() - began < round_ms(bench) / 1000:
        records = step(records)
    return Load(records, time.monotonic() - began)


def queues(bench: Bench) -> list[Figures]:
    def run(stack: Stack, size: int) -> Comparisons:
        def both(mode: str, **more: object) -> tuple[Load, Load]:
            ours, other = (stack.load(mode, program, queue=name, size=size, window=IN_FLIGHT, ms=round_ms(bench),
                                      **more) for program in (LIBVARVE, AMQP))
            return ours, other

        stack.cluster.varve("queue", "create", name := new_name())
        sent = both("send")
        worked = both("work", records=sum(each.records for each in sent) * 2 // 5)
        stack.cluster.varve("queue", "delete", name, "--yes")
        return {("queue SendAsync", "AMQP"): sent, ("queue Run", "AMQP"): worked}

    return compare(bench, bench.keep(plain_varve), QUEUE_SIZES, run)


def consume_group(bench: Bench, stack: Stack, size: int) -> Load:
    """Python's stubs with the default credit. They report each reply, and look at no record."""
    from varve_harness import rpc  # It needs grpcio, which most rows do not.

    def take(records: int) -> int:
        reply = next(replies)
        if reply.id:
            requests.put(request(processed=[reply.id]))
        return records + len(reply.records)

    request, requests = rpc.MESSAGES["ConsumeGroupRequest"], queue.SimpleQueue[object]()
    requests.put(request(open={"group": new_name(), "subscription": {"topics": [backlog(size)]}}))
    replies = stack.cluster[1].channel.stream_stream(
        "/varve.v1.GroupService/ConsumeGroup", request.SerializeToString,
        rpc.MESSAGES["ConsumeGroupReply"].FromString)(iter(requests.get, None), timeout=120)
    try:
        while not (first := take(0)):
            pass
        return timed(bench, records_for(bench, size) - first, take)
    finally:
        requests.put(None)
        replies.cancel()


def stubs(bench: Bench) -> list[Figures]:
    def run(stack: Stack, size: int) -> Comparisons:
        native = stack.load("poll", topic=backlog(size), records=records_for(bench, size), ms=round_ms(bench))
        return {("ConsumeGroup", "libvarve"): (consume_group(bench, stack, size), native)}

    return compare(bench, bench.keep(plain_varve), SIZES, run)


def many_partitions(bench: Bench) -> list[Figures]:
    """The reads come first, because the writes add to their topics. They include the command's start and the member's
    join, so the backlog must be long enough that they measure more than those."""
    def read(stack: Stack, size: int) -> Comparisons:
        consume = ("consume", "-q", "-e", f"wide-{size}")
        member = stack.command(*consume, "-g", new_name(), records=counts[size])
        alone = stack.command(*consume, records=counts[size])
        return {("consume -g, 1,000 partitions", "no group"): (member, alone)}

    def write(stack: Stack, size: int) -> Comparisons:
        wide, narrow = (stack.load("produce", topic=topic, size=size, ms=round_ms(bench))
                        for topic in (f"wide-{size}", OUT.name))
        return {("writing, 1,000 partitions", f"{PARTITIONS} partitions"): (wide, narrow)}

    stacks, counts = bench.keep(plain_varve), {size: records_for(bench, size, 1 / 2) for size in SIZES.values()}
    for stack in stacks.values():
        for size, count in counts.items():
            create_varve_topic(stack.cluster, f"wide-{size}", 20 if bench.tiny else 1000)
            stack.load("produce", topic=f"wide-{size}", size=size, records=count)
    results = by_round(compare(bench, stacks, SIZES, read), compare(bench, stacks, SIZES, write))
    for stack in stacks.values():
        stack.cluster.varve("topic", "delete", *(f"wide-{size}" for size in counts), "--yes")
    return results


def json_lines(bench: Bench, size: int, count: int, as_records: bool = False) -> Path:
    """A file whose lines are JSON objects of this size, or the input of `--records jsonl` with those values."""
    chance = random.Random(1)
    values = [json.dumps({"user": chance.getrandbits(20), "text": chance.randbytes(size).hex()})[:size - 2] + '"}'
              for _ in range(100)]
    lines = [json.dumps({"value": value}) if as_records else value for value in values]
    path = bench.directory / f"lines-{size}-{count}-{as_records}"
    with path.open("w") as file:
        file.writelines(lines[number % len(lines)] + "\n" for number in range(count))
    return path


def fetch_as_json(connection: http.client.HTTPConnection, topic: str, offset: int) -> int:
    """Returns the next offset. The reply is not parsed, because Python would take longer than the broker."""
    connection.request("POST", "/v1/LogService/Fetch?text=true",
                       json.dumps({"partitions": [{"topic": topic, "offset": offset}]}),
                       {"content-type": "application/json"})
    text = connection.getresponse().read()
    _, found, rest = text.rpartition(b'"nextOffset"')
    if not found:
        raise BenchmarkError(f"the JSON API has answered {text[:300]!r}")
    return int(rest.split(b'"')[1])


def json_api(bench: Bench) -> list[Figures]:
    """One call at a time from Python, to the leader of one partition."""
    def run(stack: Stack, size: int) -> Comparisons:
        def over_grpc(offset: int) -> int:
            reply = leader.call("Fetch", partitions=[{"topic": topic, "offset": offset}], plain_records=True)
            return int(reply.results[0].next_offset)

        topic = f"texts-{size}"
        leader = stack.cluster.api.leader(topic)
        connection = http.client.HTTPConnection(leader.http, timeout=60)
        try:
            as_json = timed(bench, counts[size], lambda offset: fetch_as_json(connection, topic, offset))
        finally:
            connection.close()
        return {("JSON API's fetch", "gRPC"): (as_json, timed(bench, counts[size], over_grpc))}

    stacks, counts = bench.keep(plain_varve), {size: records_for(bench, size, 1 / 6) for size in FETCH_SIZES.values()}
    for size, count in counts.items():
        lines = json_lines(bench, size, count)
        for stack in stacks.values():
            stack.cluster.create_topic(f"texts-{size}", 1, 3)
            stack.command("produce", "-q", f"texts-{size}", stdin=lines)
        lines.unlink()
    return compare(bench, stacks, FETCH_SIZES, run)


def json_values(bench: Bench) -> list[Figures]:
    def checked(stack: Stack, size: int) -> Comparisons:
        with_format, without = (stack.load("produce", topic=topic, size=size, json=1, ms=round_ms(bench) // 2 + 1)
                                for topic in ("checked", OUT.name))
        return {("value.format=json", "no format"): (with_format, without)}

    def commands(stack: Stack, size: int) -> Comparisons:
        consume, count = ("consume", "-q", "-e", f"values-{size}"), counts[size]
        decoded = stack.command(*consume, "--decode", "json", records=count)
        plain = stack.command(*consume, records=count)
        jsonl = stack.command("produce", "-q", OUT.name, "--records", "jsonl", records=count, stdin=files[size, True])
        lines = stack.command("produce", "-q", OUT.name, records=count, stdin=files[size, False])
        return {("consume --decode json", "no decoding"): (decoded, plain),
                ("produce --records jsonl", "lines"): (jsonl, lines)}

    stacks, counts = bench.keep(plain_varve), {size: records_for(bench, size, 1 / 8) for size in LINE_SIZES.values()}
    files = {(size, as_records): json_lines(bench, size, count, as_records)
             for size, count in counts.items() for as_records in (False, True)}
    for stack in stacks.values():
        create_varve_topic(stack.cluster, "checked", PARTITIONS, "value.format=json")
        for size in counts:
            create_varve_topic(stack.cluster, f"values-{size}", PARTITIONS)
            stack.command("produce", "-q", f"values-{size}", stdin=files[size, False])
    results = by_round(compare(bench, stacks, CHECKED_SIZES, checked), compare(bench, stacks, LINE_SIZES, commands))
    for file in files.values():
        file.unlink()
    return results


def tls_backlog(bench: Bench) -> list[Figures]:
    def run(stack: Stack, size: int) -> Comparisons:
        ours, other = (stack.load("poll", program, topic=backlog(size), records=records_for(bench, size, 0.5),
                                  ms=round_ms(bench)) for program in (LIBVARVE, LIBRDKAFKA))
        return {("backlog over TLS", "librdkafka"): (ours, other)}

    stacks = bench.keep(secure_varve)
    for stack in stacks.values():
        for size in SIZES.values():  # These reads fill the page cache.
            stack.load("poll", topic=backlog(size), records=records_for(bench, size, 0.5))
    return compare(bench, stacks, SIZES, run)


def python(bench: Bench) -> list[Figures]:
    """Each build with its own package. A baseline whose source is unknown is left out."""
    def run(stack: Stack, size: int) -> Comparisons:
        def both(action: str, topic: str, share: float) -> tuple[Load, Load]:
            count = records_for(bench, max(size, 512), share)
            ours, other = (
                Load(count, *json.loads(run_python("python_load.py", client, action, address, topic, new_name(), count,
                                                   size, source=stack.build.source)))
                for client, address in (("varve", stack.cluster[1].grpc), ("confluent-kafka", stack.cluster.bootstrap)))
            return ours, other

        return {("Python writes", "confluent-kafka"): both("write", OUT.name, 1 / 8),
                ("Python reads", "confluent-kafka"): both("read", backlog(size), 1 / 4)}

    return compare(bench, {name: stack for name, stack in bench.keep(plain_varve).items() if stack.build.source}, SIZES,
                   run)


def shares(feature: str, reference: str, least: float, *labels: str) -> list[Target]:
    return [Target(VARVE, share_name(feature, reference, label), least=least) for label in labels]


ROWS = [
    row_in_turns("stack-tls-backlog", tls_backlog, *shares("backlog over TLS", "librdkafka", 0.8, *SIZES)),
    row_in_turns("stack-queues", queues, *shares("queue Run", "AMQP", 0.9, *QUEUE_SIZES),
                 *shares("queue SendAsync", "AMQP", 0.9, *QUEUE_SIZES)),
    row_in_turns("stack-stubs", stubs, *shares("ConsumeGroup", "libvarve", 0.25, "100 B")),
    row_in_turns("stack-python", python, *shares("Python writes", "confluent-kafka", 0.7, *SIZES),
                 *shares("Python reads", "confluent-kafka", 0.55, *SIZES)),
    row_in_turns("stack-json-api", json_api, *shares("JSON API's fetch", "gRPC", 0.2, "10 KiB")),
    row_in_turns("stack-json-values", json_values, *shares("value.format=json", "no format", 0.8, "440 B"),
                 *shares("consume --decode json", "no decoding", 0.4, "100 B"),
                 *shares("produce --records jsonl", "lines", 0.5, "100 B")),
    row_in_turns("stack-partitions", many_partitions,
                 *shares("writing, 1,000 partitions", f"{PARTITIONS} partitions", 0.35, "100 B"),
                 *shares("consume -g, 1,000 partitions", "no group", 0.7, "100 B")),
]
