"""One scenario for the client libraries of Python, JavaScript and Go, on three brokers.

Each library has a program that takes `BOOTSTRAP STEP ARGUMENT...` and uses the topic "events":

    produce VALUE...     writes compressed records, each with its value as its key and the header origin=kafka
    transact VALUE...    writes each value in its own transaction, and aborts those that start with "aborted"
    consume COUNT        prints COUNT committed values as a member of the group "readers", and commits
"""
import os
import tempfile

from registry_clients import HERE, go_program, node_modules, platformatic_program, python
from varve_harness import Cluster, run, wait_for


def scenario(*program, transacts=True):
    with Cluster(3, racks=True) as cluster:
        def client(*arguments):
            return sorted(run([*program, cluster.bootstrap, *arguments]).split())

        def stored(*options):
            return sorted(cluster.varve("consume", "events", "-e", *options).splitlines())

        cluster.varve("topic", "create", "events", "--partitions", "3")
        plain = sorted(f"plain-{number}" for number in range(30))
        client("produce", *plain)
        assert stored("-f", "%v %k %h\n") == [f"{value} {value} origin=kafka" for value in plain]

        values = ["committed-1", "aborted-2", "committed-3", "aborted-4"]
        if transacts:
            client("transact", *values)
        else:
            for value in values:
                ending = ["--abort"] if value.startswith("aborted") else []
                cluster.varve("produce", "events", value, "--transactional-id", "g", *ending)
        visible = ["committed-1", "committed-3", *plain]
        wait_for(lambda: stored() == visible, "the committed records")
        assert stored("--isolation", "uncommitted") == ["aborted-2", "aborted-4", *visible]
        assert client("consume", str(len(visible))) == visible

        # The next member starts at the committed offsets, and has to pass aborted records in every partition.
        later = [f"grpc-{partition}" for partition in range(3)]
        for partition, value in enumerate(later):
            cluster.varve("produce", "events", "aborted", "-p", str(partition), "--transactional-id", "g", "--abort")
            cluster.varve("produce", "events", value, "-p", str(partition))
        assert client("consume", str(len(later))) == later
        read_across_gaps(cluster, client)


def read_across_gaps(cluster, client):
    """The log has a long gap between two records, and ends in removed markers and aborted records."""
    def produce(key, *arguments):
        cluster.varve("produce", "events", "--key", key, *arguments)

    cluster.varve("topic", "delete", "events", "--yes")
    cluster.varve("topic", "create", "events", "--partitions", "1", "--set", "cleanup.policy=compact",
                  "--set", "max.compaction.lag.ms=1000")
    produce("cold", "first")
    produce("hot", *["replaced"] * 5000)
    produce("hot", "second", "--transactional-id", "g")
    produce("hot", "aborted", "--transactional-id", "g", "--abort")
    wait_for(lambda: cluster.varve("consume", "events", "-e", "--isolation", "uncommitted").split()
             == ["first", "second"], "compaction")
    assert client("consume", "2") == ["first", "second"]
    produce("hot", "third")
    assert client("consume", "1") == ["third"]


def go_scenario(package, **options):
    with tempfile.TemporaryDirectory() as directory:
        scenario(go_program(package, directory), **options)


def test_kafka_python():
    scenario(python(), HERE / "python/with_kafka_python.py")


def test_confluent_kafka():
    scenario(python(), HERE / "python/with_confluent_kafka.py")


def test_aiokafka():
    scenario(python(), HERE / "python/with_aiokafka.py")


def test_kafkajs():
    os.environ["NODE_PATH"] = str(node_modules())
    scenario("node", HERE / "node/with_kafkajs.js")


def test_platformatic():
    scenario(*platformatic_program())


def test_platformatic_outlasts_a_rolling_restart(make_cluster):
    """When one partition gets another leader, the library repeats the whole Fetch at the same broker."""
    program, cluster, partitions = platformatic_program(), make_cluster(3, racks=True), range(12)
    cluster.create_topic("events", len(partitions))
    output, written = cluster.directory / "read", set()
    with output.open("w") as file:
        consumer = cluster.spawn([*program, cluster.bootstrap, "follow", "read_committed", 1 << 20,
                                  *[0] * len(partitions)], stdout=file)

    def write_and_read():
        for partition in partitions:
            value = f"record-{len(written)}"
            cluster.api.produce("events", [value], partition)
            written.add(value)
        wait_for(lambda: written <= set(output.read_text().split()) or consumer.poll() is not None, "the records", 60)
        assert consumer.poll() is None

    write_and_read()
    for broker in cluster:
        broker.stop()
        broker.start()
        cluster.await_healthy()
        write_and_read()
        for partition in partitions:
            cluster.api.move_leader("events", partition % 3 + 1, partition)
        write_and_read()


def test_franz_go():
    go_scenario("franz")


def test_sarama():
    go_scenario("sarama")


def test_kafka_go():
    go_scenario("kafkago", transacts=False)
