"""Stock clients write and read while leaders move between racks. They may log only what they log with Kafka."""
import contextlib
import re
import subprocess

import java_programs
import references
import registry_clients
from leader_moves import NODES, create_topic, move_leader
from varve_harness import wait_for

PARTITIONS, MOVES = 9, 27
JAVA_LINE = re.compile(r"\[.*?\] (?:INFO|WARN|ERROR) \S*?(\w+) - (?:\[.*?\] )?(.*)")
LIBRDKAFKA_LINE = re.compile(r"%\d\|[\d.]+\|(\w+)\|.*?\| (?:\[thrd:.*?\]: )?(.*)")
ERROR_NAME = re.compile(r"\b(?:[A-Z]+_[A-Z_]+|\w+Exception)\b")
# Whether a request meets a move is chance, so one run against Kafka may lack these.
USUAL_FOR_A_MOVE = {"Sender: NOT_LEADER_OR_FOLLOWER", "Sender: NotLeaderOrFollowerException"}


def kind_of(line):
    """Reduces a line of a client's log to its source, and its errors or its text without numbers."""
    if found := JAVA_LINE.match(line) or LIBRDKAFKA_LINE.match(line):
        source, text = found.groups()
        return f"{source}: " + (" ".join(sorted(set(ERROR_NAME.findall(text)))) or re.sub(r"\S*\d\S*", "N", text))
    return None


class Traffic:
    """A client with its own topic."""

    def __init__(self, cleanup, directory, brokers, topic, command):
        self.topic, self.log = topic, directory / f"{topic}.log"
        create_topic(brokers[1].kafka, topic, [NODES[index % 3] for index in range(PARTITIONS)])
        servers = ",".join(each.kafka for each in brokers.values())
        with self.log.open("w") as output:
            self.process = subprocess.Popen([*command, servers, topic, str(PARTITIONS)], stdout=output, stderr=output)
        cleanup.callback(self.process.wait)
        cleanup.callback(self.process.kill)

    def lines(self):
        return self.log.read_text().split("\n")[:-1]

    def read(self, partition):
        return [int(line.split()[2]) for line in self.lines() if line.startswith(f"read {partition} ")]

    def await_more(self, partition, records=1):
        least = len(self.read(partition)) + records
        wait_for(lambda: len(self.read(partition)) >= least, f"{self.topic} to read partition {partition}", 120,
                 seen=lambda: self.lines()[-10:])


def logged_during_moves(brokers, directory):
    """Returns an example of each kind of line."""
    commands = {"java": java_programs.java("-Dorg.slf4j.simpleLogger.log.org.apache.kafka=info",
                                           registry_clients.HERE / "java/Traffic.java"),
                "librdkafka": [registry_clients.python(), registry_clients.HERE / "python/traffic.py"]}
    with contextlib.ExitStack() as cleanup:
        clients = [Traffic(cleanup, directory, brokers, *each) for each in commands.items()]

        def await_all_partitions():
            for client in clients:
                for partition in range(PARTITIONS):
                    client.await_more(partition, 2)

        await_all_partitions()
        begun = [len(client.lines()) for client in clients]
        for move in range(MOVES):
            turn, partition = divmod(move, PARTITIONS)
            for client in clients:
                move_leader(brokers[1].kafka, client.topic, partition, NODES[(partition + turn + 1) % 3])
            for client in clients:
                client.await_more(partition)
        await_all_partitions()
    for client in clients:
        for partition in range(PARTITIONS):
            values = client.read(partition)
            assert values == list(range(len(values))), f"{client.topic} lost or repeated records"
    return {kind: line for client, first in zip(clients, begun, strict=True) for line in client.lines()[first:]
            if (kind := kind_of(line))}


def test_leader_moves_cause_no_error_that_kafka_does_not(make_cluster, tmp_path, work, say):
    with references.kafka_with_racks(work) as brokers:
        kafka = logged_during_moves(brokers, work)
    varve = logged_during_moves(make_cluster(3, {"rebalance.auto": False}, racks=True).brokers, tmp_path)
    say("with Kafka, the clients logged:", *kafka)
    assert kafka, "the clients' logs were not understood"
    assert not {kind: line for kind, line in varve.items() if kind not in kafka.keys() | USUAL_FOR_A_MOVE}
