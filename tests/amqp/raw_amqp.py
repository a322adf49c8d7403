"""A minimal AMQP client that sends exactly the frames that a test chooses. pika encodes the methods."""
import socket
import struct

import pika
from pika import spec

METHOD, HEADER, BODY, HEARTBEAT = 1, 2, 3, 8
PROTOCOL_HEADER = b"AMQP\0\0\x09\x01"


def frame(kind, channel, payload):
    return struct.pack(">BHI", kind, channel, len(payload)) + payload + b"\xce"


def method(channel, value):
    return pika.frame.Method(channel, value).marshal()


def header(channel, body_size, properties=b"\0\0"):
    """`properties` are the encoded flags and values."""
    return frame(HEADER, channel, struct.pack(">HHQ", 60, 0, body_size) + properties)


def message(channel, queue, body, properties=b"\0\0", exchange="", mandatory=False):
    frames = [method(channel, spec.Basic.Publish(0, exchange, queue, mandatory)),
              header(channel, len(body), properties)]
    return b"".join(frames + [frame(BODY, channel, body[at:at + 131064]) for at in range(0, len(body), 131064)])


def sized(data):
    """A long string, table or array."""
    return struct.pack(">I", len(data)) + data


class Raw:
    """A socket to a broker. `Raw(address).open()` also opens the connection and channel 1."""

    def __init__(self, address):
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), timeout=30)
        self.input = self.socket.makefile("rb")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.input.close()
        self.socket.close()

    def send(self, *parts):
        self.socket.sendall(b"".join(parts))

    def frame(self):
        """Returns (type, channel, payload), or None once the broker has closed the socket."""
        try:
            start = self.input.read(7)
        except ConnectionResetError:
            return None
        if not start:
            return None
        kind, channel, size = struct.unpack(">BHI", start)
        payload = self.input.read(size + 1)
        assert payload[-1:] == b"\xce"
        return kind, channel, payload[:-1]

    def method(self):
        """Returns the next method, and skips other frames."""
        while (received := self.frame()) and received[0] != METHOD:
            pass
        assert received, "the broker closed the socket"
        return pika.frame.decode_frame(frame(*received))[1].method

    def expect(self, kind):
        received = self.method()
        assert isinstance(received, kind), received
        return received

    def call(self, channel, request):
        self.send(method(channel, request))
        return self.method()

    def login(self, mechanism="PLAIN", response=b"\0guest\0guest", capabilities=("authentication_failure_close",)):
        """Returns the broker's answer to connection.start-ok."""
        self.send(PROTOCOL_HEADER)
        self.start = self.expect(spec.Connection.Start)
        properties = {"capabilities": dict.fromkeys(capabilities, True)}
        return self.call(0, spec.Connection.StartOk(properties, mechanism, response, "en_US"))

    def open(self, heartbeat=0, frame_max=131072, virtual_host="/", **login):
        assert isinstance(self.login(**login), spec.Connection.Tune)
        self.send(method(0, spec.Connection.TuneOk(2047, frame_max, heartbeat)),
                  method(0, spec.Connection.Open(virtual_host)), method(1, spec.Channel.Open()))
        self.expect(spec.Connection.OpenOk)
        self.expect(spec.Channel.OpenOk)
        return self

    def declare(self):
        """Returns the name of a new queue that lives as long as the connection."""
        return self.call(1, spec.Queue.Declare(exclusive=True)).queue

    def await_end(self):
        """Reads until the broker closes the socket."""
        while self.frame():
            pass
