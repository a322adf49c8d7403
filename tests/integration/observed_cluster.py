"""A cluster as the command line shows it, for the tests that inject faults."""
import json
import os
import time

from varve_harness import Cluster, CommandLine, wait_for

NODES = (1, 2, 3)
SEED = int(os.environ.get("VARVE_SEED", "1"))
SLOW = bool(os.environ.get("VARVE_SLOW"))
# For tests that damage, restore and fill the brokers' disks.
SMALL_FILES = {"journal.file_bytes": "4MiB", "storage.sync_interval": "200ms", "storage.dirty_budget_bytes": "32MiB",
               "storage.reserve_bytes": "4MiB", "shards": 2}
UNHEALTHY = 9  # the exit code of varve doctor
# A condition may be dated this many seconds before its cause, because brokers look at some things once a second.
SEEN_EARLIER = 2.0


def group_files(broker, group, suffix):
    """The files of the broker's replica, oldest first."""
    return sorted(map(str, (broker.data_dir / "groups" / f"{group:016x}").glob("*" + suffix)))


def inspect(broker, *options):
    done = CommandLine(broker.program, {}).attempt("inspect", broker.data_dir, "--json", *options)
    assert done.returncode in (0, 10), (done.returncode, done.stdout[-500:], done.stderr)
    return json.loads(done.stdout)


class ObservedCluster(Cluster):
    """Three brokers with the default sizes. A failed test leaves their logs, data and histories behind."""

    def __init__(self, settings=None, size=3, **options):
        super().__init__(size, settings, small=False, keep=True, **options)

    def partitions(self, topic):
        return self.cli.json("topic", "describe", topic)[0]["partitions"]

    def leaders(self, topic):
        """The leader of each partition, or 0 where none is known."""
        return [partition["leader_node"] for partition in self.partitions(topic)]

    def await_leaders(self, topic):
        return wait_for(lambda: all(leaders := self.leaders(topic)) and leaders, f"the leaders of {topic}", 20)

    def produce(self, topic, values, *arguments):
        self.varve("produce", topic, "-q", *arguments, stdin="".join(value + "\n" for value in values))

    def read(self, topic, servers=None):
        return self.varve("consume", topic, "-e", "-q", "-f", "%v\\n", "-s", servers or self.servers).split("\n")[:-1]

    def doctor(self):
        """The conditions that `varve doctor` finds. Its exit code must say whether there are any."""
        done = self.cli.attempt("doctor", "-o", "json")
        assert done.returncode in (0, UNHEALTHY), (done.returncode, done.stderr)
        report = json.loads(done.stdout)
        assert report["healthy"] == (not report["conditions"]) == (done.returncode == 0), done
        return report["conditions"]

    def await_condition(self, code, node, cause, since, topic=None):
        """Waits until doctor names it, with its cause and an age that grows. Its cause began at `since`."""
        before = None

        def lasts():
            nonlocal before
            found = next((each for each in self.doctor() if cause in each["cause"]
                          and (each["code"], each["node"], each["topic"]) == (code, node, topic)), None)
            older = before is not None and found is not None and found["age_ms"] > before["age_ms"]
            before = found
            return older

        wait_for(lasts, f"{code} on node {node}", seen=self.doctor)
        most = time.monotonic() - since + SEEN_EARLIER
        assert before["age_ms"] <= 1000 * most and before["advice"], (most, before)

    def await_repaired(self):
        """Waits until doctor finds nothing but damage that has been repaired."""
        wait_for(lambda: all(each["code"] == "damage_found" for each in self.doctor()), "a repair", seen=self.doctor)
