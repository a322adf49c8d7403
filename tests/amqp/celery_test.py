"""Celery with real workers. The client and the workers connect to different brokers."""
import importlib
import os
import pathlib
import sys
import time

from amqp_cluster import shared, unique, url
from varve_harness import once_per_file, wait_for

QUEUE = unique("tasks")
TIMEOUT = 60


@once_per_file
def tasks():
    os.environ.update(TEST_BROKER=f"py{url(shared()[1])}/", TEST_QUEUE=QUEUE,
                      TEST_DIRECTORY=str(shared().directory))
    return importlib.import_module("celery_app")


def start_worker(queue, node, *options):
    """Celery has the kernel kill a worker's pool processes with it."""
    tasks()
    return shared().spawn(
        [sys.executable, "-Wignore", "-m", "celery", "--app=celery_app", "--quiet", "worker", f"--queues={queue}",
         f"--hostname={queue}@test", "--without-mingle", "--loglevel=critical", *options],
        cwd=pathlib.Path(__file__).parent, env={**os.environ, "TEST_BROKER": f"py{url(shared()[node])}/"})


@once_per_file
def served():
    """The app, with a worker for its default queue that prefetches one task."""
    start_worker(QUEUE, 2, "--concurrency=1", "--task-events")
    return tasks()


def test_a_task_returns_its_result_in_json_and_messagepack():
    assert served().add.delay(2, 3).get(TIMEOUT) == 5
    assert served().add.apply_async(([1], [2]), serializer="msgpack").get(TIMEOUT) == [1, 2]


def test_a_failure_reaches_the_caller():
    error = served().fail.delay().get(TIMEOUT, propagate=False)
    assert isinstance(error, ValueError) and error.args == ("on purpose",)


def test_a_task_retries_three_times():
    assert served().flaky.delay().get(TIMEOUT) == 3


def test_tasks_with_a_countdown_do_not_stall_the_worker():
    for _ in range(3):
        served().now.apply_async(countdown=3600)  # The worker holds these and raises its prefetch limit.
    began = time.time()
    assert served().now.apply_async(countdown=0.5).get(TIMEOUT) >= began + 0.49


def test_chain():
    add = served().add
    assert (add.s(1, 2) | add.s(3) | add.s(4))().get(TIMEOUT) == 10


def test_inspect():
    inspect = served().app.control.inspect([f"{QUEUE}@test"], timeout=5)
    assert wait_for(inspect.ping, "the worker to answer") == {f"{QUEUE}@test": {"ok": "pong"}}
    assert "celery_app.add" in wait_for(inspect.registered, "the worker's tasks")[f"{QUEUE}@test"]


def test_acks_late_reruns_the_task_of_a_killed_worker():
    queue = unique("late")
    worker = start_worker(queue, 3, "--pool=solo")
    result = tasks().hang_once.apply_async(queue=queue)
    wait_for((shared().directory / result.id).exists, "the task to start")
    worker.kill()
    worker.wait()
    start_worker(queue, 3, "--pool=solo")
    assert result.get(TIMEOUT) is True
