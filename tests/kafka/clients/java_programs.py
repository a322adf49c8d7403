"""Runs the programs of Kafka's own jars."""
import contextlib
import subprocess
import sys

from registry_clients import connect_classpath, java_classpath
from varve_harness import run, wait_for

# These programs are short-lived, so the optimising compiler would only cost time.
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-Xshare:auto", "-XX:+UseSerialGC", "-Xmx512m",
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
TOOLS = {
    "acls": "org.apache.kafka.tools.AclCommand",
    "broker-api-versions": "org.apache.kafka.tools.BrokerApiVersionsCommand",
    "cluster": "org.apache.kafka.tools.ClusterTool",
    "configs": "org.apache.kafka.tools.ConfigCommand",
    "console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
    "console-producer": "org.apache.kafka.tools.ConsoleProducer",
    "console-share-consumer": "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
    "consumer-groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    "features": "org.apache.kafka.tools.FeatureCommand",
    "groups": "org.apache.kafka.tools.GroupsCommand",
    "leader-election": "org.apache.kafka.tools.LeaderElectionCommand",
    "log-dirs": "org.apache.kafka.tools.LogDirsCommand",
    "metadata-quorum": "org.apache.kafka.tools.MetadataQuorumCommand",
    "reassign-partitions": "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
    "replica-verification": "org.apache.kafka.tools.ReplicaVerificationTool",
    "share-groups": "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
    "topics": "org.apache.kafka.tools.TopicCommand",
    "transactions": "org.apache.kafka.tools.TransactionsCommand",
}


def java(program, *arguments):
    classpath = connect_classpath() if str(program).startswith("org.apache.kafka.connect.") else java_classpath()
    return [*JAVA, "-cp", classpath, program, *arguments]


def tool(bootstrap, name, *arguments, stdin=None):
    """Runs the class behind the script kafka-NAME.sh and returns its output."""
    return run(java(TOOLS[name], "--bootstrap-server", bootstrap, *arguments), stdin)


def write_properties(path, settings):
    path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return path


class Service:
    """A long-running program. `until` waits for a condition, and fails at once if the program ends."""

    def __init__(self, process):
        self.process = process

    def until(self, condition, what):
        def check():
            assert self.process.poll() is None, f"the program ended while the test waited for {what}"
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.process.wait(0.3)
            return condition()

        return wait_for(check, what, seconds=180)

    def stop(self):
        self.process.terminate()
        self.process.wait(90)


@contextlib.contextmanager
def service(log, program, *arguments):
    """Kills the program at the end of the block, and shows its log if the block failed."""
    with log.open("w") as output:
        process = subprocess.Popen(java(program, *arguments), stdout=output, stderr=output, cwd=log.parent)
    try:
        yield Service(process)
    except BaseException:
        lines = [line[:500] for line in log.read_text(errors="replace").splitlines() if not line.startswith("\t")]
        print(f"--- log of {program}", *lines[-30:], sep="\n", file=sys.stderr)
        raise
    finally:
        process.kill()
        process.wait()
