"""Finds the PORT for deploy/local_cluster.sh. As a program, it prints that."""

import contextlib
import random
import socket

NEEDED = 26


def first_free_port():
    """The range is below the ports that the system gives to other tests and to outgoing connections."""
    for first in random.sample(range(20_000, 30_000, NEEDED), 100):
        with contextlib.suppress(OSError):
            for port in range(first, first + NEEDED):
                with socket.socket() as probe:
                    probe.bind(("127.0.0.1", port))
            return first
    raise OSError(f"there are no {NEEDED} free ports in a row")


if __name__ == "__main__":
    print(first_free_port())
