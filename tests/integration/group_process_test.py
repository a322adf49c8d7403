"""A group on three real brokers: leaders, coordinators, members and producers are killed. Every record is in the log
once, or not at all when its producer died without an answer, and is delivered; no committed offset goes back, but for
those of a second group, by resets alone. The checker of histories judges (tests/history/README.md), and the stopped replicas must
hold equal sequences of entries.

VARVE_SLOW=1 runs for ten minutes."""
import itertools
import json
import os
import random
import subprocess
import sys
import threading
import time

from local_cluster import LocalCluster
from outcome_cluster import await_true
from recorded_load import RecordedLoad, add_to_history, figures, judge, operation_lines
from replica_sequences import compare_replicas

VARVED, VARVE, RECORDER, CHECKER, DIRECTORY = sys.argv[1:6]
CLUSTER = LocalCluster(VARVED, VARVE, DIRECTORY)
SEED = int(os.environ.get("VARVE_SEED", "1"))
SECONDS = 600 if os.environ.get("VARVE_SLOW") else 10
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

    def __init__(self, number, group="g", options=()):
        self.number = number
        self.group = group
        self.options = options
        self.starts = 0
        self.process = None
        self.files = []

    def start(self):
        self.starts += 1
        self.files.append(os.path.join(CLUSTER.directory, "member%d-%d" % (self.number, self.starts)))
        static = ["--member", "static"] if self.number == 0 else []
        with open(self.files[-1], "w") as out, open(self.files[-1] + ".log", "w") as log:
            self.process = subprocess.Popen(
                [CLUSTER.varve_path, "consume", "t", "--group", self.group, "-o", "jsonl", "--session-timeout",
                 "3s", "--server", CLUSTER.servers, *static, *self.options], stdout=out, stderr=log)

    def kill(self):
        assert self.process.poll() is None, "member %d ended: %s" % (
            self.number, open(self.files[-1] + ".log").read())
        self.process.kill()
        self.process.wait()


class Producer:
    """A recorder that only writes, to every partition; each start has a history of its own."""

    def __init__(self, number):
        self.number = number
        self.loads = []

    def start(self):
        path = os.path.join(CLUSTER.directory, "producer%d-%d.jsonl" % (self.number, len(self.loads) + 1))
        self.loads.append(RecordedLoad(
            RECORDER, CLUSTER.servers, path, partitions=PARTITIONS,
            options=["--killable", "--first-process", str(next(FIRST_PROCESSES)), "--writers", "1", "--readers", "0",
                     "--rate", str(MORTAL_RATE)]))

    def kill(self):
        assert self.loads[-1].process.poll() is None, "producer %d ended" % self.number
        self.loads[-1].kill()


class Offsets(threading.Thread):
    """What a group has committed, look by look, as operations of the history. The thread looks often enough to see the
    first answer of each new coordinator."""

    def __init__(self, group):
        super().__init__()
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
            rows = json.loads(CLUSTER.varve("group", "lag", self.group, "-o", "json"))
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
        described = json.loads(CLUSTER.varve("topic", "describe", "t", "-o", "json"))[0]
        ends = {row["partition"]: row["high_watermark"] for row in described["partitions"]}
        return ends == self.committed


class ResetGroup:
    """A second group, whose member reads a little and leaves, whereupon it is reset to the start, and so on. On the
    command line that is the only way back: no option of `varve consume` lets a member commit less than it has."""

    def __init__(self):
        self.member = Member(MEMBERS, "g2", ["--count", "300"])
        self.offsets = Offsets("g2")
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
                rows = json.loads(CLUSTER.varve("group", "reset", "g2", "--topic", "t", "--to", "start", "-o", "json"))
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


def await_caught_up(offsets, seconds=60):
    deadline = time.monotonic() + seconds
    while not offsets.all_is_committed():
        assert time.monotonic() < deadline, CLUSTER.varve("group", "describe", "g")
        time.sleep(0.2)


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


def coordinator():
    """The node that leads the log of the group: of those of all groups by far the longest."""
    leaders = CLUSTER.await_leaders("@groups")
    described = json.loads(CLUSTER.varve("topic", "describe", "@groups", "-o", "json"))[0]
    ends = [partition["high_watermark"] for partition in described["partitions"]]
    return leaders[ends.index(max(ends))]


def kill_member(draw, members, kills):
    """Alone: a strike that takes little time."""
    member = draw.choice(members)
    member.kill()
    time.sleep(draw.uniform(0, 0.5))
    member.start()
    kills["member"] += 1


def disturb(draw, members, producers, kills):
    """A broker dies and, while it is away, a member and a producer. Then all come back."""
    kind = min(("leader", "coordinator"), key=lambda each: (kills[each], draw.random()))
    broker = CLUSTER.brokers[coordinator() if kind == "coordinator" else draw.choice(CLUSTER.await_leaders("t"))]
    clients = [draw.choice(members), draw.choice(producers)]
    draw.shuffle(clients)
    broker.kill()
    for client in clients:
        time.sleep(draw.uniform(0, 0.5))
        client.kill()
    time.sleep(draw.uniform(0, 0.5))
    broker.start()
    broker.await_ready()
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


def take_over_from_killed():
    """A killed member is not waited for until its session timeout, which is 45 s, is over."""
    with open(os.devnull, "w") as nowhere:
        members = [subprocess.Popen([CLUSTER.varve_path, "consume", "t", "--group", "h", "--server", CLUSTER.servers],
                                    stdout=nowhere, stderr=nowhere) for _ in range(2)]
    try:
        await_members("h", 2, 20)
        await_true("the rebalance is over", lambda: heartbeats_wait("h"), 60)
        members[0].kill()
        members[0].wait()
        killed = time.monotonic()
        await_members("h", 1, 20)
        print("killed member replaced after %.1f s" % (time.monotonic() - killed))
        leave(members[1])
    finally:
        for member in members:
            member.kill()
            member.wait()


def heartbeats_wait(group):
    """The coordinator notices a kill only while it holds a heartbeat, during which a settled member is silent."""
    members = json.loads(CLUSTER.varve("group", "describe", group, "-o", "json"))["members"]
    return all(member["assigned"] and not member["giving_up"] and not member["awaited"] and member["silent_ms"] >= 100
               for member in members)


def await_members(group, wanted, seconds):
    deadline = time.monotonic() + seconds
    while True:
        try:
            listed = json.loads(CLUSTER.varve("group", "list", "-o", "json"))
        except AssertionError:
            listed = []
        if [row["members"] for row in listed if row["group"] == group] == [wanted]:
            return
        assert time.monotonic() < deadline, listed
        time.sleep(0.2)


def running(load, producers):
    """All loads; the one that reads everything in the end is the last one."""
    return [producer.loads[-1] for producer in producers] + [load]


def storm(load, members, producers, reset_group):
    """How many strikes there were. What dies in one of them is one fault."""
    draw = random.Random(SEED)
    kills = dict.fromkeys(("leader", "coordinator", "member", "producer"), 0)
    records = calm = strikes = 0
    begun = time.monotonic()
    while time.monotonic() - begun < SECONDS or min(kills.values()) < LEAST_OF_EACH_KIND:
        disturb(draw, members, producers, kills)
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
    judge(CHECKER, load.path)
    for each in [load] + loads:
        assert not each.told["problems"], each.told["problems"]
    counted = figures(CHECKER, load.path)
    assert counted["unknown"] > 0, "no killed producer had anything under way"
    # Brokers know each producer's records by their numbers: even those without an answer are in order.
    assert counted["late_of_unknown"] == 0, counted


def main():
    print("VARVE_SEED", SEED)
    members = [Member(number) for number in range(MEMBERS)]
    producers = [Producer(number) for number in range(PRODUCERS)]
    offsets = Offsets("g")
    reset_group = ResetGroup()
    load = None
    try:
        CLUSTER.start()
        CLUSTER.varve("topic", "create", "t", "--partitions", str(PARTITIONS))
        for member in members + [reset_group.member]:
            member.start()
        load = RecordedLoad(RECORDER, CLUSTER.servers, os.path.join(DIRECTORY, "history.jsonl"), partitions=PARTITIONS,
                            options=["--writers", "1", "--readers", "1", "--rate", str(RATE), "--seed", str(SEED)])
        for producer in producers:
            producer.start()
        for each in running(load, producers):
            each.await_progress()
        offsets.start()
        strikes = storm(load, members, producers, reset_group)
        print("%d looks at the offsets; %d resets kept" % (offsets.answered, reset_group.kept))
        assert offsets.is_alive() and offsets.answered >= strikes, "too few looks at the offsets"
        assert reset_group.kept > 0, "nothing was reset"
        offsets.stop()
        for each in running(load, producers):
            each.finish()
        await_caught_up(offsets)
        judge_all(load, producers, members + [reset_group.member], offsets.operations + reset_group.offsets.operations)
        leave(*(member.process for member in members))
        take_over_from_killed()
        await_members("g", 0, 20)  # the static one did not say that it left
        await_members("g2", 0, 20)
        compare_replicas(CLUSTER)
    finally:
        offsets.stop()
        for each in [load] + [each for producer in producers for each in producer.loads]:
            if each is not None:
                each.kill()
        for member in members + [reset_group.member]:
            if member.process is not None and member.process.poll() is None:
                member.process.kill()
        CLUSTER.kill()


main()
