"""The programs in client/examples/amqp-python, and queue_worker.cc.

They run on the default port 5672 and without any configuration, unless another program has that port.
"""
import contextlib
import os
import subprocess
import sys

import amqp_cluster
from queue_cluster import await_counts, running
from varve_harness import SOURCE, Cluster, Skip, once_per_file, program, run, until_file_ends, wait_for

EXAMPLES = SOURCE / "client/examples/amqp-python"


@once_per_file
def broker():
    """Returns the cluster, and the URL that examples need, which is none on the default port."""
    cluster = until_file_ends(Cluster(settings={"amqp.address": None}))
    if cluster.brokers[1].await_ready().get("amqp") == "127.0.0.1:5672":
        os.environ.pop("CELERY_BROKER_URL", None)
        return cluster, []
    cluster.brokers[1].kill()
    cluster.brokers[1].settings["amqp.address"] = cluster.brokers[1].amqp
    cluster.brokers[1].start()
    os.environ["CELERY_BROKER_URL"] = amqp_cluster.url(cluster[1])
    return cluster, [amqp_cluster.url(cluster[1])]


def example(path, *arguments):
    return run([sys.executable, EXAMPLES / path, *arguments]).splitlines()


@contextlib.contextmanager
def celery_worker(cluster, app):
    """Yields a function that returns the lines that the worker has printed."""
    output = cluster.directory / f"{app}.out"
    command = [sys.executable, "-m", "celery", "-A", app, "worker", "--pool", "solo", "--without-mingle"]
    with output.open("w") as file, running(command, cwd=EXAMPLES, stdout=file, stderr=subprocess.STDOUT):
        try:
            yield lambda: output.read_text().splitlines()
        except Exception:
            print(output.read_text(), file=sys.stderr)
            raise


def test_pika_needs_no_configuration():
    cluster, url = broker()
    assert example("send.py", *url) == ["sent 1 message"]
    cluster.varve("queue", "send", "hello", "Hello from the command line")
    assert example("receive.py", *url) == ["Hello from pika", "Hello from the command line"]
    await_counts(cluster, "hello", ready=0, acknowledged=2)
    if url:
        raise Skip("another program has port 5672")


def test_a_consumer_stays_correct_when_every_message_comes_twice():
    assert example("idempotent_consumer.py", *broker()[1]) == ["6 deliveries of 3 payments", "anna 80", "berta 30"]


def test_celery_runs_a_task_and_retries_another():
    cluster, _ = broker()
    with celery_worker(cluster, "tasks"):
        assert example("tasks.py") == ["2 + 3 = 5", "fetched prices after 3 retries"]


def test_only_committed_kafka_records_run_as_celery_tasks():
    cluster, _ = broker()
    with celery_worker(cluster, "orders") as printed:
        assert example("orders.py", cluster.bootstrap) == [
            "committed tea cake", "aborted caviar", "committed coffee"]
        wait_for(lambda: "shipping 2 coffee" in printed(), "the last task")
        await_counts(cluster, "shipping", published=3, acknowledged=3)
        assert [line for line in printed() if line.startswith("shipping")] == [
            "shipping 2 tea", "shipping 2 cake", "shipping 2 coffee"]
    assert "caviar" in cluster.varve("consume", "orders", "-e", "--isolation", "uncommitted")


def test_the_cpp_worker_retries_and_dead_letters():
    cluster, _ = broker()
    assert run([program("EXAMPLE_QUEUE_WORKER"), cluster.servers, "numbers", "0"]) == "the sum is 0\n"
    cluster.varve("queue", "send", "numbers", "1", "two", "39")
    assert run([program("EXAMPLE_QUEUE_WORKER"), cluster.servers, "numbers", "2"]) == "the sum is 40\n"
    await_counts(cluster, "numbers", acknowledged=2, redelivered=2, dead_lettered=1)
    assert cluster.varve("queue", "receive", "numbers.dead", "--wait", "30s") == "two\n"
