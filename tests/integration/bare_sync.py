"""BareSync: what the machine does to a process that only sleeps and syncs, while a test measures beside it.

As a program, `bare_sync.py FILE SECONDS`, it lists the stalls of a machine on which nothing else runs."""
import multiprocessing
import os
import sys
import time

PAUSE = 0.02  # seconds between two syncs; so much of a stall may go unseen
STALL = 0.05  # seconds; what a rolling restart may hold up a write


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


def _list_stalls(path, seconds):
    print("syncing %s for %d s" % (path, seconds), flush=True)
    bare = BareSync(path)
    time.sleep(seconds)
    turns = bare.finish()
    os.remove(path)
    stalls = [(due, done) for due, done in turns if done - due > STALL * 1e9]
    for due, done in stalls:
        print("at %.0f s: %.0f ms" % ((due - turns[0][0]) / 1e9, (done - due) / 1e6))
    print("%d of %d syncs took more than %.0f ms" % (len(stalls), len(turns), STALL * 1e3))


if __name__ == "__main__":
    _list_stalls(sys.argv[1], int(sys.argv[2]))
