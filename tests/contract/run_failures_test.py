"""Only a bad record becomes a dead letter of `run`. An outage, a stop and a pause make none."""
from driver import FAIL, HOLD, OK, PATIENCE, Answer, at
from run_steps import run
from scenario import LOOPS, scenario
from stage import numbers, record


@scenario(LOOPS, concurrency=["1", "32"], retries=["0", "2"])
def test_an_outage_makes_a_handful_of_dead_letters(stage, concurrency, retries):
    values, dead = stage.create_with(100, partitions=3), stage.create("-dead")
    member = run(stage, lambda call: FAIL, concurrency=int(concurrency), retries=int(retries), backoff=0.01,
                 dead_letter_topic=dead)
    stage.wait(lambda: member.problems("treats this as an outage") and len(member.calls) >= 40,
               "the outage in the log")
    member.release()
    stage.await_commit(300)
    letters = stage.read(dead)
    assert len(letters) <= 5 and sorted(member.finished() + letters) == sorted(values)
    stage.wait(lambda: any("the outage has ended" in line for line in member.stderr()), "its end in the log")


@scenario(LOOPS, concurrency=["1", "8"])
def test_the_bad_records_of_a_backlog_become_dead_letters_and_are_counted(stage, concurrency):
    stage.create_with(600)
    bad, dead = range(7, 600, 50), stage.create("-dead")
    member = run(stage, at(FAIL, *bad), concurrency=int(concurrency), retries=1, dead_letter_topic=dead,
                 backoff=0.01 if concurrency == "1" else 2)
    stage.await_commit(600)
    assert sorted(map(int, stage.read(dead))) == list(bad)
    stats, failures = member.do("stats", "other"), sum(call.outcome == "fail" for call in member.calls)
    assert (stats["failures"], stats["retries"], stats["dead_letters"]) == (failures, failures - 12, 12)
    stage.wait(lambda: member.do("stats", "other")["commits"], "a counted commit")


@scenario(LOOPS, bad=["3", "25"])
def test_bad_records_in_a_row_do_not_stall_their_partition(stage, bad):
    """One handler must give each of them up. Several can try later records, whose success shows that all are bad."""
    stage.create_with(100)
    dead = stage.create("-dead")
    run(stage, at(FAIL, *range(int(bad))), concurrency=1 if bad == "3" else 4, retries=1, backoff=0.01,
        dead_letter_topic=dead)
    stage.await_commit(100)
    assert sorted(stage.read(dead)) == sorted(numbers(int(bad)))


def serve_declared(stage, loop, handler, **options):
    member = stage.join()
    member.handler = handler
    options |= {"run": {}, "batches": {"max_records": 10, "max_wait": 600},
                "transform": {"transactional_id": stage.name}}[loop]
    member.serve("transform" if loop == "transform" else "run", reports_outages=True, retries=0, backoff=0.01,
                 **options)
    return member


@scenario(LOOPS, loop=["run", "batches", "transform"])
def test_a_reported_outage_uses_no_attempt_and_ends_no_loop(stage, loop):
    """Without retries and a dead-letter topic, one counted failure would end the loop."""
    values = stage.create_with(20)
    member = serve_declared(stage, loop, lambda call: Answer("fail_outage" if call.attempt % 2 else "throw_outage"))
    stage.wait(lambda: member.problems("treats this as an outage"), "the outage in the log")
    member.release()
    stage.await_commit(20)
    assert member.finished() == values
    assert loop != "batches" or {len(call.batch) for call in member.calls} == {10}


@scenario(LOOPS, loop=["run", "batches", "transform"])
def test_a_loop_that_reports_outages_passes_bad_records_at_full_pace(stage, loop):
    stage.create_with(40)
    dead = stage.create("-dead")
    serve_declared(stage, loop, at(FAIL, *range(30)), dead_letter_topic=dead)
    stage.await_commit(40)
    assert stage.read(dead) == numbers(30)


@scenario(LOOPS, during=["stop", "pause", "rebalance"])
def test_a_failure_uses_no_attempt_during_a(stage, during):
    stage.create_with(1, partitions=2 if during == "rebalance" else 1)
    dead = stage.create("-dead")
    member = run(stage, lambda call: HOLD, concurrency=2, retries=0, backoff=0.01, dead_letter_topic=dead)
    stage.await_held(member, 2 if during == "rebalance" else 1)
    if during == "stop":
        ended = member.ask_to_stop()
        member.release(lambda call: FAIL)
        ended.result(PATIENCE)
        assert len(member.calls) == 1 and stage.committed() == 0
    elif during == "pause":
        member.do("pause", "other", topic=stage.name)
        member.release(lambda call: FAIL if call.attempt < 3 else OK)
        stage.await_commit(1)
    else:
        second = run(stage, lambda call: OK)
        stage.wait(lambda: member.do("assignment", "other") == 1, "the revocation")
        member.release(lambda call: FAIL)
        stage.await_commit(2)
        assert len(stage.read(dead)) == 1 and sorted(second.finished() + stage.read(dead)) == ["0/0", "1/0"]
        return
    assert not stage.read(dead)


@scenario(LOOPS, concurrency=["1", "8"])
def test_a_refused_output_makes_only_its_input_a_dead_letter(stage, concurrency):
    values, bad = stage.create_with(60, keys=[number % 5 for number in range(60)]), ["3", "4", "40", "59"]
    dead, copies = stage.create("-dead"), stage.create("-copies", settings={"value.format": "json"})
    member = run(stage, lambda call: Answer(send=[record(copies, "{" if call.value in bad else call.value)]),
                 concurrency=int(concurrency), dead_letter_topic=dead)
    stage.await_commit(60)
    assert sorted(stage.read(dead)) == bad
    assert sorted(stage.read(copies) + bad) == sorted(member.seen()) == sorted(values)


@scenario(LOOPS, output=["refused", "without_topic", "flushed_without_topic", "called_back_without_topic"])
def test_a_loop_that_ends_at_an_output_names_its_input_and_commits_up_to_it(stage, output):
    """A missing topic says nothing against the input, which must not become a dead letter."""
    def handle(call):
        if call.offset != 17:
            return Answer(send=[record(copies, "1")])
        return Answer(send=[record(copies if output == "refused" else "nowhere", "{")], flush="flushed" in output,
                      how="callback" if "called_back" in output else "")

    stage.create_with(30)
    dead, copies = stage.create("-dead"), stage.create("-copies", settings={"value.format": "json"})
    member = stage.join()
    member.handler = handle
    options = {} if output == "refused" else {"dead_letter_topic": dead}
    error = member.error_of("run", retries=1, backoff=0.01, **options)
    assert all(part in str(error) for part in ("offset 17", "partition 0", stage.name))
    assert stage.committed() == 17 and not stage.read(dead)


@scenario(LOOPS, pending=["commit", "output", "dead_letter"])
def test_a_stop_ends_during_an_outage_of_the_brokers(stage, pending):
    """The brokers stay away until all loops have ended, so a loop that waits for them fails the test."""
    stage.create_with(3)
    other = stage.create("-other")
    member = run(stage, at(HOLD, 1), stop_timeout=2, dead_letter_topic=other)
    held = stage.await_held(member)[0]
    stage.together(stage.cluster[1].freeze)
    member.answer(held, {"commit": OK, "output": Answer(send=[record(other, "copy")]),
                         "dead_letter": Answer("fail_permanent")}[pending])
    member.await_rest()
    member.ask_to_stop().exception(PATIENCE / 3)
    if pending != "output":  # The program's own producer waits for its record.
        assert member.exits_within(PATIENCE / 3)
    stage.together(stage.cluster[1].thaw)
    assert stage.committed() <= (3 if pending == "commit" else 1)


@scenario(LOOPS, window_is=["waiting", "finished"])
def test_an_inherited_partition_gets_its_share_of_a_full_window(stage, window_is):
    stage.create(partitions=2)
    members = [run(stage, lambda call: HOLD if call.value.endswith("/0") else OK, concurrency=4, window=20)
               for _ in range(2)]
    stage.wait(lambda: [each.do("assignment", "other") for each in members] == [1, 1], "a partition for each")
    stage.fill(numbers(50, prefix="0/"), keys=["hot"] * 50 if window_is == "waiting" else None)
    busy = stage.wait(lambda: next((each for each in members if each.held()), None), "the slow record")
    busy.await_rest()
    members[members[0] is busy].stop()
    stage.fill(quick := numbers(1, 51, prefix="1/"), 1)
    stage.await_finished(quick, PATIENCE / 2)
