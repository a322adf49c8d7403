"""A Kafka Streams application with exactly_once_v2, a repartition topic and a state store."""
import json
import tempfile

from java_programs import service
from registry_clients import HERE, need
from varve_harness import Cluster

WORDS = [f"word-{number}" for number in range(10)]
REPEATS = 20


def test_counts_are_exact_across_kills():
    need("javac")
    with Cluster(3, racks=True) as cluster:
        written = 0

        def write():
            nonlocal written
            cluster.varve("produce", "words", "--timeout", "60s", stdin="\n".join(WORDS * REPEATS) + "\n")
            written += REPEATS

        def counts():
            found = {word: [] for word in WORDS}
            for line in cluster.varve("consume", "counts", "-e", "--timeout", "60s", "-f", "%k %v\n").splitlines():
                word, count = line.split()
                found[word].append(int(count))
            return found

        def await_exact_counts(application):
            application.until(lambda: all(len(seen) >= written for seen in counts().values()), "the counts")
            assert counts() == {word: list(range(1, written + 1)) for word in WORDS}

        def start(name):
            return service(cluster.directory / f"{name}.log", HERE / "java/WordCount.java", cluster.bootstrap,
                           cluster.directory / name)

        def write_until_a_transaction_is_open(application):
            def is_open():
                write()
                return any(row["state"] == "ongoing" for row in json.loads(cluster.varve("txn", "list", "-o", "json")))

            application.until(is_open, "an open transaction")

        for topic in ("words", "counts"):
            cluster.varve("topic", "create", topic, "--partitions", "3")
        with start("first") as application:
            write()
            await_exact_counts(application)
            # Each broker dies once, so every leader and both coordinators do.
            for broker in cluster.brokers.values():
                write_until_a_transaction_is_open(application)
                broker.kill()
                write()
                await_exact_counts(application)
                broker.start()
            write_until_a_transaction_is_open(application)
        # The first instance was killed. The second has no local state and restores it from the changelog.
        with start("second") as application:
            write()
            await_exact_counts(application)


def test_counts_continue_across_the_gap_of_a_restore():
    need("javac")
    with tempfile.TemporaryDirectory() as store:
        backed_up = {"object_store.url": f"file://{store}", "backup.interval": "0s"}
        restored = {"restore": f"file://{store}", "restore.offset_gap": "random"}
        for count, settings in enumerate((backed_up, restored), 1):
            with Cluster(1, settings) as cluster:
                for topic in ("words", "counts") if count == 1 else ():
                    cluster.varve("topic", "create", topic)
                cluster.varve("produce", "words", stdin="word\n")
                with service(cluster.directory / "log", HERE / "java/WordCount.java", cluster.bootstrap,
                             cluster.directory / "state") as application:
                    def counts(cluster=cluster):
                        return [int(each) for each in cluster.varve("consume", "counts", "-e").split()]

                    application.until(lambda count=count: len(counts()) >= count, "the count")
                    assert counts() == list(range(1, count + 1))
                if count == 1:
                    cluster.varve("backup", "now")
