"""The segment times, order of a maintenance, damaged segments and delay queues of feature level 11 stay readable.

The sample is what a broker of 0.5.0, before its release, left when it was killed after `write_sample`.
Never write it again with a newer broker.
"""
import pathlib
import tarfile

from varve_harness import Cluster, wait_for
from varve_harness.delay_scenarios import HOUR, bind_queue, prepare, receive, send

SAMPLE = pathlib.Path(__file__).resolve().parent / "golden/feature_level_11.tar.xz"
SETTINGS = {"journal.file_bytes": "1MiB", "storage.reserve_bytes": "2MiB", "storage.dirty_budget_bytes": "32MiB"}
RECORDS = [f"{number:>10000}" for number in range(350)]  # Small ones fill the journal, which causes checkpoints.
# The file `scrub` that such a broker wrote when a reader met damage in the sample's segment with the file number 8.
SCRUB_FILE = bytes.fromhex("565343520100000000000000000000000000000000000000000000000000000061c292bb0800000000000000")


def delay_queue(cluster):
    return cluster.api.call("DescribeQueue", queue="amq.delayed.later").queue.statistics


def write_sample():
    with Cluster(1, SETTINGS) as cluster, tarfile.open(SAMPLE, "x:xz") as archive:
        cluster.create_topic("orders", settings={"segment.bytes": 1 << 20, "retention.ms": -1})
        for record in RECORDS:
            cluster.api.produce("orders", [record])
        cluster[1].restart()
        channel = prepare(cluster.amqp().channel())
        bind_queue(channel, arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
        for body, delay in [("first", 0), ("refused", 1), ("in ten years", 87_600 * HOUR)]:
            send(channel, body, delay, key="unbound", headers={"BCC": ["key"]})
        wait_for(lambda: delay_queue(cluster).refused_dead_letters, "the refusal")
        cluster.varve("broker", "maintenance", 1, "on")
        cluster[1].kill()
        archive.add(cluster[1].data_dir, "data1")


def test_closed_segments_are_found_by_time_and_read(make_cluster):
    cluster = make_cluster(1, SETTINGS, start=False)
    with tarfile.open(SAMPLE) as archive:
        archive.extractall(cluster.directory)
    assert any(b"VSTM" in path.read_bytes() for path in (cluster[1].data_dir / "journal").iterdir())
    assert len(list(cluster[1].data_dir.glob("groups/*/*.log"))) >= 5
    cluster.start()
    assert cluster.varve("consume", "orders", "--from", "2020-01-01T00:00:00Z", "-e").splitlines() == RECORDS
    assert cluster[1].call("GetCluster", from_controller=True).brokers[0].maintenance_order == 1


def test_a_listed_segment_is_verified_without_a_reader_or_a_scrub_pass(make_cluster):
    cluster = make_cluster(1, SETTINGS | {"storage.scrub_period": "0s"}, start=False)
    with tarfile.open(SAMPLE) as archive:
        archive.extractall(cluster.directory)
    with next(cluster[1].data_dir.glob("groups/*/*08.log")).open("r+b") as segment:
        segment.seek(500_000)
        segment.write(b"damage")
    (cluster[1].data_dir / "scrub").write_bytes(SCRUB_FILE)
    cluster.start()
    wait_for(lambda: cluster[1].metric("varve_scrub_damaged_total") == 1, "the known damage")


def test_an_exchange_routes_the_message_that_is_due_and_holds_the_other(make_cluster):
    cluster = make_cluster(1, SETTINGS, start=False)
    with tarfile.open(SAMPLE) as archive:
        archive.extractall(cluster.directory)
    cluster.start()
    channel = cluster.amqp().channel()
    assert receive(channel)[2] == b"first"
    _, properties, body = receive(channel)
    assert (body, properties.headers, delay_queue(cluster).delayed) == (b"refused", {"x-delay": -1}, 1)
