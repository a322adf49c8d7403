"""A program that cleans up after a test process that has ended without leaving the block of its `Broker`.

Its standard input is a pipe from the test process, and the broker runs in its process group. The argument is the
broker's directory. It runs as a script, so it must not import the package.
"""

import os
import select
import shutil
import signal
import sys
import time

_POLL_SECONDS = 0.2
_REMOVAL_ATTEMPTS = 25


def main(directory: str) -> None:
    parent, group = os.getppid(), os.getpgrp()
    # A forked child of the test process can keep the pipe open.
    while os.getppid() == parent and not select.select([sys.stdin], [], [], _POLL_SECONDS)[0]:
        pass
    if os.fork():
        os.wait()  # The group's id cannot be reused while this process lives.
        return
    os.setpgid(0, 0)  # Only a child can leave the group, and so survive the signal.
    os.killpg(group, signal.SIGKILL)
    for _ in range(_REMOVAL_ATTEMPTS):  # The broker may create a file before the signal takes effect.
        shutil.rmtree(directory, ignore_errors=True)
        if not os.path.exists(directory):
            return
        time.sleep(_POLL_SECONDS)


if __name__ == "__main__":
    main(sys.argv[1])
