"""The rows of scripts/benchmark in which a million short-lived clients leave their state on one broker."""

import contextlib
import functools
import time
from typing import TYPE_CHECKING

from benchmark_broker import Bench, Figures, Row

if TYPE_CHECKING:
    from varve_harness.client_churn import ClientChurn, Producer

AT_ONCE = 4096
MEMORY_MIB = 512


def use(churn: "ClientChurn", kind: str, start: int, clients: int) -> "list[Producer]":
    names = [f"job-{number % 32}-{number // 32}" for number in range(start, min(start + AT_ONCE, clients))]
    if kind == "groups":
        churn.commit_offsets(names)
        return []
    ids = [None if kind == "producers" else name for name in names]
    producers = churn.init(ids)
    churn.produce(ids, producers)
    if kind == "transactional-ids":
        churn.commit(names, producers)
    return producers


def measure(kind: str, bench: Bench) -> Figures:
    """All clients use one partition. At the end, the first one must still be remembered, and all are listed."""
    from varve_harness.client_churn import ClientChurn  # The other rows do not need its packages.

    clients = bench.size("CLIENTS", 1_000_000, 300)
    with bench.cluster(1, {"memory.limit": f"{MEMORY_MIB}MiB"}) as cluster:
        cluster.create_topic("t")
        with contextlib.closing(ClientChurn(cluster.bootstrap, "t", connections=256)) as churn:
            churn.await_coordinators()
            started = time.monotonic()
            first = use(churn, kind, 0, clients)[:1]
            for start in range(AT_ONCE, clients, AT_ONCE):
                use(churn, kind, start, clients)
            seconds = time.monotonic() - started
            listed = churn.count_listed(kind)
            listing_seconds = time.monotonic() - started - seconds
            if kind == "producers":
                remembered = 0 <= churn.produce([None], first)[0] < AT_ONCE
            elif kind == "groups":
                remembered = bool(cluster.api.call("FetchOffsets", group="job-0-0").offsets)
            else:
                churn.commit(["job-0-0"], first)
                remembered = churn.init(["job-0-0"])[0][0] == first[0][0]
        return {"clients": clients, "seconds": seconds, "refusals": len(churn.refusals), "first remembered": remembered,
                "listed": listed, "listing seconds": listing_seconds,
                "broker CPU s": cluster[1].cpu_seconds(), "peak resident MiB": cluster[1].memory_mib("VmHWM")}


def met(figures: Figures) -> bool:
    return (not figures["refusals"] and figures["first remembered"] == 1 and figures["listed"] >= figures["clients"]
            and figures["peak resident MiB"] <= MEMORY_MIB)


ROWS = [Row(f"used-{kind}", f"no refusal, and at most {MEMORY_MIB} MiB resident", functools.partial(measure, kind), met)
        for kind in ("transactional-ids", "producers", "groups")]
