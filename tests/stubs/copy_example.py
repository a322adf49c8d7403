"""The exactly-once example on three brokers behind nginx, and the faults that it must survive."""
import collections
import os
import random
import signal

from varve_harness import wait_for
from varve_harness.dark_relay import DarkRelay
from varve_harness.load_balancer import start_nginx
from varve_harness.stubs import python_examples

PARTITIONS, KEYS, RECORDS_PER_KEY = 4, 12, 15


class Copy:
    """Two workers that copy the topic "in" to the topic "out". Every connection to nginx or from it can go dark."""

    def __init__(self, cluster, command):
        self.cluster, self.command, self.written = cluster, command, collections.defaultdict(list)
        self.to_broker = {broker.node: DarkRelay(broker.grpc) for broker in cluster}
        nginx = start_nginx(cluster, [relay.address for relay in self.to_broker.values()])
        self.to_nginx = [DarkRelay(nginx), DarkRelay(nginx)]
        cluster.create_topic("in", partitions=PARTITIONS, replicas=3)
        cluster.create_topic("out", partitions=3, replicas=3)
        self.workers = [self.start_worker(0), self.start_worker(1)]
        cluster.cli.await_success("group", "describe", "copy")

    def start_worker(self, number):
        return self.cluster.spawn([*self.command, self.to_nginx[number].address, "in", "out", "copy", f"w{number}"])

    def produce(self):
        for key in range(KEYS):
            producer = self.cluster.api.init_producer(_timeout=2)
            values = [f"{key} {len(self.written[key]) + number}" for number in range(RECORDS_PER_KEY)]
            self.cluster.api.produce("in", values, key % PARTITIONS, key=b"%d" % key, _timeout=2,
                                     producer=producer)
            self.written[key] += values

    def committed(self):
        reply = self.cluster.api.call("DescribeGroup", group="copy", _timeout=4)
        return sum(max(each.committed.offset, 0) for each in reply.partitions)

    def keep_busy(self):
        """Gives the workers a backlog, and returns when they have begun to commit it."""
        self.finish()
        before = self.committed()
        for worker in self.workers:
            worker.send_signal(signal.SIGSTOP)
        for _ in range(3):
            self.produce()
        for worker in self.workers:
            worker.send_signal(signal.SIGCONT)
        wait_for(lambda: self.committed() > before, "the first commit of new records", seconds=180, pause=0.01)

    def finish(self):
        self.produce()
        total = sum(map(len, self.written.values()))
        wait_for(lambda: self.committed() == total, "the workers to commit everything", seconds=240,
                 seen=lambda: f"{self.committed()} of {total}")

    def check(self):
        """Each key has all its records once, in order, in one partition."""
        def copied():
            found = collections.defaultdict(list)
            for partition in range(3):
                for _, value in self.cluster.api.read("out", partition):
                    found[int(value.split()[0]), partition].append(value)
            return found

        total = sum(map(len, self.written.values()))
        wait_for(lambda: sum(map(len, copied().values())) >= total, "the last markers")
        assert sorted((key, values) for (key, _), values in copied().items()) == sorted(self.written.items())
        assert [worker.poll() for worker in self.workers] == [None, None]
        print(total, "records were copied once")


def kill_worker(copy, number):
    copy.workers[number % 2].kill()
    copy.workers[number % 2].wait()
    copy.workers[number % 2] = copy.start_worker(number % 2)


def freeze_worker(copy, number):
    copy.workers[number % 2].send_signal(signal.SIGSTOP)
    copy.finish()
    copy.workers[number % 2].send_signal(signal.SIGCONT)


def cut_off_worker(copy, number):
    copy.to_nginx[number % 2].dark = True
    copy.finish()
    copy.to_nginx[number % 2].dark = False


def kill_broker(copy, number):
    copy.cluster[number].kill()
    copy.finish()
    copy.cluster[number].start()


def freeze_broker(copy, number):
    copy.cluster[number].freeze()
    copy.finish()
    copy.cluster[number].thaw()


def cut_off_broker(copy, number):
    copy.to_broker[number].dark = True
    copy.cluster.isolate(number)
    copy.finish()
    copy.cluster.heal()
    copy.to_broker[number].dark = False


def run_faults(cluster, tmp_path, faults):
    seed = int(os.environ.get("VARVE_SEED", "1"))
    chance, copy = random.Random(seed), Copy(cluster, python_examples(tmp_path)["copy_once"])
    for fault in chance.sample(faults, len(faults)):
        copy.keep_busy()
        number = chance.randint(1, 3)
        backlog = sum(map(len, copy.written.values())) - copy.committed()
        print("seed", seed, fault.__name__, number, "with", backlog, "records to copy", flush=True)
        fault(copy, number)
        cluster.await_healthy()
    copy.finish()
    copy.check()
