"""An error says whether to go on, and no loss or standstill is silent."""
from driver import HOLD, OK, THROW, Answer
from scenario import LOOPS, scenario
from stage import numbers, record


def assert_told_of_gap(stage, member, reason, offset):
    """Both libraries log it, and libvarve also returns it once."""
    stage.wait(lambda: member.problems(f"continues at offset {offset}"), "the gap in the log")
    assert [error.reason for error in member.errors] == [reason] * (stage.interface in ("poll", "callback"))


@scenario()
def test_a_loop_goes_on_when_retention_has_passed_its_offset(stage):
    values = stage.create_with(30)
    stage.set_offset(10)
    stage.trim(20)
    member = stage.join(auto_commit=True)
    member.serve("loop")
    stage.await_commit(30)
    assert member.seen() == values[20:]
    assert_told_of_gap(stage, member, "OFFSET_OUT_OF_RANGE", 20)


@scenario()
def test_a_loop_goes_on_when_the_log_has_diverged(stage):
    """The group's offset says that it has read eight records of an epoch that now has five."""
    stage.create_with(5)
    epoch = stage.api.call("ListOffsets", items=[{"topic": stage.name, "position": {"end": True}}]).results[0]
    stage.together(stage.cluster[1].restart)
    stage.fill(numbers(5, 10))
    stage.set_offset(8, epoch.leader_epoch)
    member = stage.join(auto_commit=True)
    member.serve("loop")
    stage.await_commit(10)
    assert member.seen() == numbers(5, 10)
    assert_told_of_gap(stage, member, "LOG_DIVERGED", 5)
    assert member.stderr() or stage.interface in ("blocking", "asyncio")


@scenario()
def test_a_loop_reads_all_of_a_topic_that_was_created_again(stage):
    old = stage.create_with(10)
    member = stage.join(auto_commit=True)
    member.serve("loop")
    stage.await_commit(10)
    stage.recreate()
    stage.fill(new := numbers(20, prefix="new "))
    stage.await_commit(20)
    assert member.seen() == old + new


@scenario()
def test_a_loop_ends_when_another_instance_has_taken_its_name(stage):
    stage.create_with(1)
    first = stage.join(member="one", auto_commit=True)
    ended = first.begin("loop")
    stage.await_commit(1)
    stage.join(member="one", auto_commit=True).serve("loop")
    stage.wait(ended.done, "the first loop to end")
    assert ended.exception().reason == "MEMBER_FENCED" and not ended.exception().retryable
    stage.fill(["for the second"])
    stage.await_commit(2)
    assert first.seen() == ["0"]


@scenario()
def test_a_restart_of_the_broker_ends_no_loop_and_is_no_problem(stage):
    stage.create_with(10)
    member = stage.join(auto_commit=True)
    member.serve("loop")
    stage.await_commit(10)
    stage.together(stage.cluster[1].restart)
    stage.fill(numbers(10, 20))
    stage.await_commit(20)
    member.stop()
    member.do("close")
    member.exit()
    assert member.seen() == numbers(20)
    assert not [line for line in member.stderr() if not line.startswith("warning: ")]  # Only Python warns.


@scenario(ending=["close", "exit"])
def test_records_that_are_dropped_at_the_end_are_reported(stage, ending):
    topic, sender = stage.create(), stage.start(client_timeout=3)
    sender.do("send", records=[record(topic, "stored")])
    sender.do("flush")
    stage.together(stage.cluster[1].freeze)
    sender.do("send", records=[record(topic, "dropped")] * 3)
    if ending == "close":
        assert sender.error_of("close_producer", timeout=0.2)
    else:
        sender.exit(120 if stage.interface in ("blocking", "asyncio") else 0)
        assert sender.problems(": 3 records failed")


@scenario(log=["stderr", "sink"])
def test_a_member_that_is_removed_for_being_slow_is_told(stage, log):
    """The sink calls the client, to send each message to a topic."""
    stage.create_with(5)
    topic = stage.create("-log") if log == "sink" else ""
    member = stage.join(stage.start(log_topic=topic), session_timeout=3, progress_timeout=3, auto_commit=True)
    member.handler = lambda call: HOLD
    member.serve("loop")
    stage.await_held(member)
    stage.wait(lambda: not stage.group().members, "the removal")
    member.release()
    stage.wait(lambda: [line for line in (stage.read(topic) if topic else member.stderr()) if stage.name in line],
               "a message that names the group")
    stage.await_commit(5)
    assert not (topic and member.stderr())


@scenario()
def test_a_worker_whose_prefetch_stays_full_goes_on_or_says_so(stage):
    stage.create_queue(jobs := numbers(5))
    worker = stage.start()
    worker.handler = lambda call: THROW if len(worker.calls) <= 2 else OK
    worker.do("worker", queue=stage.name, prefetch=2, lease=1)
    worker.serve("take_jobs")
    stage.wait(lambda: set(worker.finished()) == set(jobs) or any(stage.name in line for line in worker.stderr()),
               "the other jobs, or a message that names the queue")


@scenario(LOOPS, loop=["run", "transform"])
def test_a_loop_that_ends_for_an_error_logs_it(stage, loop):
    stage.create_with(5)
    member = stage.join()
    member.handler = lambda call: Answer("throw", text="bad order") if call.offset == 2 else OK
    options = {"transactional_id": stage.name} if loop == "transform" else {}
    assert "bad order" in str(member.error_of(loop, retries=0, **options))
    stage.wait(lambda: member.problems("bad order"), "the error in the log")
