"""The C++ programs that the manual shows first count every record, through kills and a retention gap."""
import signal

from driver import PATIENCE
from varve_harness import program, wait_for

PARTITIONS, STEP = 2, 50


class Service:
    """A program that a supervisor would restart. It must never end by itself."""

    def __init__(self, cluster, *command):
        self._cluster, self._command = cluster, command
        self.output, self.errors = (cluster.directory / f"{len(command)}.{name}" for name in ("out", "err"))
        self.start()

    def start(self):
        with self.output.open("a") as output, self.errors.open("a") as errors:
            self._process = self._cluster.spawn(self._command, stdout=output, stderr=errors)

    def check(self):
        assert self._process.poll() is None, f"{self._command} has ended: {self.errors.read_text()}"

    def end(self, number):
        self.check()
        self._process.send_signal(number)
        return self._process.wait(PATIENCE)


class Orders:
    """Writes numbered records to the topic "orders", each once."""

    def __init__(self, cluster):
        self._api, self._producer, self.end = cluster.api, cluster.api.init_producer(), 0

    def add(self):
        for partition in range(PARTITIONS):
            self._api.produce("orders", self.values(partition, range(self.end, self.end + STEP)), partition,
                              producer=self._producer, sequence=self.end)
        self.end += STEP

    @staticmethod
    def values(partition, offsets):
        return [f"order {partition}/{offset}" for offset in offsets]


def test_the_guides_consumer_and_the_transform_example_count_every_record(three_brokers):
    def caught_up():
        for each in services:
            each.check()
        return all([each.offset for each in api.call("FetchOffsets", group=group).offsets] == [orders.end] * PARTITIONS
                   for group in ("billing", "transform"))

    def await_commits():
        wait_for(caught_up, f"both groups to commit offset {orders.end}", 2 * PATIENCE, 0.2)

    def copies():
        return [value for partition in range(PARTITIONS)
                for _, value in api.read("shouted", partition, isolation="ISOLATION_READ_COMMITTED")]

    cluster, api = three_brokers, three_brokers.api
    for topic in "orders", "shouted":
        cluster.create_topic(topic, PARTITIONS)
    orders = Orders(cluster)
    services = [Service(cluster, program("GUIDE_CONSUMER")),
                Service(cluster, program("EXAMPLE_TRANSFORM"), cluster.servers, "orders", "shouted", "worker-1")]
    orders.add()
    await_commits()

    # Each broker dies once, so every leader and coordinator does. The programs die while records arrive.
    for broker in cluster:
        orders.add()
        broker.kill()
        orders.add()
        await_commits()
        broker.start()
        cluster.await_healthy()
    orders.add()
    for each in services:
        each.end(signal.SIGKILL)
        each.start()
    orders.add()
    await_commits()

    assert [each.end(signal.SIGTERM) for each in services] == [0, 0]
    printed_before, gap = len(services[0].output.read_text().splitlines()), range(orders.end, orders.end + STEP)
    orders.add()
    orders.add()
    for partition in range(PARTITIONS):
        api.call("DeleteRecords", items=[{"topic": "orders", "partition": partition, "offset": gap.stop}])
    for each in services:
        each.start()
    await_commits()
    assert [each.end(signal.SIGTERM) for each in services] == [0, 0]

    kept = [offset for offset in range(orders.end) if offset not in gap]
    expected = [value for partition in range(PARTITIONS) for value in orders.values(partition, kept)]
    printed = services[0].output.read_text().splitlines()
    assert set(printed) == set(expected) and len(printed) - printed_before == PARTITIONS * STEP
    wait_for(lambda: len(copies()) >= len(expected), "the last markers")
    assert sorted(copies(), key=lambda value: value.split("/")[0]) == [value.upper() for value in expected]
    assert all(f"continues at offset {gap.stop}" in each.errors.read_text() for each in services)
