"""A stand-in for a broker of an old release. It speaks only the heartbeats of docs/internals/peer_protocol.md."""
import contextlib
import socket
import socketserver
import struct
import threading
import time
from typing import Self

from varve_harness import Broker, Cluster

PING, OPEN_CONTROL, OPEN_BULK, ACCEPT, PACKET = 0, 1, 2, 4, 6
PACKET_HEADER_BYTES = 24
POSITION_BYTES = 40


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


def frame(kind: int, payload: bytes = b"") -> bytes:
    return struct.pack("<cBHI", b"V", kind, 0, len(payload)) + payload


def sized(data: bytes) -> bytes:
    return struct.pack("<I", len(data)) + data


def heartbeat(sender: int, receiver: int, level: int) -> bytes:
    note = b"\1\0" + bytes(3 * POSITION_BYTES + 8) + struct.pack("<IH", level, 0)
    beat = struct.pack("<6Q", 100, 0, 0, 0, 0, 0) + sized(note) + struct.pack("<qQII", int(time.time() * 1000), 0, 0, 0)
    body = b"\1" + sized(beat) + bytes(8)
    header = struct.pack("<4sHHIII", b"VPKT", 1, 0, sender, receiver, len(body))
    return header + struct.pack("<I", crc32c(header + body)) + body


def split_address(broker: Broker) -> tuple[str, int]:
    host, port = broker.peer.rsplit(":", 1)
    return host, int(port)


class OldPeer(socketserver.ThreadingTCPServer):
    """Takes the place of a stopped broker. It answers each heartbeat with one that names `level`, counts them, and
    collects the group of the first message or chunk in each packet."""

    allow_reuse_address = daemon_threads = True

    def __init__(self, cluster: Cluster, node: int, level: int) -> None:
        super().__init__(split_address(cluster[node]), socketserver.BaseRequestHandler)
        self.cluster, self.node, self.level = cluster, node, level
        self.heartbeats = 0
        self.groups: set[int] = set()

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def finish_request(self, request: socket.socket, _: object) -> None:
        with contextlib.suppress(OSError, struct.error), request.makefile("rb") as stream:
            def read_frame() -> tuple[int, bytes]:
                magic, kind, _, size = struct.unpack("<cBHI", stream.read(8))
                return (kind, stream.read(size)) if magic == b"V" else (PING, b"")

            kind, opening = read_frame()
            if kind not in (OPEN_CONTROL, OPEN_BULK):
                return
            cluster_id, sender = struct.unpack_from("<16sI", opening, 4)
            request.sendall(frame(ACCEPT))
            with socket.create_connection(split_address(self.cluster[sender])) as back:
                back.sendall(frame(kind, struct.pack("<I16sIIQ", 1, cluster_id, self.node, sender, 100)))
                while True:
                    kind, payload = read_frame()
                    request.sendall(frame(PING))
                    is_heartbeat = kind == PACKET and self.count(payload)
                    back.sendall(frame(PACKET, heartbeat(self.node, sender, self.level)) if is_heartbeat
                                 else frame(PING))

    def count(self, payload: bytes) -> bool:
        """Returns whether the packet has a heartbeat. The relay's report may precede or replace the packet."""
        start = payload.find(b"VPKT")
        if start < 0:
            return False
        body = payload[start + PACKET_HEADER_BYTES:]
        rest = body[5 + struct.unpack_from("<I", body, 1)[0]:] if body[0] else body[1:]
        if any(rest):
            self.groups.add(struct.unpack_from("<Q", rest, 5 if any(rest[:4]) else 9)[0])
        self.heartbeats += body[0]
        return body[0] == 1
