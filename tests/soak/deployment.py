"""The secured cluster of the soak test, its object store, and the source of its mirror."""
from varve_harness import ADMIN_PASSWORD, wait_for

PATIENCE = 300  # The seconds that anything may take, on a machine that is busy with other work.
USER, PASSWORD = "application", "the application's password"
SMALL_FILES = {"journal.max_live_files": 4, "storage.cache_bytes": "8MiB"}


class Deployment:
    """Topics keep their records for `retention` seconds, and the store keeps restore points for half as long."""

    def __init__(self, make_cluster, retention):
        self.retention = retention
        self.source = make_cluster(1, SMALL_FILES, start=False, tls=True, login=True, keep=True)
        self.cluster = make_cluster(3, SMALL_FILES, start=False, tls=True, login=True, keep=True)
        self.store, logins = self.cluster.directory / "store", self.cluster.directory / "logins"
        self.store.mkdir()
        logins.mkdir()
        login = {"bootstrap.servers": self.source.bootstrap, "security.protocol": "SASL_SSL",
                 "ssl.ca.location": self.source.authority.cert, "sasl.mechanism": "SCRAM-SHA-256",
                 "sasl.username": "admin", "sasl.password": ADMIN_PASSWORD}
        (logins / "source.properties").write_text("".join(f"{key}={value}\n" for key, value in login.items()))
        self.cluster.configure({
            "object_store.url": f"file://{self.store}", "backup.interval": "15s",
            "backup.retention": f"{retention // 2}s", "archive.collection_interval": "20s",
            "mirror.credentials_dir": logins})
        for cluster in self.source, self.cluster:
            start(*cluster)
            operate(cluster, "user", "create", USER, "--password-stdin", "--if-not-exists", stdin=PASSWORD)
            for kind in "topic", "group", "transactional-id", "queue", "exchange":
                operate(cluster, "acl", "allow", USER, f"--{kind}", "*", "--all")

    def brokers(self):
        """Every process, by the name that it has in reports."""
        return {str(broker): broker for broker in self.cluster} | {"source": self.source[1]}

    def create_topic(self, name, partitions, settings=None, cluster=None):
        limits = {"retention.ms": self.retention * 1000, "segment.ms": 20_000, "segment.bytes": 2 << 20}
        (cluster or self.cluster).create_topic(name, partitions, settings=limits | (settings or {}))

    def start_mirror(self, topic):
        operate(self.cluster, "mirror", "create", "copy", "--from", self.source.bootstrap, "--topics", topic,
                "--credentials", "source", "--no-acls", "--wait")

    def await_redundancy(self):
        """Waits until the cluster can lose any one broker."""
        for broker in self.cluster:
            operate(self.cluster, "broker", "can-stop", broker.node)


def start(*brokers):
    for broker in brokers:
        broker.launch()
    for broker in brokers:
        broker.await_ready(PATIENCE)


def operate(cluster, *arguments, stdin=None):
    """Repeats a command until it succeeds, as an operator would after a fault, and returns its output."""
    attempts = []

    def succeeds():
        attempts.append(cluster.cli.attempt(*arguments, "--timeout", "60s", stdin=stdin, seconds=PATIENCE))
        assert attempts[-1].returncode != 2, attempts[-1]  # Repeating cannot cure a usage error.
        return attempts[-1].returncode == 0

    wait_for(succeeds, f"varve {' '.join(map(str, arguments))}", PATIENCE, pause=1,
             seen=lambda: attempts[-1].stdout[-3000:] + attempts[-1].stderr[-1000:])
    return attempts[-1].stdout
