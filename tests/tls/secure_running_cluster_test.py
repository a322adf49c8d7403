"""The steps of docs/operations/secure-a-running-cluster.md, under load and without a client error."""
import subprocess
import unittest

from tls_cluster import VARVE, Cluster, Load, main, wait_until


class SecureRunningCluster(unittest.TestCase):
    def restart_each(self, cluster, client, settings):
        cluster.configure(settings)
        for broker in cluster.brokers:
            broker.stop()
            broker.start()
            broker.await_ready()
            client.await_success("doctor")

    def follow(self, cluster, client):
        """A consumer that reads the topic from its start, and the file of its output."""
        path = cluster.directory / "consumed"
        with open(path, "w") as output:
            process = subprocess.Popen([VARVE, "-q", "consume", "t", "--from", "start", "-f", "%v\\n"],
                                       env=client.environment, stdout=output, stderr=subprocess.STDOUT)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process, path

    def test_three_rolling_restarts(self):
        cluster = Cluster(self.addCleanup)
        cluster.start()
        anonymous, admin = cluster.client(user=None), cluster.client()
        anonymous.run("topic", "create", "t", "-p", "3", "-r", "3")
        old_load = Load(self.addCleanup, anonymous, "t", "anonymous")

        cluster.secure()
        self.restart_each(cluster, anonymous, {"tls.mode": "allowed", "security.authentication": "optional"})
        admin.await_success("user", "list")
        admin.run("user", "create", "app", "--password-stdin", stdin="the app's password\n")
        admin.run("acl", "allow", "app", "--topic", "t", "--read", "--write")
        self.restart_each(cluster, admin, {"tls.mode": "preferred"})

        app = cluster.client("app", "the app's password")
        new_load = Load(self.addCleanup, app, "t", "app")
        consumer, consumed = self.follow(cluster, app)
        sent = old_load.finish()
        self.restart_each(cluster, admin, {"tls.mode": "required", "security.authentication": "required"})
        sent += new_load.finish()

        wait_until("every record", lambda: consumer.poll() is not None or consumed.read_text().count("\n") >= len(sent))
        self.assertEqual(sorted(consumed.read_text().splitlines()), sorted(sent))
        refused = anonymous.attempt("topic", "list")
        self.assertEqual(refused.returncode, 5)
        self.assertIn("TLS", refused.stderr)
        for broker in cluster.brokers:
            self.assertNotIn("peer port refused", broker.log())
            self.assertIn("protocol=direct", broker.log().rsplit("starting version", 1)[1])


main()
