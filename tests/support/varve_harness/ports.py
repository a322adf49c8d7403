"""Loopback ports for the servers that a test starts, as common/env/reserved_port.h has them for C++."""
import socket

HOST = "127.0.0.1"
_HELD: list[socket.socket] = []


def reserved_ports(count: int) -> list[int]:
    """The ports stay bound, without listening, until this process ends. The system therefore gives them to no other
    test and to no outgoing connection, while a server that sets SO_REUSEADDR can listen on them."""
    sockets = [socket.socket() for _ in range(count)]
    for each in sockets:
        each.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        each.bind((HOST, 0))
    _HELD.extend(sockets)
    return [each.getsockname()[1] for each in sockets]


def reserved_address() -> str:
    return f"{HOST}:{reserved_ports(1)[0]}"
