"""Runs the producer and the transaction of one language while each broker is killed, and counts every record."""
import signal
import subprocess

from kafka.partitioner.default import murmur2
from varve_harness.load_balancer import start_nginx

RECORDS_PER_RUN = 60


def partition_of(key):
    return murmur2(key.encode()) % 2


KEYS = [next(key for key in "abcdefgh" if partition_of(key) == partition) for partition in (0, 1)]


def count_records_through_kills(cluster, commands):
    """`commands` has the command of each example, which prints one line for each line of its input."""
    address = start_nginx(cluster)
    cluster.create_topic("plain", partitions=2, replicas=3)
    cluster.create_topic("pairs", partitions=2, replicas=3)
    sent = []
    for broker in cluster:
        cluster.api.move_leader("plain", broker.node)
        values = [f"{broker.node}-{number}" for number in range(RECORDS_PER_RUN)]
        runs = [spawn(cluster, commands["produce"] + [address, "plain"], "\n".join(f"{v}\t{v}" for v in values)),
                spawn(cluster, commands["transaction"] + [address, "pairs", "till"],
                      "\n".join(f"{KEYS[0]}={v} {KEYS[1]}={v}" for v in values))]
        first_lines = []
        for run in runs:  # Each waits after its first record, so that the kill finds both at work.
            first_lines.append(run.stdout.readline())
            run.send_signal(signal.SIGSTOP)
        for run in runs:
            run.send_signal(signal.SIGCONT)
        broker.kill()
        outputs = [line + run.stdout.read() for line, run in zip(first_lines, runs, strict=True)]
        assert [run.wait() for run in runs] == [0, 0], outputs
        assert [len(output.splitlines()) for output in outputs] == [len(values)] * 2, outputs
        assert "aborted" not in outputs[1], outputs[1]
        sent += values
        broker.start()
    cluster.api.init_producer("till")  # This waits for the markers of the last transaction.
    for partition in 0, 1:
        assert [value for _, value in cluster.api.read("pairs", partition)] == sent
        assert [value for _, value in cluster.api.read("plain", partition)] == [
            value for value in sent if partition_of(value) == partition]
    cluster.create_topic("json", settings={"value.format": "json"})
    run = spawn(cluster, commands["transaction"] + [address, "json", "till"], "a={\na=1")
    assert [line.split(":")[0] for line in run.stdout.read().splitlines()] == ["aborted", "committed"]


def spawn(cluster, command, text=""):
    process = cluster.spawn(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    process.stdin.write(text)
    process.stdin.close()
    return process
