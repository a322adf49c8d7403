"""The loop that consumes, transforms and produces exactly once."""
from driver import FAIL, HOLD, OK, PATIENCE, Answer, at
from scenario import LOOPS, scenario
from stage import numbers, record
from transform_steps import copying, start_held, transform
from varve_harness import Refused

UNCOMMITTED = "ISOLATION_READ_UNCOMMITTED"


@scenario(LOOPS, auto_commit=["on", "off"])
def test_the_output_of_a_failed_attempt_is_never_visible(stage, auto_commit):
    def answer(call):
        return Answer("throw" if call.attempt == 1 else "fail") if call.offset % 4 == 1 and call.attempt < 3 else OK

    values, output = stage.create_with(10, partitions=2), stage.create("-out")
    transform(stage, copying(output, answer), consumer={"auto_commit": auto_commit == "on"}, backoff=0.01)
    stage.assert_copied_once(output, values)
    assert len(stage.read(output, UNCOMMITTED)) == 20


@scenario(LOOPS, failure=["fail", "fail_permanent", "throw_permanent", "refused_output"])
def test_a_record_that_fails_for_good_has_one_dead_letter_and_no_output(stage, failure):
    stage.create()
    output, dead = stage.create("-out", settings={"max.message.bytes": 2000}), stage.create("-dead")
    stage.fill(numbers(3), keys="kkk", timestamp_ms=7, headers=[{"key": "trace", "value": b"t"}])
    answer = (Answer(send=[record(output, "large", 5000)]) if failure == "refused_output"
              else Answer(failure, text="bad order " + "é" * 2000))
    member = transform(stage, copying(output, at(answer, 1)), retries=2, backoff=0.01, dead_letter_topic=dead)
    stage.await_commit(3)
    stage.wait(lambda: stage.read(dead) and "2" in stage.read(output), "the markers")
    assert stage.read(output) == ["0", "2"]
    assert failure == "refused_output" or member.seen().count("1") == (3 if failure == "fail" else 1)
    stage.assert_dead_letter(dead, "1", "BATCH_TOO_LARGE" if failure == "refused_output" else "bad order")
    stage.wait(member.problems, "the dead letter in the log")


@scenario(LOOPS)
def test_a_dead_letter_belongs_to_the_transaction(stage):
    stage.create_with(5)
    output, dead = stage.create("-out"), stage.create("-dead")
    answers = {1: FAIL, 3: HOLD}
    first = transform(stage, copying(output, lambda call: answers.get(call.offset, OK)), consumer={"member": "one"},
                      retries=0, dead_letter_topic=dead)
    stage.await_held(first)
    first.await_rest()
    first.kill()
    transform(stage, copying(output, at(FAIL, 1)), consumer={"member": "one"}, retries=0, dead_letter_topic=dead)
    stage.await_commit(5)
    stage.wait(lambda: stage.read(dead) and "4" in stage.read(output), "the markers")
    assert stage.read(dead) == ["1"] and stage.read(output) == ["0", "2", "3", "4"]


@scenario(LOOPS, cause=["no_dead_letter_topic", "missing_output_topic"])
def test_an_end_for_an_error_commits_no_input_without_its_output(stage, cause):
    values, output = stage.create_with(10), stage.create("-out")
    member = stage.join()
    if cause == "no_dead_letter_topic":
        member.handler = copying(output, at(FAIL, 4))
        assert member.error_of("transform", transactional_id=stage.name, retries=1, backoff=0.01)
        stage.assert_copied_once(output, values[:4])
    else:
        member.handler = copying(output, at(Answer(send=[record("nowhere", "lost")]), 4))
        error = member.error_of("transform", transactional_id=stage.name, dead_letter_topic=stage.create("-dead"))
        assert error.reason == "UNKNOWN_TOPIC" and not stage.read(stage.name + "-dead")
    member.do("close")
    assert stage.committed() <= 4
    stage.assert_copied_once(output, values[:stage.committed()])


@scenario(LOOPS)
def test_a_retry_holds_only_its_partition_and_neither_a_transaction_nor_a_rebalance(stage):
    values, output = stage.create_with(10, partitions=3), stage.create("-out")
    first = transform(stage, copying(output, lambda call: FAIL if call.value in ("0/3", "1/3") else OK), backoff=60)
    stage.assert_copied_once(output, values[:3] + values[10:13] + values[20:])
    # Of two further members, at least one gets a partition whose record waits.
    for name in "second", "third":
        transform(stage, copying(output), f"{stage.name}-{name}")
    stage.wait(lambda: stage.committed() >= 23, "a partition to move", PATIENCE / 2)
    first.ask_to_stop().result(PATIENCE / 2)
    stage.assert_copied_once(output, values)
    assert max(call.attempt for call in first.calls) == 1


@scenario(LOOPS)
def test_slow_handlers_end_a_transaction_early(stage):
    values, output = stage.create_with(10), stage.create("-out")
    member = transform(stage, copying(output, at(HOLD, 1)))
    stage.await_held(member)
    member.await_rest(2)
    member.release(copying(output, at(HOLD, 3)))
    stage.wait(lambda: stage.committed() >= 2, "a commit within the poll")
    member.release(copying(output))
    stage.assert_copied_once(output, values)


@scenario(LOOPS)
def test_the_result_of_a_slow_handler_does_not_wait_for_the_next_one(stage):
    values, output = stage.create_with(3), stage.create("-out")
    member = transform(stage, copying(output, at(HOLD, 0)))
    stage.await_held(member)
    member.await_rest(2)
    member.release(copying(output, at(HOLD, 1)))
    stage.await_commit(1)
    member.release(copying(output))
    stage.assert_copied_once(output, values)


@scenario(LOOPS, by=["call", "signal"])
def test_a_stop_commits_what_was_handled(stage, by):
    member, output, values = start_held(stage)
    ended = member.ask_to_stop(by)
    member.await_rest()
    member.release(copying(output))
    ended.result(PATIENCE)
    member.do("close")
    assert member.seen() == values[:len(member.calls)] and not member.problems()
    stage.assert_copied_once(output, member.seen())


@scenario(LOOPS)
def test_each_record_is_copied_once_through_rebalances(stage):
    values, output = stage.create_with(30, partitions=2), stage.create("-out")
    first = transform(stage, copying(output, at(HOLD, 15)))
    stage.await_held(first)
    second = transform(stage, copying(output, at(HOLD, 20)), stage.name + "-second")
    stage.wait(lambda: len(stage.group().members) == 2, "the second member")
    first.await_rest()
    first.release(copying(output))
    stage.wait(lambda: second.do("assignment", "other") == 1, "the partition to move")
    for partition in 0, 1:
        stage.fill(more := numbers(30, 40, prefix=f"{partition}/"), partition)
        values += more
    stage.wait(lambda: second.calls, "the second member's first record")
    ended = second.ask_to_stop()
    second.release(copying(output))
    ended.result(PATIENCE)
    stage.assert_copied_once(output, values)


@scenario(LOOPS)
def test_a_member_that_was_removed_adds_nothing_to_the_work_of_its_successor(stage):
    first, output, values = start_held(stage, session_timeout=3, progress_timeout=3)
    second = transform(stage, copying(output), stage.name + "-second")
    stage.await_commit(30)
    first.release(copying(output))
    second.stop()
    stage.fill(more := numbers(30, 35))
    stage.assert_copied_once(output, values + more)


@scenario(LOOPS)
def test_each_record_is_copied_once_after_a_kill(stage):
    first, output, values = start_held(stage, member="one")
    first.kill()
    transform(stage, copying(output), consumer={"member": "one"})
    stage.assert_copied_once(output, values)


@scenario(LOOPS)
def test_a_fence_ends_the_loop_and_not_even_close_commits_its_records(stage):
    first, output, values = start_held(stage)
    ended, first.loop = first.loop, None
    stage.api.init_producer(stage.name)
    first.release(copying(output))
    assert ended.exception(PATIENCE).reason == "PRODUCER_FENCED"
    first.error_of("close")
    assert stage.committed() <= 15
    transform(stage, copying(output))
    stage.assert_copied_once(output, values)


@scenario(LOOPS)
def test_each_record_is_copied_once_after_the_cluster_has_aborted_the_transaction(stage):
    """The cluster ends a transaction that has timed out in the same way."""
    def aborted():
        """A transaction may be open for only a moment, so this tries often while new records are copied."""
        stage.fill(more := numbers(len(values), len(values) + 5))
        values.extend(more)
        for _ in range(20):
            try:
                return stage.api.call("AbortTransaction", transactional_id=stage.name) is not None
            except Refused as error:
                assert error.reason in ("UNKNOWN_TRANSACTION", "TRANSACTION_COMMITTED")
        return False

    values, output = stage.create_with(5), stage.create("-out")
    transform(stage, copying(output))
    for _ in range(3):
        stage.assert_copied_once(output, values)
        stage.wait(aborted, "an open transaction")
    stage.assert_copied_once(output, values)


@scenario(LOOPS)
def test_each_record_is_copied_once_through_outages(stage):
    """The outages outlast Python's client timeout and libvarve's session timeout."""
    broker, output = stage.cluster[1], stage.create("-out")
    stage.create()
    member = stage.join(stage.start(client_timeout=3), session_timeout=3)
    member.serve("transform", transactional_id=stage.name)
    for first, begin, end in (0, broker.kill, broker.start), (10, broker.freeze, broker.thaw):
        member.release(copying(output, at(HOLD, first + 5)))
        stage.fill(numbers(first, first + 10))
        stage.await_held(member)
        stage.together(begin)
        member.release(copying(output))
        member.await_rest(5)
        stage.together(end)
        stage.assert_copied_once(output, numbers(first + 10))


@scenario(LOOPS)
def test_the_loop_reports_a_gap_and_copies_the_rest(stage):
    values, output = stage.create_with(30), stage.create("-out")
    stage.set_offset(10)
    stage.trim(20)
    member = transform(stage, copying(output))
    stage.await_commit(30)
    assert stage.wait(lambda: "29" in (copied := stage.read(output)) and copied, "the last copy") == values[20:]
    stage.wait(lambda: member.problems("continues at offset 20"), "the gap in the log")


@scenario(LOOPS)
def test_options_that_cannot_work_are_refused_before_any_record(stage):
    stage.create_with(3)
    matched = stage.create("-matched")
    member = stage.join(pattern=f"{stage.name}-m.*")
    for options in ({"dead_letter_topic": "nowhere"}, {"dead_letter_topic": stage.name}, {"dead_letter_topic": matched},
                    {"retries": -1}, {"backoff": -1}, {"stop_timeout": -2}, {"transactional_id": ""}):
        stage.assert_refused(member, "transform", **{"transactional_id": stage.name, **options})
    assert stage.committed() == 0


@scenario(LOOPS, "forgetful_broker")
def test_a_transactional_id_that_has_expired_is_no_fence(stage):
    def has_expired():
        try:
            stage.api.call("DescribeTransaction", transactional_id=stage.name)
        except Refused as error:
            return error.reason == "UNKNOWN_TRANSACTION"
        return False

    values, output = stage.create_with(5), stage.create("-out")
    transform(stage, copying(output))
    stage.await_commit(5)
    stage.wait(has_expired, "the id to expire", pause=1)
    stage.fill(more := numbers(5, 10))
    stage.assert_copied_once(output, values + more)
