"""The steps of docs/operations/secure-a-running-cluster.md, under load and without a client error."""
import subprocess

from tls_cluster import Load
from varve_harness import wait_for
from varve_harness.manual import grant_to_anonymous


def restart_each(cluster, client, settings):
    cluster.configure(settings)
    for broker in cluster:
        broker.stop()
        broker.start()
        client.await_success("doctor")


def follow(cluster, client):
    """A consumer that reads the topic from its start, and the file of its output."""
    path = cluster.directory / "consumed"
    with open(path, "w") as output:
        process = cluster.spawn([client.program, "-q", "consume", "t", "--from", "start", "-f", "%v\\n"],
                                env=client.environment, stdout=output, stderr=subprocess.STDOUT)
    return process, path


def test_three_rolling_restarts(make_cluster):
    cluster = make_cluster(3)
    anonymous = cluster.cli
    anonymous.run("topic", "create", "t", "-p", "3", "-r", "3")
    old_load = Load(cluster, anonymous, "t", "anonymous")

    anonymous.run(*grant_to_anonymous())
    cluster.require_tls()
    cluster.require_login()
    admin = cluster.cli
    restart_each(cluster, anonymous, {"tls.mode": "allowed", "security.authentication": "optional"})
    admin.await_success("user", "list")
    admin.run("user", "create", "app", "--password-stdin", stdin="the app's password\n")
    admin.run("acl", "allow", "app", "--topic", "t", "--read", "--write")
    restart_each(cluster, admin, {"tls.mode": "preferred"})

    app = cluster.command_line(("app", "the app's password"))
    new_load = Load(cluster, app, "t", "app")
    consumer, consumed = follow(cluster, app)
    sent = old_load.finish()
    restart_each(cluster, admin, {"tls.mode": "required", "security.authentication": "required"})
    sent += new_load.finish()

    wait_for(lambda: consumer.poll() is not None or consumed.read_text().count("\n") >= len(sent), "every record")
    assert sorted(consumed.read_text().splitlines()) == sorted(sent)
    refused = anonymous.attempt("topic", "list")
    assert refused.returncode == 5
    assert "TLS" in refused.stderr
    for broker in cluster:
        # A peer may give up a handshake with a broker that starts slowly. It then connects again.
        starting = False
        for line in broker.log().splitlines():
            starting = "varved starting" in line or (starting and "varved ready" not in line)
            assert "peer port refused" not in line or (starting and "the client closed the connection" in line)
        assert "connected" in broker.log().rsplit("starting version", 1)[1]
