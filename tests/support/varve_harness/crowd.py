"""Many misbehaving clients in a process of their own. fairness.py starts it, and has the table of listeners.

Each protocol's class knows how to write a request and how to ask for much. The behaviours use nothing else, so every
listener meets the same ones.
"""
import asyncio
import contextlib
import pathlib
import pickle
import resource
import socket
import struct
import sys
from collections.abc import AsyncIterator, Callable, Iterator, Mapping

RECORD_BYTES = 900_000
LARGE_BYTES = 6 << 20
PIECE_BYTES = 1 << 16


def pieces(data: bytes, size: int = PIECE_BYTES) -> Iterator[memoryview]:
    return (memoryview(data)[at:at + size] for at in range(0, len(data), size))


class Client:
    """`samples` holds encoded requests, which fairness.py has prepared."""
    large = bytes(LARGE_BYTES)
    reusable = True

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter,
                 samples: Mapping[str, bytes]) -> None:
        self.reader, self.writer, self.samples = reader, writer, samples

    async def write(self, data: bytes | memoryview) -> None:
        self.writer.write(data)
        await self.writer.drain()
        await asyncio.sleep(0)

    async def open(self) -> None:
        """Completes the protocol's handshake."""

    async def discard_replies(self) -> None:
        while await self.reader.read(PIECE_BYTES):
            pass

    def request(self, large: bool) -> AsyncIterator[int]:
        """Writes a record, or a large request. Before each piece it yields the number of bytes that are left."""
        raise NotImplementedError

    async def ask_for_much(self) -> None:
        raise NotImplementedError

    async def stream(self, head: bytes, body: bytes,
                     wrap: Callable[[memoryview], bytes] = bytes) -> AsyncIterator[int]:
        await self.write(head)
        for number, piece in enumerate(pieces(body)):
            yield len(body) - number * PIECE_BYTES
            await self.write(wrap(piece))


class KafkaClient(Client):
    def request(self, large: bool) -> AsyncIterator[int]:
        body = self.large if large else self.samples["kafka_produce"]
        return self.stream(struct.pack(">i", len(body)), body)

    async def ask_for_much(self) -> None:
        fetch = self.samples["kafka_fetch"]
        await self.write((struct.pack(">i", len(fetch)) + fetch) * 8)


class AmqpClient(Client):
    record = bytes(RECORD_BYTES)
    queue = b"sink"

    @staticmethod
    def frame(kind: int, channel: int, payload: bytes | memoryview) -> bytes:
        return struct.pack(">BHI", kind, channel, len(payload)) + payload + b"\xce"

    def method(self, group: int, number: int, fields: bytes) -> bytes:
        return self.frame(1, int(group != 10), struct.pack(">HH", group, number) + fields)

    async def open(self) -> None:
        await self.write(b"AMQP\0\0\x09\x01"
                         + self.method(10, 11, b"\0\0\0\0\x05PLAIN\0\0\0\x0c\0guest\0guest\x05en_US")
                         + self.method(10, 31, struct.pack(">HIH", 2047, 131072, 0))
                         + self.method(10, 40, b"\x01/\0\0") + self.method(20, 10, b"\0"))
        await self.reader.readuntil(struct.pack(">HH", 20, 11))

    def request(self, large: bool) -> AsyncIterator[int]:
        body = self.large if large else self.record
        head = self.method(60, 40, bytes([0, 0, 0, len(self.queue)]) + self.queue + b"\0")
        return self.stream(head + self.frame(2, 1, struct.pack(">HHQH", 60, 0, len(body), 0)), body,
                           lambda piece: self.frame(3, 1, piece))

    async def ask_for_much(self) -> None:
        """Consumes from an exclusive queue, and fills it."""
        self.queue = b"own-%d" % self.writer.get_extra_info("sockname")[1]
        named = bytes([0, 0, len(self.queue)]) + self.queue
        await self.write(self.method(50, 10, named + b"\x04\0\0\0\0") + self.method(60, 20, named + bytes(6)))
        for _ in range(8):
            async for _ in self.request(large=False):
                pass


class GrpcClient(Client):
    """Just enough of HTTP/2. It obeys the broker's flow control, and never opens its own window."""

    @staticmethod
    def frame(kind: int, flags: int, stream: int, payload: bytes | memoryview = b"") -> bytes:
        return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload

    async def open(self) -> None:
        self.call, self.initial_window, self.windows = -1, 65535, {0: 65535}
        self.changed = asyncio.Event()
        await self.write(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + self.frame(4, 0, 0))
        await self.read_frame()

    async def read_frame(self) -> None:
        start, flags, stream = struct.unpack(">IBI", await self.reader.readexactly(9))
        kind, payload = start & 255, await self.reader.readexactly(start >> 8)
        if kind == 4 and not flags:  # SETTINGS
            self.initial_window = dict(struct.iter_unpack(">HI", payload)).get(4, self.initial_window)
            self.writer.write(self.frame(4, 1, 0))
        elif kind == 6 and not flags:  # PING
            self.writer.write(self.frame(6, 1, 0, payload))
        elif kind == 8 and stream in self.windows:  # WINDOW_UPDATE
            self.windows[stream] += int.from_bytes(payload)
        self.changed.set()

    async def discard_replies(self) -> None:
        while True:
            await self.read_frame()

    async def begin(self, method: str, message_bytes: int) -> None:
        self.call += 2
        self.windows = {0: self.windows[0], self.call: 0}
        fields = {":method": "POST", ":scheme": "http", ":path": f"/varve.v1.LogService/{method}",
                  ":authority": "localhost", "content-type": "application/grpc", "te": "trailers",
                  "varve-forward": "false"}
        block = "".join(f"\0{len(name):c}{name}{len(value):c}{value}" for name, value in fields.items())
        await self.write(self.frame(1, 4, self.call, block.encode()))
        await self.data(struct.pack(">BI", 0, message_bytes))

    async def data(self, rest: bytes | memoryview) -> None:
        while rest:
            size = min(len(rest), 16384, self.windows[0], self.initial_window + self.windows[self.call])
            if size <= 0:
                self.changed.clear()
                await self.changed.wait()
                continue
            for stream in self.windows:
                self.windows[stream] -= size
            await self.write(self.frame(0, 0, self.call, rest[:size]))
            rest = rest[size:]

    async def unary(self, method: str, message: bytes) -> AsyncIterator[int]:
        await self.begin(method, len(message))
        for number, piece in enumerate(pieces(message)):
            yield len(message) - number * PIECE_BYTES
            await self.data(piece)
        await self.write(self.frame(0, 1, self.call))

    def request(self, large: bool) -> AsyncIterator[int]:
        return self.unary("Produce", self.large if large else self.samples["grpc_produce"])

    async def ask_for_much(self) -> None:
        for _ in range(8):
            async for _ in self.unary("Fetch", self.samples["grpc_fetch"]):
                pass


class HttpClient(Client):
    large = bytes(2 << 20)
    reusable = False

    def post(self, method: str, body: bytes) -> AsyncIterator[int]:
        return self.stream(self.samples["http_head"] % (method.encode(), len(body)), body)

    def request(self, large: bool) -> AsyncIterator[int]:
        return self.post("Produce", self.large if large else self.samples["http_produce"])

    async def ask_for_much(self) -> None:
        async for _ in self.post("Fetch", self.samples["http_fetch"]):
            pass


async def stalled(client: Client) -> None:
    """Sends all but the end of a large request."""
    async for left in client.request(large=True):
        if left <= PIECE_BYTES:
            await asyncio.Future()


async def slow(client: Client) -> None:
    """Sends half of a large request, and then a piece every two seconds."""
    async for left in client.request(large=True):
        if left <= len(client.large) // 2:
            await asyncio.sleep(2)


async def flooding(client: Client) -> None:
    """Writes records without waiting for their outcomes."""
    while True:
        async for _ in client.request(large=False):
            pass
        if not client.reusable:
            await asyncio.Future()


async def reconnecting(client: Client) -> None:
    """Resets its connection in the middle of a request."""
    async for left in client.request(large=True):
        if left < len(client.large):
            return


async def never_reading(client: Client) -> None:
    await client.ask_for_much()
    await asyncio.Future()


BEHAVIOURS = {each.__name__: each for each in (stalled, slow, flooding, reconnecting, never_reading)}


async def misbehave(kind: type[Client], address: str, behaviour: str, samples: Mapping[str, bytes],
                    source: str, begun: asyncio.Event) -> None:
    """Starts again whenever the behaviour or the broker ends the connection."""
    host, port = address.rsplit(":", 1)
    while True:
        with contextlib.suppress(OSError, EOFError), contextlib.ExitStack() as cleanup:
            reader, writer = await asyncio.open_connection(host, int(port), local_addr=(source, 0) if source else None)
            cleanup.callback(writer.transport.abort)
            raw = writer.get_extra_info("socket")
            raw.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            for option in (socket.SO_SNDBUF, socket.SO_RCVBUF):
                raw.setsockopt(socket.SOL_SOCKET, option, 2 * PIECE_BYTES)
            client = kind(reader, writer, samples)
            await client.open()
            begun.set()
            tasks = [asyncio.create_task(BEHAVIOURS[behaviour](client))]
            if behaviour != "never_reading":
                tasks.append(asyncio.create_task(client.discard_replies()))
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            for task in tasks:
                task.cancel()
            for outcome in await asyncio.gather(*tasks, return_exceptions=True):
                if isinstance(outcome, Exception):
                    raise outcome
        await asyncio.sleep(0.05)


async def main(plan: pathlib.Path) -> None:
    """Prints a line once every client has connected, and runs until it is killed."""
    clients, samples = pickle.loads(plan.read_bytes())
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    # Each behaviour after the first comes from a loopback address of its own, and so is another tenant.
    sources = {behaviour: f"127.0.0.{number + 1}" if number else ""
               for number, behaviour in enumerate(dict.fromkeys(client[2] for client in clients))}
    async with asyncio.TaskGroup() as group:
        events = [asyncio.Event() for _ in clients]
        for (kind, address, behaviour), begun in zip(clients, events, strict=True):
            group.create_task(misbehave(globals()[kind], address, behaviour, samples, sources[behaviour], begun))
        await asyncio.wait_for(asyncio.gather(*(begun.wait() for begun in events)), 120)
        print("connected", flush=True)


if __name__ == "__main__":
    asyncio.run(main(pathlib.Path(sys.argv[1])))
