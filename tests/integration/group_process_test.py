"""A group on three real brokers: leaders, coordinators, members and producers are killed. Every record is in the log
once, or not at all when its producer died without an answer, and is delivered; no committed offset goes back, but for
those of a second group, by resets alone. The checker of histories judges (tests/history/README.md), and the stopped replicas must
hold equal sequences of entries.

VARVE_SLOW=1 runs for ten minutes."""
import contextlib
import itertools
import json
import os
import random
import subprocess
import threading
import time

from observed_cluster import SEED, SLOW
from recorded_load import RecordedLoad, add_to_history, figures, judge, operation_lines
from replica_sequences import compare_replicas
from varve_harness import program, wait_for

SECONDS = 600 if SLOW else 10
LEAST_OF_EACH_KIND = 3
RATE = 1200         # records/s of the producers that live
MORTAL_RATE = 200   # of each producer that may be killed
PARTITIONS = 6
MEMBERS = 3
PRODUCERS = 2
GROUPS = {"g": 4_000_000_000, "g2": 4_000_000_001}  # their numbers in the history; they have the same coordinator
FIRST_PROCESSES = itertools.count(1000, 1000)  # of recorders; none has that many processes


class Member:
    """A `varve consume --group` that writes to a new file at each start. The first one is static."""

    def __init__(self, cluster, number, group="g", options=()):
        self.cluster = cluster
        self.number = number
        self.group = group
        self.options = options
        self.starts = 0
        self.process = None
        self.files = []

    def start(self):
        self.starts += 1
        self.files.append(os.path.join(self.cluster.directory, "member%d-%d" % (self.number, self.starts)))
        static = ["--member", "static"] if self.number == 0 else []
        with open(self.files[-1], "w") as out, open(self.files[-1] + ".log", "w") as log:
            self.process = self.cluster.spawn(
                [program("VARVE"), "consume", "t", "--group", self.group, "-o", "jsonl", "--session-timeout", "3s",
                 *static, *self.options], stdout=out, stderr=log)

    def kill(self):
        assert self.process.poll() is None, "member %d ended: %s" % (
            self.number, open(self.files[-1] + ".log").read())
        self.process.kill()
        self.process.wait()


class Producer:
    """A recorder that only writes, to every partition; each start has a history of its own."""

    def __init__(self, cluster, number):
        self.cluster = cluster
        self.number = number
        self.loads = []

    def start(self):
        name = "producer%d-%d" % (self.number, len(self.loads) + 1)
        self.loads.append(RecordedLoad(
            self.cluster, name, partitions=PARTITIONS,
            options=["--killable", "--first-process", str(next(FIRST_PROCESSES)), "--writers", "1", "--readers", "0",
                     "--rate", str(MORTAL_RATE)]))

    def kill(self):
        assert self.loads[-1].process.poll() is None, "producer %d ended" % self.number
        self.loads[-1].kill_during_a_send()


class Offsets(threading.Thread):
    """What a group has committed, look by look, as operations of the history. The thread looks often enough to see the
    first answer of each new coordinator."""

    def __init__(self, cluster, group):
        super().__init__()
        self.cluster = cluster
        self.group = group
        self.answered = 0
        self.operations = []
        self.committed = {}
        self.wanted = True

    def run(self):
        while self.wanted:
            self.look()
            time.sleep(0.2)

    def stop(self):
        self.wanted = False
        if self.is_alive():
            self.join()

    def look(self):
        """Whether there was an answer: the coordinator may be about to be replaced."""
        invoked = time.monotonic_ns()
        try:
            rows = self.cluster.cli.json("group", "lag", self.group)
        except AssertionError:
            return False
        completed = time.monotonic_ns()
        self.answered += 1
        for row in rows:
            if row["committed"] is not None:
                self.committed[row["partition"]] = row["committed"]
                self.operations.append(operation(
                    "commit", self.group, invoked, completed, row["partition"], offset=row["committed"]))
        return True

    def all_is_committed(self):
        self.look()
        ends = {row["partition"]: row["high_watermark"] for row in self.cluster.partitions("t")}
        return ends == self.committed


class ResetGroup:
    """A second group, whose member reads a little and leaves, whereupon it is reset to the start, and so on. On the
    command line that is the only way back: no option of `varve consume` lets a member commit less than it has."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.member = Member(self.cluster, MEMBERS, "g2", ["--count", "300"])
        self.offsets = Offsets(self.cluster, "g2")
        self.is_reset = False
        self.kept = 0  # resets that were still there after the next strike

    def go_on(self):
        """One step between two strikes, when the one before is done."""
        if self.member.process.poll() is None or not self.offsets.look():
            return
        is_back = not any(self.offsets.committed.values())
        if self.is_reset:
            assert is_back, "a reset was lost: %s" % self.offsets.committed
            self.is_reset = False
            self.kept += 1
        if is_back:
            self.member.start()
        else:
            self.reset()

    def reset(self, seconds=30):
        """Refused for as long as the coordinator waits for a member that could not tell it that it left."""
        invoked = time.monotonic_ns()
        deadline = time.monotonic() + seconds
        rows = None
        while rows is None:
            try:
                rows = self.cluster.cli.json("group", "reset", "g2", "--topic", "t", "--to", "start")
            except AssertionError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.2)
        completed = time.monotonic_ns()
        self.offsets.operations += [
            operation("rewind", "g2", invoked, completed, row["partition"], offset=row["offset"]) for row in rows]
        self.is_reset = True


def operation(kind, group, invoked, completed, partition, **more):
    return {"op": kind, "process": GROUPS[group], "number": 0, "invoke": invoked, "complete": completed,
            "outcome": "ok", "key": "t/%d" % partition, **more}


def delivered(members):
    """What members printed, as operations of the history. A killed one may leave half a line, which does not count."""
    operations = []
    for group, path in ((member.group, path) for member in members for path in member.files):
        records = {}
        with open(path) as lines:
            for line in lines:
                if line.endswith("}\n"):
                    record = json.loads(line)
                    records.setdefault(record["partition"], []).append([record["offset"], int(record["value"])])
        # When each came is not known, only that all have come by now.
        now = time.monotonic_ns()
        operations += [operation("deliver", group, now, now, partition, records=seen)
                       for partition, seen in records.items()]
    return operations


def numbered_lines(operations):
    operations.sort(key=lambda each: each["invoke"])
    return [json.dumps({**each, "number": number}, separators=(",", ":")) + "\n"
            for number, each in enumerate(operations)]


def coordinator(cluster):
    """The node that leads the log of the group: of those of all groups by far the longest."""
    leaders = cluster.await_leaders("@groups")
    ends = [partition["high_watermark"] for partition in cluster.partitions("@groups")]
    return leaders[ends.index(max(ends))]


def disturb(cluster, draw, members, producers, kills):
    """A broker dies and, while it is away, a member and a producer. Then all come back."""
    kind = min(("leader", "coordinator"), key=lambda each: (kills[each], draw.random()))
    broker = cluster[coordinator(cluster) if kind == "coordinator" else draw.choice(cluster.await_leaders("t"))]
    clients = [draw.choice(members), draw.choice(producers)]
    draw.shuffle(clients)
    broker.kill()
    for client in clients:
        time.sleep(draw.uniform(0, 0.5))
        client.kill()
    time.sleep(draw.uniform(0, 0.5))
    broker.start()
    for client in clients:
        client.start()
    for killed in kind, "member", "producer":
        kills[killed] += 1


def leave(*members):
    """These `varve consume` end as at Ctrl-C."""
    for member in members:
        member.terminate()
    for member in members:
        member.wait(timeout=60)


def take_over_from_killed(cluster):
    """A killed member is not waited for until its session timeout, which is 45 s, is over."""
    members = [cluster.spawn([program("VARVE"), "consume", "t", "--group", "h"], stdout=subprocess.DEVNULL,
                             stderr=subprocess.DEVNULL) for _ in range(2)]
    await_members(cluster, "h", 2)
    wait_for(lambda: heartbeats_wait(cluster, "h"), "the end of the rebalance")
    members[0].kill()
    members[0].wait()
    killed = time.monotonic()
    await_members(cluster, "h", 1)
    print("killed member replaced after %.1f s" % (time.monotonic() - killed))
    leave(members[1])


def heartbeats_wait(cluster, group):
    """The coordinator notices a kill only while it holds a heartbeat, during which a settled member is silent."""
    members = cluster.cli.json("group", "describe", group)["members"]
    return all(member["assigned"] and not member["giving_up"] and not member["awaited"] and member["silent_ms"] >= 100
               for member in members)


def await_members(cluster, group, wanted):
    def counted():
        with contextlib.suppress(AssertionError):
            return [row["members"] for row in cluster.cli.json("group", "list") if row["group"] == group]

    wait_for(lambda: counted() == [wanted], f"{wanted} members in {group}", 20, 0.2, seen=counted)


def running(load, producers):
    """All loads; the one that reads everything in the end is the last one."""
    return [producer.loads[-1] for producer in producers] + [load]


def storm(cluster, load, members, producers, reset_group):
    """How many strikes there were. What dies in one of them is one fault."""
    draw = random.Random(SEED)
    kills = dict.fromkeys(("leader", "coordinator", "member", "producer"), 0)
    records = calm = strikes = 0
    begun = time.monotonic()
    while time.monotonic() - begun < SECONDS or min(kills.values()) < LEAST_OF_EACH_KIND or not reset_group.kept:
        assert reset_group.kept or time.monotonic() - begun < SECONDS + 120, "nothing was reset"
        disturb(cluster, draw, members, producers, kills)
        strikes += 1
        for each in running(load, producers):
            each.await_progress()
        more, seconds = load.run_on(draw.uniform(0.2, 0.5))
        records += more
        calm += seconds
        reset_group.go_on()
    print("killed: %s; %.0f acknowledged records/s in %.0f s between faults" % (kills, records / calm, calm))
    assert records > 0, "nothing was written between the faults"
    return strikes


def judge_all(load, producers, members, operations):
    """Everything that anybody saw, as one history."""
    loads = [each for producer in producers for each in producer.loads]
    add_to_history(load.path, [line for each in loads for line in operation_lines(each.path)]
                   + numbered_lines(operations + delivered(members)))
    judge(load.path)
    for each in [load] + loads:
        assert not each.told["problems"], each.told["problems"]
    counted = figures(load.path)
    assert counted["unknown"] >= len(loads) - len(producers), "a killed producer had nothing under way"
    # Brokers know each producer's records by their numbers: even those without an answer are in order.
    assert counted["late_of_unknown"] == 0, counted


def test_a_group_loses_nothing_when_brokers_members_and_producers_are_killed(cluster, cleanup):
    print("VARVE_SEED", SEED)
    members = [Member(cluster, number) for number in range(MEMBERS)]
    producers = [Producer(cluster, number) for number in range(PRODUCERS)]
    offsets, reset_group = Offsets(cluster, "g"), ResetGroup(cluster)
    cleanup.callback(offsets.stop)
    cluster.varve("topic", "create", "t", "--partitions", str(PARTITIONS))
    for member in members + [reset_group.member]:
        member.start()
    load = RecordedLoad(cluster, partitions=PARTITIONS,
                        options=["--writers", "1", "--readers", "1", "--rate", str(RATE), "--seed", str(SEED)])
    for producer in producers:
        producer.start()
    for each in running(load, producers):
        each.await_progress()
    offsets.start()
    strikes = storm(cluster, load, members, producers, reset_group)
    print("%d looks at the offsets; %d resets kept" % (offsets.answered, reset_group.kept))
    assert offsets.is_alive() and offsets.answered >= strikes, "too few looks at the offsets"
    offsets.stop()
    for each in running(load, producers):
        each.finish()
    wait_for(offsets.all_is_committed, "the group to catch up", pause=0.2,
             seen=lambda: cluster.varve("group", "describe", "g"))
    judge_all(load, producers, members + [reset_group.member], offsets.operations + reset_group.offsets.operations)
    leave(*(member.process for member in members))
    take_over_from_killed(cluster)
    await_members(cluster, "g", 0)  # the static one did not say that it left
    await_members(cluster, "g2", 0)
    compare_replicas(cluster)
