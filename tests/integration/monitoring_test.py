"""Three live brokers against everything that names their metrics: docs/reference/metrics.md, the dashboard, the alert rules.

A real Prometheus runs the rules, with their waits made short: a killed broker fires its alert. The tests build on
each other.
"""
import json
import os
import re
import shutil
import subprocess
import time
import urllib.request

import pytest
import yaml
from live_prometheus import Prometheus
from observed_cluster import ObservedCluster
from varve_harness import SOURCE, program, wait_for

TABLE_ROW = re.compile(r"\| `(\w+)` \| (\w+) \| (.*?) \| (.*?) \| (.*?) \|$")
SAMPLE = re.compile(r"(\w+)(?:\{(.*)\})? \S+$")
# Panels of these are empty for a healthy cluster without TLS, mirrors and share groups.
EMPTY_PANELS = {"ALERTS", "varve_conditions", "varve_tls_expiry_timestamp_seconds", "varve_mirror_lag_seconds",
                "varve_share_delivery_limit_records_total", "varve_share_deleted_records_total"}


def get(address, path):
    with urllib.request.urlopen("http://%s%s" % (address, path), timeout=10) as page:
        return page.read().decode()


class Family:
    def __init__(self):
        self.type = self.help = None
        self.labels = set()
        self.sampled = False


def parse_page(text, families):
    """Adds what one scrape shows."""
    for line in text.splitlines():
        if line.startswith("# HELP "):
            name, words = line[len("# HELP "):].split(" ", 1)
            families.setdefault(name, Family()).help = words
        elif line.startswith("# TYPE "):
            name, kind = line.split()[2:]
            families.setdefault(name, Family()).type = kind
        else:
            name, labels = SAMPLE.match(line).groups()
            if name not in families:
                name = re.sub(r"_(bucket|sum|count)$", "", name)
            families[name].sampled = True
            families[name].labels |= set(re.findall(r'(\w+)="', labels or "")) - {"le"}
    return families


def read_docs():
    families = {}
    with open(os.path.join(SOURCE, "docs/reference/metrics.md")) as page:
        for line in page:
            row = TABLE_ROW.match(line.rstrip("\n"))
            if row is None:
                continue
            name, kind, labels, meaning, _ = row.groups()
            assert name not in families, "docs/reference/metrics.md names %s twice" % name
            families[name] = Family()
            families[name].type, families[name].help = kind, meaning
            families[name].labels = set(re.findall(r"`(\w+)`", labels))
    return families


def check_docs(live):
    documented = read_docs()
    problems = ["%s is exported and not in docs/reference/metrics.md" % name for name in live if name not in documented]
    problems += ["%s is in docs/reference/metrics.md and no broker exports it" % name for name in documented if name not in live]
    for name in live.keys() & documented.keys():
        page, seen = documented[name], live[name]
        for what in ("type", "help"):
            if getattr(page, what) != getattr(seen, what):
                problems.append("%s: its %s is %r in docs/reference/metrics.md and %r live" %
                                (name, what, getattr(page, what), getattr(seen, what)))
        if seen.sampled and page.labels != seen.labels:
            problems.append("%s: labels %s in docs/reference/metrics.md, %s live" %
                            (name, sorted(page.labels), sorted(seen.labels)))
    assert not problems, "\n".join(problems)
    print("docs/reference/metrics.md: %d metrics, as exported" % len(documented))


def check_lint(pages):
    for page in pages:
        done = subprocess.run(["promtool", "check", "metrics"], input=page, text=True, capture_output=True,
                              timeout=30, check=False)
        assert done.returncode == 0 and not done.stderr, done.stdout + done.stderr


# --- What names metrics


def names_in(expression):
    """The metrics that an expression of PromQL names."""
    bare = re.sub(r'"[^"]*"', "", expression)
    bare = re.sub(r"\{[^}]*\}|\[[^\]]*\]|\boffset \w+", "", bare)
    bare = re.sub(r"\b(by|without|on|ignoring|group_left|group_right)\s*\([^)]*\)", "", bare)
    words = re.findall(r"[a-zA-Z_:][a-zA-Z0-9_:]*(?!\w*\s*\()", bare)
    return set(words) - {"and", "or", "unless", "bool", "e"}


def dashboard_expressions():
    with open(os.path.join(SOURCE, "deploy/grafana/varve.json")) as file:
        dashboard = json.load(file)
    out = []
    panels = [each for panel in dashboard["panels"] for each in (panel, *panel.get("panels", []))]
    for panel in panels:
        for query in panel.get("targets", []):
            out.append(("panel '%s'" % panel["title"], query["expr"]))
    ids = [panel["id"] for panel in panels]
    assert len(ids) == len(set(ids)), "two panels have the same id"
    assert len(out) >= 20, out
    return out


def load_rules():
    with open(os.path.join(SOURCE, "deploy/prometheus/alerts.yml")) as file:
        return yaml.safe_load(file)


def rule_expressions(rules):
    return [("rule " + (rule.get("alert") or rule["record"]), rule["expr"])
            for group in rules["groups"] for rule in group["rules"]]


def check_names(live, expressions):
    known = {"up", "ALERTS"} | {rule.get("record") for group in load_rules()["groups"] for rule in group["rules"]}
    for name, family in live.items():
        known.add(name)
        if family.type == "histogram":
            known |= {name + suffix for suffix in ("_bucket", "_sum", "_count")}
    problems = ["%s: no broker exports %s" % (where, name)
                for where, expression in expressions for name in names_in(expression) - known]
    assert all(names_in(expression) for _, expression in expressions)
    assert not problems, "\n".join(problems)
    print("%d expressions of the dashboard and the rules name what is exported" % len(expressions))


# --- A running Prometheus


def hurried_files(targets):
    """Scrapes the brokers every two seconds with the shipped rules, which wait for a second only.

    The interval is also the timeout of a scrape. A busy machine can miss it, and the broker then counts as down and
    has no series until the next scrape. Tests must therefore wait for what they expect to see.
    """
    config = yaml.safe_load((SOURCE / "deploy/prometheus/prometheus.yml").read_text())
    config["global"]["evaluation_interval"] = "1s"
    config["scrape_configs"][0]["scrape_interval"] = "2s"
    rules = load_rules()
    for group in rules["groups"]:
        for rule in group["rules"]:
            if "for" in rule:
                rule["for"] = "1s"
    return {"prometheus.yml": config, "alerts.yml": rules, "targets.yml": [{"targets": targets}]}


def use(cluster):
    cluster.varve("topic", "describe", "missing", code=3)
    cluster.varve("produce", "watched", stdin="".join("record %d\n" % i for i in range(1000)))
    assert len(cluster.varve("consume", "watched", "-e", "-f", "%v\\n").splitlines()) >= 1000


def send_numbered(cluster, times, **transaction):
    """Sends the first batch of a new producer so often, and nothing more; what was answered."""
    producer = cluster.api.init_producer(**transaction)
    return [cluster.api.produce("watched", ["numbered"], producer=producer,
                                transactional_id=transaction.get("transactional_id", "")) for _ in range(times)]


@pytest.fixture(scope="module")
def cluster():
    for name in ("prometheus", "promtool"):
        if shutil.which(name) is None:
            pytest.skip(f"{name} is not installed")
    with ObservedCluster() as cluster:
        yield cluster


@pytest.fixture(scope="module")
def prometheus(cluster):
    with Prometheus(cluster.directory / "prometheus", hurried_files([broker.http for broker in cluster])) as prometheus:
        cluster.varve("topic", "create", "watched", "--partitions", "3")
        wait_for(lambda: len(prometheus.query("up == 1")) == 3, "Prometheus to scrape all brokers")
        use(cluster)
        yield prometheus


def test_queues(cluster, prometheus):
    """Only a queue's leader exports it, and temporary queues share one series."""
    cluster.varve("queue", "create", "jobs", "--backoff", "0s", "--dead-letter-queue", "jobs.dead")
    cluster.varve("queue", "create", "scratch-1", "scratch-2", "--auto-delete")
    for queue in ("jobs", "scratch-1", "scratch-2"):
        cluster.varve("queue", "send", queue, "a", "b", "c")
    cluster.varve("queue", "receive", "jobs", "--release")
    cluster.varve("queue", "receive", "jobs", "--reject")
    for seen in ('varve_queue_ready_messages{queue="jobs"} == 2', 'varve_queue_redelivered_total{queue="jobs"} == 1',
                 'varve_queue_dead_letters_total{queue="jobs"} == 1', 'varve_queue_oldest_age_seconds{queue="jobs"} > 0',
                 'varve_queue_stalled_seconds{queue="jobs.dead"} > 0', "sum(varve_queues) == 4",
                 'sum(varve_queue_ready_messages{queue="_temporary"}) == 6'):
        wait_for(lambda asked=seen: len(prometheus.query(asked)) == 1, seen)
    assert not prometheus.query('{queue=~"scratch.*"}')


def test_the_documents_name_what_is_exported(cluster, prometheus):
    pages = [get(broker.http, "/metrics") for broker in cluster]
    live = {}
    for page in pages:
        parse_page(page, live)
    check_docs(live)
    check_lint(pages)
    check_names(live, dashboard_expressions() + rule_expressions(load_rules()))


def test_repeated(cluster, prometheus):
    """A batch that comes again, as after an answer that got lost, is appended once and counted."""
    counted = 'sum(varve_batches_repeated_total{topic="watched"})'
    before = wait_for(lambda: prometheus.query(counted), counted)[0]["value"][1]
    first, second = send_numbered(cluster, 2)
    assert second.duplicate and second.base_offset == first.base_offset, (first, second)
    wait_for(lambda: prometheus.query("%s > %s" % (counted, before)), "the repeated batch is counted")


def test_groups(cluster, prometheus):
    """What happens to a group is seen where it is coordinated, and nowhere else."""
    def await_value(metric, value):
        query = 'varve_group_%s{group="readers"} == %d' % (metric, value)
        wait_for(lambda: len(prometheus.query(query)) == 1, query)

    cluster.varve("consume", "watched", "-g", "readers", "-e")
    await_value("lag_records", 0)
    await_value("members", 0)
    cluster.varve("produce", "watched", stdin="late\n" * 50)
    await_value("lag_records", 50)
    wait_for(lambda: prometheus.query('varve_group_lag_seconds{group="readers"} > 2'), "the lag gets older")
    member = cluster.spawn([program("VARVE"), "consume", "watched", "-g", "readers", "--session-timeout", "5s"],
                           stdout=subprocess.DEVNULL)
    try:
        await_value("members", 1)
        await_value("lag_records", 0)
    finally:
        member.kill()
        member.wait()
    await_value("members_expired_total", 1)
    await_value("members", 0)
    await_value("rebalances_total", 2)
    wait_for(lambda: prometheus.query('varve_group_commits_total{group="readers"} > 3'), "the later commits")


def test_transactions(cluster, prometheus):
    """Ended by an operator, by a producer's next instance, by its producers, and by nobody until its time is over."""
    def await_ended(outcome, by):
        query = 'sum(varve_transactions_total{outcome="%s", by="%s"}) == 1' % (outcome, by)
        wait_for(lambda: prometheus.query(query), query)

    def begin():
        """A producer whose records are held back until its transaction ends."""
        producer = cluster.spawn([program("VARVE"), "produce", "watched", "--transactional-id", "till"],
                                 stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, text=True)
        producer.stdin.write("held\n" * 20)
        producer.stdin.flush()
        wait_for(lambda: prometheus.query("sum(varve_transactions_open) == 1"), "a transaction is open")
        wait_for(lambda: prometheus.query("sum(varve_held_back_records) >= 20"), "its records are held back")
        return producer

    with begin() as producer:
        wait_for(lambda: prometheus.query("max(varve_held_back_seconds) > 2"), "it gets older")
        held = cluster.cli.json("txn", "describe", "till")
        assert "its producer has not ended it" in held["why"], held
        assert sum(at["held_back_records"] for at in held["holds_back"] if at["topic"] == "watched") >= 20, held
        cluster.varve("txn", "abort", "till")
        await_ended("aborted", "operator")
        wait_for(lambda: prometheus.query("sum(varve_held_back_records) == 0"), "nothing is held back")
        wait_for(lambda: prometheus.query("sum(varve_transaction_markers_missing) == 0"), "all markers are there")
        producer.kill()
    with begin() as producer:
        cluster.varve("produce", "watched", "--transactional-id", "till", "--abort", stdin="no\n")
        await_ended("aborted", "successor")
        await_ended("aborted", "producer")
        producer.stdin.write("late\n")
        producer.stdin.flush()
        wait_for(lambda: prometheus.query('sum(varve_request_errors_total{reason="PRODUCER_FENCED"}) > 0'),
                 "the former instance is refused")
        producer.kill()
    cluster.varve("produce", "watched", "--transactional-id", "till", stdin="yes\n")
    await_ended("committed", "producer")
    before = wait_for(lambda: prometheus.query("sum(varve_producers) and sum(up) == 3"), "the producers of all brokers")
    remembered = "sum(varve_producers) >= %d" % (int(before[0]["value"][1]) + 1)
    send_numbered(cluster, 1, transactional_id="left", transaction_timeout_ms=1000)
    wait_for(lambda: prometheus.query(remembered), "its producer is remembered")
    await_ended("aborted", "timeout")


def test_compaction(cluster, prometheus):
    """One topic is compacted, the other one has to wait for a day."""
    settings = ("--partitions", "1", "--set", "cleanup.policy=compact", "--set", "segment.bytes=65536")
    cluster.varve("topic", "create", "compacted", *settings)
    cluster.varve("topic", "create", "waiting", *settings, "--set", "min.compaction.lag.ms=1d")
    lines = "".join("k%d=%s\n" % (i % 10, "x" * 100) for i in range(1000))
    for topic in ("compacted", "waiting") * 2:  # the second time closes the segment of the first
        cluster.varve("produce", topic, "--key-separator", "=", stdin=lines)
    for seen in ("varve_compactions_total > 0", "varve_compacted_records_total > 0",
                 "varve_compaction_read_bytes_total > 0", "varve_compaction_waiting_bytes > 65536",
                 "varve_compactions_due == 1"):
        wait_for(lambda asked=seen: len(prometheus.query(asked)) == 3, seen + " on all brokers")


def test_dashboard(prometheus):
    """Each panel shows something of what use() did."""
    for where, expression in dashboard_expressions():
        concrete = re.sub(r"\$[a-z]+", ".*", expression.replace("$__rate_interval", "1m"))
        if names_in(expression) & EMPTY_PANELS:
            prometheus.query(concrete)  # This fails for an invalid query.
            continue
        wait_for(lambda asked=concrete: prometheus.query(asked),
                 "%s shows something: %s" % (where, concrete), seconds=20)


def test_the_queries_of_the_manual(prometheus):
    page = (SOURCE / "docs/operations/monitoring.md").read_text()
    queries = re.findall(r"\? \| `(.*)` \|$", page, re.MULTILINE)
    assert len(queries) == 6
    for query in queries:
        wait_for(lambda asked=query: prometheus.query(asked), query)


def test_broker_down(cluster, prometheus):
    watched = {"VarveBrokerDown", "VarveUnderReplicated", "VarveLeaderless"}
    wait_for(lambda: not {name for name, _ in prometheus.firing()} & watched, "no alert fires")
    begin = time.monotonic()
    cluster[2].kill()
    wait_for(lambda: [instance for name, instance in prometheus.firing() if name == "VarveBrokerDown"]
             == [cluster[2].http], "VarveBrokerDown fires for broker 2 alone")
    print("VarveBrokerDown fired %.1f s after the kill" % (time.monotonic() - begin))
    wait_for(lambda: ("VarveUnderReplicated", "") in prometheus.firing(), "VarveUnderReplicated fires")
    cluster[2].start()
    wait_for(lambda: not {name for name, _ in prometheus.firing()} &
         {"VarveBrokerDown", "VarveUnderReplicated"}, "both alerts end")
    print("both alerts ended %.1f s after the kill" % (time.monotonic() - begin))
