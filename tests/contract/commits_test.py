"""No commit passes a record that the library knows to be unfinished."""
from driver import HOLD, OK, Answer
from scenario import LOOPS, scenario


def once_at(offset, answer):
    return lambda call: answer if (call.offset, call.attempt) == (offset, 1) else OK


@scenario()
def test_no_commit_passes_the_records_of_another_polling_thread(stage):
    stage.create_with(10)
    member = stage.join(auto_commit=False, max_records=5)
    member.handler = once_at(0, HOLD)
    slow = member.begin("poll")
    stage.await_held(member)
    # A library may refuse any of these calls.
    for _ in range(3):
        member.error_of("poll", "other", timeout=0.5)
        member.error_of("commit", "other", timeout=5)
    assert stage.committed() == 0

    member.release()
    slow.result()
    member.serve("loop")
    stage.wait(lambda: "9" in member.finished(), "the last record")
    member.stop()
    member.do("poll", "other", timeout=0)
    member.do("commit")
    stage.await_commit(10)


@scenario()
def test_one_thread_may_commit_what_another_has_polled_and_finished(stage):
    stage.create_with(10)
    member = stage.join(auto_commit=False)
    assert member.do("poll") == 10
    member.do("commit", "other")
    assert stage.committed() == 10


@scenario(LOOPS, work=["future", "generator"])
def test_a_handler_that_returns_work_has_not_finished_its_record(stage, work):
    stage.create_with(5)
    member = stage.join()
    member.handler = once_at(2, Answer(work))
    ended = member.begin("run", dead_letter_topic=(dead := stage.create("-dead")))
    stage.wait(lambda: ended.done() or stage.committed() > 2, "the loop to end")
    assert ended.done(), "the record was committed"
    error = ended.exception()
    assert error.reason == "TypeError" and ("concurrency" if work == "future" else "generator") in str(error)
    member.do("close")
    assert stage.committed() <= 2 and not stage.read(dead)
