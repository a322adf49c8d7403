"""The network of containers: a bridge in the test's own network namespace."""

import json

from .cases import run

ADDRESS = "10.78.0.1"
BRIDGE = "pods"


def make_bridge():
    run("ip", "link", "add", BRIDGE, "address", "02:00:00:00:00:01", "type", "bridge")
    run("ip", "address", "add", ADDRESS + "/24", "dev", BRIDGE)
    run("ip", "link", "set", BRIDGE, "up")


def change_bridge_addresses(number):
    """Gives each bridge of the test's namespace another MAC address, as a container's stop can with netavark 1.4."""
    for bridge in json.loads(run("ip", "-json", "link", "show", "type", "bridge")):
        run("ip", "link", "set", bridge["ifname"], "address", f"02:00:00:01:{number:02x}:{bridge['ifindex']:02x}")


def with_hosts(hosts, *command):
    """Returns a command for a program of this machine, for which only the names in the file `hosts` resolve."""
    return ("unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', hosts, *command)
