"""What kafka-python says when it sends plaintext to a port that requires TLS."""
import json
import subprocess

from varve_harness import wait_for

PROGRAM = """
import json, logging, sys, kafka
logging.basicConfig()
client = getattr(kafka, sys.argv[1])(**json.loads(sys.argv[2]))
if sys.argv[1] == "KafkaProducer":
    client.send("t", b"v")
if sys.argv[1] == "KafkaConsumer":
    client.topics()
"""
SASL = {"security_protocol": "SASL_PLAINTEXT", "sasl_mechanism": "PLAIN", "sasl_plain_username": "ann",
        "sasl_plain_password": "password"}


def check_kafka_python_logs_the_cause(cluster, interpreter):
    log = cluster.directory / "kafka-python"
    for kind, settings in (("KafkaAdminClient", {}), ("KafkaConsumer", SASL), ("KafkaProducer", {})):
        command = [interpreter, "-c", PROGRAM, kind, json.dumps({"bootstrap_servers": cluster.bootstrap, **settings})]
        with log.open("w") as output, subprocess.Popen(command, stderr=output) as client:
            try:
                wait_for(lambda client=client: client.poll() is not None or "requires TLS" in log.read_text(), kind)
            finally:
                client.kill()
        assert "buffer: b'" in log.read_text() and "this port requires TLS" in log.read_text(), log.read_text()
