"""Reading commits nothing, and the record at which a loop ends is unfinished."""
from driver import BREAK, OK, THROW, Answer, at
from scenario import LOOPS, scenario
from stage import numbers, record

ENDINGS = {"exception": THROW, "break": BREAK}
REMINDER = "committed none"


def once_at(offset, answer):
    return lambda call: answer if (call.offset, call.attempt) == (offset, 1) else OK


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
def test_a_commit_in_a_loop_ends_with_its_current_record(stage):
    stage.create_with(10)
    member = stage.join()
    member.handler = at(Answer(commit=True), 3)
    assert [member.do("poll"), member.do("poll", timeout=0)] == [10, 0]
    member.do("close")
    member.exit()
    assert stage.committed() == 4 and not member.problems()


@scenario(left_by=ENDINGS, offset=["0", "5", "9"])
def test_the_record_at_which_a_loop_ends_comes_again(stage, left_by, offset):
    values, end = stage.create_with(10), int(offset)
    member = stage.join(auto_commit=True)
    member.handler = once_at(end, ENDINGS[left_by])
    member.serve("loop")
    stage.await_commit(10)
    # A callback that throws gets all its records again.
    again = 0 if (stage.interface, left_by) == ("callback", "exception") else end
    assert member.seen() == values[:end + 1] + values[again:]


@scenario(left_by=ENDINGS, then=["commit", "close"])
def test_no_commit_passes_the_record_at_which_a_loop_has_ended(stage, left_by, then):
    stage.create_with(10)
    member = stage.join(auto_commit=then == "close")
    member.handler = at(ENDINGS[left_by], 5)
    assert bool(member.error_of("poll")) == (left_by == "exception")
    member.do(then)
    member.exit()
    assert stage.committed() <= 5
    assert stage.committed() == 5 or then == "close" or stage.interface == "callback"


@scenario(["poll", "blocking", "asyncio"], left_by=ENDINGS)
def test_a_loop_that_cannot_pass_a_record_says_so_and_loses_nothing(stage, left_by):
    values = stage.create_with(10)
    member = stage.join(auto_commit=True)
    member.handler = at(ENDINGS[left_by], 5)
    member.serve("loop")
    stage.wait(lambda: member.problems("does not get past"), "the error")
    stage.await_commit(5)
    assert set(member.seen()) == set(values[:6])
    member.release()
    stage.await_commit(10)


@scenario(["poll", "blocking", "asyncio"], leaves=["before_work", "after_work"], polls_again=["yes", "no"])
def test_a_transaction_whose_loop_ends_early_stores_each_output_once(stage, leaves, polls_again):
    def copy(call):
        ends = (call.offset, call.attempt) == (5, 1)
        sends = [] if ends and leaves == "before_work" else [record(output, call.value)]
        return Answer("break" if ends else "ok", sends)

    values, output = stage.create_with(10), stage.create("-out")
    copier = stage.join()
    copier.handler = copy
    copier.do("transactional", transactional_id=stage.name)
    copier.do("begin")
    for _ in range(2 if polls_again == "yes" else 1):
        copier.do("poll")
    refusal = copier.error_of("commit_transaction")
    assert bool(refusal) == (leaves == "after_work")
    if refusal:
        assert refusal.reason == "TRANSACTION_ABORTED" and "stored twice" in str(refusal)
        copier.do("abort")
    if refusal or polls_again == "no":
        copier.do("begin")
        copier.do("poll")
        copier.do("commit_transaction")
    stage.assert_copied_once(output, values)
    copier.do("close")
    assert not copier.problems(REMINDER)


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
