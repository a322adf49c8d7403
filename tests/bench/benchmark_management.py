"""The row management-api of scripts/benchmark: the lists of RabbitMQ's management API with many queues."""

import json
import time

from benchmark_broker import Bench, Figures, Row
from benchmark_memory import LIMIT_MIB, limited_broker
from varve_harness.management import Management

REQUESTS = {"one queue": "queues/%2F/queue-0", "last page": "queues?page={pages}&page_size=100",
            "longest queues": "queues?page=1&sort=messages&sort_reverse=true", "overview": "overview",
            "all queues": "queues/%2F", "definitions": "definitions"}


def management_api(bench: Bench) -> Figures:
    count, figures = bench.size("QUEUES", 100_000, 200), {}
    with limited_broker(bench) as cluster:
        file = cluster.directory / "definitions.json"
        file.write_text(json.dumps({"queues": [{"name": f"queue-{number}", "vhost": "/"} for number in range(count)]}))
        start = time.monotonic()
        done = cluster.cli.attempt("definitions", "import", file, seconds=1800)
        assert done.returncode == 0, done.stderr
        figures["import s"] = time.monotonic() - start
        api, before = Management.of(cluster[1]), cluster[1].memory_mib("VmHWM")
        for name, path in REQUESTS.items():
            start = time.monotonic()
            answer = api.send("GET", path.format(pages=max(count // 100, 1)))
            figures[f"{name} s"] = time.monotonic() - start
            assert answer.status == 200 and (name != "all queues" or len(answer.json) == count), answer.body[:200]
        figures["peak resident MiB"] = cluster[1].memory_mib("VmHWM")
        figures["added MiB"] = figures["peak resident MiB"] - before
    return figures


ROWS = [
    Row("management-api", f"with 100,000 queues each list takes at most 5 s, within {LIMIT_MIB} MiB", management_api,
        lambda figures: all(figures[f"{name} s"] <= 5 for name in REQUESTS)
        and figures["peak resident MiB"] <= LIMIT_MIB),
]
