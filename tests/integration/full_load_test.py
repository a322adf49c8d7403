"""Three real brokers under as many records as they take, for an hour: nobody begins an election without a reason.

Brokers log each stall of half a second or more, of the journal's disk or of a thread. An election during one, or within
2 s behind it, is listed beside it; any other fails the run. VARVE_FULL_LOAD_SECONDS sets another time."""
import datetime
import json
import os
import re
import subprocess
import time

from varve_harness import program

SECONDS = int(os.environ.get("VARVE_FULL_LOAD_SECONDS", "3600"))
PATIENCE = 2.0  # from the end of a stall to the last election that it explains
CALM = 8.0      # without elections before the load begins: leaders are spread by then
# Three replicas of 8 partitions fit on any disk with it, however long the run.
SETTINGS = ("--partitions", "8", "--replication", "3", "--set", "segment.bytes=32MiB", "--set", "retention.bytes=64MiB")
STALL = re.compile(r"(\S+) \w+ \w+ (.*) stalled_ms=(\d+)")


class ElectionWatch:
    """The elections that brokers began since it was made, hand-overs among them, each as (not before, not after, node)."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.elections = []
        self.before = {}  # by node: when it was asked last, and the count
        self.look()

    def look(self):
        for broker in self.cluster:
            asked, node = time.time(), broker.node
            count = int(broker.metric("varve_raft_elections_total"))
            since, known = self.before.get(node, (asked, count))
            self.elections.extend([(since, time.time(), node)] * (count - known))
            self.before[node] = (asked, count)


def await_calm(cluster):
    deadline = time.monotonic() + 120
    watch = ElectionWatch(cluster)
    calm_since = time.monotonic()
    while time.monotonic() < calm_since + CALM:
        assert time.monotonic() < deadline, "elections without end before there is any load"
        time.sleep(0.5)  # between two looks at what only other processes know
        known = len(watch.elections)
        watch.look()
        if len(watch.elections) > known:
            calm_since = time.monotonic()


def logged_stalls(cluster):
    """(begin, end, node, what it was) of each, as the brokers' logs tell."""
    stalls = []
    for broker in cluster:
        for line in filter(None, map(STALL.match, broker.log().splitlines())):
            stamp, what, length = line.groups()
            end = datetime.datetime.strptime(stamp, "%Y-%m-%dT%H:%M:%S.%f%z").timestamp()
            stalls.append((end - int(length) / 1000, end, broker.node, "%s ms: %s" % (length, what)))
    return stalls


def judge(begun, elections, stalls):
    """Prints all in the order of time; returns how many elections no stall explains."""
    lines = [(begin, "stall of broker %d for %s" % (node, what)) for begin, _, node, what in stalls]
    unexplained = 0
    for since, until, node in elections:
        explained = any(begin <= until and since <= end + PATIENCE for begin, end, _, _ in stalls)
        unexplained += not explained
        lines.append((until, "election begun by broker %d%s" % (node, "" if explained else ", WITHOUT A STALL")))
    for at, line in sorted(lines):
        print("%8.1f s  %s" % (at - begun, line))
    print("%d elections, %d of them without a stall; %d stalls" % (len(elections), unexplained, len(stalls)))
    return unexplained


def test_no_election_begins_without_a_stall(cluster, cleanup):
    for broker in cluster:
        cleanup.callback(broker.wipe)  # Even a failed run leaves only the logs, because the data takes gigabytes.
    cluster.await_healthy()
    cluster.varve("topic", "create", "load", *SETTINGS)
    await_calm(cluster)
    begun = time.time()
    watch = ElectionWatch(cluster)
    command = [program("VARVE"), "perf", "produce", "--topic", "load", "--duration", "%ds" % SECONDS, "-q",
               "-o", "json", "--server", cluster.servers]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as load:
        try:
            while load.poll() is None:
                time.sleep(1)
                watch.look()
            printed = load.stdout.read()
        finally:
            load.kill()
    stalls = [stall for stall in logged_stalls(cluster) if stall[1] >= begun - PATIENCE]
    unexplained = judge(begun, watch.elections, stalls)
    assert load.returncode == 0, "the load ended with %d" % load.returncode
    report = json.loads(printed)
    print("%d records in %.0f s, %.1f MB/s" % (report["records"], report["seconds"], report["bytes_per_second"] / 1e6))
    assert report["failed"] == 0 and report["seconds"] > 0.9 * SECONDS, report
    assert unexplained == 0, "%d elections without a stall" % unexplained
