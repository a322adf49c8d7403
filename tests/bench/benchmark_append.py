"""The row conditional-append of scripts/benchmark: one writer that waits for each record."""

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


ROWS = [Row("conditional-append", "one conditional writer reaches 0.9 times the rate of SendSync", conditional_append,
            lambda figures: figures["ratio"] >= 0.9)]
