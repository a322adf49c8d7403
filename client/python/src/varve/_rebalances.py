"""Tells the program of the partitions that come and go, on the thread or task that reads."""

from collections.abc import Callable, Collection, Iterable

from . import _arguments, _seeks
from ._dead_letters import source_of_redrive
from ._inbox import Partition
from ._member import Member
from ._records import TopicPartition
from ._waiting import call_program
from .errors import VarveError

Listener = Callable[[list[TopicPartition]], object]


class Rebalances:
    """Compares the member's partitions with those that the program knows of.

    The member does not refer to it, because the callbacks usually refer to the consumer.
    """

    def __init__(self, member: Member, on_assigned: Listener | None, on_revoked: Listener | None,
                 on_lost: Listener | None) -> None:
        self.listeners = _arguments.callbacks(on_assigned=on_assigned, on_revoked=on_revoked,
                                              on_lost=on_revoked if on_lost is None else on_lost)
        self.known: dict[TopicPartition, Partition] = {}
        self.assigning: dict[TopicPartition, Partition] = {}  # while on_assigned runs
        self.in_callback = False
        self._member = member

    async def report(self, busy: Collection[Partition] = ()) -> None:
        """Leaves out the `busy` partitions, whose handlers are still running."""
        member = self._member
        with member.lock:
            inbox, member.inbox.reassigned = member.inbox, False
            gone = [each for each in self.known.values() if not member.reads(each) and each not in busy]
        try:
            await self._remove(gone)
            with member.lock:
                new = {key: each for key, each in inbox.held.items() if key not in self.known and member.reads(each)}
            if not member.stopped:
                await self._add(new)
        except BaseException:
            inbox.reassigned = True
            raise

    async def revoke_all(self) -> None:
        await self._remove(list(self.known.values()))

    async def _add(self, partitions: dict[TopicPartition, Partition]) -> None:
        for partition in partitions.values():
            try:
                overruled = await _seeks.restore(self._member, partition)
            except VarveError as error:
                if not error.retryable:
                    raise
                self._member.inbox.reassigned = True  # The read tries again, unless its time is up.
                return
            if overruled and "on_assigned" not in self.listeners:
                raise overruled
        try:
            self.assigning = partitions
            await self._call("on_assigned", partitions.values())
        finally:
            self.assigning = {}
        for partition in partitions.values():
            partition.awaits_callback = bool(self.listeners)
        self.known.update(partitions)

    async def _remove(self, partitions: list[Partition]) -> None:
        member = self._member
        with member.lock:
            owned = set(member.inbox.partitions())
        for name, chosen in ("on_lost", set(partitions) - owned), ("on_revoked", set(partitions) & owned):
            for partition in chosen:
                self.known.pop(partition.key, None)
            try:
                await self._call(name, chosen)
            finally:
                with member.lock:
                    for partition in chosen:
                        partition.awaits_callback = False
                    member.catch_up()

    async def _call(self, name: str, partitions: Iterable[Partition]) -> None:
        keys = sorted(each.key for each in partitions if not source_of_redrive(each.key))
        if name in self.listeners and keys:
            try:
                self.in_callback = True
                await call_program(name, self.listeners[name], keys)
            finally:
                self.in_callback = False
