"""Kafka's Java tools against a broker that requires TLS and a login."""
import subprocess
import time

from java_programs import TOOLS, Service, java, service, tool, write_properties
from plaintext_clients import check_kafka_python_logs_the_cause
from registry_clients import python
from secure_cluster import MECHANISMS, SecureCluster, password_of


def login(cluster, user, mechanism, protocol="SASL_SSL"):
    """Returns the arguments that make a tool log in."""
    module = "plain.PlainLoginModule" if mechanism == "PLAIN" else "scram.ScramLoginModule"
    return ["--command-config", write_properties(cluster.directory / "client.properties", {
        "security.protocol": protocol, "sasl.mechanism": mechanism,
        "ssl.truststore.type": "PEM", "ssl.truststore.location": cluster.ca,
        "sasl.jaas.config": f'org.apache.kafka.common.security.{module} required username="{user}" '
                            f'password="{password_of(user)}";'})]


def test_tools_administer_users_that_log_in_with_each_mechanism():
    with SecureCluster(tls=True, settings={"kafka.reauthenticate_after": "2s"}) as cluster:
        def run(user, mechanism, name, *arguments, stdin=None):
            return tool(cluster.bootstrap, name, *login(cluster, user, mechanism), *arguments, stdin=stdin)

        plain, sha256, sha512 = MECHANISMS
        ann = ["--entity-type", "users", "--entity-name", "ann"]
        cluster.create_topics("t")
        run("admin", plain, "configs", *ann, "--alter", "--add-config", f"{sha512}=[password={password_of('ann')}]")
        run("admin", sha256, "configs", *ann, "--alter", "--add-config", "producer_byte_rate=1000000")
        described = run("admin", sha512, "configs", *ann, "--describe")
        assert "producer_byte_rate=1000000" in described and f"{sha512}=iterations=4096" in described, described
        run("admin", plain, "acls", "--add", "--allow-principal", "User:ann", "--producer", "--consumer",
            "--topic", "t", "--group", "g")
        assert run("admin", plain, "acls", "--list").count("principal=User:ann") == 5

        run("ann", sha512, "console-producer", "--topic", "t", stdin="a\nb\n")
        log = cluster.directory / "consumer"
        with service(log, TOOLS["console-consumer"], "--bootstrap-server", cluster.bootstrap, "--topic", "t",
                     "--group", "g", "--from-beginning", *login(cluster, "ann", sha512)) as consumer:
            consumer.until(lambda: "b" in log.read_text().splitlines(), "the first records")
            # The consumer outlives its first session, so it has to re-authenticate.
            session_end = time.monotonic() + 2
            assert "PartitionCount: 1" in run("admin", plain, "topics", "--describe", "--topic", "t")
            consumer.until(lambda: time.monotonic() > session_end, "the end of its session")
            run("ann", sha512, "console-producer", "--topic", "t", stdin="c\n")
            consumer.until(lambda: "c" in log.read_text().splitlines(), "a record of a later session")
        assert [line for line in log.read_text().splitlines() if len(line) == 1] == ["a", "b", "c"]
        run("admin", plain, "acls", "--remove", "--force", "--topic", "t")
        assert run("ann", plain, "topics", "--list").split() == []


def test_a_client_without_tls_prints_the_cause():
    with SecureCluster(tls=True) as cluster:
        for number, settings in enumerate([[], login(cluster, "admin", "PLAIN", "SASL_PLAINTEXT")]):
            log = cluster.directory / f"consumer{number}"
            with service(log, TOOLS["console-consumer"], "--bootstrap-server", cluster.bootstrap, "--topic", "t",
                         *settings) as consumer:
                consumer.until(lambda log=log: "this port requires TLS" in log.read_text(), "the cause")
        log = cluster.directory / "producer"
        command = java(TOOLS["console-producer"], "--bootstrap-server", cluster.bootstrap, "--topic", "t")
        with log.open("w") as output, subprocess.Popen(command, stdin=subprocess.PIPE, stderr=output) as producer:
            try:
                producer.stdin.write(b"v\n")
                producer.stdin.flush()
                Service(producer).until(lambda: "this port requires TLS" in log.read_text(), "the cause")
            finally:
                producer.kill()


def test_an_admin_tool_without_tls_prints_the_cause():
    with SecureCluster(tls=True) as cluster:
        log = cluster.directory / "tool"
        for name in ("topics", "consumer-groups", "acls"):
            with service(log, TOOLS[name], "--bootstrap-server", cluster.bootstrap, "--list") as running:
                running.until(lambda: "invalid IPv6 address" in log.read_text(), "the warning")
            assert "Error connecting to node [this port requires TLS: set security.protocol" in log.read_text()
        done = subprocess.run(java(TOOLS["topics"], "--bootstrap-server", cluster.bootstrap, "--list",
                                   *login(cluster, "admin", "PLAIN", "SASL_PLAINTEXT")),
                              capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == 1 and "this port requires TLS" in done.stdout + done.stderr, done


def test_the_current_kafka_python_without_tls_logs_the_cause():
    with SecureCluster(tls=True) as cluster:
        check_kafka_python_logs_the_cause(cluster, python())
