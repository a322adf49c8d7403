"""RabbitMQ's Java client. with_current_python.py runs it."""
import pathlib

from amqp_cluster import main, run, shared
from registry_clients import java_classpath

JAVA = pathlib.Path(__file__).resolve().parent / "java"


def test_tutorials_confirms_transactions_and_errors():
    output = run(["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", java_classpath(JAVA / "pom.xml"),
                  JAVA / "Patterns.java", shared().brokers[1].amqp, shared().brokers[2].amqp])
    assert output.splitlines()[-1] == "all cases passed", output


if __name__ == "__main__":
    main(globals())
