"""Every client reads every log of gap_logs.py from every offset to its end, and then gets the next record.

The programs of libraries_test.py have one more step for this, which runs until the program is killed:

    follow ISOLATION BYTES OFFSET...   reads partition N from the Nth offset, with BYTES for each partition in a fetch

It prints "PARTITION OFFSET VALUE" for a record, and "PARTITION OFFSET position" if the library tells its position.
"""
import collections
import contextlib
import os
import shutil
import sys
import tarfile

import gap_logs
import pytest
from gap_logs import STARTS, VALUE
from java_programs import JAVA
from registry_clients import HERE, go_program, java_classpath, need, node_modules, platformatic_program, python
from varve_harness import Cluster, run, wait_for

# kafka-python 2.0.2 knows no transactions. With any broker, it shows aborted records, and markers as records.
OLD_CLIENT = "debian_kafka_python"
CLIENTS = ["java", "confluent_kafka", "debian_confluent_kafka", "kafka_python", OLD_CLIENT, "aiokafka", "kafkajs",
           "platformatic", "franz", "sarama", "kafkago"]
GO_CLIENTS = ("franz", "sarama", "kafkago")
SHOWING_MARKERS = ("kafkago", OLD_CLIENT)
# The Go clients and platformatic print no position. That of the old client stays before a removed end until a record
# follows.
WITHOUT_POSITION = (*GO_CLIENTS, "platformatic", OLD_CLIENT)


@pytest.fixture(scope="module")
def programs(tmp_path_factory):
    return tmp_path_factory.mktemp("programs")


def command_of(client, directory):
    if client == "java":
        need("javac")
        if not (directory / "Follow.class").exists():
            run(["javac", "-proc:none", "-cp", java_classpath(), "-d", directory, HERE / "java/Follow.java"])
        return [*JAVA, "-cp", f"{directory}{os.pathsep}{java_classpath()}", "Follow"]
    if client == "kafkajs":
        return ["env", f"NODE_PATH={node_modules()}", "node", HERE / "node/with_kafkajs.js"]
    if client == "platformatic":
        return platformatic_program()
    if client in GO_CLIENTS:
        return [go_program(client, directory)]
    library = client.removeprefix("debian_")
    return [python() if library == client else sys.executable, "-u", HERE / f"python/with_{library}.py"]


@pytest.fixture(scope="module", params=["current", "released"])
def logs(request):
    """The data directory of a stopped broker, and the writer of its open transactions."""
    with Cluster(start=False) as cluster:
        if request.param == "released":
            with tarfile.open(gap_logs.SAMPLE) as archive:
                archive.extractall(cluster[1].data_dir)
        cluster.start()
        if request.param == "current":
            gap_logs.write_and_compact(cluster)
        writer = gap_logs.Writer()
        writer.write_phase(cluster, 2)
        cluster[1].stop()
        yield cluster[1].data_dir, writer


class Reader:
    def __init__(self, cluster, client, command, isolation, size):
        self.client, self.committed = client, isolation == "read_committed"
        self.output = cluster.directory / f"{isolation}-{size}"
        self.records, self.positions, self.parsed = collections.defaultdict(list), {}, 0
        with self.output.open("w") as output:
            self.process = cluster.spawn(
                [*command, cluster.bootstrap, "follow", isolation, size, *(start for _, start in STARTS)],
                stdout=output)

    def seen(self):
        records, positions = self.records, self.positions
        for line in self.output.read_text()[self.parsed:].split("\n")[:-1]:
            self.parsed += len(line) + 1
            partition, offset, value = line.split()
            shape, _ = STARTS[int(partition)]
            if value == "position":
                positions[int(partition)] = int(offset)
            elif value == VALUE or self.client not in SHOWING_MARKERS or not shape.transactional:
                records[int(partition)].append(int(offset))
        return records, positions

    def differences(self, extended):
        records, positions = self.seen()
        for partition, (shape, start) in enumerate(STARTS):
            end = shape.end + 1 if extended else shape.stable_end if self.committed else shape.end
            expected = [offset for offset in (*shape.visible(self.committed), shape.end) if start <= offset < end]
            where = f"{self.output.name}, '{shape.name}' from {start}"
            position = max(start, positions.get(partition, start))
            if records[partition] != expected:
                yield f"{where}: read {records[partition]} instead of {expected}"
            elif position < end and self.client not in WITHOUT_POSITION:
                yield f"{where}: stays at {position}, before the end {end}"


def await_ends(readers, extended):
    def differences():
        return [line for reader in readers for line in reader.differences(extended)]

    def ended():
        return [reader.output.name for reader in readers if reader.process.poll() is not None]

    with contextlib.suppress(AssertionError):
        wait_for(lambda: ended() or not differences(), "the readers", 120, pause=0.5)
    assert not ended()
    if lines := differences():
        pytest.fail("\n".join(lines))


@pytest.mark.parametrize("client", CLIENTS)
def test_a_client_crosses_every_gap(make_cluster, programs, logs, client):
    command, (data, writer) = command_of(client, programs), logs
    cluster = make_cluster(start=False)
    shutil.copytree(data, cluster[1].data_dir)
    cluster.start()
    gap_logs.await_leaders(cluster)
    isolations = ["read_uncommitted"] if client == OLD_CLIENT else ["read_uncommitted", "read_committed"]
    readers = [Reader(cluster, client, command, isolation, size) for isolation in isolations for size in (1, 1 << 20)]
    await_ends(readers, extended=False)
    writer.extend_logs(cluster)
    await_ends(readers, extended=True)


@pytest.mark.parametrize("client", CLIENTS)
def test_a_client_crosses_the_gaps_of_restores(make_cluster, programs, tmp_path, client):
    """Each partition has two records, a gap of many batches, and a gap of one batch."""
    command, partitions = command_of(client, programs), range(6)
    cluster = make_cluster(1, {"object_store.url": f"file://{tmp_path}", "backup.interval": "0s"})
    cluster.create_topic(gap_logs.TOPIC, len(partitions))
    for partition in partitions:
        cluster.api.produce(gap_logs.TOPIC, [VALUE] * 2, partition)
    for gap in ("random", "1000"):
        cluster.varve("backup", "now")
        cluster.varve("topic", "delete", gap_logs.TOPIC, "--yes")
        cluster.varve("topic", "restore", gap_logs.TOPIC, "--offset-gap", gap)
    assert cluster.api.read(gap_logs.TOPIC, 0) == [(0, VALUE), (1, VALUE)]
    end = cluster.api.offset(gap_logs.TOPIC, "end", 0)
    assert end > 1 << 32
    starts, outputs = (0, 1, 2, 5, end - 500, end), []

    def start_readers():
        for isolation in ["read_uncommitted"] + ([] if client == OLD_CLIENT else ["read_committed"]):
            outputs.append(cluster.directory / f"reader-{len(outputs)}")
            size = 1 if len(outputs) in (1, 4) else 1 << 20
            with outputs[-1].open("w") as output:
                cluster.spawn([*command, cluster.bootstrap, "follow", isolation, size, *starts], stdout=output)

    def read(path):
        lines = [line.split() for line in path.read_text().split("\n")[:-1]]
        return sorted((int(partition), int(offset)) for partition, offset, value in lines if value != "position")

    def expect(*offsets):
        wanted = [(partition, offset) for partition in partitions for offset in offsets if offset >= starts[partition]]
        with contextlib.suppress(AssertionError):
            wait_for(lambda: all(len(read(path)) >= len(wanted) for path in outputs), "the readers", 120, pause=0.2)
        assert [read(path) for path in outputs] == [wanted] * len(outputs)

    start_readers()
    expect(0, 1)
    for partition in partitions:
        cluster.api.produce(gap_logs.TOPIC, [VALUE], partition)
    start_readers()
    expect(0, 1, end)
