"""A real nginx or HAProxy in front of a cluster's gRPC ports, with the configuration that the manual shows."""
import contextlib
import pathlib
import re
import shutil
import socket
import subprocess
import tempfile
from collections.abc import Sequence

import pytest

from .cluster import Cluster
from .ports import reserved_address
from .programs import SOURCE
from .waiting import wait_for

TEMPORARY_PATHS = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")


def start_nginx(cluster: Cluster, upstreams: Sequence[str] = (), http: bool = False, without: str = "") -> str:
    """Returns the one address of the cluster. nginx ends with the cluster.
    It connects to `upstreams`, or else to the brokers. With `http`, it speaks HTTP/1.1 instead of gRPC.
    `without` names a directive of the example that keeps nginx's default."""
    nginx = shutil.which("nginx") or shutil.which("/usr/sbin/nginx") or pytest.skip("needs the package nginx")
    address, directory = reserved_address(), pathlib.Path(tempfile.mkdtemp(dir=cluster.directory))
    site = (SOURCE / "client/examples/nginx.conf").read_text().replace("127.0.0.1:9600", address)
    if without:
        site = site.replace(without, "#")
    upstreams = upstreams or [broker.grpc for broker in cluster]
    servers = "".join(rf"    server {each}\1" for each in upstreams)
    site = re.sub(r"    server \S+(.*;\n)(?:    server \S+\1)*", servers, site)
    if http:
        site = site[:site.index("server {")] + (
            f"server {{ listen {address}; client_max_body_size 0; location / {{ proxy_pass http://varve;"
            'proxy_http_version 1.1; proxy_set_header Connection ""; proxy_set_header Host $host; } }')
    paths = "".join(f"{name}_temp_path {directory};\n" for name in TEMPORARY_PATHS)
    # nginx runs as a single process, so that killing it leaves no worker behind.
    (directory / "nginx.conf").write_text(
        f"error_log {directory}/log warn;"
        f"daemon off; master_process off; pid {directory}/pid; events {{}}\nhttp {{ access_log off;\n{paths}{site}}}\n")
    process = cluster.spawn([nginx, "-e", directory / "log", "-p", directory, "-c", directory / "nginx.conf"])
    return _await_listener(process, address, directory)


def start_haproxy(cluster: Cluster, http: bool = False, more: str = "") -> str:
    """The same with HAProxy, whose configuration gets the line `more`. With `http`, it serves the HTTP ports."""
    haproxy = shutil.which("haproxy") or shutil.which("/usr/sbin/haproxy") or pytest.skip("needs the package haproxy")
    address, directory = reserved_address(), pathlib.Path(tempfile.mkdtemp(dir=cluster.directory))
    example = (SOURCE / "client/examples/haproxy.cfg").read_text().replace("127.0.0.1:9600", address)
    site, server, *_ = example.split("    server ")
    for broker in cluster:
        options = server.split(" ", 2)[2].replace("9644", broker.http.split(":")[1])
        site += f"    server broker{broker.node} {broker.http if http else broker.grpc} {options}"
    if http:
        site = site.replace(" proto h2", "")
    (directory / "haproxy.cfg").write_text(f"global\n    nbthread 1\n    maxconn 200\n{site}    {more}\n")
    with (directory / "log").open("w") as log:
        process = cluster.spawn([haproxy, "-db", "-f", directory / "haproxy.cfg"], stdout=log, stderr=log)
    return _await_listener(process, address, directory)


def _await_listener(process: "subprocess.Popen[bytes]", address: str, directory: pathlib.Path) -> str:
    def listens() -> bool:
        assert process.poll() is None, (directory / "log").read_text()
        host, port = address.split(":")
        with contextlib.suppress(ConnectionRefusedError), socket.create_connection((host, int(port))):
            return True
        return False

    wait_for(listens, "the proxy to listen")
    return address
