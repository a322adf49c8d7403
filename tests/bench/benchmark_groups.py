"""What scripts/benchmark measures of producers' numbers, consumer groups and compaction."""

import time
from concurrent.futures import ThreadPoolExecutor

from benchmark_broker import RUN_SECONDS, BenchmarkError
from benchmark_rows import Row

SIZE = ("--size", "1KiB")
PRODUCERS = 10_000
COMPACT = ("--config", "cleanup.policy=compact", "--config", "segment.bytes=16MiB")


def idempotence(bench):
    """As fast as possible, with producers that number their records and with one that does not."""
    rates = {}
    for name, options in (("with", ()), ("without", ("--no-idempotence",))):
        with bench.broker() as broker:
            report = bench.perf(broker, "produce", *SIZE, "--partitions", "8", "--duration", "8s", *options)
        rates[name] = report["bytes_per_second"] / 1e6
    return {"idempotent MB/s": rates["with"], "not idempotent MB/s": rates["without"],
            "ratio": rates["with"] / rates["without"]}


def baseline(bench, broker, load, duration):
    """The latency of a load by itself. A fresh broker is slower than one at work: its first run does not count."""
    bench.perf(broker, *load, "--duration", "3s")
    return bench.perf(broker, *load, "--duration", duration)["latency_us"]


def producers(bench):
    """One partition, 1,000 records/s, before and after 10,000 other producers have sent a record to it."""
    paced = ("produce", *SIZE, "--partitions", "1", "--rate", "1000", "--linger", "0s")
    with bench.broker() as broker:
        few = baseline(bench, broker, paced, "10s")
        resident = broker.resident_kib()
        many = bench.perf(broker, *paced, "--duration", "10s", "--producers-before", str(PRODUCERS))["latency_us"]
        grown = broker.resident_kib() - resident
    return {"p50 ms": few["p50"] / 1e3, "p99 ms": few["p99"] / 1e3, "10,000 producers: p50 ms": many["p50"] / 1e3,
            "10,000 producers: p99 ms": many["p99"] / 1e3, "resident bytes for each": grown * 1024 / PRODUCERS}


def commits(bench):
    """Commits of one offset, one after another, by one group and by 100."""
    figures = {}
    with bench.broker() as broker:
        for groups in (1, 100):
            report = bench.perf(broker, "commits", "--groups", str(groups), "--duration", "6s")
            figures[f"{groups} groups: commits/s"] = report["records_per_second"]
            figures[f"{groups} groups: p50 ms"] = report["latency_us"]["p50"] / 1e3
            figures[f"{groups} groups: p99 ms"] = report["latency_us"]["p99"] / 1e3
    return figures


def rebalance(bench):
    """100 members read 1,000 partitions under a steady load; one more joins, one leaves, one falls silent."""
    with bench.broker() as broker:
        report = bench.perf(broker, "rebalance")
    gaps = report["latency_us"]
    figures = {"needless revocations": report["settings"]["needless_revocations"],
               "records/s": report["records_per_second"],
               "calm: gap p99 ms": gaps["calm"]["p99"] / 1e3, "calm: gap max ms": gaps["calm"]["max"] / 1e3}
    for change in ("join", "leave", "silence"):
        staying, moved, handover = (gaps[f"{change}_{kind}"] for kind in ("staying", "moved", "handover"))
        figures |= {f"{change}: moved": moved["count"], f"{change}: staying, gap p99 ms": staying["p99"] / 1e3,
                    f"{change}: staying, gap max ms": staying["max"] / 1e3,
                    f"{change}: moved, gap p50 ms": moved["p50"] / 1e3,
                    f"{change}: moved, gap max ms": moved["max"] / 1e3,
                    f"{change}: handover max ms": handover["max"] / 1e3}
    return figures


def rebalance_met(figures):
    return (figures["needless revocations"] == 0 and figures["join: moved, gap max ms"] <= 1000
            and figures["leave: moved, gap max ms"] <= 1000)


def compaction(bench):
    """2,000 keyed records/s, alone, and while 1 GB of another topic is compacted. Then the same broker's throughput."""
    paced = ("produce", *SIZE, "--partitions", "8", "--keys", "1000", "--rate", "2000", "--linger", "0s")
    with bench.broker() as broker:
        alone = baseline(bench, broker, paced, "15s")
        broker.varve("topic", "create", "state", "-p", "1", *COMPACT, "--config", "min.compaction.lag.ms=30000")
        written = bench.perf(broker, "produce", "--topic", "state", *SIZE, "--keys", "50000", "--records", "1000000",
                             "--warmup", "0s")["bytes"]
        started = time.monotonic()
        broker.varve("topic", "alter", "state", "--set", "min.compaction.lag.ms=0")
        broker.varve("topic", "compact", "state")
        with ThreadPoolExecutor() as pool:
            probe = pool.submit(bench.perf, broker, *paced, "--duration", "5s")
            # The gauge of waiting bytes may read zero before the pass has begun.
            while (broker.metric("varve_compacted_records_total") == 0
                   or broker.metric("varve_compaction_waiting_bytes") > 0):
                if time.monotonic() - started > RUN_SECONDS:
                    raise BenchmarkError(f"compaction did not finish within {RUN_SECONDS} s; see {broker.log}")
                time.sleep(0.1)
            rate = written / 1e6 / (time.monotonic() - started)
        beside = probe.result()["latency_us"]
        removed = broker.metric("varve_compacted_records_total")
        most = bench.perf(broker, "produce", *SIZE, "--partitions", "8", "--duration", "5s")["bytes_per_second"] / 1e6
        resident = broker.status_kib("VmHWM")
    return {"compacted MB/s": rate, "produce MB/s": most, "compacted / produced": rate / most,
            "records removed": removed, "produce p50 ms": alone["p50"] / 1e3, "produce p99 ms": alone["p99"] / 1e3,
            "beside compaction p50 ms": beside["p50"] / 1e3, "beside compaction p99 ms": beside["p99"] / 1e3,
            "peak resident MiB": resident / 1024, "bare synced stream MB/s": bench.bare_stream()}


ROWS = [
    Row("idempotence", "none", idempotence, lambda figures: True),
    Row("producers", "none", producers, lambda figures: True),
    Row("commits", "none", commits, lambda figures: True),
    Row("rebalance", "partitions that stay are never revoked; moved ones stand at most 1 s", rebalance, rebalance_met),
    Row("compaction", "0.4 x the same broker's produce throughput; 192 MiB resident", compaction,
        lambda figures: figures["compacted / produced"] >= 0.4 and figures["peak resident MiB"] <= 192),
]
