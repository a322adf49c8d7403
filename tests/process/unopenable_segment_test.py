"""A segment that a running broker cannot open is a failed read, whatever the error."""
import pathlib

from varve_harness import Cluster, wait_for

RECORDS = 90  # Each fills a segment. A start opens none of the old ones if there are this many.


def block_a_segment(cluster: Cluster) -> pathlib.Path:
    """Replaces a segment of broker 1 by a link to itself, which not even root can open."""
    cluster.create_topic("orders", settings={"segment.bytes": 65536})
    for number in range(RECORDS):
        cluster.api.produce("orders", [f"record {number} ".ljust(66000)])
    cluster[1].restart()
    segment = next(path for path in cluster[1].data_dir.glob("groups/*/*.log") if b"record 5 " in path.read_bytes())
    segment.rename(cluster[1].data_dir.parent / "saved")
    segment.symlink_to(segment)
    return segment


def test_the_only_copy_is_reported_and_serves_again_once_it_opens(cluster: Cluster) -> None:
    segment = block_a_segment(cluster)
    reply = cluster[1].call("Fetch", partitions=[{"topic": "orders", "offset": 5}])
    assert "OFFSET_NOT_AVAILABLE" in str(reply)
    wait_for(lambda: segment.name in cluster.cli.attempt("doctor").stdout, "the doctor to name the file")
    events = cluster.cli.attempt("cluster", "events").stdout
    assert segment.name in events and "symbolic links" in events
    (cluster[1].data_dir.parent / "saved").replace(segment)
    assert len(cluster.api.read("orders")) == RECORDS
