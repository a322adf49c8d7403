"""The loop that the library runs for topics."""
import collections

from driver import FAIL, HOLD, OK, PATIENCE, Answer, at
from run_steps import run
from scenario import LOOPS, scenario
from stage import numbers

FOUR_KEYS = [number % 4 for number in range(40)]


@scenario(LOOPS)
def test_keys_run_at_once_and_each_in_order_also_through_retries(stage):
    stage.create_with(40, keys=FOUR_KEYS)
    member = run(stage, lambda call: HOLD, concurrency=8, backoff=0.01)
    stage.await_held(member, 4)
    member.await_rest()
    assert sorted(member.seen()) == numbers(4)
    member.release(lambda call: FAIL if call.offset % 7 == 0 and call.attempt < 3 else OK)
    stage.await_commit(40)
    for key in range(4):
        assert [call.offset for call in member.calls if call.offset % 4 == key] == [
            offset for offset in range(key, 40, 4) for _ in range(1 if offset % 7 else 3)]


@scenario(LOOPS)
def test_no_more_handlers_run_than_the_concurrency(stage):
    stage.create_with(20)
    member = run(stage, lambda call: HOLD, concurrency=3)
    stage.await_held(member, 3)
    member.await_rest()
    assert sorted(member.seen()) == numbers(3)


@scenario(LOOPS, record_is=["slow", "retried"])
def test_an_unfinished_record_holds_back_only_its_key_and_the_commit(stage, record_is):
    """Three records wait for a retry, which is more than there are handlers."""
    stage.create_with(40, keys=FOUR_KEYS)
    stuck = [5] if record_is == "slow" else [5, 6, 7]
    member = run(stage, at(HOLD if record_is == "slow" else FAIL, *stuck), concurrency=2, backoff=60)
    free = [str(offset) for offset in range(40) if offset < 5 or offset % 4 + 4 not in stuck]
    stage.await_finished(free, PATIENCE / 2)
    stage.await_commit(5)
    assert sorted(member.seen()) == sorted(free + [str(offset) for offset in stuck])


@scenario(LOOPS)
def test_with_one_handler_a_retry_holds_back_only_its_partition(stage):
    values = stage.create_with(10, partitions=2)
    member = run(stage, lambda call: FAIL if call.value == "0/3" else OK, backoff=60)
    stage.await_finished(values[10:], PATIENCE / 2)
    stage.await_commit(13)
    assert [value for value in member.seen() if value.startswith("0/")] == values[:4]


@scenario(LOOPS, concurrency=["1", "4"])
def test_a_retry_delays_no_rebalance(stage, concurrency):
    stage.create_with(10, partitions=2)
    first = run(stage, at(FAIL, 3), concurrency=int(concurrency), backoff=60)
    stage.await_commit(6)
    second = run(stage, lambda call: OK)
    stage.wait(lambda: second.calls, "the second member's first record", PATIENCE / 2)
    stage.await_commit(13)
    assert second.calls[0].offset == 3 and max(call.attempt for call in first.calls) == 1


@scenario(LOOPS)
def test_an_outage_that_spares_some_records_starts_few(stage):
    stage.create_with(300)
    member = run(stage, lambda call: FAIL if call.offset % 2 else OK, concurrency=2, backoff=60)
    stage.wait(lambda: len(member.calls) - len(member.finished()) >= 10, "ten failures")
    member.await_rest()
    assert len({call.value for call in member.calls if call.outcome == "fail"}) <= 12 + 2


@scenario(LOOPS, failure=["fail", "throw", "fail_permanent", "throw_permanent"])
def test_a_record_that_fails_for_good_becomes_a_dead_letter(stage, failure):
    stage.create()
    dead = stage.create("-dead")
    stage.fill(numbers(3), keys="kkk", timestamp_ms=7, headers=[{"key": "trace", "value": b"t"}])
    member = run(stage, at(Answer(failure, text="bad order " + "é" * 2000), 1), retries=2, backoff=0.01,
                 dead_letter_topic=dead)
    stage.await_commit(3)
    assert member.seen() == ["0", *["1"] * (1 if "permanent" in failure else 3), "2"]
    stage.assert_dead_letter(dead, "1", "bad order")
    stage.wait(lambda: member.problems("bad order"), "the dead letter in the log")


@scenario(LOOPS, cause=["no_dead_letter_topic", "refused_dead_letter"])
def test_a_record_that_has_nowhere_to_go_ends_the_loop_and_comes_again(stage, cause):
    stage.create()
    stage.fill(["0", "1", "not JSON", "3"])
    options = {}
    if cause == "refused_dead_letter":
        options["dead_letter_topic"] = stage.create("-dead", settings={"value.format": "json"})
    member = stage.start()
    member.handler = at(FAIL, 2)
    for retries in 2, 0:
        assert stage.join(member).error_of("run", retries=retries, backoff=0.01, **options)
        member.do("close")
    assert [call.offset for call in member.calls] == [0, 1, 2, 2, 2, 2] and stage.committed() == 2


@scenario(LOOPS)
def test_the_window_bounds_what_a_crash_repeats(stage):
    values = stage.create_with(200, partitions=2)
    first = run(stage, at(HOLD, 105), {"member": "one"}, concurrency=8, window=50)
    stage.await_held(first)
    first.await_rest()
    first.kill()
    assert len(first.calls) - stage.committed() <= 50
    second = run(stage, lambda call: OK, {"member": "one"}, concurrency=8, window=50)
    stage.await_commit(400)
    assert set(first.finished() + second.finished()) == set(values)
    assert len(set(first.seen()) & set(second.seen())) <= 50


@scenario(LOOPS)
def test_a_window_that_is_full_behind_a_failing_record_does_not_stop_its_retries(stage):
    values = stage.create_with(60, partitions=2)
    member = run(stage, lambda call: FAIL if call.value == "0/0" and call.attempt < 5 else OK, concurrency=4, window=8,
                 backoff=0.05)
    stage.await_commit(120)
    assert sorted(member.finished()) == sorted(values)


@scenario(LOOPS, concurrency=["1", "4"])
def test_a_stuck_partition_leaves_a_part_of_the_window_to_the_others(stage, concurrency):
    stage.create(partitions=2)
    stage.fill(numbers(100, prefix="0/"))
    member = run(stage, lambda call: FAIL if call.value == "0/0" else OK, concurrency=int(concurrency), window=20,
                 backoff=60)
    stage.wait(lambda: member.calls, "the failure")
    member.await_rest()
    stage.fill(others := numbers(100, prefix="1/"), 1)
    stage.await_finished(others, PATIENCE / 2)
    stage.await_commit(100)


@scenario(LOOPS, by=["call", "signal"])
def test_a_clean_stop_finishes_the_records_below_the_highest_and_starts_none_above(stage, by):
    """Key 1 is slow. It has every fourth of the first 40 records, and all later ones."""
    stage.create_with(60, keys=FOUR_KEYS + [1] * 20)
    member = run(stage, at(HOLD, 5), concurrency=4)
    stage.wait(lambda: len(member.finished()) == 31, "the other keys")
    ended = member.ask_to_stop(by)
    member.release()
    ended.result(PATIENCE)
    assert sorted(member.seen()) == sorted(numbers(40)) and stage.committed() == 40
    # Python leaves by ending its call, which the broker sees a moment later.
    stage.wait(lambda: not stage.group().members, "the member to leave")
    assert not member.problems()


@scenario(LOOPS, by=["call", "signal"])
def test_a_stop_ends_a_loop_that_has_nothing_to_do(stage, by):
    stage.create_with(3)
    member = run(stage, lambda call: OK)
    stage.await_commit(3)
    member.ask_to_stop(by).result(PATIENCE)
    member.exit()
    assert not member.stderr()


@scenario(LOOPS, retry_is=["due_in_time", "too_late", "the_last_record"])
def test_a_clean_stop_waits_for_a_retry_only_if_that_saves_finished_records(stage, retry_is):
    stage.create_with(4 if retry_is == "the_last_record" else 10)
    member = run(stage, lambda call: HOLD if call.offset == 3 and call.attempt == 1 else OK, concurrency=2,
                 backoff=60 if retry_is == "too_late" else 2)
    stage.await_finished(["0", "1", "2"] if retry_is == "the_last_record" else set(numbers(10)) - {"3"})
    member.answer(stage.await_held(member)[0], FAIL)
    stage.wait(lambda: member.do("stats", "other")["failures"], "the failure", pause=0.01)
    member.await_rest(0.2)
    member.ask_to_stop().result(PATIENCE / 2)
    assert (stage.committed(), member.seen().count("3")) == ((10, 2) if retry_is == "due_in_time" else (3, 1))


@scenario(LOOPS)
def test_after_the_stop_timeout_only_the_running_handlers_finish(stage):
    stage.create_with(40, keys=FOUR_KEYS)
    member = run(stage, at(HOLD, 5), concurrency=4, stop_timeout=0.1)
    stage.wait(lambda: len(member.finished()) == 31, "the other keys")
    ended = member.ask_to_stop()
    member.await_rest(2)
    assert not ended.done()
    member.release()
    ended.result(PATIENCE)
    assert stage.committed() == 9 and len(member.calls) == 32
    stage.wait(lambda: member.problems("23 later ones will be handled again"), "the report")


@scenario(LOOPS)
def test_a_revocation_repeats_nothing(stage):
    values = stage.create_with(60, partitions=2, keys=FOUR_KEYS + [1] * 20)
    first = run(stage, at(HOLD, 5), concurrency=4)
    stage.wait(lambda: len(first.finished()) == 62, "the other keys")
    second = run(stage, lambda call: OK)
    stage.wait(lambda: first.do("assignment", "other") == 1, "the revocation")
    first.await_rest()
    assert not second.calls
    first.release()
    stage.await_commit(120)
    assert sorted(first.seen() + second.seen()) == sorted(values)
    assert [call.offset for call in second.calls] == list(range(40, 60))


@scenario(LOOPS)
def test_the_loop_reports_a_gap_and_goes_on_with_its_dead_letters(stage):
    stage.create_with(30)
    stage.set_offset(10)
    stage.trim(20)
    dead = stage.create("-dead")
    member = run(stage, at(FAIL, 25), retries=0, dead_letter_topic=dead)
    stage.await_commit(30)
    assert member.seen() == numbers(20, 30) and stage.read(dead) == ["25"]
    stage.wait(lambda: member.problems("continues at offset 20"), "the gap in the log")


@scenario(LOOPS)
def test_an_outage_of_the_broker_loses_neither_a_record_nor_a_dead_letter(stage):
    values, dead = stage.create_with(40, keys=FOUR_KEYS), stage.create("-dead")
    member = run(stage, at(HOLD, 5, 6), concurrency=4, retries=0, dead_letter_topic=dead)
    stage.await_held(member, 2)
    stage.together(stage.cluster[1].kill)
    member.release(at(FAIL, 5))
    member.await_rest()
    stage.together(stage.cluster[1].start)
    stage.await_commit(40)
    assert set(stage.read(dead)) == {"5"} and set(member.finished()) == set(values) - {"5"}
    first_calls = collections.defaultdict(list)
    for value in dict.fromkeys(member.seen()):
        first_calls[int(value) % 4].append(int(value))
    assert all(offsets == sorted(offsets) for offsets in first_calls.values())


@scenario(LOOPS)
def test_options_that_cannot_work_are_refused_at_the_start(stage):
    stage.create_with(3)
    matched = stage.create("-matched")
    member = stage.join(pattern=f"{stage.name}-m.*")
    for options in ({"dead_letter_topic": "nowhere"}, {"dead_letter_topic": stage.name}, {"dead_letter_topic": matched},
                    {"concurrency": 8, "window": 7}, {"concurrency": 0}, {"concurrency": -1}, {"retries": -1},
                    {"backoff": -1}, {"window": 0}, {"stop_timeout": -0.5}):
        stage.assert_refused(member, "run", **options)
    assert stage.committed() == 0
    member.serve("run")
    stage.await_commit(3)


@scenario(LOOPS)
def test_a_stop_timeout_beyond_the_progress_timeout_is_refused(stage):
    stage.create_with(3)
    stage.assert_refused(stage.join(progress_timeout=100), "run", stop_timeout=200)
