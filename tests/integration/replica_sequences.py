"""Whether the replicas of a stopped cluster hold equal logs."""
import concurrent.futures
import itertools
import json
import signal
import subprocess

from observed_cluster import NODES
from varve_harness import run

METADATA = 1  # the group whose entries are not records
FIELDS = ("first_index", "last_index", "term", "kind", "base_offset", "last_offset",
          "payload_bytes", "payload_crc")


def stop_cleanly(cluster):
    brokers = cluster.running()
    for broker in brokers:
        broker.send_signal(signal.SIGTERM)
    assert [broker.await_exit() for broker in brokers] == [0] * len(brokers)


def replicas_of(cluster, node):
    """The journal's record of each replica, by group, with its fold if it has one. The directory has to be clean."""
    report = json.loads(run([cluster[node].program, "inspect", "--json", cluster[node].data_dir]))
    folds = {fold["group"]: fold for fold in report["fold"]["groups"]}
    return {group["group"]: dict(group["replica"], fold=folds.get(group["group"])) for group in report["groups"]}


def logs_of(cluster, node):
    """(group, entries in order) of each group in turn; one log at a time is held."""
    inspect = subprocess.Popen([cluster[node].program, "inspect", "--entries", cluster[node].data_dir],
                               stdout=subprocess.PIPE, text=True)
    entries = map(json.loads, inspect.stdout)
    for group, found in itertools.groupby(entries, key=lambda entry: entry["group"]):
        yield group, [tuple(entry[field] for field in FIELDS) for entry in found]
    assert inspect.wait() == 0


def outline(entries):
    """What compaction keeps whatever it removes: the index and offset at which each term ends."""
    assert all(one[1] + 1 == other[0] for one, other in itertools.pairwise(entries)), "a gap between indices"
    return {entry[2]: (entry[1], entry[5]) for entry in entries}


def compare_group(group, records, logs):
    """One group: `records` and `logs` by node. The number of entries that are equal."""
    nodes = sorted(records)
    start = max(record["log_start_index"] for record in records.values())
    end = min(record["last_index"] for record in records.values())
    # Each replica compacts by itself, and stamps tombstones with the time of its own pass (docs/internals/compaction.md).
    compacted = max(record["consistent_from"] for record in records.values())
    outlines, common, tails = {}, {}, {}
    for node in nodes:
        kept = [entry for entry in logs[node]
                if entry[1] >= start and entry[1] <= records[node]["last_index"]]
        assert kept and kept[0][0] <= start and kept[-1][1] == records[node]["last_index"], (
            "inspect does not show the whole log", group, node, kept[:1], kept[-1:], records[node])
        outlines[node] = outline([entry for entry in kept if entry[1] <= compacted])
        common[node] = [entry for entry in kept if compacted < entry[1] <= end]
        tails[node] = [entry for entry in kept if entry[1] > end]
    first = common[nodes[0]]
    for node in nodes[1:]:
        assert outlines[node] == outlines[nodes[0]], ("compacted parts differ", group, outlines)
        for one, other in itertools.zip_longest(first, common[node]):
            assert one == other, ("replicas differ", group, nodes[0], one, node, other)
    folds = [record["fold"] for record in records.values() if record.get("fold")]
    for one, other in itertools.combinations(folds, 2):
        assert one["applied"] != other["applied"] or one["hash"] == other["hash"], ("folds differ", one, other)
    # Elections of the stop itself may have reached some replicas only, records none of them.
    for node, tail in tails.items():
        records_behind = [entry for entry in tail if entry[3] == "data"]
        assert group == METADATA or not records_behind, (
            "records that not every replica has", group, node, records_behind[:5])
    return len(first)


def compare_replicas(cluster, nodes=NODES):
    """Stops the cluster, of which each partition is on all these nodes. Above all log starts and up to
    the end of the shortest replica, each group's entries must be equal in index, term, kind, offsets and
    payload CRC, or in their outline as far as one of them has compacted; folds that have got equally far must be
    equal. No record lies beyond, so nobody may write any more when this is called."""
    stop_cleanly(cluster)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        records = dict(zip(nodes, pool.map(lambda node: replicas_of(cluster, node), nodes)))
    groups = set(records[nodes[0]])
    assert all(set(found) == groups for found in records.values()), records
    equal = {}
    for logs in zip(*(logs_of(cluster, node) for node in nodes), strict=True):
        group = logs[0][0]
        assert all(log[0] == group for log in logs), [log[0] for log in logs]
        equal[group] = compare_group(group, {node: records[node][group] for node in nodes},
                                     dict(zip(nodes, (log[1] for log in logs))))
    assert set(equal) == groups, (equal, groups)
    print("%d groups, %d entries, equal on every replica" % (len(equal), sum(equal.values())))
