"""Frames of HTTP/2 and fields of HPACK, for requests that no gRPC library would send."""
import struct

from varve_harness import HOST

DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, CONTINUATION = 0, 1, 3, 4, 6, 7, 9
ACK, END_STREAM, END_HEADERS = 1, 1, 4
HEALTH = "/grpc.health.v1.Health/"


def frame(kind, stream=0, payload=b"", flags=0):
    return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload


def hpack_string(text):
    if len(text) < 127:
        return bytes([len(text)]) + text.encode()
    rest = len(text) - 127
    return bytes([127, rest & 127 | 128, rest >> 7]) + text.encode()


def header(name, value, indexed=False):
    return (b"\x40" if indexed else b"\0") + hpack_string(name) + hpack_string(value)


def call_headers(path):
    fields = {":method": "POST", ":scheme": "https", ":path": path, ":authority": HOST, "te": "trailers",
              "content-type": "application/grpc"}
    return b"".join(header(name, value) for name, value in fields.items())


def http2(*frames):
    return b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS) + b"".join(frames)
