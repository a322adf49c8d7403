"""`run` with a handler that takes batches."""
from driver import FAIL, HOLD, OK, PATIENCE, Answer
from run_steps import run
from scenario import LOOPS, scenario
from stage import numbers, record


def assert_keys_in_order(member, keys):
    for key in range(keys):
        finished = [int(value) for value in member.finished() if int(value) % keys == key]
        assert finished == sorted(finished)


@scenario(LOOPS)
def test_a_batch_waits_until_it_is_full_and_is_committed_only_when_it_has_succeeded(stage):
    stage.create_with(7)
    member = run(stage, lambda call: HOLD if call.offset else OK, max_records=10, max_wait=600)
    stage.wait(lambda: member.do("assignment", "other"), "the assignment")
    member.await_rest()
    stage.fill(numbers(7, 25))
    stage.await_held(member)
    stage.await_commit(10)
    member.release()
    stage.await_commit(20)
    member.stop()
    assert [call.batch for call in member.calls] == [numbers(10), numbers(10, 20)] and stage.committed() == 20


@scenario(LOOPS, concurrency=["1", "4"])
def test_a_lone_record_does_not_wait_for_a_full_batch(stage, concurrency):
    stage.create_with(1)
    run(stage, lambda call: OK, max_records=500, concurrency=int(concurrency))
    stage.await_commit(1)


@scenario(LOOPS)
def test_batches_run_at_once_and_share_no_key(stage):
    values = stage.create_with(200, keys=[number % 8 for number in range(200)])
    member = run(stage, lambda call: HOLD, max_records=10, concurrency=4)
    held = stage.await_held(member, 2)
    keys = [{int(value) % 8 for value in call.batch} for call in held]
    assert sum(map(len, keys)) == len(set().union(*keys))
    member.release()
    stage.await_commit(200)
    assert sorted(member.finished()) == sorted(values) and max(len(call.batch) for call in member.calls) == 10
    assert_keys_in_order(member, 8)


@scenario(LOOPS, concurrency=["1", "4"], failure=["fail", "fail_permanent", "output"])
def test_only_the_bad_records_of_a_batch_become_dead_letters(stage, concurrency, failure):
    def handle(call):
        if failure == "output":
            return Answer(send=[record(copies, "{" if value in bad else value) for value in call.batch])
        return Answer(failure) if set(bad) & set(call.batch) else OK

    values, bad = stage.create_with(200, keys=[number % 20 for number in range(200)]), ["0", "101", "102", "199"]
    dead, copies = stage.create("-dead"), stage.create("-copies", settings={"value.format": "json"})
    member = run(stage, handle, max_records=50, concurrency=int(concurrency), retries=1, backoff=0.01,
                 dead_letter_topic=dead)
    stage.await_commit(200)
    assert sorted(stage.read(dead)) == bad and len(member.calls) < 100
    if failure == "output":
        assert set(stage.read(copies)) == set(values) - set(bad)
    else:
        assert sorted(member.finished() + bad) == sorted(values)
        assert_keys_in_order(member, 20)


@scenario(LOOPS, concurrency=["1", "4"])
def test_an_outage_makes_a_handful_of_dead_letters_of_batches(stage, concurrency):
    values, dead = stage.create_with(100), stage.create("-dead")
    member = run(stage, lambda call: FAIL, max_records=20, concurrency=int(concurrency), retries=0, backoff=0.01,
                 dead_letter_topic=dead)
    stage.wait(lambda: member.problems("treats this as an outage"), "the outage in the log")
    member.release()
    stage.await_commit(100)
    assert len(letters := stage.read(dead)) <= 5 and sorted(member.finished() + letters) == sorted(values)


@scenario(LOOPS)
def test_a_batch_that_fails_during_a_stop_comes_again(stage):
    stage.create_with(10)
    member = run(stage, lambda call: HOLD, max_records=10, max_wait=600, retries=0)
    stage.await_held(member)
    ended = member.ask_to_stop()
    member.release(lambda call: FAIL)
    ended.result(PATIENCE)
    assert len(member.calls) == 1 and stage.committed() == 0


@scenario(LOOPS)
def test_limits_of_a_batch_that_cannot_work_are_refused(stage):
    stage.create_with(3)
    member = stage.join()
    for options in ({"max_records": 0}, {"window": 10, "max_records": 11}, {"max_records": 5, "max_wait": -1},
                    {"max_records": 5, "max_wait": 3601}):
        stage.assert_refused(member, "run", **options)
