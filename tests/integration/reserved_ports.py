"""Ports of 127.0.0.1 for the servers that a test starts, as common/env/reserved_port.h has them for C++."""
import socket

_HELD = []


def reserved_ports(count):
    """Bound until this process ends, and never listening: the system gives them to no other test and to no outgoing
    connection, while a server that names one, and sets SO_REUSEADDR, may listen there."""
    sockets = [socket.socket() for _ in range(count)]
    for each in sockets:
        each.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        each.bind(("127.0.0.1", 0))
    _HELD.extend(sockets)
    return [each.getsockname()[1] for each in sockets]
