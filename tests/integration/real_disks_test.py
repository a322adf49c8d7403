"""Brokers on real file systems that are full, copied or damaged, and on disks that fail reads."""
import contextlib
import fcntl
import os
import shutil
import struct

import power_cut
import pytest
from observed_cluster import SLOW, SMALL_FILES, ObservedCluster, group_files
from varve_harness import CommandLine, Skip, program, wait_for

FIBMAP = 1
DISK_FAILED, DAMAGE = 6, 10  # exit codes
VALUES = [os.urandom(10_000).hex() for _ in range(100)]


@contextlib.contextmanager
def broker_on(kind, work, settings=None):
    """A cluster of one running broker, whose data is in `work`/disk/data on the file system `work`/image."""
    power_cut.prepare(work)
    if shutil.which(f"mkfs.{kind}") is None:
        raise Skip(f"needs mkfs.{kind}")
    (work / "image").unlink(missing_ok=True)
    power_cut.must("truncate", "-s", "1G", work / "image")
    power_cut.must(f"mkfs.{kind}", "-q", work / "image")
    with contextlib.ExitStack() as stack:
        try:
            disk = stack.enter_context(power_cut.mounted(work / "image", work / "disk"))
        except RuntimeError as error:
            raise Skip(f"needs a kernel with {kind}: {error}") from error
        cluster = stack.enter_context(ObservedCluster(SMALL_FILES | (settings or {}), size=1, start=False))
        (disk / "data").mkdir()
        cluster[1].data_dir.symlink_to(disk / "data")
        cluster.start()
        yield cluster


def write_segments(cluster, *options):
    """Returns the topic's Raft group."""
    cluster.varve("topic", "create", "orders", "--partitions", "1", "--set", "segment.bytes=400000", *options)
    cluster.produce("orders", VALUES, "--batch-bytes=32KiB")
    return cluster.partitions("orders")[0]["group_id"]


def largest_closed(broker, group):
    return max(group_files(broker, group, ".log")[:-1], key=os.path.getsize)


@pytest.mark.parametrize("kind, copy", [("btrfs", ""), ("btrfs", "--reflink=never"), ("xfs", "--reflink=always"),
                                        ("ext4", "--sparse=always")])
def test_a_deletion_frees_a_full_disk(work, kind, copy):
    with broker_on(kind, work) as cluster:
        broker, disk = cluster[1], work / "disk"
        write_segments(cluster)
        cluster.create_topic("bulk")
        if copy:
            broker.stop()
            (disk / "data").rename(disk / "original")
            power_cut.must("cp", "-r", copy, disk / "original", disk / "data")
            broker.start()
        wait_for(lambda: broker.metric("varve_reserve_bytes") == broker.metric("varve_reserve_target_bytes"),
                 "a whole reserve")
        power_cut.must("sync", "-f", disk)
        power_cut.must("fallocate", "-l", str(shutil.disk_usage(disk).free - (24 << 20)), disk / "other")
        records = "".join(os.urandom(10_000).hex() + "\n" for _ in range(400))

        def is_refused():
            return cluster.cli.attempt("produce", "bulk", "-q", "--delivery-timeout=2s",
                                       stdin=records).returncode != 0

        wait_for(lambda: is_refused() and "disk_full" in str(cluster.doctor()), "a full disk")
        assert cluster.read("orders") == VALUES
        cluster.varve("topic", "delete", "bulk", "--yes")
        wait_for(lambda: "disk_full" not in str(cluster.doctor()), "free space", 90)
        cluster.produce("orders", ["after"])


def fill_up(disk):
    with open(disk / "other", "wb") as other:
        for step in (16 << 20, 1 << 20, 4096):
            with pytest.raises(OSError, match="No space"):
                while True:
                    os.posix_fallocate(other.fileno(), os.fstat(other.fileno()).st_size, step)


@pytest.mark.parametrize("case", ["new", "one_extent", "one_extent_on_a_full_disk"])
def test_a_part_of_the_reserve_can_be_freed_on_btrfs(work, case):
    with broker_on("btrfs", work) as cluster:
        broker, reserve = cluster[1], cluster[1].data_dir / "reserve"
        wait_for(lambda: broker.metric("varve_reserve_bytes") == broker.metric("varve_reserve_target_bytes"),
                 "a whole reserve")
        broker.stop()
        if case != "new":
            size = reserve.stat().st_size
            reserve.unlink()
            power_cut.must("fallocate", "-l", str(size), reserve)  # as 0.4.0 did
            power_cut.must("sync", "-f", reserve)
            if case == "one_extent_on_a_full_disk":
                fill_up(work / "disk")
            broker.start()
            broker.stop()
            assert reserve.stat().st_size >= size * 3 // 4
        power_cut.must("sync", "-f", reserve)
        used = shutil.disk_usage(reserve).used
        os.truncate(reserve, reserve.stat().st_size - (8 << 20))
        power_cut.must("sync", "-f", reserve)
        assert used - shutil.disk_usage(reserve).used >= 7 << 20


def test_damage_under_the_page_cache_is_found(work):
    with broker_on("ext4", work, {"storage.scrub_period": "1s"}) as cluster:
        broker = cluster[1]
        group = write_segments(cluster)
        broker.stop()
        with open(largest_closed(broker, group), "rb") as segment, open(work / "image", "r+b") as device:
            segment.read()
            block = struct.unpack("i", fcntl.ioctl(segment, FIBMAP, struct.pack("i", 10)))[0]
            assert block > 0
            os.pwrite(device.fileno(), b"damage", block * os.fstatvfs(segment.fileno()).f_bsize)
        assert CommandLine(broker.program, {}).attempt("inspect", broker.data_dir).returncode == DAMAGE
        broker.start()
        wait_for(lambda: broker.metric("varve_scrub_damaged_total"), "the scrubber's finding")


def link_of(broker):
    """The broker cannot read the file that has this hard link."""
    return broker.directory / f"unreadable{broker.node}"


def start_faulty(cluster):
    for broker in cluster:
        broker.environment = {"LD_PRELOAD": program("FAULTY_MACHINE"), "UNREADABLE_FILE": str(link_of(broker))}
    cluster.start()


def test_one_broker_outlasts_an_unreadable_index_and_a_passing_error_of_the_journal():
    with ObservedCluster(SMALL_FILES, size=1, start=False) as cluster:
        broker, link = cluster[1], link_of(cluster[1])
        start_faulty(cluster)
        group = write_segments(cluster)
        broker.stop()
        os.link(broker.data_dir / "journal" / "newest", link)
        broker.launch()
        broker.await_log("trying again")
        link.unlink()
        broker.await_ready()
        os.link(largest_closed(broker, group).removesuffix(".log") + ".idx", link)
        assert cluster.read("orders") == VALUES
        assert "damage_found" in str(cluster.doctor())


def test_a_queue_passes_its_unreadable_messages_and_delivers_them_later():
    with ObservedCluster(SMALL_FILES | {"storage.cache_bytes": "1MiB"}, size=1, start=False) as cluster:
        broker, link = cluster[1], link_of(cluster[1])
        start_faulty(cluster)
        cluster.varve("queue", "create", "jobs")
        cluster.varve("queue", "send", "jobs", stdin="\n".join(VALUES))
        broker.restart()
        cluster.await_healthy()
        os.link(max(broker.data_dir.glob("groups/*/*.log"), key=os.path.getsize), link)
        received = set()

        def receive():
            received.update(cluster.cli.attempt("queue", "receive", "jobs", "--all").stdout.split())
            return received

        def is_reported():
            receive()
            return "queue_messages_unreadable" in str(cluster.doctor())

        wait_for(is_reported, "postponed messages", 60)
        cluster.varve("queue", "send", "jobs", "later")
        wait_for(lambda: "later" in receive(), "the message behind them")
        link.unlink()
        wait_for(lambda: receive() == {*VALUES, "later"}, "all messages", 90)


# Each case waits for over half a minute.
@pytest.mark.parametrize("case", ["everywhere", "only_copy", "replicated"] if SLOW else ["everywhere"])
def test_a_directory_with_an_unreadable_journal_is_replaced_only_if_others_hold_everything(case):
    with ObservedCluster(SMALL_FILES, start=False) as cluster:
        start_faulty(cluster)
        write_segments(cluster, "--replication", 1 if case == "only_copy" else 3)
        cluster.await_healthy()
        failing = list(cluster) if case == "everywhere" else [cluster[cluster.await_leaders("orders")[0]]]
        for broker in failing:
            broker.kill()
            os.link(broker.data_dir / "journal" / "newest", link_of(broker))
            broker.launch()
        for broker in failing:
            if case == "replicated":
                broker.await_ready(120)
            else:
                assert broker.await_exit(120) == DISK_FAILED
            assert (broker.data_dir / "damaged").exists() == (case == "replicated")
            link_of(broker).unlink()
        cluster.start()
        assert cluster.read("orders") == VALUES
