"""What the tests of queues add to the brokers of tests/amqp. Run a script with Debian's Python:

    /usr/bin/python3 tests/queues/NAME_test.py VARVED VARVE QUEUE_WORKER [PART_OF_A_TEST_NAME]
"""
import contextlib
import json
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "amqp"))
from amqp_cluster import SOURCE, Cluster, Skip, main, open_channel, run, shared, unique, wait_for  # noqa: E402, F401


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
