"""The loop that the library runs for queues."""
from driver import HOLD, OK, PATIENCE, Answer
from scenario import LOOPS, scenario
from stage import numbers


def start_worker(stage, handler):
    worker = stage.start()
    worker.handler = handler
    worker.do("worker", queue=stage.name, prefetch=10)
    return worker


def statistics(stage):
    return stage.api.call("DescribeQueue", queue=stage.name).queue.statistics


@scenario(LOOPS, by=["call", "signal"])
def test_a_stop_settles_the_running_jobs_and_starts_no_more(stage, by):
    stage.create_queue(numbers(8))
    worker = start_worker(stage, lambda call: HOLD)
    worker.serve("run_worker", concurrency=3)
    stage.await_held(worker, 3)
    ended = worker.ask_to_stop(by)
    worker.await_rest()
    assert not ended.done()
    worker.release()
    ended.result(PATIENCE)
    assert len(worker.calls) == statistics(stage).acknowledged == 3
    stage.wait(lambda: statistics(stage).ready == 5, "the other jobs to return", seen=lambda: statistics(stage))


@scenario(LOOPS, failure=["fail", "throw", "fail_permanent", "throw_permanent"])
def test_the_queue_repeats_a_failed_job_unless_the_failure_is_permanent(stage, failure):
    dead = stage.create_queue(["good", "bad", "also good"], delivery_limit=2)
    worker = start_worker(stage, lambda call: Answer(failure, text="bad job") if call.value == "bad" else OK)
    worker.serve("run_worker", concurrency=2)
    letters = stage.wait(lambda: stage.api.call("Peek", queue=dead, max_messages=10).deliveries, "the dead letter")
    stage.wait(lambda: statistics(stage).acknowledged == 2, "the good jobs")
    assert [each.message.body for each in letters] == [b"bad"]
    assert sorted(worker.seen()) == ["also good", *["bad"] * (1 if "permanent" in failure else 3), "good"]
    stage.wait(lambda: worker.problems("bad job"), "the failure in the log")


@scenario(LOOPS)
def test_a_worker_loses_no_job_in_a_restart_of_the_broker(stage):
    stage.create_queue(jobs := numbers(20))
    worker = start_worker(stage, lambda call: HOLD)
    worker.serve("run_worker", concurrency=3)
    stage.await_held(worker, 3)
    stage.together(stage.cluster[1].restart)
    worker.release()
    stage.await_finished(jobs)
    stage.wait(lambda: not (now := statistics(stage)).ready and not now.unacknowledged, "an empty queue")


@scenario(LOOPS)
def test_a_worker_whose_queue_is_deleted_ends_and_logs_it(stage):
    stage.create_queue(["job"])
    worker = start_worker(stage, lambda call: OK)
    ended = worker.begin("run_worker", concurrency=2)
    stage.wait(lambda: statistics(stage).acknowledged, "the job")
    stage.api.call("DeleteQueue", queue=stage.name)
    assert ended.exception(PATIENCE).reason == "UNKNOWN_QUEUE"
    stage.wait(lambda: worker.problems(stage.name), "the error in the log")


@scenario(LOOPS)
def test_a_concurrency_that_cannot_work_is_refused_at_the_start(stage):
    stage.create_queue(["job"])
    worker = start_worker(stage, lambda call: OK)
    for concurrency in 0, -1:
        stage.assert_refused(worker, "run_worker", concurrency=concurrency)
