"""Slows the disks of running brokers."""
import subprocess
from collections.abc import Iterable

from .broker import Broker
from .cluster import Cluster

# Delays each call by as many milliseconds as the file SYNC_DELAY or READ_DELAY has bytes.
_LIBRARY = """
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
static void delay(const char* variable) {
  struct stat file;
  if (stat(getenv(variable), &file) == 0) usleep(file.st_size * 1000);
}
int fdatasync(int fd) {
  delay("SYNC_DELAY");
  return syscall(SYS_fdatasync, fd);
}
ssize_t pread(int fd, void* bytes, size_t size, off_t offset) {
  delay("READ_DELAY");
  return syscall(SYS_pread64, fd, bytes, size, offset);
}
"""


def make_slowable(cluster: Cluster) -> None:
    """Call it before the cluster starts."""
    library = cluster.directory / "slow_disk.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", library], input=_LIBRARY, text=True, check=True)
    for broker in cluster:
        broker.environment |= {"LD_PRELOAD": str(library), "ASAN_OPTIONS": "verify_asan_link_order=0",
                               "SYNC_DELAY": str(cluster.directory / f"sync_delay{broker.node}"),
                               "READ_DELAY": str(cluster.directory / f"read_delay{broker.node}")}


def _delay(variable: str, brokers: Iterable[Broker], milliseconds: int) -> None:
    for broker in brokers:
        with open(broker.environment[variable], "w") as file:
            file.truncate(milliseconds)


def delay_syncs(brokers: Iterable[Broker], milliseconds: int) -> None:
    _delay("SYNC_DELAY", brokers, milliseconds)


def delay_reads(brokers: Iterable[Broker], milliseconds: int) -> None:
    _delay("READ_DELAY", brokers, milliseconds)
