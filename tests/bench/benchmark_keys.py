"""The rows keys-* of scripts/benchmark: reads by key, records that are stored once, and state in Transform."""

import contextlib
import random
import subprocess
from collections.abc import Iterator
from pathlib import Path

import registry_clients
from benchmark_broker import Bench, Figures, Row
from benchmark_fleet import Endpoint
from benchmark_kafka import System, create_topic, running_kafka
from benchmark_stack_systems import PARTITIONS, Load, Stack, new_name, round_ms
from benchmark_turns import VARVE, Target, row_in_turns, take_turns

PROGRAM = "tests/bench/key_load"
INDEXED, STATE = ("key.index=true",), ("key.index=true", "cleanup.policy=compact")


@contextlib.contextmanager
def three_brokers(bench: Bench) -> Iterator[Stack]:
    with bench.cluster() as cluster:
        system = System(VARVE, cluster.bootstrap, [broker.pid for broker in cluster])
        stack = Stack(bench, Endpoint(system, "grpc", cluster.servers, ("", ""), None), cluster)
        # The brokers make their journal files, which they then reuse.
        stack.load("produce", PROGRAM, topic=new_topic(stack), size=1024, ms=round_ms(bench))
        yield stack


def new_topic(stack: Stack, settings: tuple[str, ...] = (), partitions: int = PARTITIONS) -> str:
    name = new_name() + (".state" if settings == STATE else "")
    stack.cluster.varve("topic", "create", name, "-p", partitions, *(f"--set={s}" for s in settings))
    return name


def filled(stack: Stack, keys: int, records: int, settings: tuple[str, ...] = (), partitions: int = PARTITIONS) -> str:
    topic = new_topic(stack, settings, partitions)
    stack.load("produce", PROGRAM, topic=topic, keys=keys, records=records, indexed=int(bool(settings)), ms=280_000)
    return topic


def median_seconds(bench: Bench, stack: Stack, method: str, topic: str, keys: int) -> float:
    """Asks the leader of partition 0 for random records, one at a time. Each key is its record's number."""
    from varve_harness import rpc  # It needs grpcio, which most rows do not.

    def request(number: int) -> bytes:
        fields: dict[str, object] = (
            {"topic": topic, "keys": [{"key": b"%d" % number}]} if method == "ReadKeys"
            else {"partitions": [{"topic": topic, "offset": number, "max_bytes": 1}], "max_bytes": 1})
        encoded = rpc.MESSAGES[f"{method}Request"](**fields).SerializeToString()
        return bytes([len(encoded)]) + encoded

    file = bench.directory / "requests"
    file.write_bytes(b"".join(map(request, random.choices(range(keys), k=bench.size("CALLS", 2000, 20)))))
    return stack.load("call", PROGRAM, to=stack.cluster.api.leader(topic, 0).grpc, file=file,
                      method=f"varve.v1.LogService/{method}").seconds


def reads(bench: Bench) -> list[Figures]:
    def measure(stack: Stack) -> Figures:
        fetch = median_seconds(bench, stack, "Fetch", single, 100)
        read = median_seconds(bench, stack, "ReadKeys", few, keys)
        return {"fetch: p50 µs": 1e6 * fetch, "read by key: p50 µs": 1e6 * read, "read by key / fetch": read / fetch,
                "the same in batches of one": median_seconds(bench, stack, "ReadKeys", single, 100) / fetch,
                "read by key / fetch of its batch": read / median_seconds(bench, stack, "Fetch", few, keys),
                "ten times the keys": median_seconds(bench, stack, "ReadKeys", many, 10 * keys) / read,
                f"{PARTITIONS} partitions / one": median_seconds(bench, stack, "ReadKeys", wide, keys) / read}

    stack, keys = bench.keep(three_brokers), bench.size("KEYS", 1_000_000, 1000)
    few, many, wide = (filled(stack, count, count, INDEXED, partitions)
                       for count, partitions in ((keys, 1), (10 * keys, 1), (keys, PARTITIONS)))
    single = new_topic(stack, INDEXED, partitions=1)
    for number in range(100):
        stack.cluster.api.produce(single, ["x" * 100], key=b"%d" % number)
    return take_turns(bench, {VARVE: stack}, measure)


def writes(bench: Bench) -> list[Figures]:
    def measure(stack: Stack) -> Figures:
        def load(mode: str, topic: str, **more: object) -> float:
            return stack.load(mode, PROGRAM, topic=topic, ms=round_ms(bench), **more).rate

        figures = {f"indexed / plain, {label}": load("produce", indexed, size=size, indexed=1)
                   / load("produce", plain, size=size) for label, size in (("100 B", 100), ("1 KiB", 1024))}
        once = load("wait", ids, once=1)
        return figures | {"SendOnce: k/s": once, "SendOnce / SendSync": once / load("wait", plain)}

    stack = bench.keep(three_brokers)
    plain, indexed, ids = new_topic(stack), new_topic(stack, INDEXED), new_topic(stack, INDEXED)
    return take_turns(bench, {VARVE: stack}, measure)


def sizes(bench: Bench) -> tuple[int, int, int]:
    """The records and the keys of a running total, and the keys that a new member takes over."""
    keys = bench.size("KEYS", 1_000_000, 1000)
    return 2 * keys, keys // 10, keys


def total(stack: Stack, topic: str, records: int, state: str, **more: object) -> Load:
    return stack.load("total", PROGRAM, topic=topic, out=new_topic(stack), records=records, state=state,
                      group=state.removesuffix(".state") or new_name(), **more)


def state(bench: Bench) -> list[Figures]:
    def measure(stack: Stack) -> Figures:
        kept = total(stack, topic, records, new_topic(stack, STATE)).rate
        return {"a total: k/s": kept, "with state / without": kept / total(stack, topic, records, "").rate}

    stack, (records, keys, _) = bench.keep(three_brokers), sizes(bench)
    topic = filled(stack, keys, records)
    return take_turns(bench, {VARVE: stack}, measure)


def versus_streams(bench: Bench) -> Figures:
    stack, (records, keys, many_keys) = bench.keep(three_brokers), sizes(bench)
    rate = total(stack, filled(stack, keys, records), records, new_topic(stack, STATE)).rate
    topic, totals = filled(stack, many_keys, many_keys), new_topic(stack, STATE)
    total(stack, topic, many_keys, totals)
    stack.load("produce", PROGRAM, topic=topic, records=1000)
    first = total(stack, topic, 1, totals, first=1).seconds
    figures = {"varve: k/s": rate, "varve: first output, s": first}
    if not bench.with_kafka:
        return figures
    kafka = bench.shared.keep(running_kafka)
    for name in "totals-in", "many-keys", "totals":
        create_topic(kafka, name, PARTITIONS)
    output = subprocess.check_output(
        ["java", f"-Djava.io.tmpdir={bench.directory}", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp",
         registry_clients.java_classpath(), Path(__file__).with_name("StreamsTotal.java"), kafka.bootstrap,
         *map(str, sizes(bench))], text=True, timeout=900)
    their_rate, their_first = map(float, output.split())
    return figures | {"Streams: k/s": their_rate / 1000, "Streams: first output, s": their_first,
                      "rate / Streams": 1000 * rate / their_rate, "first output / Streams": first / their_first}


ROWS = [
    row_in_turns("keys-reads", reads, Target(VARVE, "read by key / fetch", most=2),
                 Target(VARVE, "ten times the keys", most=1.5)),
    row_in_turns("keys-writes", writes, Target(VARVE, "indexed / plain, 1 KiB", least=0.7),
                 Target(VARVE, "SendOnce / SendSync", least=0.6)),
    row_in_turns("keys-state", state, Target(VARVE, "with state / without", least=0.5)),
    Row("keys-streams", "a running total has twice the rate of Kafka Streams, and a new member needs a tenth of the "
        "time to its first output", versus_streams,
        lambda figures: figures.get("rate / Streams", 2) >= 2 and figures.get("first output / Streams", 0) <= 0.1,
        warm_kafka=True),
]
