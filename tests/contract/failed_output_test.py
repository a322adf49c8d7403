"""No commit passes an input whose output has failed, unless the program has read that record's own result."""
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


@scenario(seeks=["back", "twice", "forward"])
def test_a_failed_commit_takes_back_the_seeks_that_have_passed_its_input(stage, seeks):
    member = start(stage)
    member.handler = failing_at_2(stage)
    assert member.do("poll") == 5
    for offset in {"back": [4], "twice": [3, 4], "forward": [5]}[seeks]:
        member.do("seek", topic=stage.name, offset=offset)
    assert member.error_of("commit")
    assert member.do("poll") == 5 and stage.committed() == 0


@scenario()
def test_a_failed_commit_keeps_a_seek_that_has_passed_no_uncommitted_record(stage):
    member = start(stage)
    assert member.do("poll") == 5
    member.do("commit")
    member.do("seek", topic=stage.name, offset=1)
    member.handler = failing_at_2(stage, times=2)
    assert member.do("poll") == 4
    member.do("seek", topic=stage.name, offset=4)
    assert member.error_of("commit")
    assert member.do("poll") == 4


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


@scenario(["poll", "blocking", "asyncio"], how=["read", "unrelated"])
def test_a_commit_passes_a_record_whose_result_was_read_or_whose_producer_is_unrelated(stage, how):
    member = start(stage)
    member.handler = failing_at_2(stage, how)
    assert member.do("poll") == 5
    member.do("commit")
    assert stage.committed() == 5


@scenario()
def test_a_commit_passes_a_refusal_of_send_that_the_program_has_got(stage):
    member = start(stage)
    assert member.do("poll") == 5
    assert member.error_of("send", records=[record("", "no topic")])
    member.do("commit")
    assert stage.committed() == 5


@scenario(sent=["plain", "callback"])
def test_a_flush_lets_no_commit_pass(stage, sent):
    member = start(stage)
    member.handler = failing_at_2(stage, "" if sent == "plain" else sent)
    assert member.do("poll") == 5
    assert bool(member.error_of("flush")) == (sent == "plain")
    assert member.error_of("commit").reason == "UNKNOWN_TOPIC"
    assert member.do("poll") == 5 and stage.committed() == 0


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
def test_the_flush_of_a_sending_thread_finishes_no_input(stage, loop):
    member = start(stage)
    member.handler = at(HOLD, 2)
    ended = member.begin(loop, **({"transactional_id": stage.name} if loop == "transform" else {}))
    stage.await_held(member)
    member.do("send", "other", records=[record(stage.name + "-missing", "2")])
    assert member.error_of("flush", "other").reason == "UNKNOWN_TOPIC"
    member.release()
    stage.wait(lambda: ended.done() or stage.committed() > 2, "the loop to end")
    assert stage.committed() <= 2 and ended.exception().reason == "UNKNOWN_TOPIC"


@scenario(LOOPS, loop=["run", "run_batches"])
def test_a_refused_record_of_an_output_makes_only_its_input_a_dead_letter(stage, loop):
    def handle(call):
        values = call.batch if loop == "run_batches" else [call.value]
        return Answer(send=[record(copies, "{" if value == "2" else value) for value in values])

    member = start(stage)
    dead, copies = stage.create("-dead"), stage.create("-copies", settings={"value.format": "json"})
    member.handler = handle
    member.serve("run", output=True, dead_letter_topic=dead, **({"max_records": 5} if loop == "run_batches" else {}))
    stage.await_commit(5)
    assert stage.read(dead) == ["2"] and set(stage.read(copies)) == {"0", "1", "3", "4"}


@scenario(LOOPS)
def test_a_refused_record_of_an_output_uses_up_the_attempts_of_its_job(stage):
    dead = stage.create_queue(["1", "{", "2"], delivery_limit=0)
    copies, worker = stage.create("-copies", settings={"value.format": "json"}), stage.start()
    worker.handler = lambda call: Answer(send=[record(copies, call.value)])
    worker.do("worker", queue=stage.name, prefetch=3)
    worker.serve("run_worker", concurrency=3, output=True, reports_outages=True)
    letters = stage.wait(lambda: stage.api.call("Peek", queue=dead, max_messages=10).deliveries, "the dead letter")
    stage.wait(lambda: sorted(stage.read(copies)) == ["1", "2"], "the other jobs")
    assert [each.message.body for each in letters] == [b"{"]


@scenario(["asyncio"])
def test_a_send_that_a_handler_does_not_await_belongs_to_its_call(stage):
    member = start(stage)
    dead, copies = stage.create("-dead"), stage.create("-copies", settings={"value.format": "json"})
    member.handler = lambda call: Answer(send=[record(copies, "{" if call.offset == 2 else call.value)],
                                         how="unawaited")
    member.serve("run", dead_letter_topic=dead)
    stage.await_commit(5)
    assert stage.read(dead) == ["2"] and stage.read(copies) == ["0", "1", "3", "4"]


@scenario(LOOPS, how=["read", "unrelated"])
def test_a_handler_goes_on_after_a_result_that_it_has_read_or_an_unrelated_record(stage, how):
    member = start(stage)
    member.handler = failing_at_2(stage, how)
    member.serve("run")
    stage.await_commit(5)
    assert member.seen() == numbers(5)


@scenario(["cxx"])
def test_run_ends_for_a_refusal_of_send_that_its_handler_ignores(stage):
    member = start(stage)
    member.handler = failing_at_2(stage, "unchecked")
    assert member.error_of("run").reason == "INVALID_REQUEST" and stage.committed() <= 2
