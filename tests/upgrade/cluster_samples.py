"""Samples of three brokers at the feature levels 1, 5, 8 and 9.

Each is what brokers of 0.3.0 left when they were killed after `write_sample`. For the levels below 9, their constant
kMaxFeatureLevel was lowered. Never write a sample again with a newer broker. The brokers came from VARVED, and VARVE
was the command line of 0.7.0:

    write_sample.py cluster_samples write_sample LEVEL
"""
import pathlib
import shutil
import tarfile
from collections.abc import Callable

import pika
from varve_harness import Cluster, program, run, wait_for

GOLDEN = pathlib.Path(__file__).resolve().parent / "golden"
LEVELS = (1, 5, 8, 9)
SMALL_FILES = {"journal.file_bytes": "1MiB", "storage.reserve_bytes": "2MiB", "storage.dirty_budget_bytes": "32MiB"}
ORDERS = {partition: [f"order {partition}.{number}" for number in range(5)] for partition in range(3)}
QUORUM = {"x-queue-type": "quorum", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}


def store_settings(cluster: Cluster) -> dict[str, str]:
    return {"object_store.url": f"file://{cluster.directory}/store", "backup.interval": "0s",
            "backup.retention": "3650d"}


def pack(name: str, directory: pathlib.Path, *folders: str) -> None:
    with tarfile.open(GOLDEN / f"{name}.tar.xz", "x:xz") as archive:
        for folder in folders or sorted(path.name for path in directory.iterdir() if path.is_dir()):
            archive.add(directory / folder, folder)


def unpack(name: str, directory: pathlib.Path) -> None:
    with tarfile.open(GOLDEN / f"{name}.tar.xz") as archive:
        archive.extractall(directory)


def stopped_sample(make_cluster: Callable[..., Cluster], level: int, **options: str) -> Cluster:
    cluster = make_cluster(3, {**SMALL_FILES, "rebalance.auto": False}, start=False, **options)
    unpack(f"feature_level_{level}_cluster", cluster.directory)
    if level >= 8:
        cluster.configure(store_settings(cluster))
    return cluster


def level_of(cluster: Cluster) -> int:
    return int(cluster.api.call("GetCluster").feature_level)


def nodes_of(cluster: Cluster, topic: str) -> list[list[int]]:
    return [list(partition.replica_nodes) for partition in cluster.api.call("GetTopic", name=topic).topic.partitions]


def check_orders(cluster: Cluster) -> None:
    for partition, values in ORDERS.items():
        assert cluster.api.read("orders", partition) == list(enumerate(values))


def write_topics(cluster: Cluster) -> None:
    """The first partition of `single` is moved by hand to the broker of the second."""
    cluster.create_topic("orders", 3, 3)
    for partition, values in ORDERS.items():
        cluster.api.produce("orders", values, partition)
    cluster.varve("consume", "orders", "-g", "readers", "--from", "start", "-n", 15)
    cluster.create_topic("payments", 1, 3)
    producer = cluster.api.init_producer("payer")
    for value in "aborted", "committed":
        cluster.api.produce("payments", [value], producer=producer, transactional_id="payer")
        producer = cluster.api.end_transaction("payer", producer, commit=value == "committed")
    assert [value for _, value in cluster.api.read("payments")] == ["committed"]
    cluster.create_topic("single", 6, 1)
    cluster.api.produce("single", ["moved"])
    target = nodes_of(cluster, "single")[1]
    cluster.api.call("MovePartition", topic="single", partition=0, replica_nodes=target)
    wait_for(lambda: nodes_of(cluster, "single")[0] == target, "the move")
    cluster.api.leader("single", 0, among=[cluster[target[0]]])


def write_queue(cluster: Cluster) -> None:
    with cluster.amqp() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("dead", durable=True)
        channel.queue_declare("jobs", durable=True, arguments=QUORUM)
        channel.basic_publish("", "jobs", "failing", pika.BasicProperties(delivery_mode=2))


def write_disasters(cluster: Cluster) -> None:
    """`recovered` is the only survivor of the cluster, and `restored` comes from its backup, with an offset gap."""
    recovered = cluster.directory / "recovered"
    shutil.copytree(cluster[1].data_dir, recovered)
    run([program("VARVED"), "recover", recovered, "--only-survivor", "--accept-loss"])
    restore = {"restore": f"file://{cluster.directory}/store", "restore.offset_gap": 0}
    with Cluster(1, SMALL_FILES | restore) as restored:
        restored.api.produce("orders", ["after the gap"])
        restored[1].kill()
        shutil.copytree(restored[1].data_dir, cluster.directory / "restored")
    for folder in "recovered", "restored":
        pack(f"feature_level_9_{folder}", cluster.directory, folder)


def write_sample(level: int) -> None:
    with Cluster(3, SMALL_FILES, start=False) as cluster:
        cluster.configure({"rebalance.auto": False} if level >= 5 else {"kafka.address": None, "amqp.address": None})
        if level >= 8:
            (cluster.directory / "store").mkdir()
            cluster.configure(store_settings(cluster))
        cluster.start()
        write_topics(cluster)
        if level >= 5:
            assert level_of(cluster) == level
            write_queue(cluster)
        if level == 8:
            cluster.varve("backup", "adopt")
        if level >= 8:
            cluster.varve("backup", "now")
        cluster.kill()
        pack(f"feature_level_{level}_cluster", cluster.directory)
        if level == 9:
            write_disasters(cluster)
