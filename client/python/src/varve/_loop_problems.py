"""Tells a program that its own loop never commits, or has left a record unfinished."""

import time

from ._inbox import Partition
from ._logging import log
from .errors import VarveError

_LONG_SECONDS = 60
_NAMING_ADVICE = ("Pass the processed records to the commit, as in consumer.commit(records), or call "
                  "consumer.finish(record) for each record, also for one that the program ignores.")
_TRANSACTION_ADVICE = ("Call consumer.finish(records) inside the transaction's block, for every record that the "
                       "consumer has returned.")


class CommitReminder:
    """Logs one error if a consumer without the option auto_commit returns records, and nothing ever commits."""

    def __init__(self, name: str, wanted: bool) -> None:
        self._name = name
        self._wanted = wanted
        self._first_records: float | None = None

    def note_records(self) -> None:
        now = time.monotonic()
        if self._first_records is None:
            self._first_records = now
        elif now - self._first_records >= _LONG_SECONDS:
            self.remind()

    def note_commit(self) -> None:
        self._wanted = False

    def remind(self) -> None:
        if self._wanted and self._first_records is not None:
            self._wanted = False
            log.error("the %s has returned records and committed none, so the group will get them again; call "
                      "commit(records) when they are processed, use run(handler), or pass auto_commit=True "
                      "(auto_commit=False turns this message off)", self._name)


def _unfinished_error(partition: Partition, problem: str, advice: str) -> VarveError:
    (topic, number), first = partition.key, partition.unfinished.first()
    assert first
    details = {"topic": topic, "partition": str(number), "offset": str(first[0]), "advice": advice}
    return VarveError("RECORD_UNFINISHED", f"the record at offset {first[0]} in partition {number} of topic {topic!r} "
                      f"{problem}", details=details)


def commit_error(partitions: list[Partition], has_named: bool, progress_timeout: float) -> VarveError | None:
    """Returns the error of a commit that an unfinished record holds back, unless the program may be working on it."""
    for partition in partitions:
        if partition.unfinished and not has_named:
            return _unfinished_error(partition, "is not committed, because the program has never named a record as "
                                     "finished", _NAMING_ADVICE)
        if partition.unfinished.seconds_held() > progress_timeout:
            return _unfinished_error(partition, "has held back the commits for longer than progress_timeout "
                                     f"({progress_timeout} s), because the program has not named it as finished",
                                     _NAMING_ADVICE)
    return None


def transaction_error(partitions: list[Partition]) -> VarveError | None:
    """The output of an unfinished record may be in the transaction, and would be stored again with its repetition."""
    for partition in partitions:
        if partition.unfinished:
            return _unfinished_error(partition, "aborts the transaction, because the program has not named it as "
                                     "finished", _TRANSACTION_ADVICE)
    return None


def warn_of_repetition(consumer: str, partitions: list[Partition]) -> None:
    """Precedes a close. A program that ends within progress_timeout gets no error for an unnamed record."""
    for partition in partitions:
        if partition.unfinished.holds_back_finished() and (first := partition.unfinished.first()):
            log.warning("the %s closes, and the program has not named the record at offset %d in partition %d of topic "
                        "%r as finished, so it and the finished records behind it will come again. %s", consumer,
                        first[0], partition.key.partition, partition.key.topic, _NAMING_ADVICE)
