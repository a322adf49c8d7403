"""A commit covers only the records that the program has named as finished, and stops at the first that it has not."""
from driver import BREAK, CONTINUE, HOLD, THROW, Answer, at
from scenario import LOOPS, scenario
from stage import numbers, record

ENDINGS = {"exception": THROW, "break": BREAK}
POLLS = ["poll", "blocking", "asyncio"]
REMINDER = "committed none"


def collector(stage, **options):
    """Returns a member whose polls name nothing, and keep their records for later commands."""
    member = stage.join(keep=True, **options)
    member.handler = lambda call: CONTINUE
    return member


def poll_for(member, count):
    while count > 0:
        count -= (returned := member.do("poll"))
        assert returned


def assert_unfinished(error, *texts):
    assert error and (error.reason, error.retryable) == ("RECORD_UNFINISHED", False), error
    assert all(text in f"{error} {error.advice}".lower() for text in texts), f"{error} {error.advice}"


@scenario(option=["unset", "false"], ending=["close", "exit"])
def test_reading_commits_nothing_and_a_program_without_the_option_is_told(stage, option, ending):
    stage.create_with(10)
    member = stage.join(max_records=5, **({} if option == "unset" else {"auto_commit": False}))
    assert [member.do("poll"), member.do("poll"), member.do("poll", timeout=0)] == [5, 5, 0]
    if ending == "close":
        member.do("close")
    member.exit()
    assert stage.committed() == 0
    assert len(member.problems(REMINDER)) == (option == "unset")


@scenario()
def test_a_program_that_names_nothing_is_told_what_to_add(stage):
    stage.create_with(10)
    member = collector(stage)
    poll_for(member, 10)
    assert_unfinished(member.error_of("commit"), "finish")
    assert stage.committed() == 0
    member.do("commit", kept=list(range(10)))
    assert stage.committed() == 10


@scenario()
def test_a_commit_in_a_loop_ends_before_its_current_record(stage):
    stage.create_with(10)
    member = stage.join()
    member.handler = at(Answer(commit=True), 3)
    assert [member.do("poll"), member.do("poll", timeout=0)] == [10, 0]
    stage.await_commit(3)
    member.do("close")
    member.exit()
    assert stage.committed() == 3 and not member.problems()


@scenario(POLLS, left_by=ENDINGS)
def test_the_rest_of_a_poll_is_neither_committed_nor_returned_again(stage, left_by):
    stage.create_with(10)
    member = stage.join(max_records=5)
    member.handler = at(ENDINGS[left_by], 3)
    assert bool(member.error_of("poll")) == (left_by == "exception")
    assert [member.do("poll"), member.do("poll", timeout=0)] == [5, 0]
    member.do("commit")
    assert member.seen() == numbers(4) + numbers(5, 10) and stage.committed() == 3
    member.do("close")
    successor = stage.join()
    poll_for(successor, 7)
    assert successor.seen() == numbers(3, 10)


@scenario()
def test_records_of_several_polls_are_named_in_any_order_and_from_any_thread(stage):
    stage.create_with(9)
    member = collector(stage, max_records=3)
    poll_for(member, 9)
    for named, committed in ([8, 1, 4], 0), ([0, 0, 1], 2), ([3, 2], 5), ([7, 6, 8], 5), ([5], 9), ([2], 9):
        member.do("finish", "other", kept=named)
        member.do("commit")
        assert stage.committed() == committed


@scenario()
def test_an_unnamed_record_holds_back_only_its_own_partition(stage):
    stage.create_with(5, partitions=2)
    member = stage.join()
    member.handler = lambda call: CONTINUE if call.value == "0/2" else Answer()
    poll_for(member, 10)
    member.do("commit")
    assert stage.committed() == 2 + 5


@scenario()
def test_markers_and_aborted_records_need_no_name(stage):
    topic = stage.create()
    for number, commits in enumerate([True, False, True, False]):
        producer = stage.api.init_producer(name := f"{stage.name}-{number}")
        stage.api.produce(topic, [b"%d" % number], producer=producer, transactional_id=name)
        stage.api.end_transaction(name, producer, commits)
        stage.await_markers(topic)
    stage.fill(["last"])
    member = collector(stage)
    poll_for(member, 3)
    assert [call.offset for call in member.calls] == [0, 4, 8]
    member.do("commit", kept=[0, 2])
    assert 1 <= stage.committed() <= 4
    member.do("commit", kept=[1])
    assert stage.committed() == 9


@scenario()
def test_commits_fail_and_name_a_record_that_has_held_them_for_the_progress_timeout(stage):
    def polls_and_is_refused():
        assert member.do("poll", timeout=0.1) == 0
        return member.error_of("commit")

    stage.create_with(10)
    member = stage.join(keep=True, session_timeout=8, progress_timeout=8)
    member.handler = at(CONTINUE, 3)
    poll_for(member, 10)
    member.do("commit")
    assert_unfinished(stage.wait(polls_and_is_refused, "the error"), stage.name, "partition 0", "offset 3")
    assert stage.committed() == 3
    member.do("commit", kept=[3])
    assert stage.committed() == 10


@scenario()
def test_a_record_from_before_a_seek_does_not_finish_its_repetition(stage):
    stage.create_with(6)
    member = collector(stage)
    poll_for(member, 6)
    member.do("seek", topic=stage.name, offset=2)
    poll_for(member, 4)
    member.do("commit", kept=list(range(6)))
    assert stage.committed() == 2
    member.do("commit", kept=[6, 7])
    assert stage.committed() == 4


@scenario()
def test_an_unnamed_record_moves_with_its_partition(stage):
    stage.create_with(5, partitions=2)
    first = stage.join()
    first.handler = at(CONTINUE, 2)
    poll_for(first, 10)
    first.do("commit")
    second = stage.join()
    stage.wait(lambda: first.do("poll", timeout=0.05) or second.do("poll", timeout=0.05), "the rebalance")
    assert len(first.calls) == 10 and second.calls[0].offset == 2


@scenario(POLLS, left_by=["its_end", "break"])
def test_auto_commit_finishes_a_poll_at_the_next_one_and_not_at_the_close(stage, left_by):
    stage.create_with(10)
    member = stage.join(auto_commit=True, max_records=5)
    if left_by == "break":
        member.handler = at(BREAK, 2, 7)
    assert [member.do("poll"), member.do("poll")] == [5, 5]
    stage.await_commit(5)
    member.do("close")
    assert stage.committed() == 5 and len(set(member.seen())) == len(member.seen())


@scenario(POLLS, left_by=["continue", "break"])
def test_a_transaction_aborts_for_an_unnamed_record_and_stores_each_output_once(stage, left_by):
    def copy(call):
        return Answer(left_by if (call.offset, call.attempt) == (5, 1) else "ok", [record(output, call.value)])

    values, output = stage.create_with(10), stage.create("-out")
    copier = stage.join()
    copier.handler = copy
    copier.do("transactional", transactional_id=stage.name)
    copier.do("begin")
    poll_for(copier, 10)
    assert_unfinished(copier.error_of("commit_transaction"), "offset 5")
    copier.do("abort")
    assert stage.committed() == 0
    copier.do("begin")
    poll_for(copier, 10)
    copier.do("commit_transaction")
    stage.assert_copied_once(output, values)
    copier.do("close")
    assert not copier.problems(REMINDER)


@scenario(POLLS)
def test_a_record_from_before_an_abort_does_not_finish_its_repetition(stage):
    stage.create_with(3)
    copier = collector(stage)
    copier.do("transactional", transactional_id=stage.name)
    copier.do("begin")
    poll_for(copier, 3)
    copier.do("abort")
    copier.do("begin")
    poll_for(copier, 3)
    copier.do("finish", kept=[0, 1, 2])
    assert_unfinished(copier.error_of("commit_transaction"), "offset 0")


@scenario(POLLS)
def test_a_worker_acknowledges_only_the_jobs_that_the_program_names(stage):
    stage.create_queue(numbers(4))
    first, second = stage.start(), stage.start()
    first.handler = lambda call: {"1": Answer("fail"), "3": HOLD}.get(call.value, Answer())
    first.do("worker", queue=stage.name, prefetch=4)
    first.serve("take_jobs")
    stage.wait(lambda: first.held(), "the last job")
    first.kill()
    second.do("worker", queue=stage.name, prefetch=4)
    second.serve("take_jobs")
    stage.wait(lambda: {"1", "3"} <= set(second.finished()), "the two jobs to come again")


@scenario(LOOPS)
def test_run_needs_no_option_and_commits_only_what_its_handler_has_finished(stage):
    stage.create_with(10)
    member = stage.join(max_records=5)
    assert member.do("poll") == 5
    member.serve("run")
    stage.await_commit(10)
    member.stop()
    member.exit()
    assert member.seen() == numbers(5) + numbers(10) and not member.problems()
