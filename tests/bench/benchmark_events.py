"""The row event-cost of scripts/benchmark: the share of the CPU that events take at full load."""

import json
import subprocess

from benchmark_broker import RECORD_BYTES, SPREAD, Bench, Figures, Row, load_seconds, perf
from benchmark_threads import between, read_threads

LOG_THREADS = ("event-log", "log")
SHARE = "% of the brokers' CPU"


def event_cost(bench: Bench) -> Figures:
    """Adds the CPU time of the log's threads to the number of events times the cost of emitting one.

    Writing makes no events by itself, so small segments make retention delete all the time."""
    microseconds = float(subprocess.check_output([bench.built("tests/bench/event_cost")]))
    with bench.cluster(settings={"log.format": "json"}) as cluster:
        cluster.create_topic("load", 24, settings={"segment.bytes": 1 << 20, "retention.bytes": 1 << 20})
        for broker in cluster:
            broker.forget_log()
        before = {broker.pid: read_threads(broker.pid) for broker in cluster}
        perf(cluster.cli, "produce", "--topic", "load", "--size", RECORD_BYTES, *SPREAD,
             "--duration", f"{load_seconds(bench)}s", "--warmup", "0s")
        threads = [thread for pid, old in before.items() for thread in between(old, read_threads(pid))]
        for broker in cluster:
            broker.stop()  # This writes the events that wait. Those of the stop count too.
        lines = [json.loads(line) for broker in cluster for line in broker.log().splitlines()]
    events = sum(int(line.get("count", 1)) for line in lines if line["module"] == "event")
    total = sum(thread.running for thread in threads)
    used = sum(thread.running for thread in threads if thread.name in LOG_THREADS) + events * microseconds / 1e6
    return {"events": events, "µs to emit one": microseconds, "CPU s": total, SHARE: 100 * used / total}


ROWS = [Row("event-cost", "events take less than 1 % of the CPU at full load", event_cost,
            lambda figures: figures[SHARE] < 1)]
