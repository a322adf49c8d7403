"""A message for many queues is stored once in each partition, and every queue gets it whole."""
import os
from typing import Any

import pika
import pytest
from pika.exceptions import NackError

QUEUES = [f"reader{number}" for number in range(96)]


def bind_readers(channel: Any) -> None:
    channel.exchange_declare("news", "fanout")
    for queue in QUEUES:
        channel.queue_declare(queue)
        channel.queue_bind(queue, "news")


def test_a_fan_out_is_stored_once_for_each_partition_and_outlives_a_broker(make_cluster: Any) -> None:
    cluster = make_cluster(3)
    marker = os.urandom(32)
    bodies = [marker + os.urandom(size) for size in (300, 70_000, 300)]
    with cluster.amqp() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        bind_readers(channel)
        partitions = {queue.partition for queue in cluster.api.call("ListQueues").queues}
        assert 1 < len(partitions) <= 16, "each partition must hold several readers"
        for body in bodies:
            channel.basic_publish("news", "", body)
        for queue in QUEUES[::2]:
            channel.queue_delete(queue)
    cluster[2].stop()
    # The journal and the segments may each have a copy.
    files = [path for path in cluster[2].data_dir.rglob("*") if path.is_file()]
    assert 0 < sum(path.read_bytes().count(marker) for path in files) <= 2 * len(partitions) * len(bodies)
    with cluster.amqp() as connection:
        channel = connection.channel()
        for queue in QUEUES[1::2]:
            assert [channel.basic_get(queue, auto_ack=True)[2] for _ in bodies] == bodies


def test_a_transaction_counts_a_shared_message_once_and_a_full_queue_refuses_alone(cluster: Any) -> None:
    with cluster.amqp() as connection:
        channel = connection.channel()
        names = ["q1", "q9", "q11", "q34", "q40", "q54", "q55"]
        for name in names[1:]:
            channel.queue_declare(name)
        channel.queue_declare(names[0], arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
        partitions = {queue.partition for queue in cluster.api.call("ListQueues").queues if queue.HasField("partition")}
        assert len(partitions) == 1, "only in one partition would seven copies exceed a transaction"
        copies = pika.BasicProperties(headers={"CC": names[1:]})
        large, small = os.urandom(5 << 20), os.urandom(1000)
        channel.tx_select()
        channel.basic_publish("", names[0], large, copies)
        channel.tx_commit()
        channel = connection.channel()
        channel.confirm_delivery()
        with pytest.raises(NackError):
            channel.basic_publish("", names[0], small, copies)
        for name in names:
            assert channel.basic_get(name, auto_ack=True)[2] == large
            assert channel.basic_get(name, auto_ack=True)[2] == (None if name == names[0] else small)
