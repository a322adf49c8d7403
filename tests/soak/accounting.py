"""Compares what the clients sent with what they received. Nothing here talks to a broker."""
import collections
import random
import threading
import time

KEPT_OF_A_KIND = 5


class Findings:
    """Collects the violations of all threads, and prints the first few of each kind at once."""

    def __init__(self):
        self.lines = []
        self.counts = collections.Counter()
        self._began = time.monotonic()
        self._lock = threading.Lock()

    def add(self, kind, details):
        with self._lock:
            self.counts[kind] += 1
            if self.counts[kind] <= KEPT_OF_A_KIND:
                self.lines.append(f"minute {(time.monotonic() - self._began) / 60:.1f}: {kind}: {details}")
                print("FINDING in", self.lines[-1], flush=True)

    def __str__(self):
        return "\n".join([*(f"{count} x {kind}" for kind, count in self.counts.items()), *self.lines])


class Account:
    """The numbered records of one load, which has one writer. A record's value follows from its number.

    A *place* is a partition and an offset. Queue messages have none, so neither their order nor duplicates are judged.
    `redelivery` says whether a reader may get a record again; a log must never hold it at two places.
    """

    def __init__(self, name, findings, size_of, redelivery=False):
        self.name, self._findings, self._size_of, self._redelivery = name, findings, size_of, redelivery
        self.sent = self.acknowledged = self.redelivered = 0
        self.received = set()
        self.hidden = set()  # These records belong to open or aborted transactions.
        self._awaited = {}  # The time at which each record was acknowledged, until it is received.
        self._place_of = {}
        self._logs = collections.defaultdict(dict)  # The number at each offset of each partition.
        self._positions = {}
        self._lock = threading.RLock()

    def value(self, number):
        noise = random.Random(f"{self.name} {number}").randbytes(self._size_of(number))
        return b"%d " % number + noise

    def issue(self):
        """Returns the number and the value of the next record."""
        self.sent += 1
        return self.sent - 1, self.value(self.sent - 1)

    def acknowledge(self, number, place=None):
        with self._lock:
            self.acknowledged += 1
            self._locate(number, place)
            if number not in self.received:
                self._awaited[number] = time.monotonic()

    def hide(self, numbers):
        with self._lock:
            self.hidden.update(numbers)
            if seen := self.received.intersection(numbers):
                self._report("an uncommitted record is visible", sorted(seen))

    def reveal(self, numbers):
        with self._lock:
            self.hidden.difference_update(numbers)

    def receive(self, value, place=None):
        number = self._identify(value, place)
        if number is None:
            return
        with self._lock:
            if number in self.hidden:
                self._report("an uncommitted record is visible", f"record {number} at {place}")
            self.redelivered += number in self.received
            self.received.add(number)
            self._awaited.pop(number, None)
            self._locate(number, place)
            if place and not self._redelivery:
                partition, offset = place
                if offset <= self._positions.get(partition, -1):
                    self._report("the reader went back", f"to {place} from offset {self._positions[partition]}")
                self._positions[partition] = offset

    def compare(self, partition, begin, end, records, source):
        """A further read of the offsets from `begin` to `end` must return these pairs of offset and value."""
        found = [(offset, self._identify(value, (partition, offset))) for offset, value in records]
        with self._lock:
            log = self._logs[partition]
            expected = [(offset, log[offset]) for offset in range(begin, end) if offset in log]
        if found != expected:
            self._report(f"{source} differs", f"partition {partition} from {begin} to {end} has {len(found)} records "
                         f"for {len(expected)}; offsets and numbers: {sorted(set(found) ^ set(expected), key=str)[:8]}")

    def end_of(self, partition):
        """The offset after the last record that the reader or the writer knows."""
        with self._lock:
            return max(self._logs[partition], default=-1) + 1

    def missing(self, seconds=0):
        """The records that were acknowledged at least so long ago, and have not been received."""
        with self._lock:
            now = time.monotonic()
            return sorted(number for number, since in self._awaited.items() if now - since >= seconds)

    def check(self, seconds=0):
        """Reports the records that are missing for so long, and those that are out of order."""
        if missing := self.missing(seconds):
            self._report("acknowledged records were not received", f"{len(missing)}, such as "
                         f"{[(number, self._place_of.get(number)) for number in missing[:5]]}")
        with self._lock:
            logs = {partition: [log[offset] for offset in sorted(log)] for partition, log in self._logs.items()}
        for partition, numbers in logs.items():
            if swapped := [pair for pair in zip(numbers, numbers[1:], strict=False) if pair[0] > pair[1]]:
                self._report("records are out of order", f"{swapped[:5]} in partition {partition}")

    def _identify(self, value, place):
        head = value.split(b" ", 1)[0]
        if head.isdigit() and len(head) < 12 and int(head) < self.sent and value == self.value(int(head)):
            return int(head)
        self._report("a record has a value that nobody sent", f"{len(value)} bytes at {place}: {value[:40]!r}")
        return None

    def _locate(self, number, place):
        if place is None:
            return
        if (former := self._place_of.setdefault(number, place)) != place:
            self._report("a record is at two places", f"record {number} at {former} and {place}")
        if (other := self._logs[place[0]].setdefault(place[1], number)) != number:
            self._report("two records are at one place", f"records {other} and {number} at {place}")

    def _report(self, kind, details):
        self._findings.add(f"{self.name}: {kind}", details)


def wrong_keys(written, records):
    """The keys whose last value among `records` is not the one in `written`. None stands for a tombstone."""
    found = dict(records)
    return sorted(key for key in written.keys() | found.keys() if written.get(key) != found.get(key))


def stalled(snapshots):
    """Takes the counters at the borders of the run's parts. Returns each counter and part without progress."""
    return [(name, part) for part in range(1, len(snapshots)) for name, count in snapshots[part].items()
            if count <= snapshots[part - 1][name]]
