"""The part of the Python drivers that does not depend on the application. See ../applications.sh for the protocol."""

import os
import sys
import time

from redis import RedisError


def record(file, task):
    with open(os.environ[file], "a") as out:
        print(task, file=out)


def is_held(task):
    return task.startswith("held") and "HELD" in os.environ


def wait_for_shutdown():
    while not os.path.exists(os.environ["STOPPING"]):
        time.sleep(0.05)


def submit_all(submit, errors=RedisError):
    """Calls submit for each line of the input, and returns what it has returned for each task."""
    submitted = {}
    for line in sys.stdin:
        task = line.strip()
        while task not in submitted:
            try:
                submitted[task] = submit(task)
            except errors as e:  # the task may have been queued, so it may run twice
                print(e, file=sys.stderr)
                time.sleep(0.1)
        print(task, flush=True)
    return submitted
