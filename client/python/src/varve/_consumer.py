"""The consumer."""

from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from typing import Any, Generic, Self, cast, overload

from . import _arguments, _seeks
from ._batch_handling import BatchHandling
from ._closing import Closable, when_unreferenced
from ._dead_letters import source_of_redrive
from ._formats import Format, FormatChoice, K, V, resolve
from ._handler_output import Output, OutputProducer, with_output
from ._handling import Handling, check_dead_letter_topic
from ._inbox import Chunk
from ._logging import logging_failure
from ._member import Member
from ._offsets import check_topic
from ._outage import OutageErrors
from ._rebalances import Rebalances
from ._records import Record, Start, TopicPartition, decoder, encode_position, records_in
from ._runner import DEFAULT_STOP_SECONDS, DEFAULT_WINDOW, Runner
from ._signals import guarding_the_event_loop
from ._stats import ConsumerStats
from ._transform import DEFAULT_STATE_CACHE_BYTES, RewindCallback, Transformer, TransformHandling
from ._transform_output import TransformOutput
from ._transform_state import TransformState
from ._unreadable import Unreadables
from ._waiting import Deadline, Turns, as_separate_caller, blocking, separate_caller
from .errors import UnreadableError


class Consumer(Closable, Generic[K, V]):
    """Reads topics as a member of a group, which it joins when it is first asked for records.

    `run` and `transform` commit what their handlers have finished. A loop of the program names its records with
    `finish` or `commit`, by the rules in docs/guides/consuming.md#what-a-commit-covers. Only one thread or task at a
    time may read.

    In a rebalance, it drops the buffered records of a partition that moves, and releases the partition at the next
    read, after `on_revoked`. When its broker fails, it drops all buffered records.
    """

    def __init__(self, member: Member, key_format: Format[Any], value_format: Format[Any],
                 on_unreadable: Callable[[UnreadableError], object] | None, rebalances: Rebalances) -> None:
        self._rebalances = rebalances
        self._member = member
        self._decode = decoder(key_format, value_format)
        self._on_unreadable = on_unreadable
        self._unreadable: Chunk | None = None
        self._unreadables = Unreadables(on_unreadable)
        self._running: Runner | None = None
        self._turns = Turns()
        when_unreferenced(self, member.let_go)

    @overload
    async def run(self, handler: Callable[[Record[K, V]], Awaitable[object]], *, concurrency: int = ...,
                  retries: int = ..., backoff: float = ..., dead_letter_topic: str | None = ..., window: int = ...,
                  stop_timeout: float | None = ..., outage: OutageErrors = ...) -> None: ...
    @overload
    async def run(self, handler: Callable[[Record[K, V], Output[Any, Any]], Awaitable[object]], *,
                  concurrency: int = ..., retries: int = ..., backoff: float = ..., dead_letter_topic: str | None = ...,
                  window: int = ..., stop_timeout: float | None = ..., outage: OutageErrors = ...,
                  output: OutputProducer) -> None: ...
    async def run(self, handler: Callable[..., Awaitable[object]], *, concurrency: int = 1, retries: int = 5,
                  backoff: float = 0.5, dead_letter_topic: str | None = None, window: int = DEFAULT_WINDOW,
                  stop_timeout: float | None = None, outage: OutageErrors = None,
                  output: OutputProducer | None = None) -> None:
        """Calls the handler for each record until `stop`, for up to `concurrency` at once and in order for each key.

        A failed record is retried after `backoff` seconds, which double each time, and holds no handler meanwhile.
        After the last retry, a PermanentError, or an output that the brokers refuse as too large or invalid, it goes to
        the dead-letter topic. Without one, `run` raises its exception, and the group gets the record again. An output
        that fails otherwise ends the loop too. A failure does not count during a stop, a pause or a rebalance, or if it
        is a retryable VarveError. The dead-letter topic must not be compacted.

        `outage` names the exceptions that mean that something the handler needs is away, as in an `except` clause. They
        use up no retry and never end the loop, and every other exception counts. Without `outage`, the loop assumes an
        outage while no call succeeds, and gives up records ever more slowly, down to one in ten minutes.

        With a producer as `output`, it calls `handler(record, output)`. The records that a call sends through that
        `Output`, or on its own thread or task, are its outputs. The failure of any other record of the client ends the
        loop, unless the program has read its future or its producer has `holds_commits=False`.

        A crash repeats at most `window` records, and the share of a partition that came when the window was full. A
        stop or a revocation first finishes the records below the highest started one. `stop_timeout` bounds that: by
        default 20 s, and at most `progress_timeout`. A stop ends within it, also during an outage, unless a handler is
        still running. Its last commit gets at least 1 s.

        No new record starts while max(1000, concurrency) wait for a retry, and few while more than about one record in
        ten fails. One partition among several gets half of `window` and of `buffer_bytes`. While one key is slow, the
        others go on until `window` is full or `buffer_bytes` are unfinished. That memory comes on top of what is
        fetched ahead.

        A moving partition waits for no retry. After `stop`, the consumer leaves the group until the next read. Before
        `run` raises for a record, it waits for the running handlers, commits and leaves. Ctrl-C or a cancellation
        cancels the tasks, gives the handlers 1 s, and commits what has finished. While a handler exceeds
        `progress_timeout`, the consumer stays out of the group.

        If another thread or task closes the consumer, the loop ends as after `stop`, and `close` waits for that for
        half of its timeout. A handler that returns a generator, or the future of work that it has passed on, ends
        the loop with TypeError. A read, a commit, or a seek outside `on_assigned` raises RuntimeError meanwhile.
        """
        await self._run(handler, concurrency, retries, backoff, dead_letter_topic, window, stop_timeout, outage, output)

    @overload
    async def run_batches(self, handler: Callable[[list[Record[K, V]]], Awaitable[object]], *, max_records: int = ...,
                          max_wait: float = ..., concurrency: int = ..., retries: int = ..., backoff: float = ...,
                          dead_letter_topic: str | None = ..., window: int = ..., stop_timeout: float | None = ...,
                          outage: OutageErrors = ...) -> None: ...
    @overload
    async def run_batches(self, handler: Callable[[list[Record[K, V]], Output[Any, Any]], Awaitable[object]], *,
                          max_records: int = ..., max_wait: float = ..., concurrency: int = ..., retries: int = ...,
                          backoff: float = ..., dead_letter_topic: str | None = ..., window: int = ...,
                          stop_timeout: float | None = ..., outage: OutageErrors = ...,
                          output: OutputProducer) -> None: ...
    async def run_batches(self, handler: Callable[..., Awaitable[object]], *, max_records: int = 500,
                          max_wait: float = 0.1, concurrency: int = 1, retries: int = 5, backoff: float = 0.5,
                          dead_letter_topic: str | None = None, window: int = DEFAULT_WINDOW,
                          stop_timeout: float | None = None, outage: OutageErrors = None,
                          output: OutputProducer | None = None) -> None:
        """Like `run`, but the handler gets a list of records, of any partitions, and those of each in order.

        A batch starts when it has `max_records`, or when its first record has waited `max_wait` seconds. A key is in
        one running batch at most. A batch that fails is retried in halves, after `backoff` or, for a PermanentError, at
        once. Only a record that fails alone uses up its retries and becomes a dead letter. After one of the
        `outage` exceptions, the batch is retried whole.
        """
        await self._run(handler, concurrency, retries, backoff, dead_letter_topic, window, stop_timeout, outage, output,
                        (max_records, max_wait))

    async def _run(self, handler: Callable[..., object], concurrency: int, retries: int, backoff: float,
                   dead_letter_topic: str | None, window: int, stop_timeout: float | None, outage: OutageErrors,
                   output: OutputProducer | None, batches: tuple[int, float] | None = None) -> None:
        member = self._member
        with logging_failure(member.name):
            _arguments.function("handler", handler, asynchronous=not blocking)
            _arguments.integer("concurrency", concurrency, 1, 10_000)
            _arguments.integer("window", window, concurrency)
            if batches:
                _arguments.integer("max_records", batches[0], 1, window)
                _arguments.seconds("max_wait", batches[1], 0, 3600)
            if stop_timeout is None:
                stop_timeout = min(DEFAULT_STOP_SECONDS, member.progress_timeout)
            elif _arguments.seconds("stop_timeout", stop_timeout, 0) > member.progress_timeout:
                raise ValueError(f"stop_timeout must not exceed the consumer's progress_timeout of "
                                 f"{member.progress_timeout} s, but is {stop_timeout} s")
            member.check()
            self._forbid_during_run("run")
            if member.forbids_auto_commit:
                raise ValueError("run commits by itself, so create its consumer without auto_commit=False")
            kind = BatchHandling if batches else Handling
            handling = kind(member, with_output(handler, output), self._decode, self._unreadables, retries, backoff,
                            dead_letter_topic, outage)
            await check_dead_letter_topic(member, dead_letter_topic)
            await self._hand_over(Runner(handling, self._rebalances, concurrency, window, stop_timeout, batches))

    async def transform(self, handler: Callable[[Record[K, V], TransformOutput], Awaitable[object]], *,
                        transactional_id: str, value_format: FormatChoice = "bytes",
                        key_format: FormatChoice = "bytes", retries: int = 5, backoff: float = 0.5,
                        dead_letter_topic: str | None = None, stop_timeout: float = DEFAULT_STOP_SECONDS,
                        on_rewind: RewindCallback | None = None, state_topic: str | None = None,
                        state_format: FormatChoice = "json",
                        state_cache_bytes: int = DEFAULT_STATE_CACHE_BYTES, outage: OutageErrors = None) -> None:
        """Calls `handler(record, output)` for each record until `stop`, and stores what it sends exactly once.

        The formats are those of the output. Failures and unreadable records are treated as in `run`, and a dead
        letter belongs to the transaction. A record whose output the broker refuses as too large or invalid has failed
        permanently. A missing topic or right ends the loop, and so does a newer instance with this id (FencedError).
        A handler that returns a result, instead of sending it, ends the loop with TypeError.

        A transaction stores the output of the records that are waiting: up to 5,000, 8 MiB or about a second. After
        an abort the handler gets those records again. Before that, `on_rewind` gets the offset of the first one in
        each partition, and must restore any state in memory. Without it or a state topic, that is logged as an error.

        `state_topic` holds the values of `output.state`. Its name is GROUP.WORD, and it must have
        cleanup.policy=compact and key.index=true. Several members can share it if each record is in its key's partition
        of one topic that has not grown. A member that gets any other record of a key that it does not own raises.

        A stop waits `stop_timeout` seconds for the brokers to confirm the last transaction, and then raises
        UnknownOutcomeError. If that transaction was aborted, it raises TransactionAbortedError with the cause.
        `auto_commit` has no effect meanwhile.
        """
        await self._transform(handler, transactional_id, value_format, key_format, retries, backoff, dead_letter_topic,
                              stop_timeout, on_rewind, state_topic, state_format, state_cache_bytes, outage)

    async def _transform(self, handler: Callable[[Record[K, V], TransformOutput], object], transactional_id: str,
                         value_format: FormatChoice, key_format: FormatChoice, retries: int, backoff: float,
                         dead_letter_topic: str | None, stop_timeout: float, on_rewind: RewindCallback | None,
                         state_topic: str | None, state_format: FormatChoice, state_cache_bytes: int,
                         outage: OutageErrors) -> None:
        member = self._member
        with logging_failure(member.name):
            _arguments.function("handler", handler, asynchronous=not blocking)
            _arguments.name("transactional_id", transactional_id)
            _arguments.seconds("stop_timeout", stop_timeout, 0)
            _arguments.callbacks(on_rewind=on_rewind)
            member.check()
            self._forbid_during_run("transform")
            if member.in_transaction:
                raise RuntimeError("transform cannot start while the consumer belongs to an open transaction")
            cache_bytes = _arguments.integer("state_cache_bytes", state_cache_bytes, 0, _arguments.INT64_MAX)
            state = None if state_topic is None else TransformState(
                member, _arguments.name("state_topic", state_topic), cache_bytes)
            handling = TransformHandling(member, handler, self._decode, self._unreadables, retries, backoff,
                                         dead_letter_topic, outage, key_format=resolve(key_format),
                                         value_format=resolve(value_format), state=state,
                                         state_format=resolve(state_format))
            await check_dead_letter_topic(member, dead_letter_topic)
            await self._hand_over(Transformer(handling, self._rebalances, transactional_id, stop_timeout, on_rewind))

    async def _hand_over(self, runner: Runner) -> None:
        member = self._member
        with member.lock:
            self._forbid_during_run("run")
            self._take_locked(0)
            self._running = runner
        try:
            with member.committing_for_handlers(), as_separate_caller(), guarding_the_event_loop():
                await runner.run()
        except UnreadableError as error:
            self._unreadables.note_raised(error)
            raise
        finally:
            self._running = None
            member.changed.notify()

    def _forbid_during_run(self, what: str) -> None:
        if self._running:
            raise RuntimeError(f"the program cannot {what} while `run` or `transform` controls this consumer")

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Record[K, V]:
        await self._turns.share()
        if record := self._step():
            return record
        if records := await self.poll(max_records=1):
            return records[0]
        raise StopAsyncIteration

    async def batches(self, max_records: int = 500) -> AsyncIterator[list[Record[K, V]]]:
        """Yields lists of records until `stop`."""
        while records := await self.poll(max_records=max_records):
            yield records

    async def poll(self, timeout: float | None = None, *, max_records: int = 500) -> list[Record[K, V]]:
        """Waits for records. Returns an empty list after the timeout or `stop`."""
        member, deadline = self._member, Deadline(timeout)
        _arguments.integer("max_records", max_records, 1)
        member.connection.check_process()
        await self._turns.share()
        self._forbid_during_run("read")
        if self._rebalances.in_callback:
            raise RuntimeError("a consumer cannot be read while one of its callbacks runs")
        self._forbid_second_reader()
        while not (records := await self._take(max_records)) and not member.stopped:
            try:
                member.waiting = True
                await member.changed.until(self._has_news, deadline.left())
            finally:
                member.waiting = False
            if not deadline.left():
                records = await self._take(max_records)
                break
        if records:
            member.reminder.note_records()
        return records

    def _has_news(self) -> bool:
        member, inbox = self._member, self._member.inbox
        return bool(inbox.ready or inbox.reassigned or member.failure or member.stopped or member.is_held_back())

    def _step(self) -> Record[K, V] | None:
        """Returns the next record if that needs none of the other steps of `poll`."""
        member = self._member
        if member.stopped or member.connection.forked or member.results.failed:
            return None
        member.asked = True
        with member.lock:
            if (record := member.inbox.step(self._decode, member.auto_commit)) and member.auto_commit:
                member.has_named = True
            return record

    async def _take(self, limit: int) -> list[Record[K, V]]:
        """Ends the last poll, and returns buffered ones without waiting."""
        member = self._member
        member.asked = True
        if member.failure and not member.stopped:
            await self._rebalances.revoke_all()
        if not member.stopped:
            member.want()
            if member.inbox.reassigned:
                with member.lock:
                    self._take_locked(0)
                await self._rebalances.report()
        try:
            with member.lock:
                return self._take_locked(limit)
        except UnreadableError as error:
            if not await self._unreadables.may_pass(error):
                raise
        if self._unreadable:
            self.skip()
        return await self._take(0)

    def _forbid_second_reader(self) -> None:
        if self._member.waiting:
            raise RuntimeError("another thread or task is reading from this consumer; give each one its own")

    def _take_locked(self, limit: int) -> list[Record[K, V]]:
        member, inbox = self._member, self._member.inbox
        self._forbid_second_reader()
        if member.is_held_back():
            with member.repeating_input_of_failures():
                member.accept_failures()
        member.has_named |= member.auto_commit and bool(inbox.in_progress)
        inbox.end_poll(finished=member.auto_commit)
        self._unreadable = None
        self._unreadables.note_raised(None)
        try:
            records = [] if member.stopped or inbox.reassigned else inbox.take(limit, self._decode)
        except UnreadableError:
            self._unreadable = inbox.ready[0]
            raise
        except BaseException:  # After Ctrl-C, positions may have passed records that the program will never get.
            member.end_call()
            raise
        else:
            if records:
                member.awaits_poll = False
            else:
                inbox.end_finished_polls()
            return records
        finally:
            member.catch_up()

    def skip(self) -> None:
        """Passes the record or the gap for which the last read, `run` or `transform` has raised an UnreadableError."""
        self._member.check()
        with self._member.lock:
            chunk, self._unreadable = self._unreadable, None
            if chunk is None:
                self._unreadables.skip_raised()
            elif chunk in self._member.inbox.ready:
                self._member.inbox.pass_on(chunk, [], skipped=1 if chunk.records else 0)

    def finish(self, records: Record[Any, Any] | Iterable[Record[Any, Any]]) -> None:
        """Names one record or several as finished, for the next commit. Any thread may call it, and it never waits.

        A record that was named before, or was returned before a seek, a rewind or a rebalance, changes nothing. One
        that no consumer has returned, such as a pickled copy, raises TypeError.
        """
        self._member.connection.check_process()
        self._forbid_during_run("finish records")
        self._member.finish(records_in(records))

    async def commit(self, records: Record[Any, Any] | Iterable[Record[Any, Any]] | float | None = None,
                     timeout: float | None = None) -> bool:
        """Names these records as `finish` does, and commits what is finished. Any thread may call it.

        False means that a partition has moved, so that some records come again. A number in place of the records is
        the timeout. docs/guides/consuming.md#what-a-commit-covers has the rules and the errors.
        """
        self._forbid_during_run("commit")
        if isinstance(records, int | float) and timeout is None:
            timeout = records
        elif records is not None:
            self.finish(cast(Any, records))
        return await self._member.commit_named(timeout)

    async def commit_through(self, record: Record[Any, Any], timeout: float | None = None) -> bool:
        """Commits a record and all before it in its partition, unless a later one is committed. Any thread may call it.

        False means that the partition has moved, so that the record may come again.
        """
        if not isinstance(record, Record):
            raise TypeError(f"record must be a Record, not {type(record).__name__}")
        return await self._member.commit_chosen({TopicPartition(*record[:2]): record.offset + 1}, True, timeout)

    async def commit_offsets(self, offsets: Mapping[TopicPartition, int] | Mapping[tuple[str, int], int],
                             timeout: float | None = None) -> bool:
        """Commits the offset of the next record to process in each partition. Any thread may call it.

        False means that a partition was left out, because it has moved or this member has not read that far in it.
        """
        checked = {_key(*key): _arguments.integer("an offset", offset, 0, _arguments.INT64_MAX)
                   for key, offset in offsets.items()}
        return await self._member.commit_chosen(checked, False, timeout)

    def assignment(self) -> list[TopicPartition]:
        """Returns the partitions that this member holds now."""
        self._member.check()
        with self._member.lock:
            return sorted(each for each in self._member.inbox.held if not source_of_redrive(each))

    def stats(self) -> ConsumerStats:
        """Returns how many commits, failures, retries, dead letters and aborts the consumer has had."""
        self._member.connection.check_process()
        return self._member.counters.stats()

    def pause(self, topic: str, partition: int | None = None) -> None:
        """Holds back the records of a partition or a whole topic, also through rebalances. Keep polling meanwhile.

        The records that a paused partition has already fetched do not count towards `buffer_bytes`.
        """
        self._set_paused(topic, partition, True)

    def resume(self, topic: str, partition: int | None = None) -> None:
        """Ends the pause of a partition, or all pauses of a topic."""
        self._set_paused(topic, partition, False)

    def _set_paused(self, topic: str, partition: int | None, paused: bool) -> None:
        member = self._member
        member.check()
        _arguments.name("topic", topic)
        if partition is not None:
            _arguments.integer("partition", partition)
        with member.lock:
            if paused:
                member.paused.add((topic, partition))
            elif partition is None:
                member.paused = {each for each in member.paused if each[0] != topic}
            elif (topic, None) in member.paused:
                raise ValueError(f"topic {topic!r} was paused as a whole, and can only be resumed as a whole")
            else:
                member.paused.discard((topic, partition))
            member.inbox.apply_pauses()
            member.send_pauses()
            member.changes += 1
        member.changed.notify()

    async def seek(self, topic: str, partition: int, position: int | Start, timeout: float | None = None) -> None:
        """Reads on from an offset, "start", "end" or a time. It first waits for the partition to be assigned.

        Until a commit has stored the position, the consumer repeats the seek whenever it gets the partition back. If
        another member has committed meanwhile, a read raises SEEK_LOST once, unless there is an `on_assigned`. An
        abort takes such a seek back, and a commit that fails for a sent record repeats the records that it has passed.
        """
        member, target = self._member, encode_position(position)
        key = _key(topic, partition)
        deadline = Deadline(member.connection.timeout if timeout is None else timeout)
        await check_topic(member.connection, topic, position, deadline.left())
        member.want()
        if assigning := self._rebalances.assigning.get(key):
            # If the partition is gone again, its next on_assigned repeats the seek.
            await _seeks.seek(member, assigning, target, deadline)
        else:
            self._forbid_during_run("seek outside on_assigned")
            await _seeks.seek_when_held(member, key, target, deadline)
        await member.commit_finished(deadline.left())

    def stop(self) -> None:
        """Ends `run` or the program's loop after the records in progress. A signal handler may call it."""
        self._member.connection.check_process()
        self._member.stop()

    async def close(self, timeout: float | None = None) -> None:
        """Waits for `run` to end, commits the finished records with auto_commit, and leaves the group."""
        member = self._member
        if member.connection.forked or member.closed:
            return
        deadline = Deadline(member.connection.timeout if timeout is None else timeout)
        if runner := self._running:
            runner.hurry(deadline.left() / 4)
        self.stop()
        try:
            if self._running and not separate_caller.get():  # Code inside `run` would wait for itself.
                member.connection.check_may_await_records()
                await member.changed.until(lambda: not self._running, deadline.left() / 2)
            if self._rebalances.listeners and not self._running:
                await self._rebalances.revoke_all()
        finally:
            await member.close(deadline.left())


def _key(topic: str, partition: int) -> TopicPartition:
    return TopicPartition(_arguments.name("topic", topic), _arguments.integer("partition", partition))
