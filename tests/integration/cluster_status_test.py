"""Three real brokers as the command line shows them: describe, doctor with its exit codes, and deletions through any."""
import json
import time

from observed_cluster import NODES, UNHEALTHY
from varve_harness import wait_for

# How long before its cause a condition may be said to have begun: some things are looked at once a second.
SEEN_EARLIER_MS = 1000


def doctor(cluster):
    """Exit code, and the conditions by code."""
    done = cluster.cli.attempt("doctor", "-o", "json")
    found = {}
    if done.returncode in (0, UNHEALTHY):
        report = json.loads(done.stdout)
        assert report["healthy"] == (done.returncode == 0), report
        for condition in report["conditions"]:
            assert condition["cause"] and condition["advice"], condition
            found.setdefault(condition["code"], []).append(condition)
    return done.returncode, found


def check_healthy(cluster):
    wait_for(lambda: doctor(cluster)[0] == 0, "a healthy cluster")
    assert cluster.cli.attempt("doctor").stdout.startswith("healthy: 3 of 3 brokers answered")
    whole = cluster.cli.json("cluster", "describe")
    assert whole["partitions"] == {"total": 3, "leaderless": 0, "under_replicated": 0}, whole
    assert len(whole["metadata"]["replicas"]) == 3, whole["metadata"]
    brokers = cluster.cli.json("broker", "list")
    assert [broker["state"] for broker in brokers] == ["serving"] * 3, brokers
    assert sum(broker["leaders"] for broker in brokers) == 3, brokers
    peers = cluster.cli.json("broker", "describe", "2")["peers"]
    assert [(peer["node"], peer["live"]) for peer in peers] == [(1, True), (3, True)], peers
    assert cluster.cli.attempt("broker", "describe", "9").returncode == 2
    assert cluster.cli.attempt("partition", "describe", "t", "7").returncode == 3


def check_views(cluster):
    """Whoever is asked, the leaders speak for their partitions."""
    views = [cluster.cli.json("topic", "describe", "t", "-s", broker.grpc)[0] for broker in cluster]
    for view in views:
        for partition in view["partitions"]:
            assert partition["serving"] and not partition["under_replicated"], partition
            assert [r["in_sync"] for r in partition["replicas"]] == [True] * 3, partition
    for key in ("leader_node", "high_watermark", "log_start"):
        rows = [[partition[key] for partition in view["partitions"]] for view in views]
        assert rows[0] == rows[1] == rows[2], (key, rows)
    assert sum(partition["high_watermark"] for partition in views[0]["partitions"]) == 900
    assert cluster.varve("partition", "list", "--under-replicated", "-o", "json") == "[]\n"
    one = cluster.cli.json("partition", "describe", "t", "0")
    assert sorted(own["role"] for own in one["reported_by"]) == ["follower", "follower", "leader"]


def check_deletions(cluster):
    """Each broker alone is asked about each partition; the client finds its leader."""
    for round_, node in enumerate(NODES, 1):
        for partition in range(3):
            got = cluster.varve("topic", "delete-records", "t", "--partition", str(partition), "--before",
                                str(10 * round_), "--yes", "-o", "json", "-s", cluster[node].grpc)
            assert json.loads(got) == {"log_start": 10 * round_}, (node, partition, got)
    assert [p["log_start"] for p in cluster.partitions("t")] == [30, 30, 30]
    beyond = cluster.cli.attempt("topic", "delete-records", "t", "--before", "100000", "--yes", "-s", cluster[1].grpc)
    assert beyond.returncode == 1, beyond


def await_stated(cluster, code, cause, begin):
    """Until doctor states this of each partition of t, with its cause and an age of two seconds; never with an age from
    before `begin`, when it was brought about."""
    seen = []

    def lasts():
        exit_code, found = doctor(cluster)
        most_ms = 1000 * (time.monotonic() - begin) + SEEN_EARLIER_MS
        seen[:] = [c for c in found.get(code, ()) if c["topic"] == "t"]
        assert not seen or exit_code == UNHEALTHY, (exit_code, seen)
        assert all(c["age_ms"] <= most_ms for c in seen), (most_ms, seen)
        return (sorted(c["partition"] for c in seen) == [0, 1, 2]
                and all(cause in c["cause"] and c["age_ms"] >= 2000 for c in seen))

    wait_for(lasts, "%s: %s" % (code, cause), seen=seen.copy)


def check_conditions(cluster):
    begin = time.monotonic()
    cluster[3].kill()
    await_stated(cluster, "under_replicated", "2 of 3 replicas in sync; not: node 3 (its broker is unresponsive)",
                 begin)
    wait_for(lambda: all(c["stated_by"] for c in doctor(cluster)[1]["broker_unreachable"]), "the brokers miss it too")
    code, found = doctor(cluster)
    elapsed_ms = 1000 * (time.monotonic() - begin)
    assert code == UNHEALTHY, code
    assert [c["node"] for c in found["broker_unreachable"]] == [3], found
    assert 1000 < found["broker_unreachable"][0]["age_ms"] <= elapsed_ms + 500, (elapsed_ms, found)
    assert "gets no heartbeats from node 3" in found["broker_unreachable"][0]["cause"], found
    text = cluster.cli.attempt("doctor")
    assert text.returncode == UNHEALTHY and "What to do" in text.stdout, text
    begin = time.monotonic()
    cluster[2].kill()
    await_stated(cluster, "leaderless", "no majority of its voters is reachable from here", begin)
    code, found = doctor(cluster)
    assert code == UNHEALTHY and found["leaderless"][0]["severity"] == "critical", found
    assert cluster.cli.json("partition", "list", "--leaderless")
    cluster.start()
    wait_for(lambda: doctor(cluster)[0] == 0, "everybody is back")
    cluster.kill()
    assert cluster.cli.attempt("doctor", "--timeout", "2s").returncode in (6, 7), "nobody answers"


def test_the_command_line_shows_the_cluster(cluster):
    cluster.varve("topic", "create", "t", "--partitions", "3")
    for partition in range(3):
        cluster.varve("produce", "t", "-p", partition, stdin="x\n" * 300)
    check_healthy(cluster)
    check_views(cluster)
    check_deletions(cluster)
    check_conditions(cluster)
