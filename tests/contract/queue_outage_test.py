"""A queue's worker tells a bad job from an outage, and only a job that has run uses up attempts."""
from driver import FAIL, HOLD, OK, PATIENCE, Answer
from queue_run_test import start_worker, statistics
from scenario import LOOPS, scenario
from stage import numbers
from varve_harness import rpc

Value = rpc.MESSAGES["QueueValue"]


def create_queue(stage, jobs, limit, defaults="safe"):
    """The queue has neither a back-off nor a dead-letter target."""
    stage.api.call("CreateQueue", queue=stage.name, arguments={
        "x-delivery-limit": Value(integer=limit), "x-varve-backoff-ms": Value(integer=0),
        "x-varve-defaults": Value(text=defaults)})
    stage.api.call("Send", queue=stage.name, messages=[{"body": job.encode()} for job in jobs])


def kept(stage):
    letters = stage.api.call("Peek", queue=stage.name, kept=True, max_messages=1000).deliveries
    return [each.message.body.decode() for each in letters]


@scenario(LOOPS, defaults=["safe", "rabbitmq"], limit=["0", "3"])
def test_an_outage_makes_few_dead_letters_and_drops_nothing(stage, defaults, limit):
    create_queue(stage, jobs := numbers(40), int(limit), defaults)
    worker = start_worker(stage, lambda call: FAIL)
    worker.serve("run_worker", concurrency=2)
    stage.wait(lambda: worker.problems("treats this as an outage"), "the report of the outage")
    calls = len(worker.calls)
    stage.wait(lambda: len(worker.calls) >= calls + 20, "further attempts")
    worker.release()
    stage.wait(lambda: statistics(stage).acknowledged + len(kept(stage)) == len(jobs), "every job to end",
               seen=lambda: statistics(stage))
    assert len(kept(stage)) <= 5 and statistics(stage).dropped == 0


@scenario(LOOPS, defaults=["safe", "rabbitmq"])
def test_a_worker_that_reports_outages_gives_up_every_bad_job_and_no_other(stage, defaults):
    create_queue(stage, [*numbers(3), *numbers(30, prefix="bad")], 0, defaults)
    worker = start_worker(stage, lambda call: FAIL if call.value.startswith("bad") else Answer("fail_outage"))
    worker.serve("run_worker", concurrency=2, reports_outages=True)
    stage.wait(lambda: statistics(stage).dropped + len(kept(stage)) == 30, "the bad jobs to end")
    stage.wait(lambda: worker.problems("treats this as an outage"), "the report of the outage")
    worker.release()
    stage.wait(lambda: statistics(stage).acknowledged == 3, "the good jobs", seen=lambda: statistics(stage))


@scenario(LOOPS)
def test_a_bad_job_in_a_quiet_queue_becomes_a_dead_letter(stage):
    create_queue(stage, ["bad"], limit=2)
    worker = start_worker(stage, lambda call: FAIL)
    worker.serve("run_worker", concurrency=1)
    assert stage.wait(lambda: kept(stage), "the dead letter") == ["bad"]
    assert worker.seen() == ["bad"] * 3


@scenario(LOOPS)
def test_a_queue_drops_a_bad_job_only_when_others_have_succeeded(stage):
    create_queue(stage, ["bad"], limit=0, defaults="rabbitmq")
    worker = start_worker(stage, lambda call: FAIL if call.value == "bad" else OK)
    worker.serve("run_worker", concurrency=1)
    stage.wait(lambda: len(worker.calls) >= 2, "a further attempt")
    assert statistics(stage).dropped == 0
    stage.api.call("Send", queue=stage.name, messages=[{"body": b"good"}])
    stage.wait(lambda: statistics(stage).dropped, "the drop")


@scenario(LOOPS)
def test_a_job_that_fails_during_a_stop_uses_up_no_attempt(stage):
    create_queue(stage, numbers(5), limit=0)
    worker = start_worker(stage, lambda call: HOLD)
    worker.serve("run_worker", concurrency=3)
    stage.await_held(worker, 3)
    ended = worker.ask_to_stop()
    worker.release(lambda call: FAIL)
    ended.result(PATIENCE)
    stage.wait(lambda: statistics(stage).ready == 5, "all jobs to return", seen=lambda: statistics(stage))


@scenario(LOOPS, loop=["run_worker", "take_jobs"])
def test_only_the_job_that_crashes_its_worker_uses_up_attempts(stage, loop):
    create_queue(stage, ["bad", *numbers(5)], limit=0)
    # The first report of a start can be lost in the crash, but the second is confirmed.
    for _ in range(2):
        worker = start_worker(stage, lambda call: HOLD)
        worker.serve(loop, **({"concurrency": 1} if loop == "run_worker" else {}))
        assert [call.value for call in stage.await_held(worker)] == ["bad"]
        stage.wait(lambda: statistics(stage).unacknowledged == 6, "the prefetch")
        worker.kill()
        stage.wait(lambda: not statistics(stage).unacknowledged, "the jobs to return")
        if kept(stage):
            break
    assert (kept(stage), statistics(stage).ready) == (["bad"], 5)


@scenario(LOOPS)
def test_a_crash_does_not_repeat_the_slow_job_before_it(stage):
    create_queue(stage, ["slow", "bad"], limit=3)
    worker = start_worker(stage, lambda call: HOLD)
    worker.serve("run_worker", concurrency=1)
    stage.await_held(worker)
    worker.await_rest()
    worker.release(lambda call: OK if call.value == "slow" else HOLD)
    stage.wait(lambda: worker.seen() == ["slow", "bad"], "the second job")
    worker.kill()
    stage.wait(lambda: not statistics(stage).unacknowledged, "the job to return")
    assert (statistics(stage).acknowledged, statistics(stage).ready) == (1, 1)


@scenario(LOOPS)
def test_a_worker_counts_failures_retries_and_rejections(stage):
    def handle(call):
        if call.value == "bad":
            return Answer("fail_permanent")
        return FAIL if call.value == "flaky" and call.attempt <= 2 else OK

    create_queue(stage, ["good", "flaky", "bad"], limit=5)
    worker = start_worker(stage, handle)
    worker.serve("run_worker", concurrency=1)
    stage.wait(lambda: statistics(stage).acknowledged == 2 and kept(stage), "every job to end")
    worker.stop()
    assert worker.do("worker_stats") == {"failures": 3, "retries": 2, "rejections": 1}


@scenario(LOOPS)
def test_a_stop_does_not_wait_for_a_broker_that_is_away(stage):
    """The client's timeout is far longer than the scenario's patience."""
    stage.create()
    create_queue(stage, ["job"], limit=0)
    worker = stage.start(client_timeout=20 * PATIENCE)
    worker.handler = lambda call: HOLD
    worker.do("worker", queue=stage.name, prefetch=1)
    worker.serve("run_worker", concurrency=1)
    stage.await_held(worker)
    stage.together(stage.cluster[1].freeze)
    ended = worker.ask_to_stop()
    worker.release(lambda call: Answer(send=[{"topic": stage.name, "value": "result"}]))
    ended.exception(PATIENCE)
