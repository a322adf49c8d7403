"""A storm: faults every few seconds under a recorded load; nothing acknowledged may be lost.

Leaders of three real brokers are killed, frozen and cut off, in the order of a seed, while plain producers write to
one topic and transactions to another. What the clients saw is judged by varve-history-check, and the stopped replicas
must hold equal sequences of entries. VARVE_SLOW=1 runs for a quarter of an hour, and prints how long
writes waited. The history of a run that failed stays in its directory."""
import bisect
import itertools
import json
import random
import time

from bare_sync import BareSync
from observed_cluster import NODES, SEED, SLOW, ObservedCluster
from overlapping_faults import OverlappingFaults
from recorded_load import RecordedLoad, acknowledged_writes, judge, percentile
from replica_sequences import compare_replicas

FAULTS = ({"kill": 200, "stop": 50, "cut": 50, "blip": 100} if SLOW else
          {"kill": 4, "stop": 3, "cut": 3, "blip": 2})
OVERLAPS = 60 if SLOW else 2
LEAST_OF_EACH_OVERLAP = 3 if SLOW else 0
RATE = 1600            # records/s offered
PARTITIONS = 6
LEAST_SILENCE = 0.5    # seconds; nobody gives up a silent leader that soon


class Storm:
    def __init__(self, cluster, recorder):
        self.cluster, self.recorder = cluster, recorder
        self.draw = random.Random(SEED)
        self.faults = []  # kind, when it began, was complete, partitions hit, healed, victim

    def run(self):
        kinds = [kind for kind, count in FAULTS.items() for _ in range(count)]
        self.draw.shuffle(kinds)
        for kind in kinds:
            self.strike(kind)

    def overlap(self):
        """Behind the counted faults, some that meet."""
        faults = OverlappingFaults(self.cluster, self.draw)
        for _ in range(OVERLAPS):
            begin = time.monotonic()
            name = faults.strike()
            healed = time.monotonic()
            self.recorder.await_progress()
            print("%s: %.2f s, then %.2f s until all partitions went on"
                  % (name, healed - begin, time.monotonic() - healed))
        assert min(faults.counts.values()) >= LEAST_OF_EACH_OVERLAP, faults.counts

    def strike(self, kind):
        time.sleep(self.draw.uniform(0.1, 0.4))
        leaders = self.cluster.await_leaders("t")
        victim = self.draw.choice(sorted(set(leaders)))
        hit = [p for p, node in enumerate(leaders) if node == victim]
        begin = time.monotonic_ns()
        heal = getattr(self, kind)(victim)
        done = time.monotonic_ns()
        self.recorder.await_progress(hit)
        heal()
        self.faults.append((kind, begin, done, hit, time.monotonic_ns(), victim))

    def kill(self, victim):
        broker = self.cluster[victim]
        broker.kill()

        def heal():
            time.sleep(self.draw.uniform(0, 0.3))
            broker.start()
        return heal

    def stop(self, victim):
        self.cluster[victim].freeze()

        def heal():
            time.sleep(self.draw.uniform(0, 0.7))
            self.cluster[victim].thaw()
        return heal

    def cut(self, victim):
        others = [node for node in NODES if node != victim]
        deaf = [(node, victim) for node in others]
        mute = [(victim, node) for node in others]
        self.cluster.set_cuts(set(self.draw.choice([deaf, mute, deaf + mute])))

        def heal():
            time.sleep(self.draw.uniform(0, 0.7))
            self.cluster.heal()
        return heal

    def blip(self, victim):
        """Cut off for a moment: too short for some to notice."""
        self.cut(victim)
        time.sleep(self.draw.uniform(0.05, 0.3))
        self.cluster.heal()
        return lambda: None


class Acknowledgements:
    """When the records of a history were sent and acknowledged."""

    def __init__(self, path):
        answers = acknowledged_writes(path, PARTITIONS)
        self.times = sorted(end for partition in answers for _, end in partition)
        self.starts, self.earliest = [], []
        for partition in answers:
            ends = list(itertools.accumulate((end for _, end in reversed(partition)), min))
            self.starts.append([start for start, _ in partition])
            self.earliest.append(ends[::-1])

    def next_after(self, partition, when):
        """When the first write that began at `when` or later was acknowledged; None for never."""
        at = bisect.bisect_left(self.starts[partition], when)
        return self.earliest[partition][at] if at < len(self.starts[partition]) else None

    def count(self, begin, end):
        return bisect.bisect_left(self.times, end) - bisect.bisect_left(self.times, begin)


def report_gaps(faults, acknowledged):
    """By kind, seconds from the fault to the first acknowledgement of a write that began behind it, per partition."""
    gaps = {kind: [] for kind in FAULTS}
    for kind, begin, done, hit, _, _ in faults:
        for partition in hit:
            answer = acknowledged.next_after(partition, done)
            assert answer, "partition %d never went on after a %s" % (partition, kind)
            gaps[kind].append((answer - begin) / 1e9)
    return gaps


def print_figures(gaps, syncs):
    figures = {"bare fdatasync max s": max(end - start for start, end in syncs) / 1e9}
    for kind, values in gaps.items():
        figures.update({kind + " p50 s": percentile(values, 0.5), kind + " p99 s": percentile(values, 0.99),
                        kind + " max s": max(values)})
    print("FIGURES:", json.dumps(figures))


def check_effect(gaps):
    """A freeze or a cut that stopped nothing would count as a fault, with excellent times."""
    for kind in ("stop", "cut"):
        assert percentile(gaps[kind], 0.5) >= LEAST_SILENCE, "most writes went on in spite of a " + kind


def report_rate(faults, acknowledged, end):
    """Acknowledged records per second between one fault's healing and the next fault."""
    healed = [fault[4] for fault in faults]
    calm = list(zip(healed, [fault[1] for fault in faults[1:]] + [end]))
    seconds = sum(to - start for start, to in calm) / 1e9
    rate = sum(acknowledged.count(start, to) for start, to in calm) / seconds
    print("%d acknowledged; %.0f/s in %.0f s between faults" % (len(acknowledged.times), rate, seconds))
    assert rate > 0, "nothing was written between the faults"


def test_nothing_acknowledged_is_lost(tmp_path, cleanup):
    print("VARVE_SEED", SEED, "faults", FAULTS)
    bare = BareSync(tmp_path / "bare_sync")  # It forks, and must not inherit the pipe to the cluster's relay.
    cluster = cleanup.enter_context(ObservedCluster(cuttable=True))
    cluster.varve("topic", "create", "t", "--partitions", PARTITIONS)
    recorder = RecordedLoad(cluster, partitions=PARTITIONS, options=["--seed", SEED, "--rate", RATE])
    cluster.varve("topic", "create", "paid", "--partitions", "3")
    transactions = RecordedLoad(cluster, "transactions", "paid", 3,
                                ["--seed", SEED, "--rate", "100", "--transactions", "3", "--readers", "1"])
    recorder.await_progress()
    storm = Storm(cluster, recorder)
    storm.run()
    recorder.await_progress()
    end = time.monotonic_ns()
    syncs = bare.finish()
    storm.overlap()
    cluster.await_healthy(30)
    recorder.finish()
    transactions.finish()
    acknowledged = Acknowledgements(recorder.path)
    gaps = report_gaps(storm.faults, acknowledged)
    report_rate(storm.faults, acknowledged, end)
    judge(recorder.path)
    judge(transactions.path)
    compare_replicas(cluster)
    check_effect(gaps)
    print_figures(gaps, syncs)
