"""The network of containers: a bridge in the test's own network namespace, and ports that are published outside it."""

import contextlib
import itertools
import json
import socket
import subprocess
import threading

from .cases import run
from .image import DIES_WITH_TEST

ADDRESS = "10.78.0.1"
BRIDGE = "pods"


def make_bridge():
    run("ip", "link", "add", BRIDGE, "address", "02:00:00:00:00:01", "type", "bridge")
    run("ip", "address", "add", ADDRESS + "/24", "dev", BRIDGE)
    run("ip", "link", "set", BRIDGE, "up")


def pin_bridge_addresses():
    """Fixes the MAC address of each bridge in the test's network namespace.

    netavark 1.4 sets none, so its bridge takes the lowest address of its ports. When that container stops, the others
    cannot reach the name server on the bridge until their ARP entries expire.
    """
    for bridge in json.loads(run("ip", "-json", "link", "show", "type", "bridge")):
        run("ip", "link", "set", bridge["ifname"], "address", bridge["address"])


def with_hosts(hosts, *command):
    """Returns a command for a program of this machine, for which only the names in the file `hosts` resolve."""
    return ("unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', hosts, *command)


class Network:
    """A network namespace on the bridge, which an idle process holds."""

    numbers = itertools.count(10)

    def __init__(self):
        number = next(self.numbers)
        self.address = f"{ADDRESS.rpartition('.')[0]}.{number}"
        self.holder = subprocess.Popen([*DIES_WITH_TEST, "unshare", "--net", "sh", "-c", "echo; exec sleep infinity"],
                                       stdout=subprocess.PIPE)
        self.holder.stdout.readline()
        self.link = f"pod{number}"
        run("ip", "link", "add", self.link, "type", "veth", "peer", "name", "eth0", "netns", self.holder.pid)
        run("ip", "link", "set", self.link, "up", "master", BRIDGE)  # check-allow(vocabulary): ip calls it so
        run("nsenter", f"--target={self.holder.pid}", "--net", "ip", "-batch", "-",
            input=f"address add {self.address}/24 dev eth0\nlink set eth0 up\nlink set lo up\n")

    def close(self):
        run("ip", "link", "delete", self.link)
        self.holder.kill()
        self.holder.communicate()


class PublishedPort:
    """Forwards TCP connections, as a load balancer does. Both arguments are (host, port)."""

    def __init__(self, address, target):
        self.listener, self.target = socket.create_server(address), target
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=self.listener.accept()[:1], daemon=True).start()

    def serve(self, client):
        with client, contextlib.suppress(OSError), socket.create_connection(self.target) as server:
            replies = threading.Thread(target=self.copy, args=(server, client), daemon=True)
            replies.start()
            self.copy(client, server)
            replies.join()

    @staticmethod
    def copy(source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_WR)
