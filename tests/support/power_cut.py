"""Power cuts: an ext4 image on a loop device, cloned as the device has it.

What the kernel still held in memory is lost in the clone, as in a power cut. Needs root.
"""

import contextlib
import filecmp
import os
import shutil
import signal
import subprocess
import time
from pathlib import Path

from varve_harness import Skip, isolate_mounts


def run(*command):
    return subprocess.run(command, capture_output=True, text=True, timeout=60)


def must(*command):
    done = run(*command)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(map(str, command))}: {done.stderr.strip()}")
    return done.stdout


def prepare(directory):
    """Skips the test if this machine lacks something."""
    isolate_mounts()
    if lacks := missing(directory):
        raise Skip(lacks)


def missing(directory):
    """What this machine lacks, or None."""
    if os.geteuid() != 0:
        return "needs root: mounts"
    if shutil.which("mkfs.ext4") is None:
        return "needs mkfs.ext4"
    image, mount = directory / "probe", directory / "probe_mount"
    make_image(image, 4 << 20)
    try:
        with mounted(image, mount):
            return None
    except RuntimeError as error:
        return f"needs loop mounts: {str(error).splitlines()[0]}"


def make_image(path, size):
    path.unlink(missing_ok=True)
    with path.open("wb") as file:
        file.truncate(size)
    must("mkfs.ext4", "-q", "-F", str(path))


@contextlib.contextmanager
def mounted(image, mount):
    """`image` at the directory `mount`, which is made; whoever uses it has to be gone at the end."""
    mount.mkdir(exist_ok=True)
    must("mount", "-o", "loop", str(image), str(mount))
    try:
        yield mount
    finally:
        must("umount", str(mount))


def stop(process):
    """Returns when no thread of it is within a system call any more; SIGCONT lets it go on."""
    process.send_signal(signal.SIGSTOP)
    tasks = Path(f"/proc/{process.pid}/task")
    while process.poll() is None:
        states = [(task / "stat").read_text().rsplit(")", 1)[1].split()[0] for task in tasks.iterdir()]
        if set(states) == {"T"}:
            return
        time.sleep(0.001)
    raise RuntimeError(f"process {process.pid} ended with {process.returncode}")


def clone(image, copy):
    """The kernel may write back meanwhile: two equal copies are the image at one moment."""
    again = copy.with_suffix(".again")
    while True:
        for target in (copy, again):
            must("cp", "--sparse=always", str(image), str(target))
        if filecmp.cmp(copy, again, shallow=False):
            again.unlink()
            return
