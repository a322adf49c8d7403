#!/usr/bin/env python3
"""A Celery app with a plain task, and one that succeeds after three retries.

In this directory, start a worker, and then call the tasks:

    python3 -m celery -A tasks worker &
    python3 tasks.py

CELERY_BROKER_URL selects another broker.
"""
from celery import Celery, Task

app = Celery("tasks", broker="pyamqp://guest:guest@localhost//", backend="rpc://")
app.conf.broker_transport_options = {"confirm_publish": True}  # delay() returns when the task is durable
app.conf.task_acks_late = True  # The task of a worker that dies runs again.


def add(x: int, y: int) -> int:
    return x + y


def fetch(task: Task, page: str) -> str:
    if task.request.retries < 3:
        raise task.retry(exc=ConnectionError(f"{page} does not answer"), countdown=0.2)
    return f"fetched {page} after {task.request.retries} retries"


add_task = app.task(add, name="add")
fetch_task = app.task(fetch, name="fetch", bind=True, max_retries=3)

if __name__ == "__main__":
    print("2 + 3 =", add_task.delay(2, 3).get(timeout=60))
    print(fetch_task.delay("prices").get(timeout=60))
