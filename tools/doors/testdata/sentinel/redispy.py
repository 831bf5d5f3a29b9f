"""Writes each line of the input through the master, and prints what a replica then returns."""

import sys

from redis import RedisError, Sentinel

addresses = [(host, int(port)) for host, port in (addr.split(":") for addr in sys.argv[1:])]
sentinel = Sentinel(addresses, min_other_sentinels=2)
master, replica = sentinel.master_for("jobs"), sentinel.slave_for("jobs")
for line in sys.stdin:
    try:
        master.set("redis-py", line.strip())
        print(replica.get("redis-py").decode(), replica.role()[0].decode(), flush=True)
    except RedisError as error:
        print(repr(error), flush=True)
