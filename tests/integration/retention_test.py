"""A real varved with small segments: retention by size frees disk, and log starts survive kill -9."""
import json
import os

from varve_harness import wait_for


def partition(cluster):
    return cluster.cli.json("topic", "describe", "t")[0]["partitions"][0]


def disk_bytes(broker):
    total = 0
    for path, _, names in os.walk(broker.data_dir / "groups"):
        for name in names:
            try:
                total += os.stat(os.path.join(path, name)).st_size
            except FileNotFoundError:
                pass  # a trim was quicker
    return total


def test_retention_by_size_and_trims(make_cluster):
    cluster = make_cluster(1, {"storage.sync_interval": "100ms"}, small=False)
    cluster.varve("topic", "create", "t", "--set", "segment.bytes=64KiB")
    for first in range(0, 2000, 100):  # a call is a batch, and here a segment
        lines = ["%06d%s\n" % (i, os.urandom(500).hex()) for i in range(first, first + 100)]
        cluster.varve("produce", "t", stdin="".join(lines))
    before = partition(cluster)
    assert before["log_start"] == 0 and before["high_watermark"] == 2000, before
    wait_for(lambda: disk_bytes(cluster[1]) > 1_000_000, "the segments")
    cluster.varve("topic", "alter", "t", "--set", "retention.bytes=200KiB", "--yes")
    wait_for(lambda: partition(cluster)["log_start"] > 1000, "a trim")
    wait_for(lambda: disk_bytes(cluster[1]) < 700_000, "their removal")
    kept = partition(cluster)
    assert kept["size_bytes"] >= 200 * 1024, kept
    for _ in range(2):
        cluster[1].restart()
        assert partition(cluster)["log_start"] == kept["log_start"], (partition(cluster), kept)
    text = cluster.varve("topic", "trim", "t", "--before", "1995", "--yes", "-o", "json")
    assert json.loads(text)["log_start"] == 1995, text
    cluster.varve("topic", "delete-records", "t", "--before", "2001", "--yes", code=1)
    cluster.varve("topic", "alter", "t", "--set", "retention.ms=1", code=2)
    cluster.varve("broker", "confirm-clock")
    cluster.varve("broker", "confirm-clock", "--count-as-age")
    cluster[1].stop()
    cluster[1].start()
    assert partition(cluster)["log_start"] == 1995
