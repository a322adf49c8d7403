"""The records that member.cc and member.py process, and the checks of what they did.

A record's value is "NUMBER KEY KIND". The kind says what its handler does:

    good        succeeds, and copies the record to the topic LOOP.out
    flaky       fails once in each process, and is good afterwards
    bad         fails at each attempt, so that the record ends in LOOP.dead
    permanent   fails permanently, with the same result

The handler of `transform` also keeps the sum of each key's numbers as its state, and writes it to transform.sums.

All members of a loop append to one journal. A handler writes "start NUMBER MEMBER" first, and then "done" or "fail".
While the file database.away exists beside the journal, every handler fails, and writes "away" instead.
"""
import collections
import os
import random
import runpy
import signal
import subprocess
import sys
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from varve_harness import SOURCE, Cluster, Refused, program, wait_for
from varve_harness.broker import SANITIZER_REPORT

# The harness's stubs are a package `varve` too, so the library cannot be imported here.
key_hash = runpy.run_path(str(SOURCE / "client/python/src/varve/_murmur2.py"))["key_hash"]
SEED = int(os.environ.get("VARVE_SEED", "1"))
INPUT, PARTITIONS, KEYS, ATTEMPTS = "in", 8, 100, 3
KINDS = {"good": 95, "flaky": 3, "bad": 1, "permanent": 1}
PATIENCE = 120


class Order(NamedTuple):
    number: int
    key: int
    kind: str

    def __str__(self) -> str:
        return f"{self.number} {self.key} {self.kind}"

    @property
    def succeeds(self) -> bool:
        return self.kind in ("good", "flaky")


def by_key(values: Iterable[str]) -> dict[str, list[str]]:
    found = collections.defaultdict(list)
    for value in values:
        found[value.split()[1]].append(value)
    return found


def assert_same(found: Iterable[str], expected: Iterable[str], topic: str) -> None:
    has, needs = collections.Counter(found), collections.Counter(expected)
    missing, extra = list(needs - has), list(has - needs)
    assert not missing and not extra, (
        f"{topic} lacks {len(missing)} records, such as {missing[:5]}, and has {len(extra)} too often: {extra[:5]}")


class Orders:
    """The input. One key has a third of the records."""

    def __init__(self, cluster: Cluster, kinds: dict[str, int] = KINDS) -> None:
        self.all: list[Order] = []
        self._cluster, self._kinds, self._random = cluster, kinds, random.Random(SEED)
        cluster.create_topic(INPUT, PARTITIONS)
        self._producer = cluster.api.init_producer()
        self._sequences = [0] * PARTITIONS

    def draw(self, count: int, kind: str = "") -> list[Order]:
        keys = self._random.choices(range(KEYS), [KEYS / 2] + [1] * (KEYS - 1), k=count)
        kinds = [kind] * count if kind else self._random.choices(list(self._kinds), list(self._kinds.values()), k=count)
        drawn = [Order(len(self.all) + index, keys[index], kinds[index]) for index in range(count)]
        self.all += drawn
        return drawn

    def produce(self, count: int, kind: str = "") -> None:
        drawn = self.draw(count, kind)
        for partition, sequence in enumerate(self._sequences):
            records = [{"key": b"%d" % order.key, "value": str(order).encode()}
                       for order in drawn if key_hash(b"%d" % order.key) % PARTITIONS == partition]
            if records:
                batch = {"records": records, "producer_id": self._producer[0], "producer_epoch": self._producer[1],
                         "first_sequence": sequence}
                self._cluster.api.call("Produce", _timeout=3, topic=INPUT,
                                       items=[{"partition": partition, "records": batch}])
                self._sequences[partition] += len(records)

    def values(self, succeeding: bool) -> list[str]:
        return [str(order) for order in self.all if order.succeeds == succeeding]


class Member:
    """`form` is "steady" or "restarting" for member.cc, and "blocking" or "asyncio" for member.py.
    Its list of servers begins at the index `first`, so that the fault of any broker meets some members."""

    def __init__(self, cluster: Cluster, loop: str, name: str, form: str, first: int) -> None:
        self.name, self.in_python = name, form in ("blocking", "asyncio")
        self._cluster, self._stderr = cluster, cluster.directory / f"{loop}-{name}.stderr"
        servers = collections.deque(broker.grpc for broker in cluster)
        servers.rotate(-first)
        start = [sys.executable, SOURCE / "tests/loops/member.py"] if self.in_python else [program("LOOP_MEMBER")]
        self._command = [*start, ",".join(servers), loop, INPUT, name, cluster.directory / f"{loop}.journal", form]
        self.start()

    def start(self) -> None:
        environment = self._cluster.cli.environment | {"PYTHONPATH": str(SOURCE / "client/python/src")}
        with self._stderr.open("a") as stderr:
            self.process: subprocess.Popen[bytes] = self._cluster.spawn(self._command, env=environment, stderr=stderr)

    def log(self) -> str:
        return self._stderr.read_text(errors="replace")

    def assert_running(self) -> None:
        assert self.process.poll() is None, f"{self._stderr.stem} has ended by itself:\n{self.log()[-3000:]}"

    def await_clean_exit(self) -> None:
        code = self.process.wait(PATIENCE)
        report = SANITIZER_REPORT.search(log := self.log())
        assert not report, log[report.start():][:8000]
        assert code == 0, f"{self._stderr.stem} exited {code}:\n{log[-3000:]}"


class Service:
    """The members of one loop, whose name is also that of their group. `forms` has each member's, by its name."""

    def __init__(self, cluster: Cluster, orders: Orders, loop: str, forms: dict[str, str]) -> None:
        self.loop, self._cluster, self._orders = loop, cluster, orders
        self._journal = cluster.directory / f"{loop}.journal"
        self._journal.touch()
        cluster.create_topic(f"{loop}.out")
        cluster.create_topic(f"{loop}.dead")
        if loop == "transform":
            cluster.create_topic("transform.sums")
            cluster.create_topic("transform.state", 3, settings={"cleanup.policy": "compact", "key.index": "true"})
        self.members = [Member(cluster, loop, name, forms[name], first) for first, name in enumerate(forms, SEED)]

    def group(self) -> Any:
        try:
            return self._cluster.api.call("DescribeGroup", _timeout=3, group=self.loop)
        except Refused as error:
            if error.reason != "UNKNOWN_GROUP":
                raise
            return None

    def wait(self, condition: Callable[[], object], what: str) -> None:
        def checked() -> object:
            for member in self.members:
                member.assert_running()
            return condition()

        wait_for(checked, f"{what} in {self.loop}, with seed {SEED}", PATIENCE, pause=0.25, seen=self.group)

    def await_owners(self, count: int) -> None:
        def reached() -> bool:
            owners = {each.member for each in getattr(self.group(), "partitions", ())}
            return len(owners) == count and all(owners)

        self.wait(reached, f"{count} members to share all partitions")

    def committed(self) -> int:
        return sum(max(each.committed.offset, 0) for each in getattr(self.group(), "partitions", ())
                   if each.committed.topic == INPUT)

    def await_commits(self) -> None:
        """Waits until the group has committed all input so far."""
        self.wait(lambda: self.committed() == len(self._orders.all), f"the commit of {len(self._orders.all)} records")

    def redrive(self) -> int:
        """Sends the group's dead letters back to it, and returns their number."""
        return int(self._cluster.cli.json("group", "redrive", self.loop)["sent"])

    def letters(self) -> list[Order]:
        return [self._orders.all[int(value.split()[0])] for value in self.read("dead")]

    def stop(self) -> None:
        for member in self.members:
            member.process.send_signal(signal.SIGTERM)
        for member in self.members:
            member.await_clean_exit()

    def events(self) -> list[list[str]]:
        return [line.split() for line in self._journal.read_text().splitlines()]

    def read(self, suffix: str) -> list[str]:
        """The committed records of an output topic, once none of its transactions is open."""
        api, topic = self._cluster.api, f"{self.loop}.{suffix}"
        wait_for(lambda: api.offset(topic, "end", isolation="ISOLATION_READ_COMMITTED")
                 == api.offset(topic, "end", isolation="ISOLATION_READ_UNCOMMITTED"), f"the last marker of {topic}")
        return [value for _, value in api.read(topic, isolation="ISOLATION_READ_COMMITTED")]

    def check_stored(self, suffix: str, exactly_once: bool) -> None:
        found = self.read(suffix)
        assert_same(found if exactly_once else set(found), self._orders.values(succeeding=suffix == "out"),
                    f"{self.loop}.{suffix}")

    def check_sums(self) -> None:
        """Each sum continues its key's previous one, and the state topic ends with the sums of all good records."""
        sums: collections.Counter[int] = collections.Counter()
        for line in self.read("sums"):
            number, key, _, total = line.split()
            sums[int(key)] += int(number)
            assert sums[int(key)] == int(total), f"the sum in {line} should be {sums[int(key)]}"
        stored = self._cluster.api.call("ReadKeys", topic="transform.state",
                                        keys=[{"key": b"%d" % key} for key in range(KEYS)]).results
        assert [int(each.latest.record.value or 0) for each in stored] == [
            sum(order.number for order in self._orders.all if order.succeeds and order.key == key)
            for key in range(KEYS)]

    def check_order_of_results(self) -> None:
        """The first copy of each result must follow those of its key's earlier records, unless it was sent back."""
        late = set(self.read("dead"))
        for key, values in by_key(dict.fromkeys(each for each in self.read("out") if each not in late)).items():
            numbers = [int(value.split()[0]) for value in values]
            swapped = [pair for pair in zip(numbers, numbers[1:], strict=False) if pair[0] > pair[1]]
            assert not swapped, f"{self.loop}.out has results of key {key} in the wrong order: {swapped[:5]}"

    def check_order_of_calls(self) -> None:
        """No handler may start before its key's previous record has succeeded or has failed for good."""
        previous: dict[int, int | None] = {}
        last: dict[int, int] = {}
        for order in self._orders.all:
            previous[order.number], last[order.key] = last.get(order.key), order.number
        finished: set[int | None] = {None}
        failures: collections.Counter[int] = collections.Counter()
        allowed = {order.number: 1 if order.kind == "permanent" else ATTEMPTS for order in self.letters()}
        for event, number, member in self.events():
            order = self._orders.all[int(number)]
            assert previous[order.number] in finished, (
                f"{member} started record {order} before record {previous[order.number]} of that key was finished")
            failures[order.number] += event in ("fail", "away")
            if event == "done" or failures[order.number] == allowed.get(order.number):
                finished.add(order.number)
