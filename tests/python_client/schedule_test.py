"""The schedule of `run` decides which record starts next. These tests need no broker, and pass the time in."""
import random

import pytest
from varve import Record, TopicPartition
from varve._batch_schedule import BatchSchedule
from varve._inbox import Partition
from varve._schedule import Attempt, Schedule


class Loop:
    """Drives a schedule as `run` does. A record's key is a character, and "-" stands for none."""

    def __init__(self, *partitions, concurrency=4, window=50_000, buffer_bytes=1 << 20, batch=0):
        limits, self.now = (concurrency, window, buffer_bytes), 0
        self.schedule = BatchSchedule(*limits, batch, 10) if batch else Schedule(*limits)
        self.backlogs = [self.schedule.backlog(Partition(TopicPartition("t", n))) for n in range(len(partitions))]
        for number, keys in enumerate(partitions):
            for offset, key in enumerate(keys):
                record = Record("t", number, offset, None if key == "-" else key.encode(), b"value", 0, ())
                self.schedule.add(self.backlogs[number], record, (offset, None), self.now)

    def start(self):
        if job := self.schedule.next_job(self.now):
            self.schedule.start(job, self.now)
        return job

    def end(self, job, retry_at=None):
        job.attempt = Attempt.HANDLED
        if retry_at is not None:
            job.attempt, job.due = Attempt.RETRY, retry_at
        self.schedule.end(job)

    def end_batch(self, job, attempt):
        for each in job, *job.followers:
            each.attempt = attempt
        self.schedule.end(job)

    def handle_all(self, retry_at=None):
        """Returns the partition and offset of each record that has started."""
        started = []
        while job := self.start():
            started.append(job.record[1:3])
            self.end(job, retry_at)
        return started


def offsets(started):
    return [offset for _, offset in started]


def batch_of(job):
    return sorted(each.record[1:3] for each in (job, *job.followers))


def test_a_retry_holds_its_key_but_no_handler():
    loop = Loop("abab--", concurrency=2)
    loop.end(loop.start(), retry_at=5)
    first, second = loop.start(), loop.start()
    assert [first.record.offset, second.record.offset] == [1, 4] and not loop.start()
    loop.end(first)
    loop.end(second)
    assert offsets(loop.handle_all()) == [3, 5]
    loop.now = 5
    assert offsets(loop.handle_all()) == [0, 2]


def test_with_one_handler_a_retry_holds_its_partition_only():
    loop = Loop("ab-", "ab", concurrency=1)
    loop.end(loop.start(), retry_at=5)
    assert loop.handle_all() == [(1, 0), (1, 1)]
    loop.now = 5
    assert loop.handle_all() == [(0, 0), (0, 1), (0, 2)]


def test_an_outage_stops_new_records_until_an_attempt_succeeds():
    loop = Loop("-" * 30)
    assert len(failed := loop.handle_all(retry_at=5)) == 10
    loop.now = 5
    assert offsets(loop.handle_all(retry_at=9)) == offsets(failed)
    loop.now = 9
    assert len(loop.handle_all()) == 30


def test_a_run_of_bad_records_is_no_outage():
    loop, good = Loop("-" * 3000, "-" * 100), 0
    while job := loop.start():
        good += job.record.partition
        loop.end(job, retry_at=None if job.record.partition else 5)
    assert good == 100


def test_an_outage_that_spares_half_of_the_records_starts_few():
    loop, failed = Loop("-" * 1000, "-" * 1000), 0
    while job := loop.start():
        failed += job.record.offset % 2
        loop.end(job, retry_at=5 if job.record.offset % 2 else None)
    assert failed == 12


def test_at_most_a_thousand_records_wait():
    loop = Loop("-" * 30_000, window=50_000)
    while job := loop.start():
        loop.end(job, retry_at=5 if job.record.offset % 20 == 19 else None)
    assert loop.backlogs[0].started == 20_000


def test_the_window_counts_finished_records_of_all_partitions_until_their_commit():
    loop = Loop("-" * 6, "-" * 20, window=10)
    assert len(loop.handle_all()) == 10
    assert loop.schedule.claim_early_commit() and not loop.schedule.claim_early_commit()
    loop.schedule.confirm(loop.backlogs[0], 6)
    assert len(loop.handle_all()) == 6


def test_the_early_commit_comes_at_half_of_the_window():
    loop, claims = Loop("-" * 6, window=10), []
    while job := loop.start():
        loop.end(job)
        claims.append(loop.schedule.claim_early_commit())
    assert claims == [False] * 4 + [True, False]


def test_a_full_window_lets_the_records_below_its_end_finish():
    loop = Loop("aaa-----", window=5)
    slow = loop.start()
    assert offsets(loop.handle_all()) == [3, 4]
    loop.end(slow)
    assert offsets(loop.handle_all()) == [1, 2]


def test_a_paused_partition_takes_no_space_and_keeps_its_order():
    loop = Loop("a" * 10, buffer_bytes=30)
    assert not loop.schedule.has_space()
    loop.schedule.set_paused(loop.backlogs[0], True)
    assert loop.schedule.wants_records() and not loop.start()
    loop.schedule.set_paused(loop.backlogs[0], False)
    assert offsets(loop.handle_all()) == list(range(10))


def test_a_stop_finishes_the_records_below_the_highest_started_one():
    loop = Loop("aaab-a", "--")
    first, _ = loop.start(), loop.end(loop.start())
    loop.schedule.stop(20)
    loop.end(first)
    assert not loop.schedule.has_stopped(19) and loop.schedule.has_stopped(20)
    assert loop.handle_all() == [(0, 1), (0, 2)] and loop.schedule.has_stopped(0)


@pytest.mark.parametrize(("keys", "due", "waits"), [("ab", 19, True), ("ab", 21, False), ("aa", 1, False)])
def test_a_stop_waits_for_a_retry_only_in_time_and_below_finished_records(keys, due, waits):
    loop = Loop(keys)
    loop.end(loop.start(), retry_at=due)
    loop.handle_all()
    loop.schedule.stop(20)
    assert loop.schedule.has_stopped(0) != waits
    loop.now = 19
    assert offsets(loop.handle_all()) == ([0] if waits else [])


def test_a_revocation_finishes_only_what_lies_below_the_first_waiting_record():
    loop = Loop("aabac-", "-")
    first, failing, last = loop.start(), loop.start(), loop.start()
    loop.end(failing, retry_at=0)
    loop.end(last)
    loop.schedule.revoke(loop.backlogs[0])
    loop.end(first)
    assert not loop.schedule.is_drained(loop.backlogs[0])
    assert loop.handle_all() == [(0, 1), (1, 0)]
    assert loop.schedule.is_drained(loop.backlogs[0]) and loop.backlogs[0].committable() == 2


@pytest.mark.parametrize("seed", range(20))
def test_random_failures_pauses_and_commits_keep_the_order_and_the_window(seed):
    choose = random.Random(seed)
    concurrency = choose.choice([1, 2, 8])
    window = concurrency + choose.randrange(20)
    partitions = ["".join(choose.choices("aaaabc-", k=60)) for _ in range(3)]
    loop, done, committed = Loop(*partitions, concurrency=concurrency, window=window), [], [0] * 3
    while len(done) < 180:
        loop.now += 1
        assert loop.now < 50_000, "the schedule stands still"
        loop.start()
        assert len(loop.schedule.running) <= concurrency
        assert sum(offset >= committed[number] for number, offset in done) + len(loop.schedule.running) <= window
        if loop.schedule.running and choose.random() < 0.5:
            job = choose.choice(sorted(loop.schedule.running, key=lambda each: each.number))
            loop.end(job, retry_at=loop.now + 30 if choose.random() < (0.2, 0.6)[seed % 2] else None)
            done += [job.record[1:3]] * (job.attempt is Attempt.HANDLED)
        backlog = loop.backlogs[number := choose.randrange(3)]
        if choose.random() < 0.1:
            loop.schedule.set_paused(backlog, not backlog.paused)
            committed[number] = backlog.committable()
            loop.schedule.confirm(backlog, committed[number])
    for number, keys in enumerate(partitions):
        for key in "abc":
            in_order = [(number, offset) for offset, each in enumerate(keys) if each == key]
            assert [each for each in done if each in in_order] == in_order


def test_probes_pass_a_run_of_bad_records_and_the_end_of_an_outage_wakes_the_rest():
    loop = Loop("-" * 50)
    loop.handle_all(retry_at=60)
    loop.schedule.admit_probe()
    probe = loop.start()
    assert probe.record.offset == 10 and not loop.start()
    probe.due_after_outage = 0
    loop.end(probe, retry_at=60)
    loop.schedule.end_outage()
    assert loop.start() is probe


def test_a_batch_starts_when_it_is_full_or_has_waited():
    loop = Loop("abcd", concurrency=1, batch=3)
    assert offsets(batch_of(job := loop.start())) == [0, 1, 2]
    loop.end_batch(job, Attempt.HANDLED)
    assert not loop.start() and loop.schedule.next_due() == 10
    loop.now = 10
    assert offsets(batch_of(loop.start())) == [3]


def test_a_batch_leaves_other_keys_to_other_handlers():
    loop = Loop("abababab", concurrency=2, batch=3)
    assert [offsets(batch_of(loop.start())) for _ in range(2)] == [[0, 2, 4], [1, 3, 5]]


@pytest.mark.parametrize("seed", range(40))
def test_random_batches_keep_the_order_and_the_window_and_isolate_the_bad_records(seed):
    choose = random.Random(seed)
    concurrency, most = choose.choice([1, 2, 4]), choose.randrange(2, 20)
    window = most + concurrency + choose.randrange(40)
    partitions = ["".join(choose.choices("aabcde-", k=60)) for _ in range(3)]
    loop, done = Loop(*partitions, concurrency=concurrency, window=window, batch=most), []
    while len(done) < 180:
        loop.now += 1
        assert loop.now < 50_000, "the schedule stands still"
        loop.start()
        assert sum(each.started - each.committed for each in loop.backlogs) <= window
        if loop.schedule.running and choose.random() < 0.5:
            batch = batch_of(job := choose.choice(sorted(loop.schedule.running, key=lambda each: each.number)))
            assert len(batch) <= most
            splits = len(batch) > 1 and any((offset + seed) % 23 == 0 for offset in offsets(batch))
            loop.end_batch(job, Attempt.SPLIT if splits else Attempt.HANDLED)
            done += [] if splits else batch
        backlog = choose.choice(loop.backlogs)
        loop.schedule.confirm(backlog, backlog.committable())
    for number, keys in enumerate(partitions):
        for key in ["abcde-"] if concurrency == 1 else "abcde":
            in_order = [(number, offset) for offset, each in enumerate(keys) if each in key]
            assert [each for each in done if each in in_order] == in_order
