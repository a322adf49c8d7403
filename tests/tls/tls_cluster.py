"""Certificates, brokers and clients for the TLS tests. Their arguments are: VARVED VARVE [TEST...]"""
import base64
import http.client
import os
import pathlib
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import unittest

SOURCE = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(SOURCE / "tests/integration"))
from reserved_ports import reserved_ports  # noqa: E402

VARVED, VARVE = sys.argv[1:3]
ADMIN_PASSWORD = "the admin's password"
HOST = "127.0.0.1"


def wait_until(what, condition, seconds=20):
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < deadline, f"not within {seconds} s: {what}"
        time.sleep(0.05)
    return result


def basic(user, password):
    return "Basic " + base64.b64encode((f"{user}:{password}").encode()).decode()


def scratch_directory(add_cleanup):
    directory = pathlib.Path(tempfile.mkdtemp(prefix="varve-tls-"))
    add_cleanup(shutil.rmtree, directory)
    return directory


def openssl(*arguments, stdin=None):
    return subprocess.run(["openssl", *map(str, arguments)], input=stdin, capture_output=True, check=True).stdout


class Pair:
    """The files of a certificate and its key."""

    def __init__(self, stem):
        self.cert, self.key = stem.with_suffix(".crt"), stem.with_suffix(".key")

    def request(self, subject, *arguments):
        return openssl("req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", self.key,
                       "-subj", subject, *arguments)

    def der(self):
        return ssl.PEM_cert_to_DER_cert(self.cert.read_text())


class Authority(Pair):
    def __init__(self, directory, name):
        super().__init__(directory / name)
        self.issued = 0
        self.request("/CN=" + name, "-x509", "-days", 3650, "-out", self.cert)

    def issue(self, subject, extensions, days):
        self.issued += 1
        pair = Pair(self.cert.with_name(f"{self.cert.stem}-{self.issued}"))
        request = pair.request(subject, *[word for extension in extensions for word in ("-addext", extension)])
        openssl("x509", "-req", "-CA", self.cert, "-CAkey", self.key, "-days", days, "-copy_extensions", "copy",
                "-out", pair.cert, stdin=request)
        return pair

    def broker(self, names="IP:" + HOST, days=365, unit="varve-broker", usage="serverAuth,clientAuth"):
        return self.issue(f"/OU={unit}/CN=admin", ["subjectAltName=" + names, "extendedKeyUsage=" + usage], days)

    def client(self, user, days=365):
        return self.issue("/CN=" + user, ["extendedKeyUsage=clientAuth"], days)

    def context(self, pair=None):
        """For a client that trusts this authority and presents `pair`."""
        context = ssl.create_default_context(cafile=self.cert)
        if pair:
            context.load_cert_chain(pair.cert, pair.key)
        return context


class Broker:
    def __init__(self, directory, node):
        self.directory = directory / f"broker{node}"
        self.directory.mkdir()
        self.ports = dict(zip(("grpc", "http", "peer"), reserved_ports(3), strict=True))
        self.cert, self.key, self.ca = (self.directory / name for name in ("cert.pem", "key.pem", "ca.pem"))
        self.settings = {"data_dir": self.directory / "data", "node_id": node, "kafka.address": "off",
                         **{port + ".address": self.address(port) for port in self.ports}}
        self.process = None

    def address(self, port="grpc"):
        return f"{HOST}:{self.ports[port]}"

    def use_tls(self, authority, pair):
        for source, target in ((pair.cert, self.cert), (pair.key, self.key), (authority.cert, self.ca)):
            shutil.copyfile(source, target)
        self.settings.update({"tls.cert": self.cert, "tls.key": self.key, "tls.ca": self.ca})

    def command(self, **changes):
        return [VARVED, *[f"--{key}={value}" for key, value in {**self.settings, **changes}.items()]]

    def start(self, **variables):
        (self.directory / "ready").unlink(missing_ok=True)
        with open(self.directory / "log", "a") as log:
            self.process = subprocess.Popen([*self.command(), f"--ready-file={self.directory}/ready"], stderr=log,
                                            env={**os.environ, **variables})

    def await_ready(self):
        wait_until("a ready broker", lambda: (self.directory / "ready").exists() or self.process.poll() is not None, 40)
        assert self.process.poll() is None, self.log()

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        assert self.process.wait(timeout=60) == 0, self.log()

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def log(self):
        return (self.directory / "log").read_text()

    def await_log(self, text):
        try:
            wait_until("the log says: " + text, lambda: text in self.log())
        except AssertionError:
            print(self.log()[-3000:])
            raise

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
        return CommandLine({"VARVE_SERVER": ",".join(broker.address() for broker in self.brokers),
                            "HOME": str(self.directory), **(login if user else {})})


class CommandLine:
    def __init__(self, variables):
        self.environment = {**os.environ, **variables}

    def attempt(self, *arguments, stdin=""):
        return subprocess.run([VARVE, *arguments], input=stdin, env=self.environment, text=True, capture_output=True,
                              timeout=60, check=False)

    def run(self, *arguments, stdin=""):
        done = self.attempt(*arguments, stdin=stdin)
        assert done.returncode == 0, (arguments, done.stdout, done.stderr)
        return done.stdout

    def await_success(self, *arguments):
        try:
            wait_until("varve " + " ".join(arguments), lambda: self.attempt(*arguments).returncode == 0, 40)
        except AssertionError:
            self.run(*arguments)  # shows why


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
