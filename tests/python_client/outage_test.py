"""The rule that tells a bad record from an outage, under a simulated loop and clock."""
import heapq
import itertools
import math
import random
from collections.abc import Callable

import pytest

from varve import PermanentError
from varve._outage import History, OutageRule, check_outage_errors, is_reported_outage

HOUR, DAY = 3600, 86_400


class Loop:
    """Runs unordered records. A seed chooses what the arguments leave open."""

    def __init__(self, seed: int, **fixed: float) -> None:
        self.random = random.Random(seed)
        choices = {"retries": [0, 1, 5], "backoff": [0, 0.01, 0.5], "concurrency": [1, 4, 32, 200]}
        self.retries, self.backoff, self.concurrency = (fixed.get(name, self.random.choice(values))
                                                        for name, values in choices.items())
        self.rule = OutageRule(int(self.retries), self.backoff)
        self.dead: dict[int, float] = {}
        self.handled: dict[int, float] = {}
        self.calls = self.outages = 0

    def run(self, arrivals: list[float], fails: Callable[[int, float], bool], until: float = math.inf) -> None:
        """A call fails if `fails` holds for its record at its end. Retries start before new records."""
        due = [(time, record) for record, time in enumerate(arrivals)]
        ready: list[tuple[bool, int]] = []
        running: list[tuple[float, int, int]] = []
        histories, uncounted = [History() for _ in arrivals], {}
        while (now := min(due[0][0] if due else math.inf, running[0][0] if running else math.inf)) < until:
            if running and running[0][0] == now:
                _, record, call = heapq.heappop(running)
                uncounted.pop(record, None)
                if not fails(record, now):
                    self.handled[record] = now
                    if self.rule.succeed(call, histories[record], now):
                        due = sorted((min(time, max(now, uncounted.get(each, time) + self.backoff)), each)
                                     for time, each in due)
                elif (verdict := self.rule.fail(histories[record], False, now, self.random.random())).gives_up:
                    assert histories[record].counted == self.retries + 1
                    self.dead[record] = now
                else:
                    self.outages += verdict.outage_began
                    heapq.heappush(due, (now + verdict.pause, record))
                    if not verdict.counts:
                        uncounted[record] = now
            while due and due[0][0] <= now:
                record = heapq.heappop(due)[1]
                heapq.heappush(ready, (not histories[record].attempts, record))
            while ready and len(running) < self.concurrency:
                self.calls += 1
                heapq.heappush(running, (now + self.random.uniform(0.001, 0.003), heapq.heappop(ready)[1],
                                         self.rule.begin()))


@pytest.mark.parametrize("seed", range(20))
def test_an_outage_makes_a_handful_of_dead_letters_and_the_rest_follows_soon(seed):
    loop = Loop(seed)
    length, gap = loop.random.choice([3, 40, 300]), loop.random.choice([0, 0.01, 1])
    arrivals = [number * gap for number in range(300)]
    loop.run(arrivals, lambda _, now: 0.004 < now < length)
    assert len(loop.dead) <= {3: 2, 40: 4, 300: 5}[length] and len(loop.dead) + len(loop.handled) == 300
    assert all(time < max(arrivals[record], length) + 10 for record, time in loop.handled.items())
    assert loop.calls < 300 * 12 + 15 * length and loop.outages <= 1 and not loop.rule.in_outage


def test_without_a_success_the_wait_between_dead_letters_grows_to_ten_minutes():
    rule, record, letters = OutageRule(0, 0.5), History(), []
    for now in range(0, DAY, 5):
        if rule.fail(record, False, now, 0).gives_up:
            record = History()
            letters.append(now)
    waits = [later - earlier for earlier, later in itertools.pairwise(letters)]
    assert waits[:4] == [5, 5, 25, 125] and set(waits[4:]) == {600}


def test_a_job_that_would_be_dropped_waits_for_evidence_however_long_that_takes():
    rule, job = OutageRule(0, 0.5), History(lost_if_given_up=True)
    assert not any(rule.fail(job, False, now, 0).counts for now in range(0, DAY, 30))


@pytest.mark.parametrize("declared", [False, True])
def test_a_reported_outage_never_counts_even_if_other_calls_succeed(declared):
    rule, record = OutageRule(0, 0.5, declared), History()
    verdicts = [rule.report_outage(record, now, 0) for now in range(0, HOUR, 5)]
    assert sum(each.outage_began for each in verdicts) == 1 and max(each.pause for each in verdicts) == 5
    assert rule.succeed(rule.begin(), None, HOUR)
    assert not any(each.counts for each in [*verdicts, rule.report_outage(record, HOUR, 0)]) and record.counted == 0


def test_a_loop_that_reports_outages_counts_every_other_failure_also_during_one():
    rule = OutageRule(1, 0.5, reports_outages=True)
    for now in range(100):
        rule.report_outage(History(), now, 0)
        record = History(lost_if_given_up=now % 2 == 0)
        assert [rule.fail(record, False, now, 0)[:3] for _ in range(2)] == [(True, False, 0.5), (True, True, 0)]


def test_outage_takes_what_an_except_clause_takes_but_a_permanent_error_stays_permanent():
    assert is_reported_outage(BrokenPipeError(), (KeyError, ConnectionError))
    assert not any(is_reported_outage(KeyError(), outage) for outage in (None, (), ConnectionError))
    assert not is_reported_outage(PermanentError(), Exception)
    for wrong in (True, ConnectionError(), [ConnectionError], (ConnectionError, KeyboardInterrupt)):
        with pytest.raises(TypeError, match="exception class"):
            check_outage_errors(wrong)


@pytest.mark.parametrize("seed", range(20))
def test_outages_that_follow_each_other_make_few_dead_letters_together(seed):
    loop = Loop(seed)
    away, back = loop.random.choice([8, 20]), loop.random.choice([0.005, 0.3, 2])
    loop.run([number * 0.25 for number in range(600)], lambda _, now: now % (away + back) < away, 150)
    assert len(loop.dead) <= (10 if back < 0.25 else 5)  # The loop misses some short breaks, so outages grow.


@pytest.mark.parametrize("seed", range(20))
def test_the_bad_records_of_a_backlog_become_dead_letters_after_their_retries(seed):
    loop = Loop(seed)
    # No call begins after those of the last wave, whose bad records therefore take turns.
    bad = {*loop.random.sample(range(1700), 18), 1950, 1999}
    loop.run([0.0] * 2000, lambda record, _: record in bad, 120)
    assert set(loop.dead) == bad


@pytest.mark.parametrize(("retries", "records"), itertools.product([0, 5], [1, 5]))
def test_a_few_bad_records_on_a_quiet_topic_become_dead_letters(retries, records):
    loop = Loop(1, retries=retries, backoff=0.5)
    loop.run([0.0] * records, lambda *_: True, 20 if records == 1 else 240)
    assert len(loop.dead) == records and (records > 1 or loop.calls == retries + 1)


def test_only_a_call_that_began_after_the_failure_is_evidence():
    rule, record = OutageRule(0, 0.5), History()
    assert rule.fail(History(), False, 0, 0).gives_up
    earlier = rule.begin()
    assert not rule.fail(record, False, 0, 0).counts
    rule.succeed(earlier, None, 0)
    rule.succeed(earlier, None, 0)
    assert rule.fail(History(), False, 0, 0).gives_up
    later = rule.begin()
    assert not rule.fail(record, False, 0, 0).counts
    rule.succeed(later, None, 0)
    assert rule.fail(History(), False, 0, 0).gives_up and rule.fail(record, False, 0, 0).gives_up


def test_a_permanent_failure_counts_at_once_also_in_an_outage():
    rule = OutageRule(5, 0.5)
    for now in range(20):
        rule.fail(History(), False, now, 0)
    assert rule.in_outage and rule.fail(History(), True, 20, 0).gives_up
