"""Three brokers take large batches, which they write once, and lose none to kill -9 of all three.

    bulk_load_test.py VARVED VARVE DIRECTORY
"""
import os
import shutil
import subprocess
import sys
import time
import urllib.request

from local_cluster import SEEDS, LocalCluster

RECORDS = 80_000
RECORD_BYTES = 1024
PARTITIONS = 4


def metric(cluster, node, name):
    with urllib.request.urlopen(f"http://{cluster.http[node]}/metrics", timeout=10) as page:
        lines = page.read().decode().splitlines()
    return next(float(line.split()[1]) for line in lines if line.startswith(name + " "))


def total(cluster, name):
    return sum(metric(cluster, node, name) for node in SEEDS)


def value(number):
    return f"{number:07d} " * (RECORD_BYTES // 8)


def produce_across_a_kill(cluster):
    """The producer is idempotent, so its retries must leave each record in the topic exactly once."""
    path = os.path.join(cluster.directory, "records")
    with open(path, "w", encoding="ascii") as records:
        records.writelines(value(number) + "\n" for number in range(RECORDS))
    with open(path, encoding="ascii") as records:
        producer = subprocess.Popen([cluster.varve_path, "produce", "bulk", "--batch-bytes", "256KiB", "--linger", "1s",
                                     "--server", cluster.servers], stdin=records)
    try:
        deadline = time.monotonic() + 60
        while total(cluster, "varve_journal_referenced_bytes_total") < RECORDS * RECORD_BYTES / 2:
            assert time.monotonic() < deadline, "large batches do not get references"
            time.sleep(0.01)
        cluster.kill()
        cluster.start()
        assert producer.wait(timeout=120) == 0
    finally:
        producer.kill()


def check_topic(cluster):
    by_partition = {}
    for line in cluster.varve("consume", "bulk", "-e", "-f", "%p %v\\n").splitlines():
        partition, found = line.split(" ", 1)
        number = int(found[:7])
        assert found == value(number), found
        by_partition.setdefault(partition, []).append(number)
    for partition, numbers in by_partition.items():
        assert numbers == sorted(numbers), f"partition {partition} is out of order"
    assert sorted(sum(by_partition.values(), [])) == list(range(RECORDS)), "records are lost or repeated"


def main():
    cluster = LocalCluster(*sys.argv[1:4])
    try:
        cluster.start()
        cluster.varve("topic", "create", "bulk", "--partitions", str(PARTITIONS))
        produce_across_a_kill(cluster)
        cluster.kill()
        cluster.start()
        cluster.await_healthy()
        check_topic(cluster)
    finally:
        cluster.kill()
    shutil.rmtree(cluster.directory)
    print("1 passed, 0 failed, 0 skipped")


if __name__ == "__main__":
    main()
