"""Each record is worked into another one exactly once: instances of the example `transform` go from one
topic to another while they, and three real brokers, are killed and frozen, and leaders are handed over. At
the end the output is the input, record by record and in order, and a reader of committed records has seen just
that all along. Meanwhile money goes from account to account, which leaves the sum of all accounts as it was; and
recorded producers, plain ones and ones of transactions, write what the checker of histories judges (tests/history/README.md).
The stopped replicas must hold equal sequences of entries.

VARVE_SLOW=1 runs for ten minutes."""
import contextlib
import json
import os
import pathlib
import random
import signal
import subprocess
import threading
import time

from observed_cluster import SEED, SLOW
from recorded_load import RecordedLoad, judge
from replica_sequences import compare_replicas
from varve_harness import program, wait_for

SECONDS = 600 if SLOW else 10
LEAST_OF_EACH_KIND = 3 if SLOW else 1
RATE = 1600         # recorded records/s offered
PARTITIONS = 6
WORKERS = 3
ACCOUNTS = 10
HANDED_OVER = {}  # by topic


class Load(threading.Thread):
    """Numbered lines for as long as it is wanted; few, since the recorded load makes the rate."""

    def __init__(self, cluster):
        super().__init__()
        self.cluster = cluster
        self.sent = 0
        self.wanted = True
        self.failure = None

    def run(self):
        producer = self.cluster.spawn([program("VARVE"), "produce", "in"], text=True, stdin=subprocess.PIPE,
                                      stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        while self.wanted:
            producer.stdin.write("".join("r%08d\n" % i for i in range(self.sent, self.sent + 20)))
            producer.stdin.flush()
            self.sent += 20
            time.sleep(0.05)
        _, errors = producer.communicate(timeout=60)
        self.failure = errors if producer.returncode != 0 else None


class Transfers(threading.Thread):
    """One transaction after another takes an amount from an account and gives it to another one. Some are aborted, and
    some programs are killed on the way."""

    def __init__(self, cluster):
        super().__init__()
        self.cluster = cluster
        self.draw = random.Random(SEED + 1)
        self.wanted = True
        self.ended = self.aborted = self.killed = 0
        self.failures = []

    def run(self):
        while self.wanted:
            self.transfer()
            time.sleep(0.1)  # each is a process, and others need the processors too

    def transfer(self):
        giver, taker = self.draw.sample(range(ACCOUNTS), 2)
        amount = self.draw.randrange(1, 1000)
        aborts, dies = self.draw.random() < 0.2, self.draw.random() < 0.2
        process = subprocess.Popen(
            [program("VARVE"), "produce", "accounts", "--key-separator", ":", "--transactional-id", "till", "--server",
             self.cluster.servers] + ["--abort"] * aborts, text=True, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE)
        if dies:
            threading.Timer(self.draw.uniform(0, 0.05), process.kill).start()
        try:
            _, errors = process.communicate("a%d:-%d\na%d:%d\n" % (giver, amount, taker, amount), timeout=90)
        except BrokenPipeError:
            _, errors = process.communicate()
        if process.returncode == -signal.SIGKILL:
            self.killed += 1
        elif process.returncode != 0:
            self.failures.append(errors)
        elif aborts:
            self.aborted += 1
        else:
            self.ended += 1

    def check(self):
        """Each one moves something: what was seen of half a transfer would show in the sum."""
        amounts = [int(value) for partition in read(self.cluster, "accounts") for value in partition]
        assert sum(amounts) == 0, "%d is missing after %d bookings" % (-sum(amounts), len(amounts))
        assert 2 * self.ended <= len(amounts) <= 2 * (self.ended + self.killed), (len(amounts), self.ended, self.killed)
        assert not self.failures, self.failures[:3]
        print("%d transfers, %d aborted, %d killed: the sum is kept" % (self.ended, self.aborted, self.killed))


class Worker:
    """An instance of the example, which is started again when it has ended."""

    def __init__(self, cluster, number):
        self.cluster = cluster
        self.name = "worker%d" % number
        self.log = os.path.join(self.cluster.directory, self.name + ".log")
        self.process = None
        self.starts = 0
        self.frozen_until = None

    def start(self):
        """By way of another broker each time; one that is down is no use to it."""
        ready = self.cluster.running()
        address = ready[self.starts % len(ready)].grpc
        self.starts += 1
        with open(self.log, "a") as log:
            self.process = self.cluster.spawn([program("EXAMPLE_TRANSFORM"), address, "in", "out", self.name],
                                              stdout=log, stderr=log)

    def keep(self):
        if self.frozen_until is not None and time.monotonic() >= self.frozen_until:
            self.process.send_signal(signal.SIGCONT)
            self.frozen_until = None
        if self.process.poll() is not None:
            self.start()

    def kill(self):
        self.process.kill()
        self.process.wait()
        self.frozen_until = None

    def freeze(self):
        """For longer than its session: others have its partitions when it goes on. Faults go on meanwhile."""
        self.process.send_signal(signal.SIGSTOP)
        self.frozen_until = time.monotonic() + 7


def kill_one_that_leads(cluster, draw, topic):
    broker = cluster[draw.choice(cluster.await_leaders(topic))]
    broker.kill()
    time.sleep(draw.uniform(0, 0.5))
    broker.start()


def kill_leader(cluster, draw, _workers):
    kill_one_that_leads(cluster, draw, draw.choice(("in", "out", "paid")))


def kill_coordinator(cluster, draw, _workers):
    kill_one_that_leads(cluster, draw, draw.choice(("@groups", "@transactions")))


def freeze_broker(cluster, draw, _workers):
    broker = draw.choice(list(cluster))
    broker.freeze()
    time.sleep(draw.uniform(0.1, 3))
    broker.thaw()


def hand_over(cluster, draw, _workers):
    """Leaders of what is read, written and decided. Who cannot take over at once refuses."""
    for topic in "in", "out", "paid", "@groups", "@transactions":
        leaders = cluster.await_leaders(topic)
        partition = draw.randrange(len(leaders))
        successor = draw.choice([node for node in cluster.brokers if node != leaders[partition]])
        with contextlib.suppress(AssertionError):
            cluster.varve("partition", "transfer", topic, str(partition), "--to", str(successor))
            HANDED_OVER[topic] = HANDED_OVER.get(topic, 0) + 1


def awake(workers):
    """Those that are not frozen, unless all are."""
    return [worker for worker in workers if worker.frozen_until is None] or workers


def kill_worker(_cluster, draw, workers):
    worker = draw.choice(awake(workers))
    worker.kill()
    time.sleep(draw.uniform(0, 0.5))
    worker.start()


def freeze_worker(_cluster, draw, workers):
    draw.choice(awake(workers)).freeze()


def storm(cluster, workers, plain, paid):
    """Each kind once, in a drawn order, then each again: none is missing, whatever the seed."""
    draw = random.Random(SEED)
    counts = dict.fromkeys((kill_leader, kill_coordinator, freeze_broker, hand_over, kill_worker, freeze_worker), 0)
    records = calm = rounds = 0
    begun = time.monotonic()
    while time.monotonic() - begun < SECONDS or min(counts.values()) < LEAST_OF_EACH_KIND:
        for worker in workers:
            worker.keep()
        kind = min(counts, key=lambda each: (counts[each], draw.random()))
        kind(cluster, draw, workers)
        counts[kind] += 1
        plain.await_progress()
        if min(counts.values()) > rounds:
            rounds += 1
            paid.await_progress()  # seldom: transactions take longer to go on, and faults must not wait for them
        more, seconds = plain.run_on(draw.uniform(0.3, 0.8))
        records += more
        calm += seconds
    print("%s; leaders handed over: %s" % ({kind.__name__: count for kind, count in counts.items()}, HANDED_OVER))
    print("%.0f acknowledged records/s in %.0f s between faults" % (records / calm, calm))
    assert records > 0, "nothing was written between the faults"
    assert sum(HANDED_OVER.values()) >= LEAST_OF_EACH_KIND, "too few leaders were handed over"


def values(lines):
    """By partition, in order of offset."""
    out = [[] for _ in range(PARTITIONS)]
    for line in lines:
        record = json.loads(line)
        out[record["partition"]].append(record["value"])
    return out


def read(cluster, topic):
    return values(cluster.varve("consume", topic, "--exit", "-o", "jsonl").splitlines())


def keep_until(cluster, workers, reached):
    def kept():
        for worker in workers:
            worker.keep()
        return reached()

    wait_for(kept, "the workers", 120, 0.3, seen=lambda: cluster.varve("group", "describe", "transform"))


def all_is_copied(cluster, wanted):
    """Whether the group has been through everything."""
    rows = cluster.cli.json("group", "lag", "transform")
    return len(rows) == PARTITIONS and sum(row["committed"] or 0 for row in rows) == wanted


def check(cluster, watched):
    came = read(cluster, "in")
    went = read(cluster, "out")
    for partition in range(PARTITIONS):
        wanted = [value.upper() for value in came[partition]]
        if went[partition] != wanted:
            first = next((i for i, pair in enumerate(zip(went[partition], wanted)) if pair[0] != pair[1]),
                         min(len(wanted), len(went[partition])))
            raise AssertionError("partition %d: %d records in, %d out; the first difference is at %d: %s, not %s" % (
                partition, len(wanted), len(went[partition]), first, went[partition][first:first + 3],
                wanted[first:first + 3]))
    with open(watched) as lines:
        seen = values(line for line in lines if line.endswith("}\n"))
    for partition in range(PARTITIONS):
        assert seen[partition] == went[partition][:len(seen[partition])], "a reader saw something else"
        assert len(seen[partition]) == len(went[partition]), "a reader missed the end"


def record(cluster, topic, *options):
    return RecordedLoad(cluster, topic, topic, PARTITIONS, ["--seed", str(SEED), "--readers", "1", *options])


def run_storm(cluster, workers, load, transfers, recorded, watched):
    """The storm, from the first copied record until all have come to their end."""
    for worker in workers:
        worker.start()
    load.start()
    transfers.start()
    recorded.append(record(cluster, "t", "--rate", str(RATE), "--writers", "1"))
    recorded.append(record(cluster, "paid", "--rate", "100", "--transactions", "3"))
    for each in recorded:
        each.await_progress()
    # Coordinators are there from now on.
    keep_until(cluster, workers, lambda: os.path.getsize(watched) > 0)
    storm(cluster, workers, *recorded)
    # What a frozen one left open would hide the end of the output.
    keep_until(cluster, workers, lambda: all(worker.frozen_until is None for worker in workers))
    load.wanted = transfers.wanted = False
    for each in recorded:
        each.finish()
    load.join()
    transfers.join()
    assert load.failure is None, load.failure
    keep_until(cluster, workers, lambda: all_is_copied(cluster, load.sent))


def end_what_is_open(cluster, seconds=60):
    """Until brokers have nothing to write by themselves, since not all would get it while they stop: the sessions of
    killed workers run out, and what killed programs left open is aborted."""
    deadline = time.monotonic() + seconds
    while True:
        groups = cluster.cli.json("group", "list")
        members = [row["members"] for row in groups if row["group"] == "transform"]
        listed = cluster.cli.json("txn", "list")
        states = {row["transactional_id"]: row["state"] for row in listed if row["state"] != "empty"}
        if members == [0] and not states:
            return
        assert time.monotonic() < deadline, (members, states)
        for name, state in states.items():
            if state == "ongoing":
                with contextlib.suppress(AssertionError):  # it ended meanwhile
                    cluster.varve("txn", "abort", name)
        time.sleep(0.3)


def test_each_record_is_transformed_exactly_once(cluster, cleanup):
    print("VARVE_SEED", SEED)
    workers = [Worker(cluster, number) for number in range(WORKERS)]
    load, transfers, recorded = Load(cluster), Transfers(cluster), []
    for thread in load, transfers:
        cleanup.callback(setattr, thread, "wanted", False)
    watched = os.path.join(cluster.directory, "watched")
    for topic in "in", "out", "accounts", "t", "paid":
        cluster.varve("topic", "create", topic, "--partitions", str(PARTITIONS))
    with open(watched, "w") as out, open(watched + ".log", "w") as log:
        reader = cluster.spawn([program("VARVE"), "consume", "out", "-o", "jsonl"], stdout=out, stderr=log)
    run_storm(cluster, workers, load, transfers, recorded, watched)
    wait_for(lambda: pathlib.Path(watched).read_text().count("\n") >= load.sent, "the reader reaches the end", 60)
    check(cluster, watched)
    reader.kill()
    for worker in workers:
        worker.kill()
    transfers.check()
    for each in recorded:
        judge(each.path)
    print("%d records, each once; %d starts of workers" % (load.sent, sum(worker.starts for worker in workers)))
    assert load.sent > 1000, load.sent
    end_what_is_open(cluster)
    cluster.await_healthy()
    compare_replicas(cluster)
