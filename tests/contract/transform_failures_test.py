"""What Transform does about returned results, bad outputs, rewinds and outages."""
from driver import FAIL, HOLD, OK, PATIENCE, Answer, at
from scenario import LOOPS, scenario
from stage import numbers, record
from transform_steps import copying, start_held, transform

JSON = {"value.format": "json"}


def with_bad_outputs(output, *offsets):
    """A handler that copies its record, and also sends a value that is no JSON at these offsets."""
    return copying(output, at(Answer(send=[record(output, "{broken")]), *offsets))


@scenario(("blocking", "asyncio"), returned=["value", "list_of_values", "generator", "future"])
def test_a_handler_that_returns_its_result_ends_the_loop_at_that_record(stage, returned):
    """libvarve refuses such a handler at compile time, which tests/client/run/transform_handlers_test.py shows."""
    values, output, dead = stage.create_with(5), stage.create("-out"), stage.create("-dead")
    member = stage.join()
    member.handler = copying(output, at(Answer(returned), 2))
    error = member.error_of("transform", transactional_id=stage.name, dead_letter_topic=dead)
    assert error.reason == "TypeError" and member.seen() == values[:3] and not stage.read(dead)
    stage.assert_copied_once(output, values[:2])


@scenario(LOOPS)
def test_a_malformed_output_fails_only_its_input(stage):
    values, bad = stage.create_with(300), (7, 8, 150, 299)
    output, dead = stage.create("-out", settings=JSON), stage.create("-dead")
    member = transform(stage, with_bad_outputs(output, *bad), dead_letter_topic=dead)
    stage.await_commit(300)
    stage.wait(lambda: "299" in stage.read(dead) and "298" in stage.read(output), "the markers")
    assert stage.read(dead) == [values[each] for each in bad]
    assert stage.read(output) == [value for value in values if int(value) not in bad]
    stage.wait(lambda: member.do("stats", "other")["dead_letters"] == len(bad), "the count of the dead letters")
    assert 1 <= member.do("stats", "other")["aborts"] <= len(bad)


@scenario(LOOPS, cause=["malformed_output", "missing_topic"])
def test_the_error_for_an_output_names_its_input(stage, cause):
    values, output = stage.create_with(20), stage.create("-out", settings=JSON)
    member = stage.join()
    member.handler = (with_bad_outputs(output, 13) if cause == "malformed_output"
                      else copying(output, at(Answer(send=[record("nowhere", "lost")]), 13)))
    error = member.error_of("transform", transactional_id=stage.name)
    assert error.reason == ("INVALID_VALUE" if cause == "malformed_output" else "UNKNOWN_TOPIC")
    stage.wait(lambda: member.problems("the record at offset 13 "), "the input's name in the log")
    stage.assert_copied_once(output, values[:13 if cause == "malformed_output" else stage.committed()])


@scenario(LOOPS, told_by=["on_rewind", "listener"])
def test_a_running_total_is_right_after_a_rewind(stage, told_by):
    """The program restores its total from the offsets that it is given, or from the output that is committed."""
    def add(call):
        nonlocal total
        total_before[call.offset], total = total, total + 1
        return Answer(send=[record(output, "{broken" if call.offset == 20 else str(total))])

    def restore(event, offsets):
        nonlocal total
        if event == told_by == "on_rewind":
            total = total_before[offsets[0][2]]
        elif event == "assigned":
            stage.await_markers(output)
            total = len(stage.read(output))

    total, total_before = 0, {}
    stage.create_with(10)
    output, dead = stage.create("-out", settings=JSON), stage.create("-dead")
    member = stage.join(listen=told_by == "listener")
    member.handler, member.listener = add, restore
    member.serve("transform", transactional_id=stage.name, dead_letter_topic=dead, on_rewind=told_by == "on_rewind")
    stage.await_commit(10)
    stage.fill(numbers(10, 30))
    stage.await_commit(30)
    stage.await_markers(output)
    assert stage.read(output) == numbers(1, 30)
    member.stop()
    member.exit()
    assert bool(member.problems("rewinds to offset")) == (told_by == "listener")


@scenario(LOOPS)
def test_a_member_that_was_removed_hears_of_the_results_that_it_drops(stage):
    rewinds = []
    first, output, values = start_held(stage, {"on_rewind": True}, session_timeout=3, progress_timeout=3)
    first.listener = lambda event, offsets: rewinds.append(offsets)
    committed = stage.committed()
    transform(stage, copying(output), stage.name + "-second")
    stage.await_commit(30)
    first.release(copying(output))
    assert stage.wait(lambda: rewinds, "the rewind") == [[[stage.name, 0, committed]]]
    stage.assert_copied_once(output, values)


@scenario(LOOPS)
def test_an_outage_of_the_handlers_database_makes_a_handful_of_dead_letters(stage):
    values, output, dead = stage.create_with(50, partitions=4), stage.create("-out"), stage.create("-dead")
    member = transform(stage, copying(output, lambda call: FAIL), retries=1, backoff=0.01, dead_letter_topic=dead)
    stage.wait(lambda: member.problems("treats this as an outage") or len(stage.read(dead)) > 5,
               "the report of the outage")
    member.release(copying(output))
    stage.await_commit(200)
    stage.await_markers(output, dead)
    assert len(stage.read(dead)) <= 5
    assert sorted(stage.read(output) + stage.read(dead)) == sorted(values)


@scenario(LOOPS)
def test_a_failure_after_a_stop_makes_no_dead_letter(stage):
    dead = stage.create("-dead")
    member, output, values = start_held(stage, {"retries": 0, "dead_letter_topic": dead})
    ended = member.ask_to_stop()
    member.release(lambda call: FAIL)
    ended.result(PATIENCE)
    stage.assert_copied_once(output, values[:15])
    assert not stage.read(dead, "ISOLATION_READ_UNCOMMITTED")


@scenario(LOOPS)
def test_a_stop_whose_last_transaction_is_aborted_ends_with_the_cause(stage):
    values, output = stage.create_with(1), stage.create("-out", settings=JSON)
    member = transform(stage, lambda call: HOLD, dead_letter_topic=stage.create("-dead"))
    stage.await_held(member)
    ended = member.ask_to_stop()
    member.release(with_bad_outputs(output, 0))
    error = ended.exception(PATIENCE)
    assert error.reason == "INVALID_VALUE" and "the last transaction was aborted" in str(error)
    transform(stage, copying(output))
    stage.assert_copied_once(output, values)


@scenario(LOOPS)
def test_a_stop_during_an_outage_of_the_brokers_ends_at_its_timeout(stage):
    """The broker stays away until every loop has ended, and the calls themselves would wait for an hour."""
    broker = stage.cluster[1]
    values, output = stage.create_with(5), stage.create("-out")
    member = stage.join(stage.start(client_timeout=3600), member="one")
    member.handler = copying(output, at(HOLD, 4))
    member.serve("transform", transactional_id=stage.name, stop_timeout=0.5)
    stage.await_held(member)
    stage.together(broker.freeze)
    member.release(copying(output))
    member.await_rest()
    error = member.ask_to_stop().exception(PATIENCE)
    assert error.reason == "OUTCOME_UNKNOWN" and "stop_timeout" in str(error)
    member.kill()
    stage.together(broker.thaw)
    transform(stage, copying(output), consumer={"member": "one"})
    stage.assert_copied_once(output, values)


@scenario(LOOPS)
def test_the_statistics_count_what_the_loop_has_done(stage):
    def answer(call):
        return FAIL if call.offset == 1 or (call.offset, call.attempt) == (3, 1) else OK

    def counts():
        return {name: count for name, count in member.do("stats", "other").items() if name in expected}

    stage.create_with(5)
    output, dead = stage.create("-out"), stage.create("-dead")
    member = transform(stage, copying(output, answer), retries=2, backoff=0.01, dead_letter_topic=dead)
    stage.await_commit(5)
    calls = len(member.calls)
    expected = {"failures": calls - 4, "retries": calls - 5, "dead_letters": 1, "aborts": 0}
    stage.wait(lambda: counts() == expected, "the statistics", seen=counts)
    stage.await_markers(output)
    # Each transaction with an output has left one marker there, and only the dead letter may have had its own.
    markers = stage.api.offset(output, "end") - 4
    stage.wait(lambda: markers <= member.do("stats", "other")["commits"] <= markers + 2, "the count of the commits")


@scenario(LOOPS)
def test_a_transaction_takes_more_than_one_poll_of_the_records_that_wait(stage):
    values, output = stage.create_with(200), stage.create("-out")
    member = transform(stage, copying(output), consumer={"max_records": 1})
    stage.assert_copied_once(output, values)
    assert member.do("stats", "other")["commits"] <= 100
