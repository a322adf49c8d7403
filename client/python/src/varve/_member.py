"""A consumer's membership in its group: commits, pauses, and giving up partitions."""

import contextlib
import copy
import itertools
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from ._closing import Closable
from ._connection import Connection
from ._dead_letters import source_of_redrive
from ._inbox import Inbox, Partition, Position, Seek
from ._logging import log
from ._loop_problems import CommitReminder, commit_error, transaction_error, warn_of_repetition
from ._records import AnyRecord, GroupReply, TopicPartition, parse_group_reply
from ._results import ResultWatch
from ._stats import Counters
from ._stream import Subscription
from ._waiting import Deadline, Signal, block
from ._wire import pb, result_errors
from .errors import DeliveryError, VarveError

_COMMIT_SECONDS = 1.0
_HEARTBEAT_SECONDS = 3.0
_NO_LONGER_HELD = {"PARTITION_NOT_HELD", "UNKNOWN_MEMBER", "UNKNOWN_GROUP", "UNKNOWN_TOPIC"}

Offsets = dict[Partition, Position]


@dataclass
class Commit:
    """The offsets of one request, and the seeks that they include."""

    inbox: Inbox
    offsets: Offsets
    seeks: dict[TopicPartition, Seek]
    membership: Any
    number: int
    accepted: bool = True  # The member still held all the partitions.
    problem: VarveError | None = None  # It is raised when the offsets have been stored.


class Member(Subscription):
    """Each call is a new membership with a new inbox, and reads from the group's committed offsets."""

    def __init__(self, connection: Connection, options: Any, auto_commit: bool | None, progress_timeout: float,
                 results: ResultWatch, on_close: Callable[[Closable], None]) -> None:
        super().__init__(connection, "ConsumeGroup", f"consumer of group {options.group!r}", _HEARTBEAT_SECONDS,
                         on_close)
        self.auto_commit = bool(auto_commit)
        self.forbids_auto_commit = auto_commit is not None and not auto_commit
        self.reminder = CommitReminder(self.name, wanted=auto_commit is None)
        self.has_named = False  # The program has named records or offsets, or auto_commit has finished a poll.
        self.paused: set[tuple[str, int | None]] = set()
        self.changes = 0  # It counts commits, pauses and resumptions.
        self.uncommitted_seeks: dict[TopicPartition, Seek] = {}
        self.inbox = self._new_inbox()
        self.waiting = False  # A thread or task is waiting for records.
        self.asked = False  # The program has asked for records since the last check of its progress.
        self.counters = Counters()
        self.options = options
        self.progress_timeout = progress_timeout
        self.results = results
        self._former: Inbox | None = None  # The last call's, until its finished offsets have been committed.
        self._lost_records = False  # Records that were returned since the last commit can no longer be committed.
        self.awaits_poll = False  # An abort has given up returned records, and the program has got none since.
        self.in_transaction = False
        self._commits_in_flight = 0
        self._paused_at_broker: set[tuple[str, int | None]] = set()
        self._throttled: set[TopicPartition] = set()  # `run` has paused them.
        self._commit_now = Signal()
        self._commit_requested = False
        # The coordinator refuses a commit that a later one has overtaken. These numbers are above the broker's own.
        self._numbers = itertools.count(1 << 48)

    def _new_inbox(self) -> Inbox:
        return Inbox(self.send, lambda key: key in self._throttled or self.is_paused(key), self.uncommitted_seeks)

    def start_threads(self) -> None:
        super().start_threads()
        self.spawn(self._maintain)

    def heartbeat(self) -> Any:
        return pb.ConsumeGroupRequest()

    def on_open(self) -> None:
        self.send(open=self.options)
        self._paused_at_broker = set()
        self.send_pauses()

    def parse(self, content: bytes) -> GroupReply:
        return parse_group_reply(content)

    def on_reply(self, parsed: GroupReply) -> None:
        self.inbox.add(parsed)
        reply = parsed.message
        if reply.HasField("warning") and not reply.sought:
            log.warning("the %s: %s", self.name, reply.warning.message)
        if reply.HasField("assignment"):
            log.info("the %s holds %s", self.name, [tuple(key) for key in self.inbox.held])
        self.catch_up()

    def ends_outage(self, parsed: GroupReply, reasons: set[str]) -> bool:
        return bool(parsed.message.HasField("assignment"))

    def on_end(self) -> None:
        self._lost_records |= any(each.has_uncommitted_records for each in self.inbox.partitions())
        if self.auto_commit and self.inbox.membership:
            self._former = self.inbox
        self.inbox = self._new_inbox()
        self._commit_now.notify()

    def reads(self, partition: Partition) -> bool:
        """Returns False once this ownership is being revoked or has ended."""
        return self.inbox.held.get(partition.key) is partition

    def is_paused(self, key: TopicPartition) -> bool:
        key = source_of_redrive(key) or key
        return key in self.paused or (key.topic, None) in self.paused

    def throttle(self, keys: set[TopicPartition]) -> None:
        with self.lock:
            self._throttled = keys
            self.inbox.apply_pauses()
            self.send_pauses()

    def send_pauses(self) -> None:
        """A partition resumes at the broker only when its backlog is gone, or each pause would add to the memory."""
        paused = self.paused | self._throttled | self.inbox.backlogged()
        if self.paused:
            paused |= {each for each in self.inbox.held if source_of_redrive(each) and self.is_paused(each)}
        if paused != self._paused_at_broker:
            self._paused_at_broker = paused
            topics: dict[str, list[int | None]] = {}
            for topic, number in paused:
                topics.setdefault(topic, []).append(number)
            message = pb.HeldPartitions()
            for topic, numbers in topics.items():
                message.topics.add(topic=topic, partitions=[] if None in numbers else numbers)
            self.send(paused=message)

    def catch_up(self) -> None:
        """Resumes and releases the partitions that were waiting for the program. The caller holds the lock."""
        if self._paused_at_broker:
            self.send_pauses()
        for partition in self.inbox.leaving[:]:
            if partition in self.inbox.in_progress or partition.awaits_callback:
                continue
            uncommitted = partition.has_offset_to_commit()
            if uncommitted and self.auto_commit:
                self._commit_now.notify()
            elif not (uncommitted and (self.in_transaction or self._commits_in_flight)):
                self._lost_records |= partition.has_uncommitted_records
                self.inbox.release(partition)
                if partition.key in self.uncommitted_seeks:
                    log.warning("the %s gives up %s before its seek was committed, so another member would read on "
                                "from the group's offset", self.name, tuple(partition.key))

    def is_held_back(self) -> bool:
        """After a record of this client has failed, automatic commits wait until the program knows and reads on."""
        return self.auto_commit and self.results.failed

    def accept_failures(self) -> None:
        """Notes that the program reads on, or raises if it has not seen them. The caller holds the lock."""
        self.results.accept()
        for partition in self.inbox.partitions():
            partition.accepted = partition.drained

    @contextlib.contextmanager
    def repeating_input_of_failures(self) -> Iterator[None]:
        """Goes back to the committed offsets if the block raises for a failed record that the program had not seen."""
        try:
            yield
        except DeliveryError as error:
            self.results.forget()
            with self.lock:
                for seek in self.uncommitted_seeks.values():
                    seek.return_to_uncommitted()
                if self.repeat_uncommitted():
                    error.add_note("The consumer returns the records since its last commit again.")
            raise

    def repeat_uncommitted(self) -> bool:
        """Returns whether there were any such records."""
        with self.lock:
            inboxes = [each for each in (self._former, self.inbox) if each]
            if not any(each.has_uncommitted_records for inbox in inboxes for each in inbox.partitions()):
                return False
            self.inbox.abandoned = True
            self.rewind()
            self._former = None
            if self.inbox.abandoned:  # No call was open whose end would have replaced it.
                self.inbox = self._new_inbox()
            return True

    def _hold_back(self, offsets: Offsets) -> Offsets:
        """Returns earlier offsets that are safe, because steady failures would otherwise prevent every commit."""
        with self.lock:
            for partition, position in offsets.items():
                partition.drained = position
            return {each: each.accepted for each in offsets if each.accepted}

    def finish(self, records: Iterable[AnyRecord]) -> None:
        with self.lock:
            self.has_named = True
            self.inbox.finish(records)

    def announce_loop(self, dead_letter_topic: str | None) -> None:
        """The group then gives this member the dead letters that are sent back, until it leaves."""
        with self.lock:
            self.options.subscription.loop.dead_letter_topic = dead_letter_topic or ""
            self.send(loop=self.options.subscription.loop)

    def note_dead_letter(self, partition: Partition, position: Position) -> None:
        """The group counts the letter with the commit that passes it. A rewind forgets it with the partition."""
        with self.lock:
            partition.dead_letters.add(position[0])

    def request_commit(self) -> None:
        """Brings the next automatic commit forward."""
        self._commit_requested = True
        self._commit_now.notify()

    def _is_commit_urgent(self) -> bool:
        with self.lock:
            leaving = self.auto_commit and any(each.has_offset_to_commit() for each in self.inbox.leaving)
            wanted = (leaving and not self.is_held_back()) or self._commit_requested
            return wanted or self._former is not None or self.is_over()

    def _maintain(self) -> None:
        progress = time.monotonic()
        while True:
            block(self._commit_now.until(lambda: self.unreferenced or self._is_commit_urgent(), _COMMIT_SECONDS))
            if self.is_over():
                return
            self._commit_requested = False
            try:
                block(self.close() if self.unreferenced else self.commit_finished())
            except VarveError as error:
                if not error.retryable and not self.closed:
                    raise
                log.warning("the %s could not commit: %s", self.name, error)
            if self.is_held_back():
                self.changed.notify()
            with self.lock:
                if self.asked or self.waiting or not self.wanted:
                    self.asked, progress = False, time.monotonic()
                elif time.monotonic() - progress > self.progress_timeout:
                    self.give_up()

    def give_up(self) -> None:
        with self.lock:
            log.error("the %s gives up its partitions, because the program has not finished its records within "
                      "progress_timeout (%s s)", self.name, self.progress_timeout)
            self.wanted = False
            self.end_call()

    async def commit_finished(self, timeout: float | None = None) -> None:
        """Makes the automatic commit. A membership outlasts a failed broker by some seconds, so it is tried as well."""
        if not self.auto_commit:
            return
        with self.lock:
            inboxes, self._former = [self._former, self.inbox], None
        for inbox in filter(None, inboxes):
            with self.lock:
                if not self.auto_commit:  # `transform` has begun meanwhile.
                    return
                commit = self._prepare(inbox)
            self.mark_committed(await self._send_commit(commit, timeout, {}, automatic=True))

    def prepare_finished(self) -> Commit:
        with self.lock:
            return self._prepare(self.inbox)

    def _prepare(self, inbox: Inbox, offsets: Offsets | None = None) -> Commit:
        """Without `offsets`, it takes the finished ones."""
        with self.lock:
            if offsets is None:
                offsets = {each: each.finished for each in inbox.partitions()
                           if each.finished and each.finished is not each.committed}
            return Commit(inbox, offsets, {each.key: each.seek for each in offsets if each.seek}, inbox.membership,
                          next(self._numbers))

    def _prepare_named(self) -> tuple[Commit, bool]:
        self.check()
        with self.lock:
            self.inbox.end_finished_polls()
            commit, lost, self._lost_records = self._prepare(self.inbox), self._lost_records, False
            partitions = self.inbox.partitions()
            commit.problem = (transaction_error(partitions) if self.in_transaction
                              else commit_error(partitions, self.has_named, self.progress_timeout))
            return commit, lost

    def _prepare_chosen(self, chosen: Mapping[TopicPartition, int], forward_only: bool) -> tuple[Commit, bool]:
        offsets: Offsets = {}
        self.has_named = True
        for partition in self.inbox.partitions():
            offset, returned = chosen.get(partition.key), partition.returned
            if offset is None or not returned or offset > returned[0]:
                continue
            if forward_only:
                offset = max(offset, partition.floor or 0, partition.committed[0] if partition.committed else 0)
            partition.floor = offset
            if partition.unfinished.finish_before(offset):
                partition.move_finished()
            offsets[partition] = returned if offset >= returned[0] else (offset, returned[1])
        return self._prepare(self.inbox, offsets), len(offsets) < len(chosen)

    async def commit_named(self, timeout: float | None) -> bool:
        return await self._commit_on_request(self._prepare_named, timeout)

    async def commit_chosen(self, offsets: Mapping[TopicPartition, int], forward_only: bool,
                            timeout: float | None) -> bool:
        if self.auto_commit:
            raise RuntimeError("committing a given record or offset is refused with auto_commit=True and in `run`")
        return await self._commit_on_request(lambda: self._prepare_chosen(offsets, forward_only), timeout)

    async def _commit_on_request(self, prepare: Callable[[], tuple[Commit, bool]], timeout: float | None) -> bool:
        self.check()
        if self.in_transaction:
            raise RuntimeError("the open transaction commits this consumer's offsets")
        self.reminder.note_commit()
        with self.lock:
            commit, lost = prepare()
            self._commits_in_flight += 1
        try:
            with self.repeating_input_of_failures():
                self.mark_committed(await self._send_commit(commit, timeout, {}))
        finally:
            with self.lock:
                self._commits_in_flight -= 1
                self.catch_up()
        if lost or not commit.accepted:
            log.warning("the %s could not commit records that it does not hold, so they are delivered again", self.name)
        if commit.problem:
            raise copy.copy(commit.problem)
        return commit.accepted and not lost

    async def commit_in_transaction(self, transaction: dict[str, Any], has_records: bool) -> Commit:
        if has_records and self.awaits_poll:
            raise VarveError("TRANSACTION_ABORTED", f"the {self.name} has returned no record since an abort moved it "
                             "back, so this transaction may repeat work on records that will come again; poll them "
                             "again, and send output that has no input in a transaction without the consumer")
        self.reminder.note_commit()
        commit, lost = self._prepare_named()
        self.awaits_poll |= lost
        if commit.problem:
            raise copy.copy(commit.problem)
        commit.accepted = not lost
        await self.add_to_transaction(commit, transaction)
        return commit

    async def add_to_transaction(self, commit: Commit, transaction: dict[str, Any]) -> None:
        if not commit.accepted or not (await self._send_commit(commit, None, transaction)).accepted:
            raise VarveError("PARTITION_NOT_HELD",
                             f"the {self.name} has lost a partition whose records it had returned")

    async def _send_commit(self, commit: Commit, timeout: float | None, transaction: dict[str, Any],
                           automatic: bool = False) -> Commit:
        if not commit.offsets:
            return commit
        deadline = Deadline(self.connection.timeout if timeout is None else timeout)
        await self.results.drain(deadline)
        if not automatic:
            self.results.accept()
        elif self.is_held_back():
            commit.offsets = self._hold_back(commit.offsets)
        if not commit.offsets or commit.inbox.abandoned:
            commit.accepted &= not commit.offsets
            return commit
        inbox, member, items = commit.inbox, commit.membership, []
        for partition, (offset, end) in commit.offsets.items():
            with self.lock:
                letters = [each for each in partition.dead_letters if each < offset]
            items.append({"topic": end.topic, "topic_id": end.topic_id, "partition": end.partition, "offset": offset,
                          "leader_epoch": end.leader_epoch, "dead_letters": letters})
            if seek := commit.seeks.get(partition.key):
                seek.offered = offset
        try:
            reply = await self.connection.call(
                "CommitOffsets", deadline.left(), group=member.group, member=member.member, session=member.session,
                epoch=member.epoch, number=commit.number, offsets=items, **transaction)
            if not transaction:
                self.counters.add("commits")
            errors = [each for each in result_errors(reply.results).values()
                      if transaction or each.reason != "STALE_COMMIT"]
        except VarveError as error:
            errors = [error]
        with self.lock:
            for each in errors:
                replaced_itself = each.reason == "MEMBER_FENCED" and inbox is not self.inbox
                if each.reason not in _NO_LONGER_HELD and not replaced_itself:
                    raise each
            if inbox is self.inbox and any(each.reason == "UNKNOWN_MEMBER" for each in errors):
                self.end_call()  # The call's broker may be frozen, and so unable to tell.
        commit.accepted = not errors
        return commit

    def mark_committed(self, commit: Commit) -> None:
        with self.lock:
            for partition, position in commit.offsets.items():
                if self.uncommitted_seeks.get(partition.key) is commit.seeks.get(partition.key) and commit.accepted:
                    self.uncommitted_seeks.pop(partition.key, None)
                partition.committed = position
                if partition.first_uncommitted is not None:
                    partition.first_uncommitted = position[0]
                partition.dead_letters = {each for each in partition.dead_letters if each >= position[0]}
                partition.drained = partition.accepted = None
                if partition.returned is position and not partition.unfinished:
                    partition.has_uncommitted_records = False
            self.catch_up()
            self.changes += bool(commit.offsets)
        self.changed.notify()

    def set_in_transaction(self, value: bool) -> None:
        self.connection.check_process()
        with self.lock:
            self.in_transaction = value
            self.catch_up()

    @contextlib.contextmanager
    def committing_for_handlers(self) -> Iterator[None]:
        """Surrounds `run` and `transform`, which commit only what their own handlers have finished."""
        self.reminder.note_commit()
        with self.lock:
            if not (auto_commit := self.auto_commit):
                self.repeat_uncommitted()
            self.auto_commit = True
        try:
            yield
        finally:
            with self.lock:
                self.auto_commit = auto_commit
                if not auto_commit:
                    self._former = None  # Nothing would commit it, and `_maintain` would never rest.

    @contextlib.contextmanager
    def committing_only_in_transactions(self) -> Iterator[None]:
        """Leaves the group at its end, so that no later commit has a position from within."""
        with self.lock:
            auto_commit, self.auto_commit, self.in_transaction, self._former = self.auto_commit, False, True, None
        try:
            yield
        finally:
            with self.lock:
                self.leave()
                self.auto_commit, self.in_transaction = auto_commit, False

    def rewind(self) -> None:
        """Reads on from the committed offsets. A new call does that also if a transaction's outcome is unknown."""
        with self.lock:
            self.end_call()
            self.awaits_poll |= self._lost_records
            self._lost_records = False

    def return_to_commit(self) -> None:
        """Rewinds after the program's transaction. A seek finishes the records below it, so it ends with the abort."""
        with self.lock:
            self.uncommitted_seeks.clear()
            self.rewind()

    def leave(self) -> None:
        """Stays out of the group until the next read, and commits nothing more."""
        with self.lock:
            self.wanted, self.inbox.abandoned, self._former = False, True, None
            self.options.subscription.ClearField("loop")
            self.rewind()
            self.inbox, self._throttled = self._new_inbox(), set()

    def let_go(self) -> None:
        super().let_go()
        self._commit_now.notify()

    async def close(self, timeout: float | None = None) -> None:
        deadline = Deadline(self.connection.timeout if timeout is None else timeout)
        self.reminder.remind()
        if not self.closed:
            with self.lock:
                warn_of_repetition(self.name, self.inbox.partitions())
        try:
            if not self.is_over():
                await self.commit_finished(deadline.left())
            await super().close(deadline.left())
        finally:
            await super().close(0)
