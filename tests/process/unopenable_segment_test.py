"""A segment that a running broker cannot open is a failed read, whatever the error."""
import pathlib
from collections.abc import Callable

from varve_harness import Cluster, wait_for

RECORDS = 50  # Each fills a segment.
FEW_OPEN_FILES = {"storage.max_open_files": 16}


def block_a_segment(cluster: Cluster) -> pathlib.Path:
    """Replaces a segment of broker 1 by a link to itself, which not even root can open."""
    cluster.create_topic("orders", settings={"segment.bytes": 65536})
    for number in range(RECORDS):
        cluster.api.produce("orders", [f"record {number} ".ljust(66000)])
    cluster.api.move_leader("orders", 1)
    cluster[1].stop()
    cluster[1].start()
    segment = next(path for path in cluster[1].data_dir.glob("groups/*/*.log") if b"record 5 " in path.read_bytes())
    segment.rename(cluster[1].data_dir.parent / "saved")
    segment.symlink_to(segment)
    return segment


def test_another_replica_supplies_the_records(make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster(3, settings=FEW_OPEN_FILES)
    segment = block_a_segment(cluster)
    cluster.api.move_leader("orders", 1)
    assert len(cluster.api.read("orders")) == RECORDS
    cluster[1].await_log(segment.name)
    wait_for(lambda: not segment.is_symlink(), "the repair to replace the file")


def test_the_only_copy_is_reported_and_serves_again_once_it_opens(make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster(1, settings=FEW_OPEN_FILES)
    segment = block_a_segment(cluster)
    reply = cluster[1].call("Fetch", partitions=[{"topic": "orders", "offset": 5}])
    assert "OFFSET_NOT_AVAILABLE" in str(reply)
    wait_for(lambda: segment.name in cluster.cli.attempt("doctor").stdout, "the doctor to name the file")
    events = cluster.cli.attempt("cluster", "events").stdout
    assert segment.name in events and "symbolic links" in events
    (cluster[1].data_dir.parent / "saved").replace(segment)
    assert len(cluster.api.read("orders")) == RECORDS
