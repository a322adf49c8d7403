"""RabbitMQ's Java client."""
import pathlib

from amqp_cluster import shared
from registry_clients import java_classpath
from varve_harness import run

JAVA = pathlib.Path(__file__).resolve().parent / "java"


def test_tutorials_confirms_transactions_and_errors():
    output = run(["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", java_classpath(JAVA / "pom.xml"),
                  JAVA / "Patterns.java", shared().brokers[1].amqp, shared().brokers[2].amqp])
    assert output.splitlines()[-1] == "all cases passed", output
