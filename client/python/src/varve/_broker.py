"""The connections to one broker.

On a slow network, everything on a connection waits behind the records that it carries, even a ping. Uploads and
downloads therefore have a connection each, and all other calls use a third one, which stays responsive.
"""

import contextlib
import enum
import threading
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from ._calls import Calls
from ._forks import channels
from ._waiting import block
from .errors import UnavailableError

_HOUR_MS = 3_600_000


class Traffic(enum.Enum):
    CONTROL = enum.auto()
    UPLOAD = enum.auto()
    DOWNLOAD = enum.auto()


_TRAFFIC_OF_METHOD = {
    "Append": Traffic.UPLOAD, "AppendIfKeysUnchanged": Traffic.UPLOAD, "Produce": Traffic.UPLOAD,
    "ProduceOnce": Traffic.UPLOAD, "Send": Traffic.UPLOAD,
    "Consume": Traffic.DOWNLOAD, "ConsumeGroup": Traffic.DOWNLOAD, "Fetch": Traffic.DOWNLOAD,
    "ReadKeys": Traffic.DOWNLOAD, "ReadKeyHistory": Traffic.DOWNLOAD,
}
# gRPC sends a keepalive ping when it has received no byte for keepalive_time_ms. It also passes keepalive_timeout_ms to
# TCP, as the time that sent bytes may stay unacknowledged. Newer releases apply ping_timeout_ms and settings_timeout
# to the frames of flow control too, which are sent during a transfer and wait behind it.
_KEEPALIVE = {
    Traffic.CONTROL: {"grpc.keepalive_time_ms": 20_000, "grpc.keepalive_timeout_ms": 20_000,
                      "grpc.http2.ping_timeout_ms": 20_000},
    Traffic.UPLOAD: {"grpc.keepalive_time_ms": _HOUR_MS, "grpc.keepalive_timeout_ms": 20_000,
                     "grpc.http2.ping_timeout_ms": _HOUR_MS, "grpc.http2.settings_timeout": _HOUR_MS},
    Traffic.DOWNLOAD: {"grpc.keepalive_time_ms": 11_000, "grpc.keepalive_timeout_ms": 18_000,
                       "grpc.http2.ping_timeout_ms": 120_000, "grpc.http2.settings_timeout": _HOUR_MS},
}


def traffic_of(method: str) -> Traffic:
    return _TRAFFIC_OF_METHOD.get(method, Traffic.CONTROL)


def upload_size(method: str, request: Any) -> int:
    return request.ByteSize() if traffic_of(method) is Traffic.UPLOAD else 0


@dataclass(eq=False)
class _Link:
    channel: Any
    calls: int = 0

    def __post_init__(self) -> None:
        channels.note_opened(self)

    def close(self) -> None:
        channels.note_closed(self)
        self.channel.close()


class Broker:
    """It opens each channel at its first use. It is thread-safe."""

    def __init__(self, address: str, open_channel: Callable[[Mapping[str, int]], Any], lock: threading.RLock) -> None:
        self.address = address
        self.calls = Calls(address)
        self.uploading = 0  # the bytes of the uploads in flight
        self._open_channel = open_channel
        self._lock = lock
        self._current: dict[Traffic, _Link] = {}
        self._links: set[_Link] = set()  # It also has the replaced ones, until their last call has ended.
        self._closed = False

    @contextlib.contextmanager
    def channel_for(self, method: str, upload_bytes: int = 0) -> Iterator[Any]:
        """Lends a channel for one call.

        After a transfer has failed, later ones get a new channel. The broker may still answer on the control
        connection, which shows neither that this one is dead nor that its TLS files are out of date.
        """
        traffic = traffic_of(method)
        with self._lock:
            if self._closed:
                raise UnavailableError("UNAVAILABLE", f"the connection to {self.address} is closed", retryable=True)
            if not (link := self._current.get(traffic)):
                link = self._current[traffic] = _Link(self._open_channel(_KEEPALIVE[traffic]))
                self._links.add(link)
            link.calls += 1
            self.uploading += upload_bytes
        try:
            yield link.channel
        except UnavailableError:
            with self._lock:
                if traffic is not Traffic.CONTROL and self._current.get(traffic) is link:
                    del self._current[traffic]
            raise
        finally:
            self._release(link, upload_bytes)

    def _release(self, link: _Link, upload_bytes: int) -> None:
        with self._lock:
            link.calls -= 1
            self.uploading -= upload_bytes
            if link.calls or link in self._current.values() or self._closed:
                return
            self._links.remove(link)
        block(self.calls.run(link.close))

    def close(self) -> None:
        """Also ends all calls."""
        with self._lock:
            self._closed = True
            links, self._links = self._links, set()
        for link in links:
            block(self.calls.run(link.close))
