"""Flink and Quix Streams keep exact results across restarts, on three brokers."""
import signal

import pytest
from java_programs import JAVA, Service
from registry_clients import HERE, java_classpath, need, python
from varve_harness import SOURCE, wait_for

FLINK = SOURCE / "client/examples/flink"


def values(cluster, topic, *options):
    return sorted(cluster.varve("consume", topic, "-e", "--timeout", "60s", *options).splitlines())


def test_flink_copies_exactly_once_with_the_defaults_of_its_sink(make_cluster):
    need("javac")
    command = [*JAVA, "-cp", java_classpath(FLINK / "pom.xml"), FLINK / "CopyOnce.java"]
    cluster, written = make_cluster(3, racks=True), []

    def start():
        return Service(cluster.spawn([*command, cluster.bootstrap, "from", "to", cluster.directory / "checkpoints"],
                                     env={**cluster.cli.environment,
                                          "JDK_JAVA_OPTIONS": f"-Djava.io.tmpdir={cluster.directory}"}))

    def write():
        batch = [f"{len(written) + number:06}" for number in range(30)]
        cluster.varve("produce", "from", "--key-separator", ":", *(f"{value}:{value}" for value in batch))
        written.extend(batch)

    def copied(isolation="ISOLATION_READ_COMMITTED"):
        """Unlike `consume -e`, this does not wait for the open transaction of a frozen or killed job."""
        return sorted(value for partition in range(3)
                      for _, value in cluster.api.read("to", partition, isolation=isolation))

    def await_exact_copy():
        write()
        job.until(lambda: set(copied()) >= set(written), "the copy")
        assert copied() == written

    def freeze_in_a_transaction():
        write()
        job.process.send_signal(signal.SIGSTOP)
        if (len(copied("ISOLATION_READ_UNCOMMITTED")) > len(copied())
                and any(row["state"] == "ongoing" for row in cluster.cli.json("txn", "list"))):
            return True
        job.process.send_signal(signal.SIGCONT)
        return False

    for topic in ("from", "to"):
        cluster.create_topic(topic, 3)
    job = start()
    await_exact_copy()

    job.until(freeze_in_a_transaction, "an open transaction")
    cluster.api.leader("to").restart()
    job.process.send_signal(signal.SIGCONT)
    await_exact_copy()

    # The transaction would block readers for an hour, unless the next job ends it.
    job.until(freeze_in_a_transaction, "an open transaction")
    job.process.kill()
    job = start()
    await_exact_copy()


@pytest.mark.parametrize("guarantee", ["exactly-once", "at-least-once"])
def test_quix_streams_restores_from_a_compacted_changelog(make_cluster, guarantee):
    command = [python(HERE / "quix/requirements.txt"), HERE / "quix/count_keys.py"]
    cluster, written = make_cluster(3, racks=True), []
    words, changelog = list("abcdefgh"), "changelog__counter--words--default"

    def start(state):
        return Service(cluster.spawn([*command, cluster.bootstrap, guarantee, cluster.directory / state]))

    def count(batch):
        before = len(values(cluster, changelog)) if written else 0
        cluster.varve("produce", "words", "--key-separator", ":", *(f"{word}:{word}" for word in batch))
        written.extend(batch)
        application.until(lambda: len(values(cluster, "counts")) >= len(written), "the counts")
        assert values(cluster, "counts") == [f"{word}={n + 1}" for word in words for n in range(written.count(word))]
        application.until(lambda: len(values(cluster, changelog)) == before + len(batch), "the changelog")

    def is_compacted():
        cluster.varve("topic", "compact", changelog)
        return len(values(cluster, changelog, "--isolation", "uncommitted")) == len(words)

    for topic in ("words", "counts"):
        cluster.create_topic(topic, 2)
    application = start("first")
    count(words)
    for _ in range(2):
        count(words[3:])
    if guarantee == "exactly-once":
        application.process.kill()
        # One partition ends in a commit and the other in an abort. Compaction removes both markers.
        cluster.varve("produce", changelog, "aborted", "--key", "a", "-p", 0, "--transactional-id", "other", "--abort")
    else:
        application.stop()
    wait_for(is_compacted, "compaction", pause=1)
    application = start("second")
    count(words)
