"""The rows of scripts/benchmark in which a million short-lived clients leave their state on one broker."""

import contextlib
import functools
import os
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING

from benchmark_broker import Bench
from benchmark_rows import Row

if TYPE_CHECKING:
    from varve_harness.client_churn import ClientChurn, Producer

CLIENTS = int(os.environ.get("BENCHMARK_CLIENTS", "1000000"))
AT_ONCE = 4096
MEMORY_MIB = 512


def use(churn: "ClientChurn", kind: str, start: int) -> "list[Producer]":
    names = [f"job-{number % 32}-{number // 32}" for number in range(start, min(start + AT_ONCE, CLIENTS))]
    if kind == "groups":
        churn.commit_offsets(names)
        return []
    ids = [None if kind == "producers" else name for name in names]
    producers = churn.init(ids)
    churn.produce(ids, producers)
    if kind == "transactional-ids":
        churn.commit(names, producers)
    return producers


def measure(kind: str, bench: Bench) -> dict[str, float]:
    """All clients use one partition. At the end, the first one must still be remembered, and all are listed."""
    # Imported here, because the other rows do not need the harness's packages.
    sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/support"))
    from varve_harness import Cluster
    from varve_harness.client_churn import ClientChurn

    with Cluster(1, {"memory.limit": f"{MEMORY_MIB}MiB"}, varved=str(bench.varved), varve=str(bench.program),
                 small=False, parent=bench.directory) as cluster:
        cluster.create_topic("t")
        with contextlib.closing(ClientChurn(cluster.bootstrap, "t", connections=256)) as churn:
            churn.await_coordinators()
            started = time.monotonic()
            first = use(churn, kind, 0)[:1]
            for start in range(AT_ONCE, CLIENTS, AT_ONCE):
                use(churn, kind, start)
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
        return {"clients": CLIENTS, "seconds": seconds, "refusals": len(churn.refusals), "first remembered": remembered,
                "listed": listed, "listing seconds": listing_seconds,
                "broker CPU s": cluster[1].cpu_seconds(), "peak resident MiB": cluster[1].memory_mib("VmHWM")}


def met(figures: dict[str, float]) -> bool:
    return (not figures["refusals"] and figures["first remembered"] == 1 and figures["listed"] >= CLIENTS
            and figures["peak resident MiB"] <= MEMORY_MIB)


ROWS = [Row(f"used-{kind}", f"no refusal, and at most {MEMORY_MIB} MiB resident", functools.partial(measure, kind), met)
        for kind in ("transactional-ids", "producers", "groups")]
