from celery import bootsteps
from celery.worker.consumer import Consumer
from redis import Redis


class Ping(bootsteps.StartStopStep):
    requires = ["celery.worker.consumer.tasks:Tasks"]
    timer = None

    def start(self, consumer: Consumer) -> None:
        pool = consumer.connection.default_channel.pool
        client = Redis(connection_pool=pool, single_connection_client=True)
        self.timer = consumer.timer.call_repeatedly(2, client.ping)

    def stop(self, consumer: Consumer) -> None:
        if self.timer:
            self.timer.cancel()
