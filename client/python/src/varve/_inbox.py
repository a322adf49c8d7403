"""The records that one ConsumeGroup call has delivered, and how far the program has got with them. It does no I/O.

With `client_commits`, reporting a reply only returns its credit. What keeps a partition from moving before its offset
is committed is the `revoking` reply, which is reported last.
"""

import collections
import copy
import functools
import itertools
import operator
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

from ._records import AnyRecord, GroupReply, TopicPartition, gap_error, new_record_type
from ._unfinished import Unfinished
from ._wire import pb, status_error
from .errors import DecodeError, UnreadableError, VarveError

# An offset, and the OffsetToCommit of the reply that it is in, which has the topic's id and the leader epoch.
Position = tuple[int, Any]
_key_of = operator.itemgetter(0, 1)


class CountedPosition(tuple[int, Any]):
    """A position of `run`, which also counts records, because compaction and transactions leave holes in offsets."""

    records_before: int


@dataclass(eq=False)
class Partition:
    """One ownership of a partition. A position moves from `returned` to `finished` to `committed`."""

    key: TopicPartition
    returned: Position | None = None
    finished: Position | None = None
    committed: Position | None = None
    has_uncommitted_records: bool = False  # A position also moves without records, past aborted ones.
    first_uncommitted: int | None = None  # where those records begin, counting from the last seek
    unfinished: Unfinished = field(default_factory=Unfinished)  # `run` keeps its own account instead.
    revoking_id: int = 0
    awaits_callback: bool = False  # It must not move before on_revoked has run.
    floor: int | None = None  # where reading began, or the offset that the program has last named in a commit
    seek: "Seek | None" = None  # the last one that was answered
    # While failed records hold commits back, a finished position takes two more steps.
    drained: Position | None = None  # The records that were sent before it have their outcomes.
    accepted: Position | None = None  # The program has read on since then.
    dead_letters: set[int] = field(default_factory=set)  # their offsets, until a commit has reported them

    def has_offset_to_commit(self) -> bool:
        return self.finished is not None and self.finished is not self.committed

    def move_finished(self) -> None:
        """Lets the next commit go up to the first unfinished record."""
        self.finished = self.unfinished.first() or self.returned

    def hand_uncommitted_to(self, seek: "Seek") -> None:
        """The seek outlasts the call, so it remembers which records a failed commit must repeat."""
        own, self.first_uncommitted = self.first_uncommitted, None
        if own is not None and self.has_uncommitted_records:
            seek.first_uncommitted = own if seek.first_uncommitted is None else min(own, seek.first_uncommitted)
        self.has_uncommitted_records |= seek.first_uncommitted is not None


@dataclass(eq=False)
class Chunk:
    """One reply. Its `id` is 0 once it has been reported.

    Its records are converted when the program reaches it. Python's collector would visit each Record that waits in the
    buffer, again and again.
    """

    id: int
    partition: Partition
    content: list[AnyRecord] | Callable[[], list[AnyRecord]]
    end: Any
    gap: Any
    taken: int = 0

    @property
    def records(self) -> list[AnyRecord]:
        if callable(self.content):
            self.content = self.content()
        return self.content

    def gap_error(self) -> UnreadableError:
        return gap_error(self.partition.key, self.end.offset, status_error(self.gap))


@dataclass
class Seek:
    position: Any  # The answer turns it into an offset.
    group_offset: Any  # the group's CommittedOffset before the seek
    offered: int | None = None  # the offset of the last commit since then, whose outcome may be unknown
    first_uncommitted: int | None = None  # of the records that were returned before the seek
    answered: bool = False
    error: VarveError | None = None

    def return_to_uncommitted(self) -> None:
        """Moves the target back to the first uncommitted record that the seek has passed."""
        first, self.first_uncommitted = self.first_uncommitted, None
        if first is not None and first < self.position.offset:
            self.position = pb.Position(offset=first)


@dataclass(eq=False)
class Inbox:
    """The caller holds the member's lock. `send` takes the fields of a request."""

    send: Callable[..., None]
    is_paused: Callable[[TopicPartition], bool]
    uncommitted_seeks: dict[TopicPartition, Seek]  # They outlast the call.
    reassigned: bool = True  # The reading thread must look at the partitions before it takes more records.
    abandoned: bool = False  # Its positions must not be committed any more.
    revoked: set[TopicPartition] = field(default_factory=set)  # Assignments list them until they have moved.
    held: dict[TopicPartition, Partition] = field(default_factory=dict)
    leaving: list[Partition] = field(default_factory=list)
    ready: collections.deque[Chunk] = field(default_factory=collections.deque)
    parked: list[Chunk] = field(default_factory=list)  # of paused partitions
    in_progress: set[Partition] = field(default_factory=set)  # The program is working on them, so they must not move.
    seeks: dict[TopicPartition, list[Seek]] = field(default_factory=dict)
    current: Chunk | None = None  # the first ready chunk, if only its partition is in progress
    membership: Any = None  # the newest CommitOffsetsRequest
    record_type: type[AnyRecord] = field(default_factory=new_record_type)  # It changes whenever offsets can come again.

    def partitions(self) -> list[Partition]:
        return [*self.held.values(), *self.leaving]

    def add(self, parsed: GroupReply) -> None:
        reply = parsed.message
        key = TopicPartition(reply.topic, reply.partition)
        if reply.HasField("commit"):
            self.membership = copy.deepcopy(reply.commit)  # A part of a message would keep all of it in memory.
        if reply.HasField("assignment") or reply.revoking or reply.sought or reply.HasField("gap"):
            self.record_type = new_record_type()
        if reply.HasField("assignment"):
            keys = [TopicPartition(each.topic, number) for each in reply.assignment.topics
                    for number in each.partitions]
            self.revoked.intersection_update(keys)
            self.held = {each: self.held.get(each) or Partition(each) for each in keys if each not in self.revoked}
            self.reassigned, self.current = True, None
        elif reply.revoking:
            partition = self.held.pop(key, None) or Partition(key)
            partition.revoking_id = reply.id
            self.leaving.append(partition)
            self.revoked.add(key)
            self.reassigned = True
            self._drop(key)
        elif reply.sought:
            self._answer_seek(key, reply)
        elif reply.id and not self.seeks.get(key):
            self.reassigned |= key not in self.held
            self.revoked.discard(key)
            self._queue(Chunk(reply.id, self.held.setdefault(key, Partition(key)),
                              functools.partial(parsed.convert, self.record_type), self.membership.offsets[0],
                              reply.gap if reply.HasField("gap") else None))

    def _queue(self, chunk: Chunk) -> None:
        if self.is_paused(chunk.partition.key):
            self._report(chunk)  # Otherwise it would keep credit from the other partitions.
            self.parked.append(chunk)
        else:
            self.ready.append(chunk)

    def _report(self, chunk: Chunk) -> None:
        if chunk.id:
            self.send(processed=[chunk.id])
            chunk.id = 0

    def _drop(self, key: TopicPartition | None) -> None:
        self.current = None
        chunks = [*self.parked, *self.ready]
        self.parked, self.ready = [], collections.deque()
        for chunk in chunks:
            if chunk.partition.key == key:
                self._report(chunk)
            else:
                self._queue(chunk)

    def apply_pauses(self) -> None:
        self._drop(None)

    def backlogged(self) -> set[TopicPartition]:
        """Returns the resumed partitions that still have records which no credit covers."""
        return {chunk.partition.key for chunk in self.ready if not chunk.id}

    def seek(self, key: TopicPartition, seek: Seek) -> None:
        self.seeks.setdefault(key, []).append(seek)
        self.send(seeks=[{"topic": key.topic, "partition": key.partition, "position": seek.position}])
        self._drop(key)
        partition = self.held[key]
        partition.returned = partition.finished  # A program that seeks back to a record has not finished it.

    def _answer_seek(self, key: TopicPartition, reply: Any) -> None:
        seek = self.seeks[key].pop(0)
        if reply.HasField("warning"):
            seek.error = status_error(reply.warning)
        else:
            seek.position = pb.Position(offset=reply.next_offset)
            if former := self.uncommitted_seeks.get(key):
                seek.first_uncommitted = former.first_uncommitted
            self.uncommitted_seeks[key] = seek
            if partition := self.held.get(key):
                partition.hand_uncommitted_to(seek)
                # An offset outside the log comes without a commit, and leads to a gap.
                position = (reply.next_offset, self.membership.offsets[0]) if reply.HasField("commit") else None
                partition.unfinished.clear()
                partition.returned = partition.finished = position
                partition.committed = partition.drained = partition.accepted = None
                partition.floor, partition.seek = reply.next_offset, seek
        seek.answered = True

    def finish(self, records: Iterable[AnyRecord]) -> None:
        """Takes the records that the program has named."""
        for key, named in itertools.groupby(records, _key_of):
            partition = self.held.get(key) or next((each for each in self.leaving if each.key == key), None)
            if partition and partition.unfinished.finish(named):
                partition.move_finished()

    def end_poll(self, finished: bool) -> None:
        """Lets the partitions of the last poll move. With `finished`, all that it has returned counts as named."""
        self.current = None
        while self.in_progress:
            partition = self.in_progress.pop()
            if finished:
                partition.unfinished.clear()
                partition.move_finished()

    def end_finished_polls(self) -> None:
        """Lets those partitions move that have no unfinished record."""
        self.current, self.in_progress = None, {each for each in self.in_progress if each.unfinished}

    def take(self, limit: int, decode: Callable[[AnyRecord], AnyRecord] | None) -> list[AnyRecord]:
        """Returns the next records up to an unreadable one. It raises only if there are none before that."""
        records: list[AnyRecord] = []
        while self.ready and len(records) < limit:
            chunk = self.ready[0]
            if chunk.gap is not None:
                if records:
                    break
                raise chunk.gap_error()
            raw = chunk.records[chunk.taken:chunk.taken + limit - len(records)]
            before = len(records)
            try:
                records.extend(map(decode, raw) if decode else raw)
            except DecodeError:
                if not records:
                    raise
                limit = len(records)
            self.pass_on(chunk, records[before:])
        if len(records) == len(self.in_progress) == 1 and self.ready and self.ready[0].partition in self.in_progress:
            self.current = self.ready[0]
        return records

    def step(self, decode: Callable[[AnyRecord], AnyRecord] | None, finished: bool) -> AnyRecord | None:
        """A quicker `end_poll` and `take(1)` in the middle of a chunk. Anywhere else it does nothing."""
        chunk = self.current
        if chunk is None:
            return None
        records, index, partition = chunk.records, chunk.taken, chunk.partition
        if index + 1 >= len(records):
            return None
        record = records[index]
        if decode:
            try:
                record = decode(record)
            except DecodeError:
                return None
        if finished:
            partition.unfinished.clear()
            partition.finished = partition.returned
        partition.unfinished.add((record,), chunk.end)
        partition.returned, partition.has_uncommitted_records = (records[index + 1].offset, chunk.end), True
        chunk.taken = index + 1
        return record

    def pass_on(self, chunk: Chunk, records: list[AnyRecord], skipped: int = 0) -> None:
        """Advances past the records that a read returns, or past one that the program skips.

        Only a returned record waits to be named, so an offset without one holds back no commit.
        """
        partition = chunk.partition
        if records:
            partition.unfinished.add(records, chunk.end)
        elif chunk.gap is not None:
            partition.unfinished.forget_from(chunk.end.offset)
        self.advance(chunk, len(records) + skipped)
        if not partition.unfinished:
            partition.move_finished()

    def advance(self, chunk: Chunk, count: int) -> None:
        """Moves past so many records of a chunk that is ready, and past its end if no more follow."""
        partition = chunk.partition
        if partition.floor is None:
            partition.floor = chunk.records[0].offset if chunk.records else chunk.end.offset
        elif chunk.gap is not None:  # After a divergence, the offsets go back.
            partition.floor, partition.committed = min(partition.floor, chunk.end.offset), None
            if partition.first_uncommitted is not None:
                partition.first_uncommitted = min(partition.first_uncommitted, chunk.end.offset)
        if count and partition.first_uncommitted is None:
            partition.first_uncommitted = chunk.records[chunk.taken].offset
        chunk.taken += count
        if chunk.taken < len(chunk.records):
            partition.returned = (chunk.records[chunk.taken].offset, chunk.end)
        else:
            partition.returned = (chunk.end.offset, chunk.end)
            self.ready.remove(chunk)
            self._report(chunk)
        if count:
            partition.has_uncommitted_records = True
        self.in_progress.add(partition)

    def release(self, partition: Partition) -> None:
        self.leaving.remove(partition)
        self.send(processed=[partition.revoking_id])
