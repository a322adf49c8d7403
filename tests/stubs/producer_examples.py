"""Runs the producer and the transaction of one language while each broker is killed, and counts every record."""
import signal
import subprocess

from varve_harness.load_balancer import start_nginx

RECORDS_PER_RUN = 60


def count_records_through_kills(cluster, start):
    """`start(example, arguments, values)` returns a process that prints one line for each value."""
    address = start_nginx(cluster)
    cluster.create_topic("plain", replicas=3)
    cluster.create_topic("pairs", partitions=2, replicas=3)
    sent = []
    for broker in cluster:
        cluster.api.move_leader("plain", broker.node)
        values = [f"{broker.node}-{number}" for number in range(RECORDS_PER_RUN)]
        runs = [start("produce", [address, "plain"], values), start("transaction", [address, "pairs", "till"], values)]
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
        assert "aborted" not in outputs[1] and "false" not in outputs[1], outputs[1]
        sent += values
        broker.start()
    cluster.api.init_producer("till")  # This waits for the markers of the last transaction.
    for topic, partition in ("plain", 0), ("pairs", 0), ("pairs", 1):
        assert [value for _, value in cluster.api.read(topic, partition)] == sent, (topic, partition)


def spawn(cluster, command, text=""):
    process = cluster.spawn(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    process.stdin.write(text)
    process.stdin.close()
    return process
