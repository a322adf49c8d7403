"""What one interface gets for one scenario: its own topic, group and drivers on the file's cluster."""
import contextlib
import itertools
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, TypeVar

import driver
from driver import Driver
from varve_harness import Cluster, Refused, rpc, wait_for

T = TypeVar("T")
_numbers = itertools.count(1)


def numbers(*bounds: int, prefix: str = "") -> list[str]:
    return [f"{prefix}{number}" for number in range(*bounds)]


def record(topic: str, value: str, size: int = 0) -> dict[str, object]:
    """A record for a driver to send. The driver pads its value to `size`."""
    return {"topic": topic, "value": value} | ({"size": size} if size else {})


class Meeting:
    """Lets the stages of a scenario disturb their cluster together. Nobody waits for a stage that has ended."""

    def __init__(self, stages: int) -> None:
        self._changed, self._stages, self._arrived, self._round = threading.Condition(), stages, 0, 0

    def attend(self, action: Callable[[], object]) -> None:
        with self._changed:
            self._arrived, own = self._arrived + 1, self._round
            self._changed.wait_for(lambda: self._round != own or self._arrived == self._stages)
            if self._round == own:
                self._arrived, self._round = 0, own + 1
                self._changed.notify_all()
                action()

    def leave(self) -> None:
        with self._changed:
            self._stages -= 1
            self._changed.notify_all()


class Stage:
    """`name` is the name of the stage's topic or queue, of its group and of its transactional id."""

    def __init__(self, cluster: Cluster, interface: str, meeting: Meeting) -> None:
        self.cluster, self.api, self.interface = cluster, cluster.api, interface
        self.name = f"stage-{next(_numbers):03}"
        self.drivers: list[Driver] = []
        self.cleanup = contextlib.ExitStack()
        self._meeting = meeting

    def together(self, action: Callable[[], object]) -> None:
        """Waits until all stages of the scenario are here, and runs the action once."""
        self._meeting.attend(action)

    def start(self, servers: str = "", log_topic: str = "", client_timeout: float = 60,
              login: Mapping[str, str] | None = None) -> Driver:
        """With `log_topic`, the driver's log sink sends its messages there. `login` has VARVE_ variables for it.

        `client_timeout` is Python's, and twice that is the delivery timeout of the plain producer in both libraries.
        """
        stderr = self.cluster.directory / f"{self.name}-{len(self.drivers)}.stderr"
        started = Driver(self.cluster, self.interface, [servers or self.cluster.servers, log_topic], stderr,
                         client_timeout, login or {})
        self.drivers.append(started)
        self.cleanup.callback(started.close)
        return started

    def join(self, started: Driver | None = None, **options: object) -> Driver:
        """Returns a driver with a consumer of the stage's topic."""
        started = started or self.start()
        started.do("consumer", **{"topics": [self.name], "group": self.name, **options})
        return started

    def wait(self, condition: Callable[[], T | None], what: str, seconds: float = 0,
             seen: Callable[[], object] | None = None, pause: float = 0.1) -> T:
        """Like wait_for, but fails at once if a driver or its loop has ended."""
        def checked() -> T | None:
            for each in self.drivers:
                each.check()
            return condition()

        return wait_for(checked, what, seconds or driver.PATIENCE, pause, seen)

    def create(self, suffix: str = "", partitions: int = 1, settings: Mapping[str, object] | None = None) -> str:
        self.cluster.create_topic(self.name + suffix, partitions, settings=settings)
        return self.name + suffix

    def fill(self, values: Sequence[str], partition: int = 0, keys: Iterable[object] | None = None,
             **fields: object) -> None:
        """Writes one batch to the stage's topic. By default all keys differ."""
        records = [{"key": str(key).encode(), "value": value.encode(), **fields}
                   for value, key in zip(values, keys or [value[:40] for value in values], strict=False)]
        self.api.call("Produce", topic=self.name, items=[{"partition": partition, "records": {"records": records}}])

    def create_with(self, count: int, partitions: int = 1, keys: Sequence[object] | None = None) -> list[str]:
        """Creates the stage's topic with `count` records in each partition, and returns their values."""
        self.create(partitions=partitions)
        values = [numbers(count, prefix=f"{number}/" if partitions > 1 else "") for number in range(partitions)]
        for number in range(partitions):
            self.fill(values[number], number, keys)
        return list(itertools.chain(*values))

    def create_queue(self, jobs: Sequence[str], delivery_limit: int = 20) -> str:
        """Returns the name of its dead-letter queue."""
        self.api.call("CreateQueue", queue=(dead := self.name + "-dead"))
        value = rpc.MESSAGES["QueueValue"]
        self.api.call("CreateQueue", queue=self.name, arguments={
            "x-delivery-limit": value(integer=delivery_limit), "x-dead-letter-exchange": value(text=""),
            "x-dead-letter-routing-key": value(text=dead), "x-varve-backoff-ms": value(integer=0)})
        self.api.call("Send", queue=self.name, messages=[{"body": job.encode()} for job in jobs])
        return dead

    def trim(self, before: int) -> None:
        """Deletes records as retention does."""
        self.api.call("DeleteRecords", items=[{"topic": self.name, "partition": 0, "offset": before}])

    def recreate(self) -> None:
        self.api.call("DeleteTopic", name=self.name)
        self.create()

    def read(self, topic: str, isolation: str = "ISOLATION_READ_COMMITTED") -> list[str]:
        return [value for _, value in self.api.read(topic, isolation=isolation)]

    def set_offset(self, offset: int, leader_epoch: int = 0) -> None:
        self.api.call("CommitOffsets", group=self.name,
                      offsets=[{"topic": self.name, "partition": 0, "offset": offset, "leader_epoch": leader_epoch}])

    def group(self) -> Any:
        try:
            return self.api.call("DescribeGroup", group=self.name)
        except Refused as error:
            if error.reason != "UNKNOWN_GROUP":
                raise
            return None

    def committed(self) -> int:
        """The sum of the group's committed offsets."""
        return sum(max(each.committed.offset, 0) for each in getattr(self.group(), "partitions", ()))

    def await_commit(self, total: int) -> None:
        self.wait(lambda: self.committed() == total, f"the commit of {total} records", seen=self.committed)

    def await_finished(self, values: Iterable[str], seconds: float = 0) -> None:
        """Waits until some driver has finished each of these records."""
        def missing() -> list[str]:
            return sorted(wanted.difference(*(each.finished() for each in self.drivers)))

        wanted = set(values)
        self.wait(lambda: not missing(), "every record to be finished", seconds,
                  seen=lambda: f"no result for {len(missing())}, such as {missing()[:5]}")

    def await_held(self, holder: Driver, count: int = 1) -> list[driver.Call]:
        self.wait(lambda: len(holder.held()) >= count, f"{count} held calls")
        return holder.held()

    def await_markers(self, *topics: str) -> None:
        """Waits until these topics have no open transaction."""
        self.wait(lambda: all(self.api.offset(topic, "end", isolation="ISOLATION_READ_COMMITTED")
                              == self.api.offset(topic, "end", isolation="ISOLATION_READ_UNCOMMITTED")
                              for topic in topics), "the last marker")

    def assert_copied_once(self, output: str, values: Sequence[str]) -> None:
        """The group must commit all input, and the output must have each value once, in its partition's order."""
        def by_partition(records: Sequence[str]) -> list[str]:
            return sorted(records, key=lambda value: value.rpartition("/")[0])

        self.await_commit(len(values))
        self.await_markers(output)
        copied = self.read(output)
        assert by_partition(copied) == by_partition(values), (
            f"{len(set(values) - set(copied))} are missing, and {len(copied) - len(set(copied))} are there twice")

    def assert_dead_letter(self, topic: str, value: str, error: str) -> None:
        """The only dead letter must be that of offset 1, with the key "k", the timestamp 7 and the header "trace"."""
        letter = self.api.fetch(topic, self.api.read(topic, isolation="ISOLATION_READ_COMMITTED")[0][0]).records[0]
        headers = {header.key: header.value.decode() for header in letter.headers}
        assert self.read(topic) == [value] and letter.key == b"k"
        assert error in (text := headers.pop("varve-error")) and len(text) <= 1000
        assert headers == {"trace": "t", "varve-topic": self.name, "varve-partition": "0", "varve-offset": "1",
                           "varve-timestamp-ms": "7", "varve-group": self.name}

    def assert_refused(self, member: Driver, loop: str, **options: object) -> None:
        """The loop must end before its first record, with an error that names the last option or its value."""
        ended = member.begin(loop, **options)
        self.wait(lambda: ended.done() or member.calls, f"the refusal of {options}")
        assert not member.calls and (error := ended.exception()), f"{options} was accepted"
        name, value = options.popitem()
        assert name in str(error) or (value and str(value) in str(error)), f"{name} is not named in: {error}"
