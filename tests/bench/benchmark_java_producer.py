"""Loads brokers with Kafka's own ProducerPerformance, whose producer keeps all its defaults."""

import contextlib
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import IO

import registry_clients
from benchmark_broker import Bench, BenchmarkError, Figures
from benchmark_kafka import System
from benchmark_threads import between, read_threads, seconds_by_name, single_threads

PROGRAM = Path(__file__).resolve().parent / "RepeatedProducerPerformance.java"
SUMMARY = re.compile(r"(\d+) records sent, ([\d.]+) records/sec .* 99\.9th")
BUSIEST_SINGLE = "busiest single thread, s/GB"


class JavaProducer:
    def __init__(self, commands: IO[str], output: IO[str]) -> None:
        self._commands, self._output = commands, output

    def write(self, bootstrap: str, topic: str, records: int, record_bytes: int) -> float:
        """Returns the records per second. The tool only prints the error of a record, so its count is checked."""
        print("--topic", topic, "--num-records", records, "--record-size", record_bytes, "--throughput", -1,
              "--bootstrap-server", bootstrap, file=self._commands, flush=True)
        lines = []
        while (line := self._output.readline()) not in ("done\n", ""):
            lines.append(line)
        summary = SUMMARY.search("".join(lines))
        if not summary or int(summary[1]) != records:
            raise BenchmarkError(f"ProducerPerformance did not write {records} records: {''.join(lines)[-1000:]}")
        return float(summary[2])

    def measure(self, system: System, topic: str, total_bytes: int, record_bytes: int) -> Figures:
        """Only varve has figures for its threads. Those for a name are the sum over all brokers."""
        records = total_bytes // record_bytes
        gigabytes = records * record_bytes / 1e9
        cpu, before = system.cpu_seconds(), [read_threads(pid) for pid in system.pids]
        rate = self.write(system.bootstrap, topic, records, record_bytes)
        figures = {"MB/s": rate * record_bytes / 1e6, "CPU s/GB": (system.cpu_seconds() - cpu) / gigabytes}
        brokers = [between(old, read_threads(pid)) for old, pid in zip(before, system.pids, strict=True)]
        os.sync()  # The next system must not pay for these dirty pages.
        if system.name == "Kafka":
            return figures
        figures[BUSIEST_SINGLE] = max(each.running for broker in brokers for each in single_threads(broker)) / gigabytes
        names = seconds_by_name([thread for broker in brokers for thread in broker])
        return figures | {f"threads {name}, s/GB": seconds / gigabytes for name, seconds in names.items()
                          if seconds >= sum(names.values()) / 200}


@contextlib.contextmanager
def java_producer(_: Bench) -> Iterator[JavaProducer]:
    """The heap and the collector are those of kafka-producer-perf-test.sh."""
    command = ["java", "-Xmx512m", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-Duser.language=en", "-Duser.country=US",
               "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", registry_clients.java_classpath(), PROGRAM]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True) as process:
        try:
            assert process.stdin and process.stdout
            yield JavaProducer(process.stdin, process.stdout)
        finally:
            process.kill()
