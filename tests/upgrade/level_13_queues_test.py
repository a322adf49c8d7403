"""The safe defaults, kept dead letters and uncounted deliveries of feature level 13 stay readable.

The sample is what a broker of 0.8.0, before its release, left when it was killed after `write_sample`.
Never write it again with a newer broker.
"""
import pathlib
import tarfile

from varve_harness import Cluster, rpc

SAMPLE = pathlib.Path(__file__).resolve().parent / "golden/feature_level_13_queues.tar.xz"
SETTINGS = {"journal.file_bytes": "1MiB", "storage.reserve_bytes": "2MiB", "storage.dirty_budget_bytes": "32MiB"}


def write_sample():
    """`jobs` keeps a rejected message, and its other one was delivered without using up its only attempt."""
    with Cluster(1, SETTINGS) as cluster, tarfile.open(SAMPLE, "x:xz") as archive:
        value = rpc.MESSAGES["QueueValue"]
        cluster.api.call("CreateQueue", queue="jobs", arguments={"x-delivery-limit": value(integer=0)})
        cluster.api.call("Send", queue="jobs", messages=[{"body": b"rejected"}, {"body": b"uncounted"}])
        first, second = cluster.api.call("Receive", queue="jobs", max_messages=2).deliveries
        cluster.api.call("Settle", settlements=[{"receipt": first.receipt, "action": "REJECT"},
                                                {"receipt": second.receipt, "action": "RELEASE", "uncounted": True}])
        cluster[1].kill()
        archive.add(cluster[1].data_dir, "data1")


def test_a_queue_keeps_its_defaults_its_letters_and_its_attempts(make_cluster):
    cluster = make_cluster(1, SETTINGS, start=False)
    with tarfile.open(SAMPLE) as archive:
        archive.extractall(cluster.directory)
    cluster.start()
    assert cluster.api.call("DescribeQueue", queue="jobs").queue.safe_defaults
    ready, = cluster.api.call("Peek", queue="jobs", max_messages=2).deliveries
    assert (ready.message.body, ready.earlier_deliveries, ready.uncounted_deliveries) == (b"uncounted", 1, 1)
    letter, = cluster.api.call("Peek", queue="jobs", max_messages=2, kept=True).deliveries
    assert letter.message.body == b"rejected"
