"""Runs the queue worker of one language."""
import subprocess

from varve_harness import wait_for
from varve_harness.load_balancer import start_nginx

LEASE_MS = 10_000
# The job logs its message. It fails if that is "bad", and otherwise ends when a file of that name exists.
JOB = ["sh", "-c", 'read -r name; echo "$name" >>started; [ "$name" != bad ] || exit 1; '
                   'until [ -e "$name" ] || [ ! -e started ]; do sleep 0.05; done']


def start_worker(cluster, command, address):
    """Returns the process, and a function that lists the jobs that it has started."""
    log = cluster.directory / "started"
    log.touch()
    worker = cluster.spawn([*command, address, "jobs", *JOB], cwd=cluster.directory, stdin=subprocess.DEVNULL)
    return worker, lambda: log.read_text().split()


def statistics(cluster):
    return cluster.api.call("DescribeQueue", queue="jobs").queue.statistics


def consumers(cluster):
    return cluster.api.call("ListConsumers", queue="jobs").consumers


def work_on_a_long_job_and_a_bad_one(cluster, command):
    cluster.varve("queue", "create", "jobs", "--delivery-limit", 1)
    cluster.varve("queue", "send", "jobs", "long", "bad")
    _, started = start_worker(cluster, command, cluster[1].grpc)
    wait_for(lambda: any(each.oldest_held_ms > LEASE_MS + 1000 for each in consumers(cluster)) or
             statistics(cluster).redelivered, "the job to outlast its lease", seconds=90, pause=0.3)
    assert (statistics(cluster).delivered, statistics(cluster).acknowledged) == (1, 0)
    (cluster.directory / "long").touch()
    wait_for(lambda: statistics(cluster).dead_letters == 1, "the bad message to reach the delivery limit")
    assert started() == ["long", "bad", "bad"]
    assert statistics(cluster).acknowledged == 1


def work_through_a_brokers_failure(cluster, command, failure="kill"):
    """The worker's broker fails during a job, so the job's message must come again through another broker."""
    cluster.varve("queue", "create", "jobs")
    cluster.varve("queue", "send", "jobs", "first", "second")
    worker, started = start_worker(cluster, command, start_nginx(cluster))
    wait_for(started, "the first job")
    getattr(cluster[wait_for(lambda: consumers(cluster), "the consumer")[0].node], failure)()
    for name in "first", "second":
        (cluster.directory / name).touch()
    wait_for(lambda: worker.poll() or statistics(cluster).acknowledged == 2, "both acknowledgements", 120, 0.3)
    assert worker.poll() is None
    assert started().count("first") >= 2 and "second" in started()
