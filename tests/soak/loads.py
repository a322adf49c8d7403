"""The base of all loads, and those that use the gRPC and JSON APIs."""
import collections
import random
import threading
import traceback

from accounting import Account, wrong_keys
from api_clients import ForwardedClient, GrpcClient
from deployment import PATIENCE
from varve_harness import Refused, wait_for


def mostly_small(number):
    """Every 200th record spans several TLS records, and counts as a large append."""
    return 100_000 if number % 200 == 7 else 100 + number % 7 * 100


class Load:
    """One thread runs `write`, and one each of `readers`. An exception is a finding, and its thread begins again."""

    partitions = 3
    redelivery = False

    def __init__(self, deployment, findings, name, size_of=mostly_small):
        self.deployment, self.cluster, self.findings, self.name = deployment, deployment.cluster, findings, name
        self.account = Account(name, findings, size_of, self.redelivery)
        self.events = collections.Counter()  # Further counters, which must grow like those of the account.
        self.readers = []
        self.stop_writing, self.stop_reading = threading.Event(), threading.Event()
        self._threads = []

    def start(self):
        for work, stop in [(self.write, self.stop_writing), *((each, self.stop_reading) for each in self.readers)]:
            self._threads.append(threading.Thread(target=self._keep_running, args=(work, stop), daemon=True))
            self._threads[-1].start()

    def _keep_running(self, work, stop):
        while not stop.is_set():
            try:
                work()
            except Exception:
                self.findings.add(f"{self.name}: a client failed", traceback.format_exc(limit=-4))
                stop.wait(5)

    def counters(self):
        counts = {"acknowledged": self.account.acknowledged, "received": len(self.account.received), **self.events}
        return {f"{self.name} {what}": count for what, count in counts.items()}

    def finish(self):
        """Requires that `stop_writing` is set. Waits until the readers have every acknowledged record."""
        try:
            wait_for(lambda: not self._threads[0].is_alive() and not self.account.missing(),
                     f"the writer of {self.name} to end, and its records to arrive", PATIENCE)
        finally:
            self.stop_reading.set()
            self.account.check()
        wait_for(lambda: not any(each.is_alive() for each in self._threads), f"the readers of {self.name}", PATIENCE)

    def check_stored(self, cluster, source):
        """Reads all that `cluster` retains and compares it with the account. Returns the number of records."""
        client, count = GrpcClient(cluster), 0
        for partition in range(self.partitions):
            begin, end = client.bounds(self.name, partition)
            records = [(each.offset, each.value) for each in client.read(self.name, partition, begin, end)]
            assert records, f"{source} has no record of {self.name}/{partition}"
            self.account.compare(partition, begin, max(end, self.account.end_of(partition)), records, source)
            count += len(records)
        return count


class Producer:
    """An idempotent producer, which repeats a batch until it is acknowledged."""

    def __init__(self, client, topic):
        self._client, self._topic = client, topic
        self._id = client.call("InitProducer").producer_id
        self._sequences = collections.Counter()

    def send(self, batches):
        """Writes one batch to each partition from 0 on, in one request. Returns their first offsets."""
        items = []
        for partition, records in enumerate(batches):
            items.append({"partition": partition, "records": {
                "records": records, "producer_id": self._id, "first_sequence": self._sequences[partition]}})
            self._sequences[partition] += len(records)
        return [each.base_offset for each in self._client.call_for_each("Produce", "items", items, topic=self._topic)]


class ApiLoad(Load):
    """A producer and a reader that follows it. With `origin`, the producer writes to that cluster instead."""

    def __init__(self, deployment, findings, name, *, client=ForwardedClient, partitions=3, pause=2.0, batch=5,
                 size_of=mostly_small, settings=None, origin=None, reads_old=False):
        super().__init__(deployment, findings, name, size_of)
        self.partitions, self.origin = partitions, origin or self.cluster
        self._client, self._pause, self._batch = client, pause, batch
        self._offsets = dict.fromkeys(range(partitions), 0)
        deployment.create_topic(name, partitions, settings, self.origin)
        self.readers = [self._follow]
        if reads_old:
            self.readers.append(self._read_old)
            self.events["old records"] = 0

    def write(self):
        producer = Producer(self._client(self.origin), self.name)
        while not self.stop_writing.is_set():
            batches = [[self.account.issue() for _ in range(self._batch)] for _ in range(self.partitions)]
            offsets = producer.send([[{"value": value} for _, value in batch] for batch in batches])
            for partition, batch in enumerate(batches):
                for offset, (number, _) in enumerate(batch, offsets[partition]):
                    self.account.acknowledge(number, (partition, offset))
            self.stop_writing.wait(self._pause)

    def _follow(self):
        client = self._client(self.cluster)
        # After a failure the reader goes on at the log start if it must. The account reports what it has missed.
        self._offsets = {partition: offset and max(offset, client.bounds(self.name, partition)[0])
                         for partition, offset in self._offsets.items()}
        while not self.stop_reading.wait(self._pause):
            for result in client.fetch(self.name, self._offsets, max_bytes=4 << 20):
                for record in result.records:
                    self.account.receive(record.value, (result.partition, record.offset))
                self._offsets[result.partition] = result.next_offset

    def _read_old(self):
        """Reads a few batches from the older half of a partition, which have left the caches or the disks."""
        client, choice = self._client(self.cluster), random.Random(self.name)
        while not self.stop_reading.wait(4):
            partition = choice.randrange(self.partitions)
            start, _ = client.bounds(self.name, partition)
            known = max(start, self._offsets[partition])
            begin = choice.randint(start, (start + known) // 2)
            end = min(known, begin + 3 * self._batch)
            try:
                records = [(each.offset, each.value) for each in client.read(self.name, partition, begin, end)]
            except Refused as error:
                if error.reason == "OFFSET_OUT_OF_RANGE" and client.bounds(self.name, partition)[0] > begin:
                    continue  # Retention has deleted the records meanwhile.
                raise
            self.account.compare(partition, begin, end, records, "a read of old records")
            self.events["old records"] += len(records)


class CompactedLoad(Load):
    """Overwrites and deletes keys, and reads the whole topic between its writes. The first keys are written once."""

    KEYS = 100

    def __init__(self, deployment, findings, name):
        super().__init__(deployment, findings, name, lambda number: 500)
        self._written = {}
        self.events["full reads"] = 0
        deployment.create_topic(name, 1, {"cleanup.policy": "compact", "segment.bytes": 65536,
                                          "delete.retention.ms": deployment.retention * 1000})

    def write(self):
        producer = Producer(GrpcClient(self.cluster), self.name)
        while not self.stop_writing.wait(2):
            records = [self._next_record() for _ in range(20)]
            producer.send([[{"key": key, "value": value} for key, value in records]])
            self._written.update(records)
            self.account.acknowledged += len(records)
            if self.account.sent % 200 == 0:
                self.check_stored(self.cluster, "the cluster")
                self.events["full reads"] += 1

    def _next_record(self):
        """The set of keys drifts, so that some values and tombstones stay the last of their key for good."""
        number, value = self.account.issue()
        key = number if number < self.KEYS else self.KEYS + number // 500 + number * 37 % self.KEYS
        return b"%d" % key, None if number % 7 == 3 else value

    def counters(self):
        return {name: count for name, count in super().counters().items() if not name.endswith("received")}

    def check_stored(self, cluster, source):
        client = GrpcClient(cluster)
        records = client.read(self.name, 0, *client.bounds(self.name, 0))
        pairs = [(each.key, each.value if each.HasField("value") else None) for each in records]
        if keys := wrong_keys(self._written, pairs):
            self.findings.add(f"{self.name}: {source} lacks the last value of keys", keys[:10])
        return len(records)
