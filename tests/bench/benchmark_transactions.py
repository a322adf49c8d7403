"""What scripts/benchmark measures of transactions."""

from benchmark_rows import Row

SIZE = ("--size", "1KiB")


def transactions(bench, broker, *arguments, seconds=8):
    """The report of `varve perf transactions`, with the brokers' CPU seconds for 1,000 of them."""
    cpu = broker.cpu_seconds()
    report = bench.perf(broker, "transactions", *SIZE, "--duration", f"{seconds}s", *arguments)
    # The warm-up is part of it, and not of the report.
    report["cpu_per_1000"] = (broker.cpu_seconds() - cpu) * seconds / (seconds + 1) / (report["records"] / 1000)
    return report


def one_broker(bench):
    """One record of 1 KiB each, 4 partitions: by one producer and by 100, beside durable records without transactions."""
    with bench.broker() as broker:
        plain = bench.perf(broker, "produce", *SIZE, "--partitions", "4", "--rate", "100", "--linger", "0s",
                           "--duration", "10s")["latency_us"]
        one = transactions(bench, broker)
        many = transactions(bench, broker, "--producers", "100")
    return {"durable record p50 ms": plain["p50"] / 1e3, "commit p50 ms": one["settings"]["end_p50_us"] / 1e3,
            "commit p99 ms": one["settings"]["end_p99_us"] / 1e3, "whole transaction p50 ms":
            one["latency_us"]["p50"] / 1e3, "whole transaction p99 ms": one["latency_us"]["p99"] / 1e3,
            "commit / durable record": one["settings"]["end_p50_us"] / plain["p50"],
            "1 producer /s": one["records_per_second"], "100 producers /s": many["records_per_second"],
            "broker CPU s per 1,000, 1 producer": one["cpu_per_1000"],
            "broker CPU s per 1,000, 100 producers": many["cpu_per_1000"]}


def one_broker_met(figures):
    return (figures["commit / durable record"] <= 4 and figures["1 producer /s"] >= 200
            and figures["100 producers /s"] >= 2000)


def three_brokers(bench):
    """The same on three brokers, and with more records each."""
    figures = {}
    with bench.cluster() as cluster:
        for records in (1, 10, 100):
            report = transactions(bench, cluster, "--records", str(records))
            figures[f"{records} records: 1 producer /s"] = report["records_per_second"]
            figures[f"{records} records: p50 ms"] = report["latency_us"]["p50"] / 1e3
        many = transactions(bench, cluster, "--producers", "100")
    figures["100 producers /s"] = many["records_per_second"]
    figures["broker CPU s per 1,000, 100 producers"] = many["cpu_per_1000"]
    return figures


def committed(bench):
    """A topic of 100-record transactions, one in ten aborted, is read by a reader of committed records; then one without
    any aborted."""
    rates = {}
    with bench.broker() as broker:
        for percent in (0, 10):
            topic = f"aborted-{percent}"
            broker.varve("topic", "create", topic, "-p", "8")
            written = transactions(bench, broker, "--topic", topic, "--records", "1000", "--producers", "8", "--abort",
                                   str(percent), seconds=6)
            read = bench.perf(broker, "consume", "--topic", topic)
            rates[percent] = read["bytes_per_second"] / 1e6
            if not read["records"] >= 1000 * written["records"] * (100 - percent) / 100 * 0.9:
                raise AssertionError(f"{read['records']} records were read of {written['records']} transactions")
    return {"none aborted MB/s": rates[0], "10 % aborted MB/s": rates[10], "ratio": rates[10] / rates[0]}


ROWS = [
    Row("transactions", "commit p50 at most 4 x a durable record; 200/s by one producer, 2,000/s by 100", one_broker,
        one_broker_met),
    Row("cluster-transactions", "three brokers: 100/s by one producer", three_brokers,
        lambda figures: figures["1 records: 1 producer /s"] >= 100),
    Row("committed", "none", committed, lambda figures: True),
]
