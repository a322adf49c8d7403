"""Keeps a dead letter that has come back from running together with another record of its key."""

from collections.abc import Callable, Iterable

from ._dead_letters import is_redrive_topic
from ._schedule import Job


def _is_letter(job: Job) -> bool:
    return is_redrive_topic(job.backlog.partition.key.topic)


def _keys(jobs: Iterable[Job], letters: bool) -> set[tuple[str, int, bytes]]:
    return {(each.record.topic, each.backlog.partition.key.partition, each.record.key) for each in jobs
            if each.record.key is not None and _is_letter(each) == letters}


class LetterTurns:
    """The schedule orders the keys of one partition, but such letters arrive in a partition of their own.

    Handler threads share it without a lock: a call adds itself before it looks at the others, and waits only for
    earlier ones.
    """

    def __init__(self) -> None:
        self._calls: dict[Job, list[Job]] = {}  # the running batches by their first job, the oldest first
        self._with_letters: set[Job] = set()

    def begin(self, first: Job) -> Callable[[], bool] | None:
        """Returns the condition that the call must wait for, if there is one. `end` must follow."""
        batch = [first, *first.followers]
        if any(map(_is_letter, batch)):
            self._with_letters.add(first)
        self._calls[first] = batch
        if not self._with_letters:
            return None
        letters, records, rivals = _keys(batch, True), _keys(batch, False), []
        for other in self._calls.copy().values():
            if other is batch:
                break
            if letters & _keys(other, False) or records & _keys(other, True):
                rivals.append(other)
        return (lambda: all(self._calls.get(each[0]) is not each for each in rivals)) if rivals else None

    def end(self, first: Job) -> None:
        self._calls.pop(first, None)
        self._with_letters.discard(first)
