"""The faults and the operator's actions. Each one leaves all brokers running."""
import collections
import json
import random
import time

from deployment import PATIENCE, operate, start
from varve_harness import wait_for


class Actions:
    """Draws actions from a shuffled deck, so that each kind comes equally often. A fault lasts up to `longest` seconds.
    Once `spare_survivor` is set, no action ends the process of `survivor`."""

    def __init__(self, deployment, findings, seed, longest):
        self._deployment, self._cluster, self._findings = deployment, deployment.cluster, findings
        self._random, self._longest = random.Random(seed), longest
        self.survivor = self._random.choice(list(self._cluster))
        self.spare_survivor = False
        self.counts = collections.Counter()
        self._deck = []

    def draw(self):
        if not self._deck:
            self._deck = [self.kill, self.kill_two, self.restart, self.freeze, self.empty_disk, self.maintenance,
                          self.move_replica, self.transfer_leaders, self.cycle_topic, self.cycle_user,
                          self.change_setting, self.store_outage, self.restart_source]
            self._random.shuffle(self._deck)
            self._deck.insert(self._random.randrange(-4, 0), self.kill_all)  # It must come early, even in a short run.
        action = self._deck.pop()
        if self.spare_survivor and action == self.kill_all:
            return self.draw()
        self.counts[action.__name__] += 1
        return action

    def revive(self):
        """Reports and starts the brokers that have ended although no action stopped them."""
        ended = {name: broker for name, broker in self._deployment.brokers().items() if not broker.alive()}
        for name, broker in ended.items():
            self._findings.add(f"{name} exited", f"code {broker.process.returncode}\n{broker.log()[-2000:]}")
        start(*ended.values())

    def _victims(self, count=1):
        spared = self.survivor if self.spare_survivor else None
        return self._random.sample([broker for broker in self._cluster if broker is not spared], count)

    def _let_it_last(self):
        time.sleep(self._random.uniform(0.2, 1) * self._longest)

    def _operate(self, *arguments, stdin=None):
        return operate(self._cluster, *arguments, stdin=stdin)

    def _interrupt(self, brokers, how):
        for broker in brokers:
            assert broker.alive(), f"{broker} has exited"
            getattr(broker, how)()
        self._let_it_last()
        start(*brokers)
        return ", ".join(map(str, brokers))

    def kill(self):
        return self._interrupt(self._victims(), "kill")

    def kill_two(self):
        return self._interrupt(self._victims(2), "kill")

    def kill_all(self):
        return self._interrupt(list(self._cluster), "kill")

    def restart(self):
        return self._interrupt(self._victims(), "stop")

    def empty_disk(self):
        return self._interrupt(self._victims(), "wipe")

    def restart_source(self):
        how = self._random.choice(["kill", "stop"])
        self._interrupt(list(self._deployment.source), how)
        return how

    def freeze(self):
        broker = self._random.choice(list(self._cluster))
        broker.freeze()
        self._let_it_last()
        broker.thaw()
        return broker

    def maintenance(self):
        broker = self._random.choice(list(self._cluster))
        try:
            self._operate("broker", "maintenance", broker.node, "on", "--wait")
            self._let_it_last()
        finally:
            self._operate("broker", "maintenance", broker.node, "off", "--wait")
        return broker

    def move_replica(self):
        """Every broker has a replica already, so the topic has only two while one of them moves."""
        topic = self._random.choice(["large", "tiered", "compacted", "transactions"])
        nodes = set(self._cluster.brokers)

        def placement():
            (described,) = json.loads(self._operate("topic", "describe", topic, "-o", "json"))
            return [{replica["node"] for replica in each["replicas"]} for each in described["partitions"]]

        def await_placement(condition, what):
            wait_for(lambda: condition(placement()), f"{topic} to have {what}", PATIENCE, pause=1, seen=placement)

        try:
            self._operate("topic", "alter", topic, "--replication", 2)
            await_placement(lambda partitions: all(len(each) == 2 for each in partitions), "two replicas")
            # The list is the leader's, and the controller may be moving the leader to balance the brokers.
            holders = wait_for(lambda: placement()[0], f"{topic} to have a leader", PATIENCE, pause=1)
            target = nodes - {self._random.choice(sorted(holders))}
            self._operate("partition", "move", topic, 0, "--to", ",".join(map(str, target)))
            await_placement(lambda partitions: partitions[0] == target, f"partition 0 on {target}")
        finally:
            self._operate("partition", "release", topic, 0)
            self._operate("topic", "alter", topic, "--replication", 3)
            await_placement(lambda partitions: all(each == nodes for each in partitions), "three replicas")
        return f"{topic}/0 to brokers {sorted(target)}"

    def transfer_leaders(self):
        node = self._random.choice(list(self._cluster.brokers))
        for topic in "large", "tiered", "compacted", "transactions", "share", "group", "mirrored":
            self._operate("partition", "transfer", topic, 0, "--to", node)
        return f"to broker {node}"

    def cycle_topic(self):
        topic = f"passing-{self.counts['cycle_topic']}"
        self._cluster.create_topic(topic, 8)
        self._operate("produce", topic, stdin="a record\n" * 1000)
        self._let_it_last()
        self._operate("topic", "delete", topic, "--yes", "--if-exists")
        return topic

    def cycle_user(self):
        login = f"guest-{self.counts['cycle_user']}", "a passing password"
        self._operate("user", "create", login[0], "--password-stdin", "--if-not-exists", stdin=login[1])
        self._operate("acl", "allow", login[0], "--topic", "grpc", "--read")
        guest = self._cluster.command_line(login)
        guest.await_success("consume", "grpc", "--from", "end", "--exit", seconds=PATIENCE)
        self._operate("user", "delete", login[0], "--yes", "--if-exists")
        wait_for(lambda: guest.attempt("whoami").returncode == 5, "the login to be refused", PATIENCE, pause=1)
        return login[0]

    def change_setting(self):
        topic = self._random.choice(["grpc", "group", "compacted"])
        setting = "compression.type=" + self._random.choice(["producer", "zstd", "snappy", "uncompressed"])
        self._operate("topic", "alter", topic, "--set", setting)
        return f"{setting} for {topic}"

    def store_outage(self):
        store = self._deployment.store
        away = store.rename(store.with_name("store-away"))
        time.sleep(2 * self._longest)
        away.rename(store)
        return f"{2 * self._longest:.0f} s"
