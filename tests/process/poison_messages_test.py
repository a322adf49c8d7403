"""A message that crashes every worker holds up no other message."""
import itertools
from typing import Any

import pytest
from varve_harness import wait_for


def work_until_crash(connection: Any, queue: str, prefetched: int) -> list[bytes]:
    """Returns what a worker acknowledges before it meets the bad message and leaves."""
    channel = connection.channel()
    channel.basic_qos(prefetch_count=10)
    deliveries = list(itertools.islice(channel.consume(queue, inactivity_timeout=30), prefetched))
    finished = []
    for method, _, body in itertools.takewhile(lambda delivery: delivery[2] != b"bad", deliveries):
        channel.basic_ack(method.delivery_tag)
        finished.append(body)
    channel.close()
    return finished


@pytest.mark.parametrize("bodies", ["bad a b c", "bad a bad b c"])
@pytest.mark.parametrize("backoff_ms", [0, 1])
def test_messages_that_are_prefetched_behind_a_bad_one_pass_it(
        shared_cluster: Any, name: str, bodies: str, backoff_ms: int) -> None:
    sent = bodies.split()
    with shared_cluster.amqp() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare(name, arguments={"x-varve-backoff-ms": backoff_ms, "x-varve-backoff-max-ms": backoff_ms})
        for body in sent:
            channel.basic_publish("", name, body)
        finished: list[bytes] = []
        for _ in range(22):
            finished += work_until_crash(connection, name, len(sent) - len(finished))
        assert finished == [b"a", b"b", b"c"]
        wait_for(lambda: channel.queue_declare(name, passive=True).method.message_count == sent.count("bad"),
                 "the bad messages to be ready again")
