"""A TCP relay whose connections can go dark, as when a host loses power."""
import contextlib
import select
import socket
import threading


class DarkRelay:
    """Forwards connections to `target`. A dark connection forwards nothing, and closes nothing."""

    def __init__(self, target: str) -> None:
        self.target = target
        self.dark = False  # While it is true, every connection that carries something goes dark for good.
        self._accepted = self._dark_through = 0
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._abandoned: list[socket.socket] = []
        self.address = f"127.0.0.1:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def cut_open_connections(self) -> None:
        """Later connections work."""
        self._dark_through = self._accepted

    def _accept(self) -> None:
        while True:
            near = self._listener.accept()[0]
            self._accepted += 1
            threading.Thread(target=self._forward, args=(near, self._accepted), daemon=True).start()

    def _forward(self, near: socket.socket, number: int) -> None:
        host, port = self.target.rsplit(":", 1)
        with contextlib.suppress(OSError), near, socket.create_connection((host, int(port))) as far:
            while source := select.select([near, far], [], [])[0][0]:
                if self.dark or number <= self._dark_through:
                    self._abandoned += [near.dup(), far.dup()]
                    return
                if not (data := source.recv(65536)):
                    return
                (far if source is near else near).sendall(data)
