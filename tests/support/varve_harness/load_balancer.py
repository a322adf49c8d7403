"""A real nginx in front of a cluster's gRPC ports, with the configuration that the manual shows."""
import contextlib
import pathlib
import re
import shutil
import socket
import tempfile
from collections.abc import Sequence

import pytest

from .cluster import Cluster
from .ports import reserved_address
from .programs import SOURCE
from .waiting import wait_for

TEMPORARY_PATHS = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")


def start_nginx(cluster: Cluster, upstreams: Sequence[str] = ()) -> str:
    """Returns the one address of the cluster. nginx ends with the cluster.
    It connects to `upstreams`, or else to the brokers."""
    nginx = shutil.which("nginx") or shutil.which("/usr/sbin/nginx") or pytest.skip("needs the package nginx")
    address, directory = reserved_address(), pathlib.Path(tempfile.mkdtemp(dir=cluster.directory))
    site = (SOURCE / "client/examples/nginx.conf").read_text().replace("127.0.0.1:9600", address)
    upstreams = upstreams or [broker.grpc for broker in cluster]
    servers = "".join(rf"    server {each}\1" for each in upstreams)
    site = re.sub(r"    server \S+(.*;\n)(?:    server \S+\1)*", servers, site)
    paths = "".join(f"{name}_temp_path {directory};\n" for name in TEMPORARY_PATHS)
    # nginx runs as a single process, so that killing it leaves no worker behind.
    (directory / "nginx.conf").write_text(
        f"daemon off; master_process off; pid {directory}/pid; events {{}}\nhttp {{ access_log off;\n{paths}{site}}}\n")
    process = cluster.spawn([nginx, "-e", directory / "log", "-p", directory, "-c", directory / "nginx.conf"])

    def listens() -> bool:
        assert process.poll() is None, (directory / "log").read_text()
        host, port = address.split(":")
        with contextlib.suppress(ConnectionRefusedError), socket.create_connection((host, int(port))):
            return True
        return False

    wait_for(listens, "nginx to listen")
    return address
