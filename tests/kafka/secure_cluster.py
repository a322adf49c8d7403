"""Brokers that require a login, administered through the Kafka protocol."""
import hashlib
import os
import ssl

from kafka.record.default_records import DefaultRecordBatchBuilder
from varve_harness import Cluster, run
from wire_client import WireClient, error_codes

# Kafka's numbers.
RESOURCE_TYPES = {"topic": 2, "group": 3, "cluster": 4, "transactional_id": 5}
OPERATIONS = {"All": 2, "Read": 3, "Write": 4, "Create": 5, "Delete": 6, "Alter": 7, "Describe": 8,
              "DescribeConfigs": 10, "AlterConfigs": 11, "IdempotentWrite": 12}
MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]


def password_of(user):
    return f"secret-of-{user}"


def acl(user, operation, kind, name="*", allow=True, prefixed=False):
    return {"resource_type": RESOURCE_TYPES[kind], "resource_name": "kafka-cluster" if kind == "cluster" else name,
            "resource_pattern_type": 4 if prefixed else 3, "principal": f"User:{user}", "host": "*",
            "operation": OPERATIONS[operation], "permission_type": 3 if allow else 2}


def upsertion(user, mechanism=1):
    salt = os.urandom(16)
    salted = hashlib.pbkdf2_hmac(["sha256", "sha512"][mechanism - 1], password_of(user).encode(), salt, 4096)
    return {"name": user, "mechanism": mechanism, "iterations": 4096, "salt": salt, "salted_password": salted}


def produce_request(*topics, value=b"v", transactional=False, producer=(-1, -1, -1)):
    """Writes one record to partition 0 of each topic. `producer` is an id, an epoch and a sequence number."""
    builder = DefaultRecordBatchBuilder(2, 0, transactional, *([1, 0, 0] if transactional else producer), 1 << 30)
    builder.append(0, None, None, value, [])
    data = [{"index": 0, "records": bytes(builder.build())}]
    return {"transactional_id": "x" if transactional else None, "acks": -1, "timeout_ms": 30_000,
            "topic_data": [{"name": topic, "partition_data": data} for topic in topics]}


def fetch_request(*topics, offset=0, **fields):
    partitions = [{"partition": 0, "fetch_offset": offset, "partition_max_bytes": 1 << 20}]
    return {"topics": [{"topic": topic, "partitions": partitions} for topic in topics], **fields}


class SecureCluster(Cluster):
    """With `tls`, the ports require TLS and `ca` is the file that clients must trust."""

    def __init__(self, size=1, settings=None, tls=False):
        super().__init__(size, settings)
        (self.directory / "password").write_text(password_of("admin") + "\n")
        added = {"security.authentication": "required", "security.admin_password_file": self.directory / "password"}
        self.ca = self.certificate("ca", issuer=None)[0] if tls else None
        if tls:
            cert, key = self.certificate("broker", unit="/OU=varve-broker")
            added |= {"tls.cert": cert, "tls.key": key, "tls.ca": self.ca}
        for broker in self.brokers.values():
            broker.settings = added | broker.settings

    def certificate(self, name, issuer="ca", unit=""):
        """Returns the files of a new certificate and its key. Without an issuer it is a CA's."""
        cert, key = self.directory / f"{name}.pem", self.directory / f"{name}.key"
        signed = ["-CA", self.directory / f"{issuer}.pem", "-CAkey", self.directory / f"{issuer}.key",
                  "-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=IP:127.0.0.1"]
        run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "90",
             "-subj", f"{unit}/CN={name}", "-out", cert, "-keyout", key,
             *(signed if issuer else ["-addext", "keyUsage=critical,keyCertSign,cRLSign"])])
        return cert, key

    def tls_context(self):
        return ssl.create_default_context(cafile=self.ca) if self.ca else None

    def admin(self, *arguments, stdin=None):
        """Runs the command line as the super user."""
        return self.varve(*arguments, "--user", "admin", "--password-file", self.directory / "password",
                          *(["--tls-ca", self.ca] if self.ca else []), stdin=stdin)

    def connect(self, user=None, node=1):
        client = WireClient(self.brokers[node].kafka, self.tls_context())
        if user:
            response = client.try_login(user, password_of(user))
            assert response["error_code"] == 0, response
        return client

    def administer(self, api, version, /, **fields):
        with self.connect("admin") as admin:
            response = admin.ask(api, version, **fields)
        assert not error_codes(response), response
        return response

    def add_user(self, user, *rights):
        """Each right is the further arguments of `acl`."""
        self.administer("AlterUserScramCredentials", 0, upsertions=[upsertion(user, 1), upsertion(user, 2)])
        self.administer("CreateAcls", 3, creations=[acl(user, *right) for right in rights])

    def create_topics(self, *names, partitions=1):
        topics = [{"name": name, "num_partitions": partitions, "replication_factor": -1} for name in names]
        return self.administer("CreateTopics", 7, topics=topics)["topics"]
