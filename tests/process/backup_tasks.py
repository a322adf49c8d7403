"""The Celery app of backup_test.py. Each task leaves a file in the directory that the environment names."""
import os
import pathlib

from celery import Celery

app = Celery("backup_tasks")


@app.task(name="note", acks_late=True)
def note(number: int) -> None:
    pathlib.Path(os.environ["TEST_DIRECTORY"], str(number)).touch()
