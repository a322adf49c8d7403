"""Clients and brokers reach a name that only /etc/hosts knows, while the name server does not answer."""
import subprocess
import sys

import pytest
from client_steps import package_environment
from varve_harness import program

OWN_NAMESPACES = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
SET_UP = "ip link set lo up && mount --bind hosts /etc/hosts && mount --bind resolv.conf /etc/resolv.conf"
# Each query would take minutes, which is longer than the clients wait.
RESOLVER = "nameserver 127.0.0.1\noptions timeout:30 attempts:5\n"
CLIENTS = """
import socket, subprocess, sys, varve.testing
name_server = socket.socket(type=socket.SOCK_DGRAM)
name_server.bind(("127.0.0.1", 53))
with varve.testing.Broker(program=sys.argv[1]) as broker:
    address = broker.address.replace("127.0.0.1", "only-in-hosts")
    with varve.Client(address, timeout=30) as client:
        client.create_topic("reached")
    subprocess.run([sys.argv[2], "--server", address, "--timeout", "30s", "topic", "list"], check=True)
"""
# The ports belong to the test's own network, and its brokers end with it.
BROKERS = """
import socket, subprocess, sys, time
deadline = time.monotonic() + 90
name_server = socket.socket(type=socket.SOCK_DGRAM)
name_server.bind(("127.0.0.1", 53))
for node in 1, 2:
    subprocess.Popen([sys.argv[1], f"--data_dir=data{node}", f"--node_id={node}", f"--grpc.address=127.0.0.1:700{node}",
                      f"--peer.address=127.0.0.1:710{node}", f"--peer.advertise=only-in-hosts:710{node}",
                      f"--http.address=127.0.0.1:720{node}",
                      "--bootstrap.nodes=1@only-in-hosts:7101,2@only-in-hosts:7102", "--security.allow_anonymous=true"])
create = [sys.argv[2], "--server", "127.0.0.1:7001", "topic", "create", "reached", "--if-not-exists"]
while subprocess.run(create).returncode != 0:
    assert time.monotonic() < deadline, "the brokers have formed no cluster"
subprocess.run([*create[:4], "list"], check=True)
"""


@pytest.mark.parametrize("script", [CLIENTS, BROKERS], ids=["clients", "brokers"])
def test_a_listed_name_needs_no_name_server(tmp_path, script):
    (tmp_path / "hosts").write_text("127.0.0.1 localhost Only-In-Hosts # the broker\n")
    (tmp_path / "resolv.conf").write_text(RESOLVER)
    if subprocess.run(["sh", "-c", '"$@"', "sh", *OWN_NAMESPACES, "sh", "-c", SET_UP], cwd=tmp_path,
                      capture_output=True, check=False).returncode:
        pytest.skip("needs namespaces and ip")
    command = [sys.executable, "-Bc", script, program("VARVED"), program("VARVE")]
    result = subprocess.run([*OWN_NAMESPACES, "sh", "-c", f'{SET_UP} && exec "$@"', "sh", *command], cwd=tmp_path,
                            env=package_environment(), stdin=subprocess.DEVNULL, capture_output=True, text=True,
                            timeout=200, check=False)
    assert result.returncode == 0 and "reached" in result.stdout, result.stderr
