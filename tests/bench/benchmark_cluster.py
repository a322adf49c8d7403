"""What scripts/benchmark measures of three brokers on one machine, which share its processors and its disk."""

import signal
import subprocess
import threading
import time

from benchmark_rows import SPREAD, Row

RECORD_BYTES = 1024
KILLS = 10
FREEZES = 3
# What else a user may set; the best of them is what the defaults are measured against.
TUNINGS = (("--linger", "10ms"), ("--batch-bytes", "1MiB"),
           ("--batch-bytes", "1MiB", "--batch-max-bytes", "4MiB", "--buffer-bytes", "128MiB"))


def produce(bench, cluster, *arguments, seconds=8):
    """A report of `varve perf produce`, with what the brokers used during it."""
    cpu, syncs, written = cluster.cpu_seconds(), cluster.syncs(), bench.written_bytes()
    report = bench.perf(cluster, "produce", "--size", str(RECORD_BYTES), "--duration", f"{seconds}s", *arguments)
    # The warm-up is part of both, and not of the report.
    share = seconds / (seconds + 1)
    report["broker_cpu_per_gb"] = share * (cluster.cpu_seconds() - cpu) / (report["bytes"] / 1e9)
    report["syncs_per_1000"] = share * (cluster.syncs() - syncs) / (report["records"] / 1000)
    report["written_per_second"] = (bench.written_bytes() - written) / (seconds + 1)
    return report


def megabytes(report):
    return report["bytes_per_second"] / 1e6


def saturation(bench):
    """8 partitions, as fast as possible: with the client's defaults, then with other settings. All three brokers write
    to one disk, which a bare stream of writes has before and behind."""
    stream = bench.bare_stream()
    with bench.cluster() as cluster:
        cluster.varve("topic", "create", "bulk", "-p", "8")
        report = produce(bench, cluster, "--topic", "bulk")
        resident = cluster.peak_resident_kib()
        tuned = [megabytes(produce(bench, cluster, "--topic", "bulk", *tuning)) for tuning in TUNINGS]
        tuned_resident = cluster.peak_resident_kib()
    stream = (stream + bench.bare_stream()) / 2
    best = max(tuned + [megabytes(report)])
    return {"default MB/s": megabytes(report), "best tuning MB/s": best, "default / best": megabytes(report) / best,
            "broker CPU s/GB": report["broker_cpu_per_gb"], "client CPU s/GB":
            report["cpu"]["client_seconds"] / (report["bytes"] / 1e9), "peak resident MiB": resident / 1024,
            "peak resident MiB, tuned": tuned_resident / 1024,
            "fsyncs per 1,000 records": report["syncs_per_1000"],
            "written to the disk MB/s": report["written_per_second"] / 1e6, "bare stream MB/s": stream}


def latency(bench):
    """At 100 records/s, at 15 MB/s, at half of what 8 partitions take, and spread over 1,000 partitions. Light loads
    come first: the gigabytes of a heavy one keep a machine busy long after it."""
    figures = {}
    bench.rest()
    bare = bench.bare_sync("--rate", "100")["latency_us"]

    def measure(name, cluster, *arguments, seconds=10):
        report = produce(bench, cluster, *arguments, seconds=seconds)
        for percentile in ("p50", "p99", "p99.9"):
            figures[f"{name} {percentile} ms"] = report["latency_us"][percentile] / 1e3
        figures[f"{name} fsyncs per 1,000"] = report["syncs_per_1000"]

    with bench.cluster() as cluster:
        cluster.varve("topic", "create", "eight", "-p", "8")
        measure("100/s", cluster, "--topic", "eight", "--rate", "100", "--linger", "0s", seconds=20)
        measure("15 MB/s", cluster, "--topic", "eight", "--rate", str(15_000_000 // RECORD_BYTES))
        most = produce(bench, cluster, "--topic", "eight", seconds=5)["records_per_second"]
        measure("half load", cluster, "--topic", "eight", "--rate", str(int(most / 2)))
    bench.rest()
    with bench.cluster() as cluster:
        cluster.varve("topic", "create", "spread", "-p", "1000", "--timeout", "60s")
        measure("1,000 partitions", cluster, "--topic", "spread", "--rate", "2000", "--linger", "0s", *SPREAD)
    figures["bare fdatasync p50 ms"] = bare["p50"] / 1e3
    figures["bare fdatasync p99 ms"] = bare["p99"] / 1e3
    return figures


def latency_met(figures):
    slow50, slow99 = 8 * figures["bare fdatasync p50 ms"], 8 * figures["bare fdatasync p99 ms"]
    return (figures["100/s p50 ms"] <= max(1, slow50) and figures["100/s p99 ms"] <= max(4, slow99)
            and figures["15 MB/s p99 ms"] <= max(10, slow99) and figures["1,000 partitions p99 ms"] <= max(20, slow99))


def partitions(bench):
    """As fast as possible over one, 100 and 1,000 partitions."""
    figures = {}
    for count in (1, 100, 1000):
        with bench.cluster() as cluster:
            cluster.varve("topic", "create", "t", "-p", str(count), "--timeout", "60s")
            report = produce(bench, cluster, "--topic", "t")
            figures[f"{count} partitions MB/s"] = megabytes(report)
            figures[f"{count} partitions broker CPU s/GB"] = report["broker_cpu_per_gb"]
            figures[f"{count} partitions fsyncs per 1,000 records"] = report["syncs_per_1000"]
            figures[f"{count} partitions peak resident MiB"] = cluster.peak_resident_kib() / 1024
    return figures


def start(bench):
    """From the start of three processes on empty directories to the answer that the first topic exists."""
    with bench.cluster() as cluster:
        ready = time.monotonic() - cluster.started
        cluster.varve("topic", "create", "first", "-p", "8")
        return {"three ready s": ready, "first topic s": time.monotonic() - cluster.started}


class Gap:
    """The longest wait of any record, in seconds, while something happens to a broker: the records are due
    whatever the brokers do, so it is the gap of the writes."""

    def __init__(self, bench, cluster, topic, rate, seconds):
        self.report = None
        self.thread = threading.Thread(target=self.run, args=(bench, cluster, topic, rate, seconds))
        self.thread.start()
        time.sleep(1.5)  # the warm-up, and some records

    def run(self, bench, cluster, topic, rate, seconds):
        self.report = bench.perf(cluster, "produce", "--topic", topic, "--rate", str(rate), "--linger", "0s",
                                 "--size", "100", "--duration", f"{seconds}s", *SPREAD)

    def seconds(self):
        self.thread.join()
        return self.report["latency_us"]["max"] / 1e6


def await_healthy(cluster):
    while subprocess.run([cluster.bench.program, "doctor", "-s", cluster.address], capture_output=True,
                         check=False).returncode != 0:
        time.sleep(0.1)


def kill(cluster, topic):
    """kill -9 of the leader of the first partition, then its start."""
    victim = cluster.leaders(topic)[0]
    cluster.brokers[victim].process.kill()
    cluster.brokers[victim].process.wait()
    return lambda: cluster.start(victim).await_ready()


def freeze(cluster, topic):
    process = cluster.brokers[cluster.leaders(topic)[0]].process
    process.send_signal(signal.SIGSTOP)
    return lambda: process.send_signal(signal.SIGCONT)


def gaps(bench, cluster, strike, count, topic="one", rate=1000, seconds=4):
    found = []
    for _ in range(count):
        await_healthy(cluster)
        gap = Gap(bench, cluster, topic, rate, seconds)
        heal = strike(cluster, topic)
        found.append(gap.seconds())
        heal()
    return sorted(found)


def failover(bench):
    """How long writes stand when the leader is killed or frozen, of one partition and of 1,000."""
    with bench.cluster() as cluster:
        cluster.varve("topic", "create", "one", "-p", "1")
        killed = gaps(bench, cluster, kill, KILLS)
        frozen = gaps(bench, cluster, freeze, FREEZES, seconds=6)
        cluster.varve("topic", "create", "many", "-p", "1000", "--timeout", "60s")
        many = gaps(bench, cluster, kill, 1, topic="many", rate=5000, seconds=8)
    return {"killed median s": killed[len(killed) // 2], "killed max s": killed[-1], "frozen max s": frozen[-1],
            "1,000 partitions, killed, max s": many[-1]}


ROWS = [
    Row("cluster", "at least 100 MB/s; defaults at least 80 % of the best tuning; at most 12 broker CPU s/GB and "
        "192 MiB resident each", saturation,
        lambda figures: figures["best tuning MB/s"] >= 100 and figures["default / best"] >= 0.8
        and figures["broker CPU s/GB"] <= 12 and figures["peak resident MiB"] <= 192),
    Row("cluster-latency", "100/s: p50 at most 1 ms, p99 4 ms; 15 MB/s: p99 10 ms; 2,000/s over 1,000 partitions: "
        "p99 20 ms; or 8 x the bare fdatasync", latency, latency_met),
    Row("cluster-partitions", "none", partitions, lambda figures: True),
    Row("cluster-start", "the first topic within 2 s", start, lambda figures: figures["first topic s"] <= 2),
    Row("cluster-failover", "the next write within 1 s of a kill, 3 s of a freeze, 3 s over 1,000 partitions", failover,
        lambda figures: figures["killed max s"] <= 1 and figures["frozen max s"] <= 3
        and figures["1,000 partitions, killed, max s"] <= 3),
]
