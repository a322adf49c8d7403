"""The programs in client/examples/kafka-python, and one log for Kafka and gRPC clients."""
import os
import sys

from varve_harness import SOURCE, Cluster, Skip, run

# Debian's kafka-python has no transactions. This may name a Python that has a newer one.
PYTHON = os.environ.get("KAFKA_EXAMPLES_PYTHON", sys.executable)


def example(cluster, name):
    return run([PYTHON, SOURCE / "client/examples/kafka-python" / name, cluster.bootstrap]).splitlines()


def test_producer_and_group_consumer_share_a_log_with_grpc():
    with Cluster() as cluster:
        assert example(cluster, "producer.py")[-1] == "wrote anna: cake at offset 2"
        assert cluster.varve("consume", "orders", "-e", "-f", "%k %v\n").splitlines() == [
            "anna tea", "berta coffee", "anna cake"]
        cluster.varve("produce", "orders", "--key-separator", ":", stdin="carl:soup\n")
        seen = example(cluster, "group_consumer.py")
        assert len(seen) == 4 and seen[3] == "offset 3: b'carl' ordered b'soup'", seen
        assert "kitchen" in cluster.varve("group", "list")
        assert example(cluster, "group_consumer.py") == []


def test_nothing_needs_configuring():
    with Cluster(settings={"kafka.address": None}) as cluster:
        if cluster.brokers[1].await_ready().get("kafka") != "127.0.0.1:9092":
            assert "does not serve Kafka" in cluster.brokers[1].log()
            raise Skip("another program has port 9092")
        run([PYTHON, SOURCE / "client/examples/kafka-python/producer.py"])
        assert cluster.varve("consume", "orders", "-e", "-f", "%v ") == "tea coffee cake "


def test_transactional_producer_aborts():
    if run([PYTHON, "-c", "import kafka; print(hasattr(kafka.KafkaProducer, 'init_transactions'))"]) != "True\n":
        raise Skip("needs kafka-python 2.2 or later; set KAFKA_EXAMPLES_PYTHON")
    with Cluster() as cluster:
        assert example(cluster, "transactional_producer.py") == [
            "committed 100 from anna to berta", "aborted 999 from anna to nobody: there is no account nobody"]
        committed = "anna -100\nberta 100\n"
        assert cluster.kcat("-C", "-t", "transfers", "-e", "-f", "%k %s\n") == committed
        assert cluster.varve("consume", "transfers", "-e", "-f", "%k %v\n") == committed
