"""After a freeze, the log blames neither the disk nor the clock, a certificate or a login."""
import re
import socket
import ssl
from collections.abc import Callable

from varve_harness import Cluster, wait_for


def give_up_a_handshake(address: str) -> None:
    host, port = address.rsplit(":", 1)
    hello = ssl.MemoryBIO()
    session = ssl.create_default_context().wrap_bio(ssl.MemoryBIO(), hello, server_hostname="localhost")
    try:
        session.do_handshake()
    except ssl.SSLWantReadError:
        with socket.create_connection((host, int(port))) as connection:
            connection.sendall(hello.read())


def test_a_frozen_broker_blames_nothing_else(make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster(3, tls=True, login=True)
    frozen = cluster[3]
    before = len(frozen.log())
    frozen.freeze()
    give_up_a_handshake(frozen.grpc)
    wait_for(lambda: cluster[1].metric("varve_conditions", code="broker_unreachable", level="critical"),
             "the others to miss it")
    frozen.thaw()
    frozen.await_log("the process was frozen")
    cluster.await_healthy()
    assert not re.findall(r".*(?:clock|certificate|login|the disk|grpc port refused).*", frozen.log()[before:])
