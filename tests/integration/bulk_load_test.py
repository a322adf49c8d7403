"""Three brokers take large batches, which they write once, and lose none to kill -9 of all three."""
import os

from varve_harness import program, wait_for

RECORDS = 80_000
RECORD_BYTES = 1024
PARTITIONS = 4


def value(number):
    return f"{number:07d} " * (RECORD_BYTES // 8)


def produce_across_a_kill(cluster):
    """The producer is idempotent, so its retries must leave each record in the topic exactly once."""
    path = os.path.join(cluster.directory, "records")
    with open(path, "w", encoding="ascii") as records:
        records.writelines(value(number) + "\n" for number in range(RECORDS))
    with open(path, encoding="ascii") as records:
        producer = cluster.spawn([program("VARVE"), "produce", "bulk", "--batch-bytes", "256KiB", "--linger", "1s"],
                                 stdin=records)
    wait_for(lambda: sum(broker.metric("varve_journal_referenced_bytes_total") for broker in cluster)
             >= RECORDS * RECORD_BYTES / 2, "large batches to get references", pause=0.01)
    cluster.kill()
    cluster.start()
    assert producer.wait(timeout=120) == 0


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


def test_large_batches_outlive_kills_of_all_brokers(cluster):
    cluster.varve("topic", "create", "bulk", "--partitions", str(PARTITIONS))
    produce_across_a_kill(cluster)
    cluster.kill()
    cluster.start()
    cluster.await_healthy()
    check_topic(cluster)
