import os
import runpy
import sys
import time

from celery import Celery, signals
from kombu.exceptions import OperationalError
from redis import RedisError

import tasks

if "RECIPE" in os.environ:
    sys.path.append(os.environ["RECIPE"])  # for celeryconfig
    app = runpy.run_path(os.path.join(os.environ["RECIPE"], "tasks.py"))["app"]
else:
    app = Celery("celery_tasks")
    app.conf.update(broker_url=os.environ["REDIS_URL"], result_backend=os.environ["REDIS_URL"])


@signals.task_received.connect
def received(request, **_):
    if tasks.is_held(request.args[0]):
        tasks.record("HELD", request.args[0])


def payload_of(task):
    return "0123456789" * 50_000 if task.startswith("large") else ""


@app.task(name="run")
def run(task, payload):
    if tasks.is_held(task):  # the worker finishes its running tasks, and returns those that it has prefetched
        tasks.wait_for_shutdown()
    time.sleep(0.01)
    tasks.record("DONE", task)
    return task + payload


def submit(task):
    return run.delay(task, payload_of(task))


if __name__ == "__main__":
    for task, result in tasks.submit_all(submit, (RedisError, OperationalError)).items():
        assert result.get() == task + payload_of(task)
