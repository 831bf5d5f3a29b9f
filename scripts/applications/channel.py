import asyncio
import os
import sys
import time

import django
from channels.layers import get_channel_layer
from django.conf import settings
from django.core.cache import cache
from redis import RedisError

import tasks

url = os.environ["REDIS_URL"]
settings.configure(
    CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": url}},
    CHANNEL_LAYERS={
        "default": {
            "BACKEND": "channels_redis.core.RedisChannelLayer",
            # Braces, as for Redis Cluster: a message moves between the keys of its channel.
            "CONFIG": {"hosts": [url], "prefix": "{channels}", "capacity": 1000},
        }
    },
)
django.setup()


async def again(do):
    """Retries a call that fails during a failover. The failed call may have taken effect."""
    while True:
        try:
            return await do()
        except RedisError as e:
            print(e, file=sys.stderr)


async def send():
    for n in map(str.strip, sys.stdin):

        async def add():
            cache.set(f"task:{n}", n, timeout=3600)
            await get_channel_layer().send("tasks", {"type": "task", "n": n})

        await again(add)


async def work():
    async def take():
        return await get_channel_layer().receive("tasks")

    async def look():
        return cache.get(f"task:{n}")

    while True:
        n = (await again(take))["n"]
        time.sleep(0.01)
        if await again(look) == n:
            tasks.record("DONE", n)


os.environ["DJANGO_ALLOW_ASYNC_UNSAFE"] = "yes"
asyncio.run(send() if sys.argv[1] == "send" else work())
