"""Installs and runs real Kafka or RabbitMQ brokers on loopback. Raises Skip if they cannot be installed."""
import contextlib
import os
import pathlib
import signal
import subprocess
from collections.abc import Iterator, Sequence

import java_programs
import registry_clients
from varve_harness import HOST, reserved_address, reserved_ports, run, wait_for

SHARE_GROUP_SIZE = 10
KAFKA_ROLL_MS = 300_000  # Kafka starts a segment for a record that is this much newer than the segment's first.


@contextlib.contextmanager
def _server(command: Sequence[object], log: pathlib.Path, ready: str,
            environment: dict[str, str] | None = None) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a process group. The block starts when the log contains `ready`."""
    with log.open("w") as output:
        process = subprocess.Popen([str(word) for word in command], stdin=subprocess.DEVNULL, stdout=output,
                                   stderr=output, cwd=log.parent, env=environment, start_new_session=True)
    try:
        wait_for(lambda: ready in log.read_text() or process.poll() is not None, f"'{ready}' in {log}", 300, 0.3)
        assert process.poll() is None, log.read_text()[-3000:]
        yield process
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def _prepare_kafka(directory: pathlib.Path, more: dict[str, object] | None, sasl_ssl: str = "") -> str:
    """Writes the settings and formats the logs. Returns the address, unless `more` has other listeners."""
    address, controller = reserved_address(), reserved_address()
    settings = java_programs.write_properties(directory / "kafka.properties", {
        "process.roles": "broker,controller", "node.id": 1, "log.dirs": directory / "data",
        "listeners": f"PLAINTEXT://{address},CONTROLLER://{controller}" + (sasl_ssl and f",SASL_SSL://{sasl_ssl}"),
        "controller.listener.names": "CONTROLLER", "controller.quorum.voters": f"1@{controller}",
        "offsets.topic.replication.factor": 1, "offsets.topic.num.partitions": 1,
        "transaction.state.log.replication.factor": 1, "transaction.state.log.min.isr": 1,
        "transaction.state.log.num.partitions": 1, "broker.session.timeout.ms": 600_000,
        "share.coordinator.state.topic.replication.factor": 1, "share.coordinator.state.topic.min.isr": 1,
        "share.coordinator.state.topic.num.partitions": 1, "group.share.min.record.lock.duration.ms": 1000,
        "group.share.max.record.lock.duration.ms": 3_600_000, "group.share.max.delivery.count.limit": 25,
        "group.share.max.partition.max.record.locks": 10_000, "group.share.max.size": SHARE_GROUP_SIZE,
        "log.roll.ms": KAFKA_ROLL_MS, "log.cleaner.backoff.ms": 200, "log.cleaner.min.cleanable.ratio": 0,
        "log.cleaner.dedupe.buffer.size": 2 << 20, "log.index.size.max.bytes": 1 << 16, **(more or {})})
    run(java_programs.java("kafka.tools.StorageTool", "format", "--config", settings, "--cluster-id", "A" * 20 + "BA"))
    return address


@contextlib.contextmanager
def _run_kafka(directory: pathlib.Path) -> Iterator[subprocess.Popen[bytes]]:
    command = java_programs.java("-Dorg.slf4j.simpleLogger.log.kafka.server.KafkaRaftServer=info", "kafka.Kafka",
                                 directory / "kafka.properties")
    with _server(command, directory / "kafka.log", "Kafka Server started") as process:
        yield process


@contextlib.contextmanager
def kafka(directory: pathlib.Path, more: dict[str, object] | None = None, sasl_ssl: str = "") -> Iterator[str]:
    """Yields the address. The logs are in `directory`/data. `sasl_ssl` is the address of a second listener."""
    address = _prepare_kafka(directory, more, sasl_ssl)
    with _run_kafka(directory):
        yield address


@contextlib.contextmanager
def kafka_pair(directory: pathlib.Path) -> Iterator[list[str]]:
    """Yields the addresses of the brokers 1 and 2 of one cluster."""
    first, second, controller = (reserved_address() for _ in range(3))
    voters = {"controller.quorum.voters": f"1@{controller}"}
    (directory / "second").mkdir()
    with (kafka(directory, {"listeners": f"PLAINTEXT://{first},CONTROLLER://{controller}", **voters}),
          kafka(directory / "second", {"listeners": f"PLAINTEXT://{second}", "process.roles": "broker", "node.id": 2,
                                       **voters})):
        yield [first, second]


class KafkaBroker:
    """A broker that can be stopped and started like one of varve_harness."""

    def __init__(self, directory: pathlib.Path, address: str, cleanup: contextlib.ExitStack) -> None:
        self.kafka, self._directory = address, directory
        self._running = cleanup.enter_context(contextlib.ExitStack())

    def start(self) -> None:
        self._process = self._running.enter_context(_run_kafka(self._directory))

    def stop(self) -> None:
        self._process.terminate()
        self._process.wait(120)
        self._running.close()


@contextlib.contextmanager
def kafka_with_racks(directory: pathlib.Path) -> Iterator[dict[int, KafkaBroker]]:
    """Yields the brokers 1 to 3 in the racks zone1 to zone3. Broker 1 is the only controller, so it must not stop."""
    controller = reserved_address()
    common = {"controller.quorum.voters": f"1@{controller}", "auto.leader.rebalance.enable": "false",
              "broker.session.timeout.ms": 18_000, "group.initial.rebalance.delay.ms": 300,
              "log.retention.ms": -1, "log.roll.ms": 2**62,
              "replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector",
              "offsets.topic.replication.factor": 3, "transaction.state.log.replication.factor": 3,
              "share.coordinator.state.topic.replication.factor": 3}
    with contextlib.ExitStack() as cleanup:
        brokers = {}
        for node in (1, 2, 3):
            address, own = reserved_address(), directory / str(node)
            own.mkdir()
            _prepare_kafka(own, {
                **common, "node.id": node, "broker.rack": f"zone{node}",
                "process.roles": "broker,controller" if node == 1 else "broker",
                "listeners": f"PLAINTEXT://{address}" + (f",CONTROLLER://{controller}" if node == 1 else "")})
            brokers[node] = KafkaBroker(own, address, cleanup)
            brokers[node].start()
        yield brokers


def rabbitmq_prefix() -> pathlib.Path:
    """Where RabbitMQ is installed."""
    registry_clients.need("micromamba")
    packages = pathlib.Path(__file__).with_name("rabbitmq_packages.txt")
    return registry_clients.install("conda-forge", [packages], [
        "micromamba", "create", "--yes", "--quiet", "--prefix", "./env", "--override-channels",
        "--channel", "conda-forge", "--file", packages.name]) / "env"


@contextlib.contextmanager
def rabbitmq(directory: pathlib.Path, management: str | None = None, delayed_plugin: str = "") -> Iterator[str]:
    """Yields the address. `management` is the address for the management plugin. Shovels work only with it,
    and so does the delayed-message plugin in the directory `delayed_plugin`."""
    prefix, plugin = rabbitmq_prefix(), ""
    if management:
        more = delayed_plugin and ", rabbitmq_delayed_message_exchange"
        (directory / "plugins").write_text(f"[rabbitmq_management, rabbitmq_shovel{more}].")
        plugin = f"management.tcp.ip = {HOST}\nmanagement.tcp.port = {management.rsplit(':', 1)[1]}\n"
    address, (epmd, distribution) = reserved_address(), reserved_ports(2)
    (directory / "rabbitmq.conf").write_text(
        f"listeners.tcp.1 = {address}\nlog.console = true\nlog.file = false\nlog.connection.level = none\n"
        f"log.channel.level = none\ndistribution.listener.interface = {HOST}\n{plugin}")
    environment = {
        "PATH": f"{prefix}/bin:{os.environ['PATH']}", "HOME": str(directory), "LANG": "C.UTF-8",
        "ERL_EPMD_PORT": str(epmd), "ERL_EPMD_ADDRESS": HOST, "RABBITMQ_DIST_PORT": str(distribution),
        "ERL_FLAGS": "-kernel inet_dist_use_interface {127,0,0,1}",
        "RABBITMQ_NODENAME": "reference@localhost", "RABBITMQ_CONFIG_FILE": f"{directory}/rabbitmq.conf",
        "RABBITMQ_CONF_ENV_FILE": f"{directory}/none", "RABBITMQ_ENABLED_PLUGINS_FILE": f"{directory}/plugins",
        "RABBITMQ_MNESIA_BASE": f"{directory}/data", "RABBITMQ_LOG_BASE": str(directory),
        "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none -start_epmd false"}
    if delayed_plugin:
        environment["RABBITMQ_PLUGINS_DIR"] = f"{prefix}/lib/rabbitmq/plugins:{os.path.abspath(delayed_plugin)}"
    with (_server([prefix / "bin/epmd", "-d"], directory / "epmd.log", "epmd running", environment),
          _server([prefix / "lib/rabbitmq/sbin/rabbitmq-server"], directory / "rabbitmq.log",
                  "Server startup complete", environment)):
        yield address
