"""No commit passes an input whose output has failed, unless the program has received that failure."""
from driver import HOLD, OK, Answer, at
from scenario import LOOPS, scenario
from stage import numbers, record


def start(stage, **options):
    stage.create_with(5)
    return stage.join(**options)


def failing_at_2(stage, how="", times=1):
    """The output goes to a missing topic. Send refuses an unchecked one at once, because it has no topic."""
    output = Answer(send=[record("" if how == "unchecked" else stage.name + "-missing", "2")], how=how)
    return lambda call: output if call.offset == 2 and call.attempt <= times else OK


def assert_commit_is_refused(stage, member):
    assert member.do("poll") == 5
    assert member.error_of("commit")
    member.do("commit")
    assert stage.committed() == 0
    assert member.do("poll") == 5
    member.do("commit")
    assert stage.committed() == 5


@scenario(sent=["plain", "callback"])
def test_a_commit_fails_for_a_failed_output_and_its_input_comes_again(stage, sent):
    member = start(stage)
    member.handler = failing_at_2(stage, "" if sent == "plain" else sent)
    assert_commit_is_refused(stage, member)


@scenario(["poll", "callback"])
def test_a_refusal_of_send_that_the_program_ignores_fails_the_commit(stage):
    member = start(stage)
    member.handler = failing_at_2(stage, "unchecked")
    assert_commit_is_refused(stage, member)


@scenario(["poll"])
def test_a_failure_of_send_sync_that_the_program_ignores_fails_the_commit(stage):
    member = start(stage)
    member.handler = failing_at_2(stage, "unchecked_sync")
    assert_commit_is_refused(stage, member)


@scenario(received_by=["flush", "flush_after_callback", "send"])
def test_a_program_that_has_received_the_failure_may_commit(stage, received_by):
    member = start(stage)
    if received_by != "send":
        member.handler = failing_at_2(stage, "" if received_by == "flush" else "callback")
    assert member.do("poll") == 5
    if received_by == "send":
        assert member.error_of("send", records=[record("", "no topic")])
    else:
        assert bool(member.error_of("flush")) == (received_by == "flush")
    member.do("commit")
    assert stage.committed() == 5


@scenario(["poll", "blocking", "asyncio"], sent=["plain", "callback"])
def test_a_program_that_skips_its_commit_after_a_failed_flush_gets_the_input_again(stage, sent):
    member = start(stage, max_records=3)
    member.handler = failing_at_2(stage, "" if sent == "plain" else sent)
    assert member.do("poll") == 3
    member.error_of("flush")
    assert [member.do("poll"), member.do("poll")] == [3, 2]
    member.do("commit")
    assert member.seen() == numbers(3) + numbers(5) and stage.committed() == 5
    stage.wait(lambda: member.problems("commit before the next"), "the error")


@scenario(["poll", "blocking", "asyncio"])
def test_a_reported_refusal_of_a_bad_record_holds_up_no_program_that_commits_rarely(stage):
    member, output = start(stage, max_records=3), stage.create("-out", settings={"value.format": "json"})
    member.handler = at(Answer(send=[record(output, "no JSON")]), 2)
    assert member.do("poll") == 3 and member.error_of("flush").reason == "INVALID_VALUE"
    assert member.do("poll") == 2
    member.do("commit")
    assert stage.committed() == 5


@scenario(["poll"], sent=["queue", "queue_with_callback", "append"])
def test_a_commit_fails_for_an_asynchronous_queue_message_or_append(stage, sent):
    """Python has only calls that wait."""
    member = start(stage)
    member.handler = failing_at_2(stage, sent)
    assert_commit_is_refused(stage, member)


@scenario()
def test_automatic_commits_do_not_pass_it_however_often_the_program_reads_on(stage):
    member = start(stage, auto_commit=True)
    member.handler = failing_at_2(stage, times=1000)

    def has_repeated():
        member.error_of("poll", timeout=1)
        return member.seen().count("2") > 1

    stage.wait(has_repeated, "the repetition")
    member.error_of("close")
    assert stage.committed() <= 2 and member.problems()


@scenario(LOOPS, sent=["by_handler_with_callback", "by_other_thread"])
def test_run_ends_for_a_failed_output_however_it_was_sent(stage, sent):
    member = start(stage)
    by_handler = sent == "by_handler_with_callback"
    member.handler = failing_at_2(stage, "callback") if by_handler else at(HOLD, 2)
    ended = member.begin("run")
    if not by_handler:
        stage.await_held(member)
        member.do("send", "other", records=[record(stage.name + "-missing", "2")])
        member.release()
    stage.wait(lambda: ended.done() or stage.committed() > 2, "the loop to end")
    assert stage.committed() <= 2 and ended.exception().reason == "UNKNOWN_TOPIC"


@scenario(LOOPS, loop=["run", "transform"])
def test_a_later_call_s_flush_does_not_finish_a_record_whose_output_another_thread_has_lost(stage, loop):
    member = start(stage)
    member.handler = lambda call: HOLD if len(member.calls) <= 2 else OK
    ended = member.begin(loop, **({"transactional_id": stage.name} if loop == "transform" else {}))
    for answer in OK, Answer(flush=True):
        stage.wait(lambda: member.held() or ended.done(), "a call")
        for call in member.held():
            member.do("send", "other", records=[record(stage.name + "-missing", call.value)])
            member.answer(call, answer)
    stage.wait(lambda: ended.done() or stage.committed() == 5, "the loop to end or to finish")
    assert stage.committed() == 0 and ended.exception().reason == "UNKNOWN_TOPIC"


@scenario(["cxx"])
def test_run_ends_for_a_refusal_of_send_that_its_handler_ignores(stage):
    member = start(stage)
    member.handler = failing_at_2(stage, "unchecked")
    assert member.error_of("run").reason == "INVALID_REQUEST" and stage.committed() <= 2
