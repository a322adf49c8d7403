"""Rows of scripts/benchmark: how long writes wait when their leader is lost, and how soon leaders return."""

import statistics
import time
from concurrent.futures import ThreadPoolExecutor

from benchmark_broker import SPREAD, Bench, Figures, Row, perf
from varve_harness import Cluster, wait_for

RATE = 1000


def longest_wait(cluster: Cluster, topic: str, fault: str) -> float:
    """Records are due whatever the brokers do, so their highest latency is the gap in the writes, in seconds."""
    def written() -> float:
        return sum(broker.metric("varve_records_in_total", topic=topic) or 0 for broker in cluster)

    cluster.await_healthy(120)
    leader = cluster[cluster.cli.json("topic", "describe", topic)[0]["partitions"][0]["leader_node"]]
    before = written()
    with ThreadPoolExecutor() as pool:
        load = pool.submit(perf, cluster.cli, "produce", "--topic", topic, "--rate", RATE, "--linger", "0s",
                           "--size", 100, "--warmup", "1s", "--duration", "6s", *SPREAD)
        wait_for(lambda: written() >= before + 1.5 * RATE, "the end of the warm-up", pause=0.2)
        {"killed": leader.kill, "frozen": leader.freeze, "cut off": lambda: cluster.isolate(leader.node)}[fault]()
        seconds = float(load.result()["latency_us"]["max"]) / 1e6
    {"killed": leader.start, "frozen": leader.thaw, "cut off": cluster.heal}[fault]()
    return seconds


def failover(bench: Bench) -> Figures:
    kills, others = (1, 1) if bench.tiny else (10, 3)
    with bench.cluster() as cluster:
        cluster.varve("topic", "create", "one")
        killed = [longest_wait(cluster, "one", "killed") for _ in range(kills)]
        frozen = max(longest_wait(cluster, "one", "frozen") for _ in range(others))
        cluster.varve("topic", "create", "many", "-p", bench.size("PARTITIONS", 1000, 6), "--timeout", "60s")
        many = longest_wait(cluster, "many", "killed")
    # The relay that cuts links adds latency, so the other faults run without it.
    with bench.cluster(cuttable=True) as cluster:
        cluster.varve("topic", "create", "one")
        cut_off = max(longest_wait(cluster, "one", "cut off") for _ in range(others))
    return {"killed median s": statistics.median(killed), "killed max s": max(killed), "frozen max s": frozen,
            "cut off max s": cut_off, "many partitions, killed, s": many}


def leaders_return(bench: Bench) -> Figures:
    """The time counts from the launch of the new process until that broker leads 99 % of its former number again."""
    partitions = bench.size("PARTITIONS", 5000, 30)
    with bench.cluster() as cluster:
        def leaders() -> list[int]:
            return [broker["leaders"] for broker in cluster.cli.json("broker", "list")]

        for first in range(0, partitions, 1000):
            cluster.varve("topic", "create", f"t{first}", "-p", min(1000, partitions - first), "--timeout", "120s")
        wait_for(lambda: min(leaders()) >= 0.99 * (partitions // 3), "even leaders", 600, pause=0.5)
        cluster.cli.await_success("broker", "can-stop", 3, seconds=120)
        before = leaders()[2]
        cluster[3].stop()
        launched = time.monotonic()
        cluster[3].launch()
        cluster[3].await_ready(300)
        ready = time.monotonic()
        wait_for(lambda: leaders()[2] >= 0.99 * before, "the leaders to return", 600, pause=0.5)
        return {"leaders back s": time.monotonic() - launched, "ready s": ready - launched, "leaders": before}


ROWS = [Row("cluster-failover",
            "the next write within 1 s of a kill, and 3 s of a freeze, a cut or with many partitions",
            failover, lambda figures: figures["killed max s"] <= 1 and max(figures.values()) <= 3),
        Row("leaders-return", "a restarted broker has its leaders back within 30 s",
            leaders_return, lambda figures: figures["leaders back s"] <= 30)]
