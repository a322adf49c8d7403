"""A data directory of feature level 10 remembers which group offsets a mirror has copied.

The sample has the directories of a mirror and of its source, as brokers of 0.4.0, before its release, left them.
The mirror is paused until it has the source's new address. Never write the sample again with a newer broker.
"""
import pathlib
import tarfile

from varve_harness import Cluster, wait_for

SAMPLE = pathlib.Path(__file__).resolve().parent / "golden/feature_level_10_mirror.tar.xz"
SETTINGS = {"journal.file_bytes": "4MiB", "kafka.offsets_retention": "3650d"}
GROUPS = ("copied", "own")


def commit(cluster, group, offset):
    cluster.api.call("CommitOffsets", group=group, offsets=[{"topic": "orders", "offset": offset}])


def committed(cluster):
    return [each.offset for group in GROUPS for each in cluster.api.call("FetchOffsets", group=group).offsets]


def write_sample():
    with Cluster(1, SETTINGS) as source, Cluster(1, SETTINGS) as copy:
        source.create_topic("orders", settings={"retention.ms": -1})
        source.api.produce("orders", ["a", "b", "c"])
        for group in GROUPS:
            commit(source, group, 2)
        copy.varve("mirror", "create", "old", "--from", source.bootstrap, "--topics", ".*", "--wait")
        wait_for(lambda: committed(copy) == [2, 2], "the offsets")
        copy.varve("mirror", "pause", "old")
        commit(copy, "own", 3)
        with tarfile.open(SAMPLE, "x:xz") as archive:
            for name, cluster in ("source", source), ("copy", copy):
                cluster[1].kill()
                archive.add(cluster[1].data_dir, name)


def test_the_mirror_moves_back_only_the_offset_that_it_copied(make_cluster):
    source, copy = make_cluster(1, SETTINGS, start=False), make_cluster(1, SETTINGS, start=False)
    with tarfile.open(SAMPLE) as archive:
        for member in archive:
            side, _, rest = member.name.partition("/")
            member.name = f"data1/{rest}"
            archive.extract(member, (source if side == "source" else copy).directory)
    source.start()
    copy.start()
    assert committed(copy) == [2, 3]
    for group in GROUPS:
        commit(source, group, 1)
    copy.varve("mirror", "alter", "old", "--from", source.bootstrap)
    copy.varve("mirror", "resume", "old")
    wait_for(lambda: committed(copy)[0] == 1, "the copied offset to move back")
    wait_for(lambda: 'group "own"' in copy.cli.attempt("mirror", "describe", "old").stdout, "the problem", pause=0.3)
    assert committed(copy) == [1, 3]
