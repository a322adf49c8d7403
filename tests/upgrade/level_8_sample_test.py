"""The data directory and the object store of feature level 8 stay readable.

The sample is what one broker left when it was killed after `write_sample`.
The broker was of commit 7b321c38. Never write it again with a newer broker.
"""
import pathlib
import tarfile
import tempfile
from collections.abc import Callable

import pytest
from varve_harness import Cluster, wait_for

SAMPLE = pathlib.Path(__file__).resolve().parent / "golden/feature_level_8.tar.xz"
TIERED = {"remote.storage.enable": "true", "local.retention.bytes": 0, "segment.bytes": 65536}
# Each fills a segment, and there are enough for a page.
VALUES = [f"{number:05}" + "x" * 40_000 for number in range(70)]
TRIMMED = 2


def settings(store: pathlib.Path) -> dict[str, str]:
    return {"journal.file_bytes": "4MiB", "object_store.url": f"file://{store}", "backup.interval": "0s",
            "archive.collection_interval": "1s"}


def values(cluster: Cluster, topic: str) -> list[str]:
    return [value for _, value in cluster.api.read(topic)]


def local_start(cluster: Cluster) -> int:
    return int(cluster.cli.json("topic", "describe", "history")[0]["partitions"][0]["local_start"])


def write_sample() -> None:
    with tempfile.TemporaryDirectory() as folder, Cluster(1, settings(pathlib.Path(folder))) as cluster:
        assert cluster.cli.json("cluster", "describe")["feature_level"] == 8
        cluster.create_topic("history", settings=TIERED)
        for value in VALUES[:10]:
            cluster.api.produce("history", [value])
        producer = cluster.api.init_producer("writer")
        cluster.api.produce("history", ["aborted"], producer=producer, transactional_id="writer")
        cluster.api.end_transaction("writer", producer, commit=False)
        for value in VALUES[10:]:
            cluster.api.produce("history", [value])
        wait_for(lambda: local_start(cluster) == len(VALUES) + 1, "the eviction")
        cluster.varve("backup", "now")
        cluster.varve("topic", "trim", "history", "--partition", "0", "--before", str(TRIMMED), "--yes")
        wait_for(lambda: list(pathlib.Path(folder).rglob("garbage")), "the collector's notes")
        assert list(pathlib.Path(folder).rglob("*.page"))
        cluster[1].kill()
        with tarfile.open(SAMPLE, "x:xz") as archive:
            archive.add(cluster[1].data_dir, "data1")
            archive.add(folder, "store")


@pytest.fixture(scope="module")
def sample(make_shared_cluster: Callable[..., Cluster], tmp_path_factory: pytest.TempPathFactory) -> Cluster:
    folder = tmp_path_factory.mktemp("level8")
    cluster = make_shared_cluster(1, settings(folder / "store"), start=False)
    with tarfile.open(SAMPLE) as archive:
        for member in archive:
            archive.extract(member, folder if member.name.startswith("store") else cluster.directory)
    cluster.start()
    return cluster


def test_the_archived_records_are_read_from_the_trim_on_without_the_aborted_one(sample: Cluster) -> None:
    assert values(sample, "history") == VALUES[TRIMMED:]
    assert local_start(sample) == len(VALUES) + 1


def test_the_restore_point_has_the_whole_history(sample: Cluster) -> None:
    sample.varve("backup", "verify")
    sample.varve("topic", "restore", "history", "--as", "earlier")
    assert values(sample, "earlier") == VALUES


def test_the_backup_continues_in_the_same_store_without_adopting_it(sample: Cluster) -> None:
    wait_for(lambda: sample.cli.json("cluster", "describe")["feature_level"] > 8, "the new feature level")
    assert sample.cli.json("backup", "now")["complete"]
    sample[1].restart()
    assert sample.cli.json("backup", "now")["complete"]
    listing = sample.cli.json("backup", "list")
    assert not listing["failure"] and not listing["other_branches"]
    sample.varve("backup", "verify")
