"""What the tests of queues add to amqp_cluster.py."""
import contextlib
import json
import subprocess

from varve_harness import wait_for


def describe(cluster, queue):
    return json.loads(cluster.varve("queue", "describe", queue, "-o", "json"))[0]


def await_counts(cluster, queue, **counts):
    """Waits until `varve queue describe` shows these values."""
    wait_for(lambda: counts.items() <= describe(cluster, queue).items(), f"{counts} in {queue}")


def json_lines(text):
    return [json.loads(line) for line in text.splitlines()]


@contextlib.contextmanager
def running(command, **options):
    """A process that is killed at the end of the block."""
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.kill()
