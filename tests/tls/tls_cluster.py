"""Secured brokers, and raw clients for their ports."""
import base64
import contextlib
import http.client
import socket
import subprocess
import threading

from varve_harness import HOST

PORTS = ("grpc", "http", "peer")
SIDES = ("main", "external")


def basic(user, password):
    return "Basic " + base64.b64encode((f"{user}:{password}").encode()).decode()


def secured_cluster(make_cluster, size=3, settings=None, start=True, side="main"):
    """Requires TLS and a login, on all ports or only on the external ones. Even a single broker has a peer port."""
    cluster = make_cluster(size, settings, start=False, tls=True, login=True)
    if size == 1:
        cluster.configure({"peer.address": cluster[1].peer, "bootstrap.nodes": f"1@{cluster[1].peer}"})
    if side == "external":
        for broker in cluster:
            broker.secure_only_outside()
    if start:
        cluster.start()
    return cluster


def endpoint(broker, port):
    return HOST, int(getattr(broker, port).split(":")[1])


def connect(broker, port, context, host=HOST):
    with socket.create_connection(endpoint(broker, port), timeout=20) as plain:
        return context.wrap_socket(plain, server_hostname=host)


def get(broker, path, context, authorization=None):
    """The status, headers and body of a page; in plaintext without a context."""
    connection = (http.client.HTTPSConnection(broker.http, timeout=20, context=context) if context
                  else http.client.HTTPConnection(broker.http, timeout=20))
    with contextlib.closing(connection):
        connection.request("GET", path, headers={"Authorization": authorization} if authorization else {})
        response = connection.getresponse()
        return response.status, response.headers, response.read().decode()


class Load:
    """One `varve produce` that gets about 200 numbered records a second until it is finished."""

    def __init__(self, cluster, client, topic, name):
        self.values = []
        self.process = cluster.spawn([client.program, "-q", "produce", topic], env=client.environment, text=True,
                                     stdin=subprocess.PIPE, stderr=subprocess.PIPE)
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
