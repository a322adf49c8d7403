"""The load that uses AMQP."""
import contextlib
import itertools

import pika
from deployment import PASSWORD, PATIENCE, USER, operate
from loads import Load
# check-allow(vocabulary): pika names the module
from pika.adapters.utils.connection_workflow import AMQPConnectorException
from varve_harness import wait_for

LOST_CONNECTION = (pika.exceptions.AMQPConnectionError, AMQPConnectorException, OSError)


class QueueLoad(Load):
    """A publisher with confirms and a consumer with acknowledgements. A second queue holds a few messages
    throughout the run, which compaction, repairs and the backup must preserve."""

    def __init__(self, deployment, findings, name):
        super().__init__(deployment, findings, name)
        self.readers = [self._consume]
        self._parked = [b"parked %d" % number for number in range(20)]
        operate(self.cluster, "queue", "create", name, "parked")
        with self._connect(self.cluster, 1) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            for body in self._parked:
                channel.basic_publish("", "parked", body, mandatory=True)

    @staticmethod
    def _connect(cluster, node):
        return cluster.amqp(node, credentials=pika.PlainCredentials(USER, PASSWORD), heartbeat=30)

    def _on_each_connection(self, stop, nodes, work):
        for node in itertools.cycle(nodes):
            with contextlib.suppress(*LOST_CONNECTION), self._connect(self.cluster, node) as connection:
                work(connection.channel())
            if stop.wait(0.3):
                return

    def write(self):
        def publish(channel):
            channel.confirm_delivery()
            while not self.stop_writing.wait(0.4):
                number, value = self.account.issue()
                with contextlib.suppress(pika.exceptions.NackError):
                    channel.basic_publish("", self.name, value, pika.BasicProperties(delivery_mode=2), mandatory=True)
                    self.account.acknowledge(number)

        self._on_each_connection(self.stop_writing, [1, 2, 3], publish)

    def _consume(self):
        def consume(channel):
            channel.basic_qos(prefetch_count=10)
            for delivery, _, body in channel.consume(self.name, inactivity_timeout=0.5):
                if delivery:
                    self.account.receive(body)
                    channel.basic_ack(delivery.delivery_tag)
                elif self.stop_reading.is_set():
                    return

        self._on_each_connection(self.stop_reading, [3, 2, 1], consume)

    def check_stored(self, cluster, source):
        """The parked messages return to their queue, because they are not acknowledged."""
        bodies = []
        with self._connect(cluster, 1) as connection:
            channel = connection.channel()
            channel.basic_consume("parked", lambda _channel, _delivery, _properties, body: bodies.append(body))
            wait_for(lambda: connection.process_data_events(0.2) or len(bodies) >= len(self._parked),
                     f"the parked messages of {source}", PATIENCE, seen=lambda: bodies)
            left = channel.queue_declare(self.name, passive=True).method.message_count
        assert bodies == self._parked, f"{source} has the parked messages {bodies}"
        assert left == 0, f"{source} still has {left} messages in {self.name}"
        return len(bodies)
