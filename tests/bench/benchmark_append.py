"""The rows of scripts/benchmark for conditional appends."""

import statistics
import subprocess

from benchmark_broker import Bench, Figures, Row, load_seconds

ORDER = ("append", "send", "send", "append")  # A drift of the machine then affects both alike.


def conditional_append(bench: Bench) -> Figures:
    rates: dict[str, list[float]] = {"append": [], "send": []}
    with bench.cluster() as cluster:
        for number, mode in enumerate(ORDER):
            topic = f"load{number}"
            cluster.create_topic(topic)
            command = [bench.built("tests/bench/append_load"), cluster.servers, topic, mode, load_seconds(bench) / 2]
            rates[mode].append(float(subprocess.check_output([str(word) for word in command])))
    appends, sends = statistics.mean(rates["append"]), statistics.mean(rates["send"])
    return {"Append, records/s": appends, "SendSync, records/s": sends, "ratio": appends / sends}


def key_condition(bench: Bench) -> Figures:
    stored, conflicts = {"keys": 0, "end": 0}, {"keys": 0, "end": 0}
    seconds = load_seconds(bench)
    with bench.cluster() as cluster:
        for number, mode in enumerate(("keys", "end", "end", "keys")):
            topic = f"load{number}"
            cluster.create_topic(topic)
            command = [bench.built("tests/bench/append_load"), cluster.servers, topic, mode, seconds / 2]
            counts = subprocess.check_output([str(word) for word in command]).split()
            stored[mode] += int(counts[0])
            conflicts[mode] += int(counts[1])
    figures: Figures = {}
    for mode, title in ("keys", "condition on keys"), ("end", "expected offset"):
        figures[f"{title}, records/s"] = stored[mode] / seconds
        figures[f"{title}, % conflicts"] = 100 * conflicts[mode] / (stored[mode] + conflicts[mode])
    return figures | {"ratio": stored["keys"] / stored["end"]}


ROWS = [Row("conditional-append", "one conditional writer reaches 0.9 times the rate of SendSync", conditional_append,
            lambda figures: figures["ratio"] >= 0.9),
        Row("key-condition", "16 writers of different keys on one partition have under 1 % conflicts, and store 4 "
            "times as much as with an expected offset", key_condition,
            lambda figures: figures["condition on keys, % conflicts"] < 1 and figures["ratio"] >= 4)]
