import os
import sys
import time

from celery import Celery, signals
from kombu.exceptions import OperationalError
from redis import RedisError

import tasks

app = Celery("celery_tasks")
if "SENTINEL" in os.environ:
    sys.path.insert(0, os.environ["SENTINEL"])
    from celeryping import Ping

    app.config_from_object("celeryconfig")
    app.steps["consumer"].add(Ping)
else:
    app.conf.update(broker_url=os.environ["REDIS_URL"], result_backend=os.environ["REDIS_URL"])


@signals.task_received.connect
def received(request, **_):
    if tasks.is_held(request.args[0]):
        tasks.record("HELD", request.args[0])


@app.task(name="run")
def run(task):
    if tasks.is_held(task):  # the worker finishes its running tasks, and returns those that it has prefetched
        tasks.wait_for_shutdown()
    time.sleep(0.01)
    tasks.record("DONE", task)
    return task


if __name__ == "__main__":
    for task, result in tasks.submit_all(run.delay, (RedisError, OperationalError)).items():
        assert result.get() == task
