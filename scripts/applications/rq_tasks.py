import os
import time

from redis import Redis
from rq import Queue, Retry

import tasks


def run(task):
    if tasks.is_held(task):
        tasks.record("HELD", task)
        tasks.wait_for_shutdown()
        raise InterruptedError("the worker is shutting down")  # the retry returns the job to the queue
    time.sleep(0.01)
    tasks.record("DONE", task)
    return task


if __name__ == "__main__":
    queue = Queue(connection=Redis.from_url(os.environ["REDIS_URL"]))
    for task, job in tasks.submit_all(lambda task: queue.enqueue("rq_tasks.run", task, retry=Retry(max=1))).items():
        while not job.is_finished:
            time.sleep(0.05)
        assert job.return_value() == task  # read from a stream
