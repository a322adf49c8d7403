"""Distributed Kafka Connect with the file connectors, and MirrorMaker 2 from a real Kafka."""
import json
import socket
import urllib.request

from java_programs import java, service, tool, write_properties
from varve_harness import Cluster, reserved_ports, run

STRINGS = "org.apache.kafka.connect.storage.StringConverter"


def request(url, body=None):
    """Returns the answer of a worker's REST interface, or None while the worker is not ready."""
    call = urllib.request.Request(url, body and json.dumps(body).encode(), {"Content-Type": "application/json"},
                                  method="PUT" if body else "GET")
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(call, timeout=60) as response:
            return json.load(response)
    except OSError:
        return None


def test_file_connectors_resume_on_another_worker():
    with Cluster(3, racks=True) as cluster:
        source, sink = cluster.directory / "source.txt", cluster.directory / "sink.txt"
        lines = [f"line-{number}" for number in range(200)]
        first, second = (f"http://127.0.0.1:{port}" for port in reserved_ports(2))

        def worker(name, url):
            settings = write_properties(cluster.directory / f"{name}.properties", {
                "bootstrap.servers": cluster.bootstrap, "group.id": "connect", "listeners": url,
                "key.converter": STRINGS, "value.converter": STRINGS, "plugin.discovery": "service_load",
                "config.storage.topic": "connect-configs", "offset.storage.topic": "connect-offsets",
                "status.storage.topic": "connect-status", "offset.flush.interval.ms": 500,
                "exactly.once.source.support": "enabled", "consumer.isolation.level": "read_committed"})
            return service(cluster.directory / f"{name}.log", "org.apache.kafka.connect.cli.ConnectDistributed",
                           settings)

        def copy(connect, count):
            with source.open("a") as file:
                file.writelines(f"{line}\n" for line in lines[count - 100:count])
            connect.until(lambda: len(sink.read_text().split()) >= count, "the sink's file")
            assert sink.read_text().split() == lines[:count]

        source.touch()
        sink.touch()
        cluster.varve("topic", "create", "lines", "--partitions", "1")
        with worker("first", first) as connect:
            for name, settings in {
                "source": {"connector.class": "FileStreamSource", "file": str(source), "topic": "lines"},
                "sink": {"connector.class": "FileStreamSink", "file": str(sink), "topics": "lines"},
            }.items():
                url = f"{first}/connectors/{name}/config"
                connect.until(lambda url=url, settings=settings: request(url, settings), f"the {name} connector")
            copy(connect, 100)
            connect.stop()
        # This worker finds the connectors and their offsets in varve.
        with worker("second", second) as connect:
            copy(connect, 200)
            assert sorted(request(f"{second}/connectors")) == ["sink", "source"]
        assert cluster.varve("consume", "lines", "-e").split() == lines


def accepts(port):
    with socket.socket() as connection:
        return connection.connect_ex(("127.0.0.1", port)) == 0


def kafka_broker(directory, port, controller_port):
    settings = write_properties(directory / "kafka.properties", {
        "process.roles": "broker,controller", "node.id": 1, "log.dirs": directory / "kafka",
        "listeners": f"PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}",
        "controller.listener.names": "CONTROLLER", "controller.quorum.voters": f"1@127.0.0.1:{controller_port}",
        "offsets.topic.replication.factor": 1, "offsets.topic.num.partitions": 1,
        "transaction.state.log.replication.factor": 1, "transaction.state.log.min.isr": 1,
        "transaction.state.log.num.partitions": 1})
    run(java("kafka.tools.StorageTool", "format", "--config", settings, "--cluster-id", "A" * 20 + "BA"))
    return service(directory / "kafka.log", "kafka.Kafka", settings)


def mirror_maker(cluster, kafka):
    settings = write_properties(cluster.directory / "mirror.properties", {
        "clusters": "kafka,varve", "kafka.bootstrap.servers": kafka, "varve.bootstrap.servers": cluster.bootstrap,
        "kafka->varve.enabled": "true", "kafka->varve.topics": "orders", "plugin.discovery": "service_load",
        "replication.policy.class": "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
        "replication.factor": 3, "offset-syncs.topic.location": "target", "emit.heartbeats.enabled": "false",
        "offset.lag.max": 0, "sync.group.offsets.enabled": "true", "sync.group.offsets.interval.seconds": 1,
        "emit.checkpoints.interval.seconds": 1, "refresh.groups.interval.seconds": 1,
        "varve.offset.flush.interval.ms": 1000})
    return service(cluster.directory / "mirror.log", "org.apache.kafka.connect.mirror.MirrorMaker", settings,
                   "--clusters", "varve")


def test_mirror_maker_copies_topics_and_group_offsets():
    port, controller_port = reserved_ports(2)
    kafka = f"127.0.0.1:{port}"
    with Cluster(3, racks=True) as cluster, kafka_broker(cluster.directory, port, controller_port) as broker:
        def lags():
            if "billing" not in cluster.varve("group", "list"):
                return None
            group = json.loads(cluster.varve("group", "describe", "billing", "-o", "json"))
            return [(row["committed"], row["lag_records"]) for row in group["partitions"]]

        broker.until(lambda: accepts(port), "Kafka")
        tool(kafka, "topics", "--create", "--topic", "orders", "--partitions", "2",
             "--config", "retention.ms=86400000")
        expected = []
        for partition in "01":
            values = [f"order-{partition}-{number}" for number in range(20)]
            expected += [f"{partition} {value}" for value in values]
            # The transaction's marker takes an offset in Kafka and none in the copy, so offsets need translating.
            run(["kcat", "-b", kafka, "-P", "-t", "orders", "-p", partition, "-X", "transactional.id=shop"],
                "\n".join(values[:10]))
            run(["kcat", "-b", kafka, "-P", "-t", "orders", "-p", partition], "\n".join(values[10:]))
        tool(kafka, "consumer-groups", "--reset-offsets", "--group", "billing",
             "--topic", "orders", "--to-offset", "21", "--execute")
        with mirror_maker(cluster, kafka) as mirror:
            mirror.until(lambda: lags() == [(20, 0)] * 2, "the group's translated offsets")
        assert sorted(cluster.varve("consume", "orders", "-e", "-f", "%p %v\n").splitlines()) == sorted(expected)
        assert "retention.ms=86400000" in tool(cluster.bootstrap, "configs", "--describe", "--topic", "orders")
        cluster.varve("produce", "orders", "new", "-p", "0")
        assert cluster.kcat("-X", "auto.offset.reset=earliest", "-e", "-G", "billing", "orders") == "new\n"
