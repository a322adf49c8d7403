"""A TCP proxy on loopback that behaves like a slow link."""
import contextlib
import socket
import threading
import time


class SlowLink:
    """All connections to `address` share `bits_per_second` in each direction. `sent` and `received` count bytes."""

    def __init__(self, target: str, bits_per_second: int) -> None:
        host, port = target.rsplit(":", 1)
        self._target = (host, int(port))
        self.sent, self.received = Pace(bits_per_second), Pace(bits_per_second)
        self._listener = _small_socket()
        self._listener.bind((host, 0))
        self._listener.listen()
        self.address = f"{host}:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(self._listener.accept()[0],), daemon=True).start()

    def _serve(self, near: socket.socket) -> None:
        with contextlib.suppress(OSError), near, _small_socket() as far:
            far.connect(self._target)
            back = threading.Thread(target=self.received.forward, args=(far, near), daemon=True)
            back.start()
            self.sent.forward(near, far)
            back.join()


class Pace:
    """One direction of the link."""

    def __init__(self, bits_per_second: int) -> None:
        self.bytes, self._rate, self._free_at, self._lock = 0, bits_per_second / 8, 0.0, threading.Lock()

    def forward(self, source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(16 << 10):
                with self._lock:
                    self.bytes += len(data)
                    # A thread that was scheduled late may catch up a little, so that load does not slow the link.
                    self._free_at = max(self._free_at, time.monotonic() - 0.2) + len(data) / self._rate
                    pause = self._free_at - time.monotonic()
                time.sleep(max(pause, 0))
                target.sendall(data)
        for each in source, target:
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)


def _small_socket() -> socket.socket:
    """With loopback's segments of 64 KiB, the peer's kernel would buffer megabytes, which no real link causes."""
    small = socket.socket()
    small.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1460)
    small.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    small.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 32 << 10)
    return small
