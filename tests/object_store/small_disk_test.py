"""A broker takes ten times its file system's size into a tiered topic, and serves all of it.

VARVE_DISK_MIB (1024) sizes the file system, and VARVE_DATA_MIB (10240) the records. The store is in pytest's
temporary directory. The broker and the topic have their default settings.
"""
import os
import pathlib
import random
import subprocess
import time
from collections.abc import Callable, Iterator

import confluent_kafka
import pytest

from varve_harness import Cluster

DISK_MIB = int(os.environ.get("VARVE_DISK_MIB", "1024"))
RECORD_BYTES = 64 << 10
RECORDS = (int(os.environ.get("VARVE_DATA_MIB", "10240")) << 20) // RECORD_BYTES
PARTITIONS = 4
NOISE = random.Random(1).randbytes(1 << 20)


def value(number: int) -> bytes:
    start = number * 7919 % (len(NOISE) - RECORD_BYTES)
    return number.to_bytes(8, "big") + NOISE[start:start + RECORD_BYTES - 8]


@pytest.fixture
def disk(tmp_path: pathlib.Path) -> Iterator[pathlib.Path]:
    path = tmp_path / "disk"
    path.mkdir()
    if subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m", "tmpfs", path], check=False).returncode:
        pytest.skip("needs the right to mount a tmpfs")
    yield path
    subprocess.run(["umount", path], check=True)


def write_all(cluster: Cluster) -> None:
    errors: list[object] = []
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True,
                                         "queue.buffering.max.kbytes": 32 << 10})
    for number in range(RECORDS):
        while not errors:
            try:
                producer.produce("t", value(number), partition=number % PARTITIONS,
                                 on_delivery=lambda error, _: error and errors.append(error))
                break
            except BufferError:
                producer.poll(0.1)
    assert producer.flush(300) == 0 and not errors[:3]


def check_all(cluster: Cluster) -> None:
    consumer = confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "g",
                                         "auto.offset.reset": "error", "queued.max.messages.kbytes": 512 << 10})
    consumer.assign([confluent_kafka.TopicPartition("t", partition, 0) for partition in range(PARTITIONS)])
    offsets = [0] * PARTITIONS
    for _ in range(RECORDS):
        record = consumer.poll(60)
        assert record is not None and not record.error(), (offsets, record and record.error())
        assert record.offset() == offsets[record.partition()]
        intact = record.value() == value(record.offset() * PARTITIONS + record.partition())
        assert intact, (record.partition(), record.offset())
        offsets[record.partition()] += 1
    consumer.close()


# The disk comes first, so that it is unmounted after the broker has ended.
def test_a_tiered_topic_outgrows_its_disk(disk: pathlib.Path, make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster(1, start=False, small=False, parent=disk.parent)
    store = cluster.directory / "store"
    store.mkdir()
    cluster.configure({"data_dir": disk / "data", "object_store.url": f"file://{store}"})
    cluster.start()
    cluster.create_topic("t", PARTITIONS, settings={"remote.storage.enable": "true"})
    started = time.monotonic()
    write_all(cluster)
    written = time.monotonic()
    cluster[1].restart()
    check_all(cluster)
    print(f"written in {written - started:.0f} s, read in {time.monotonic() - written:.0f} s")
    cluster.varve("backup", "now")
    cluster.varve("backup", "verify")
