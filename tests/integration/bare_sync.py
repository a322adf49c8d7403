"""BareSync: what the machine does to a process that only sleeps and syncs, while a test measures beside it."""
import multiprocessing
import os
import time

PAUSE = 0.02  # seconds between two syncs; so much of a stall may go unseen


def _take_turns(path, parent):
    file = os.open(path, os.O_CREAT | os.O_WRONLY, 0o644)
    turns = []
    while True:
        due = time.monotonic_ns() + int(PAUSE * 1e9)
        if parent.poll(PAUSE):
            return parent.send(turns)
        os.pwrite(file, bytes(4096), 0)
        os.fdatasync(file)
        turns.append((due, time.monotonic_ns()))


class BareSync:
    """A process of its own, so that it waits for nothing of the test. Start it before any thread."""

    def __init__(self, path):
        self.pipe, other = multiprocessing.Pipe()
        multiprocessing.Process(target=_take_turns, args=(path, other), daemon=True).start()
        other.close()

    def finish(self):
        """When each sync was due and when it was done, in ns of the monotonic clock."""
        self.pipe.send(None)
        return self.pipe.recv()
