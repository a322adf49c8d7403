"""Kafka requests on a bare socket, for what client libraries do not let a test do."""
import socket
import struct


def connect(address):
    host, port = address.rsplit(":", 1)
    return socket.create_connection((host, int(port)), timeout=60)


def request(key, version, correlation_id, body=b""):
    return struct.pack(">ihhih", 10 + len(body), key, version, correlation_id, -1) + body


def receive(connection, count):
    data = b""
    while len(data) < count:
        part = connection.recv(count - len(data))
        assert part, "the broker closed the connection"
        data += part
    return data


def correlation_id(connection):
    """Reads one response."""
    (length,) = struct.unpack(">i", receive(connection, 4))
    return struct.unpack(">i", receive(connection, length)[:4])[0]


def coordinator_of(address, key, key_type=0):
    """Returns the node that coordinates a group (0) or a transactional id (1), or None."""
    with connect(address) as connection:
        connection.sendall(request(10, 1, 1, struct.pack(">h", len(key)) + key.encode() + bytes([key_type])))
        error, _, node = struct.unpack(">hhi", receive(connection, 20)[12:])
    return None if error else node
