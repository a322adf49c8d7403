"""Acts as many short-lived Kafka clients of one broker, through pipelined raw requests."""
import socket
import struct
import time
from collections.abc import Iterator, Sequence

from kafka.record.util import calc_crc32c  # check-allow(vocabulary): kafka-python names the module

from .waiting import wait_for

Producer = tuple[int, int]  # Its id and epoch.
REQUESTS_PER_CONNECTION = 16
RECORD = b"\x0e\0\0\0\x01\x02x\0"  # Without a key, and with the value "x".


def _string(text: str | None) -> bytes:
    return b"\xff\xff" if text is None else struct.pack(">h", len(text)) + text.encode()


def _compact(data: bytes | None) -> bytes:
    assert data is None or len(data) < 127
    return b"\0" if data is None else bytes([len(data) + 1]) + data


def _batch(producer: Producer, transactional: bool, now: int) -> bytes:
    body = struct.pack(">hiqqqhii", 16 * transactional, 0, now, now, *producer, 0, 1) + RECORD
    return struct.pack(">qiibI", 0, len(body) + 9, -1, 2, calc_crc32c(body)) + body


class ClientChurn:
    """Never retries. `refusals` collects the error codes. Names must be ASCII, and all clients use partition 0."""

    def __init__(self, address: str, topic: str, connections: int = 64) -> None:
        host, port = address.rsplit(":", 1)
        self._sockets = [socket.create_connection((host, int(port)), 120) for _ in range(connections)]
        self._readers = [each.makefile("rb") for each in self._sockets]
        self._topic = topic
        self.refusals: list[int] = []

    def close(self) -> None:
        for reader, connection in zip(self._readers, self._sockets, strict=True):
            reader.close()
            connection.close()

    def await_coordinators(self) -> None:
        """Uses 100 transactional ids and groups whose names begin with "warm-up"."""
        names = [f"warm-up-{number}" for number in range(100)]

        def ready() -> bool:
            self.refusals.clear()
            self.init(names)
            self.commit_offsets(names)
            return not self.refusals

        wait_for(ready, "the coordinators")

    def _ask(self, api: int, version: int, bodies: Sequence[bytes], error_at: int) -> Iterator[bytes]:
        header, count = struct.pack(">hhih", api, version, 0, -1), len(self._sockets)
        for start in range(0, len(bodies), count * REQUESTS_PER_CONNECTION):
            frames = [struct.pack(">i", len(header) + len(body)) + header + body
                      for body in bodies[start:start + count * REQUESTS_PER_CONNECTION]]
            for index, connection in enumerate(self._sockets):
                connection.sendall(b"".join(frames[index::count]))
            for index in range(len(frames)):
                reader = self._readers[index % count]
                response = reader.read(int.from_bytes(reader.read(4), "big"))
                if error := struct.unpack_from(">h", response, error_at)[0]:
                    self.refusals.append(error)
                yield response

    def init(self, ids: Sequence[str | None]) -> list[Producer]:
        """None starts an idempotent producer."""
        responses = self._ask(22, 1, [_string(name) + struct.pack(">i", 600_000) for name in ids], 8)
        return [(producer, epoch) for producer, epoch in (struct.unpack_from(">qh", each, 10) for each in responses)]

    def produce(self, ids: Sequence[str | None], producers: Sequence[Producer]) -> list[int]:
        """Sends each producer's first record, and returns the offsets."""
        topic, now = _compact(self._topic.encode()), int(time.time() * 1000)
        middle = struct.pack(">hi", -1, 120_000) + b"\2" + topic + b"\2" + bytes(4)
        bodies = [b"\0" + _compact(name.encode() if name else None) + middle
                  + _compact(_batch(producer, bool(name), now))
                  + b"\0\0\0" for name, producer in zip(ids, producers, strict=True)]
        error_at = 11 + len(topic)
        return [struct.unpack_from(">q", each, error_at + 2)[0] for each in self._ask(0, 12, bodies, error_at)]

    def commit(self, ids: Sequence[str], producers: Sequence[Producer]) -> None:
        list(self._ask(26, 5, [b"\0" + _compact(name.encode()) + struct.pack(">qh?x", *producer, True)
                               for name, producer in zip(ids, producers, strict=True)], 9))

    def count_listed(self, kind: str) -> int:
        """Lists all "groups", "transactional-ids" or "producers", and returns their number."""
        topic = _compact(self._topic.encode())
        api, version, body, error_at, count_at = {
            "groups": (16, 3, b"\0\0", 9, 11),
            "transactional-ids": (66, 0, b"\0\1\1\0", 9, 12),
            "producers": (61, 0, b"\0\2" + topic + b"\2" + bytes(6), 15 + len(topic), 18 + len(topic)),
        }[kind]
        (response,) = self._ask(api, version, [body], error_at)
        count = 0
        for place, byte in enumerate(response[count_at:count_at + 5]):
            count |= (byte & 127) << 7 * place
            if byte < 128:
                break
        return count - 1

    def commit_offsets(self, groups: Sequence[str], offset: int = 1) -> None:
        """Commits an offset of partition 0 in each group."""
        rest = struct.pack(">ihqi", -1, 0, -1, 1) + _string(self._topic) + struct.pack(">iiqh", 1, 0, offset, 0)
        list(self._ask(8, 2, [_string(name) + rest for name in groups], -2))
