"""The statistics of a consumer or a worker."""

import collections
import threading
from typing import Literal, NamedTuple


class ConsumerStats(NamedTuple):
    """What a consumer or a worker has counted since it was created."""

    commits: int = 0  # requests that were answered, and the transactions that `transform` has committed
    failures: int = 0  # calls of a handler that have failed
    retries: int = 0  # calls of a handler for a record that had failed
    dead_letters: int = 0  # that are stored
    aborts: int = 0  # transactions of `transform`


class Counters:
    """Any thread may count."""

    def __init__(self) -> None:
        self._lock = threading.RLock()  # A signal handler may ask for the statistics.
        self._counts: collections.Counter[str] = collections.Counter()

    def add(self, name: Literal["commits", "failures", "retries", "dead_letters", "aborts"], count: int = 1) -> None:
        with self._lock:
            self._counts[name] += count

    def stats(self) -> ConsumerStats:
        with self._lock:
            return ConsumerStats(**self._counts)
