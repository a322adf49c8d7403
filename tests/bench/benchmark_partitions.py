"""The row many-partitions of scripts/benchmark: the same records over 8 and over 1,000 partitions."""

from dataclasses import replace

from benchmark_broker import RECORD_BYTES, Bench, Figures, Row
from benchmark_fleet import CLIENT, Endpoint, Fleet, Topic, run_fleet
from benchmark_kafka import alternating, create_varve_topic, named, rounds, varve_system, with_ratios

FEW, MANY = "8 partitions", "1,000 partitions"
# A client begins by writing to every partition, and the brokers need a moment to finish that.
LOAD = Fleet(producers=1, rate=1000, readers=1, value_bytes=RECORD_BYTES, warm_up_seconds=2)
# An idempotent librdkafka producer has no budget, because its own limit on requests in flight decides its latency.
P50_BUDGETS = {"libvarve": 1.3, "librdkafka": 2}


def many_partitions(bench: Bench) -> list[Figures]:
    """The brokers have neither TLS nor logins."""
    bench.built(CLIENT)
    topics = {FEW: Topic("few", 8), MANY: Topic("many", 12 if bench.tiny else 1000)}

    def measure(endpoint: Endpoint, round_number: int) -> Figures:
        figures: Figures = {}
        for width in alternating(list(topics), round_number):
            figures |= named(f"{width}: ", run_fleet(bench, endpoint, LOAD, bench.size("SECONDS", 8, 1), topics[width]))
        return with_ratios(figures, MANY, FEW)

    with bench.cluster() as cluster:
        libvarve = Endpoint(varve_system(bench, cluster), "grpc", cluster.servers, ("", ""), None)
        clients = {"libvarve": libvarve, "librdkafka": replace(libvarve.over_kafka(), idempotent=False),
                   "idempotent librdkafka": libvarve.over_kafka()}
        for topic in topics.values():
            create_varve_topic(cluster, topic.name, topic.partitions)
        cluster.await_healthy(120)
        run_fleet(bench, libvarve, LOAD, 1, topics[MANY])  # The first record of a partition creates its files.
        bench.rest()
        results = []
        for number in rounds(bench):
            figures: Figures = {}
            for name in alternating(list(clients), number):
                figures |= named(f"{name}, ", measure(clients[name], number))
            results.append(figures | {"peak resident MiB": libvarve.brokers.peak_resident_mib()})
        return results


def budgets_met(figures: Figures) -> bool:
    return max(figures[f"{client}, {MANY} / {FEW}: p50 ms"] / most for client, most in P50_BUDGETS.items()) <= 1


ROWS = [Row("many-partitions", "at 1,000 records/s, the p50 over 1,000 partitions is at most 1.3 x that over 8 with "
            "libvarve, and 2 x with librdkafka without idempotence", many_partitions, budgets_met)]
