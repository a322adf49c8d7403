"""Certificates, brokers and clients for the TLS tests. Their arguments are: VARVED VARVE [TEST...]"""
import base64
import http.client
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import unittest

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "support"))
import varve_harness  # noqa: E402
from varve_harness import ADMIN_PASSWORD, HOST, SOURCE, Authority, openssl, reserved_ports  # noqa: E402, F401

VARVED, VARVE = sys.argv[1:3]


def wait_until(what, condition, seconds=20):
    return varve_harness.wait_for(condition, what, seconds)


def basic(user, password):
    return "Basic " + base64.b64encode((f"{user}:{password}").encode()).decode()


def scratch_directory(add_cleanup):
    directory = pathlib.Path(tempfile.mkdtemp(prefix="varve-tls-"))
    add_cleanup(shutil.rmtree, directory)
    return directory


class Broker(varve_harness.Broker):
    """A broker with a directory of its own, and without the Kafka listener."""

    def __init__(self, directory, node):
        super().__init__(directory / f"broker{node}", node, VARVED)
        self.directory.mkdir()
        self.ready_file = self.directory / "ready"
        self.cert, self.key, self.ca = (self.directory / name for name in ("cert.pem", "key.pem", "ca.pem"))
        self.ports = {port: int(getattr(self, port).split(":")[1]) for port in ("grpc", "http", "peer")}
        self.settings.update({"kafka.address": "off", "peer.address": self.peer})

    def address(self, port="grpc"):
        return f"{HOST}:{self.ports[port]}"

    def start(self, **variables):
        """Does not wait for the broker."""
        self.environment = variables
        self.launch()

    def connect(self, port, context, host=HOST):
        with socket.create_connection((HOST, self.ports[port]), timeout=20) as plain:
            return context.wrap_socket(plain, server_hostname=host)

    def get(self, path, context, authorization=None):
        """The status, headers and body of a page; in plaintext without a context."""
        connection = (http.client.HTTPSConnection(HOST, self.ports["http"], timeout=20, context=context) if context
                      else http.client.HTTPConnection(HOST, self.ports["http"], timeout=20))
        try:
            connection.request("GET", path, headers={"Authorization": authorization} if authorization else {})
            response = connection.getresponse()
            return response.status, response.headers, response.read().decode()
        finally:
            connection.close()


class Cluster:
    """Brokers that are not started yet, and are anonymous until `secure` is called."""

    def __init__(self, add_cleanup, size=3):
        self.directory = scratch_directory(add_cleanup)
        self.authority = Authority(self.directory, "authority")
        self.brokers = [Broker(self.directory, node) for node in range(1, size + 1)]
        for broker in self.brokers:
            add_cleanup(broker.kill)
        self.configure({"bootstrap.nodes": ",".join(
            f"{node}@{broker.address('peer')}" for node, broker in enumerate(self.brokers, 1))})
        self.password_file = self.directory / "admin-password"
        self.password_file.write_text(ADMIN_PASSWORD + "\n")

    def configure(self, settings):
        for broker in self.brokers:
            broker.settings.update(settings)

    def secure(self):
        for broker in self.brokers:
            broker.use_tls(self.authority, self.authority.broker())
        self.configure({"security.authentication": "required", "security.admin_password_file": self.password_file})

    def start(self):
        for broker in self.brokers:
            broker.start()
        for broker in self.brokers:
            broker.await_ready()

    def client(self, user="admin", password=ADMIN_PASSWORD):
        """Without a user it is anonymous, and speaks plaintext."""
        login = {"VARVE_USER": user, "VARVE_PASSWORD": password, "VARVE_TLS_CA": str(self.authority.cert)}
        return varve_harness.CommandLine(VARVE, {"VARVE_SERVER": ",".join(broker.address() for broker in self.brokers),
                                                 "HOME": str(self.directory), **(login if user else {})})


class Load:
    """One `varve produce` that gets about 200 numbered records a second until it is finished."""

    def __init__(self, add_cleanup, client, topic, name):
        self.values = []
        self.process = subprocess.Popen([VARVE, "-q", "produce", topic], env=client.environment, text=True,
                                        stdin=subprocess.PIPE, stderr=subprocess.PIPE)
        add_cleanup(self.process.kill)
        self.stopping = threading.Event()
        self.feeder = threading.Thread(target=self.feed, args=(name,), daemon=True)
        self.feeder.start()

    def feed(self, name):
        while not self.stopping.wait(0.005):
            self.values.append(f"{name}-{len(self.values)}")
            try:
                print(self.values[-1], file=self.process.stdin, flush=True)
            except BrokenPipeError:
                return

    def finish(self):
        """The values that were sent. The producer must not have reported any error."""
        self.stopping.set()
        self.feeder.join()
        errors = self.process.communicate(timeout=60)[1]
        assert (self.process.returncode, errors) == (0, ""), errors
        return self.values


def main():
    result = unittest.main(argv=[sys.argv[0], "-v", *sys.argv[3:]], exit=False).result
    failed = len(result.failures) + len(result.errors)
    print(f"{max(result.testsRun - failed, 0)} passed, {failed} failed, 0 skipped")
    sys.exit(1 if failed else 0)
