"""The Celery app of celery_test.py. The environment names the broker, the queue and a directory for evidence."""
import os
import pathlib
import time

from celery import Celery

app = Celery("celery_app", broker=os.environ["TEST_BROKER"], backend="rpc://")
app.conf.update(task_default_queue=os.environ["TEST_QUEUE"], accept_content=["json", "msgpack"],
                worker_prefetch_multiplier=1, broker_connection_retry_on_startup=True)


@app.task
def add(x, y):
    return x + y


@app.task
def fail():
    raise ValueError("on purpose")


@app.task(bind=True, max_retries=3)
def flaky(self):
    if self.request.retries < 3:
        raise self.retry(countdown=0)
    return self.request.retries


@app.task
def now():
    return time.time()


@app.task(bind=True, acks_late=True)
def hang_once(self):
    """Hangs in its first run, so that the test can kill the worker."""
    started = pathlib.Path(os.environ["TEST_DIRECTORY"], self.request.id)
    if not started.exists():
        started.touch()
        time.sleep(600)
    return self.request.delivery_info["redelivered"]
