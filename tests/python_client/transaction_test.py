"""A transaction commits its records and a consumer's offsets together, or neither."""
import asyncio

import pytest
import varve
from client_steps import fill, lost_replies, numbers, read_error, stored, take


@pytest.fixture
def producer(client, name):
    return client.producer(transactional_id=name)


@pytest.fixture
def consumer(client, name):
    client.create_topic(f"{name}-in")
    fill(client, f"{name}-in", numbers(6))
    return client.consumer(f"{name}-in", group=name)


def copy(producer, consumer, topic, count, then=lambda: None):
    records = take(consumer, count)
    with producer.transaction(consumer):
        for record in records:
            producer.send(topic, record.value)
        consumer.finish(records)
        producer.flush()
        then()


def test_a_refused_record_aborts_even_if_the_program_has_seen_its_error(client, producer, consumer, topic):
    with pytest.raises(varve.DeliveryError, match="UNKNOWN_TOPIC"):
        copy(producer, consumer, topic, 2, lambda: read_error(producer.send("nowhere", b"")))
    assert stored(client, topic) == []


@pytest.mark.parametrize("sends_more", [False, True])
def test_a_transaction_that_the_cluster_aborted_can_be_repeated(shared_cluster, client, producer, consumer, topic,
                                                                sends_more):
    def abort():
        shared_cluster.api.call("AbortTransaction", transactional_id=topic)
        if sends_more:
            producer.send(topic, b"late")

    with pytest.raises(varve.TransactionAbortedError):
        copy(producer, consumer, topic, 2, abort)
    copy(producer, consumer, topic, 6)
    assert stored(client, topic) == numbers(6)


@pytest.mark.parametrize("method", ["Produce", "CommitOffsets", "EndTransaction"])
def test_a_lost_reply_changes_nothing(client, producer, consumer, topic, method):
    with lost_replies(method):
        copy(producer, consumer, topic, 2)
    copy(producer, consumer, topic, 4)
    assert stored(client, topic) == numbers(6)


def test_the_copy_goes_on_after_a_commit_with_an_unknown_outcome(client, producer, consumer, topic):
    with lost_replies("EndTransaction", 2, retryable=False), pytest.raises(varve.UnavailableError) as raised:
        copy(producer, consumer, topic, 2)
    assert raised.value.outcome == "UNKNOWN"
    copy(producer, consumer, topic, 4)
    assert stored(client, topic) == numbers(6)


def test_records_of_a_lost_partition_are_not_committed(client, producer, consumer, topic):
    slow = client.consumer(f"{topic}-in", group=topic, progress_timeout=1)
    with pytest.raises(varve.TransactionAbortedError, match="PARTITION_NOT_HELD"):
        copy(producer, slow, topic, 2, lambda: copy(client.producer(transactional_id="other"), consumer, topic, 6))
    assert stored(client, topic) == numbers(6)


def test_a_fenced_producer_stays_fenced(client, producer, consumer, topic):
    newer = []
    with pytest.raises(varve.FencedError):
        copy(producer, consumer, topic, 2, lambda: newer.append(client.producer(transactional_id=topic)))
    with pytest.raises(varve.FencedError):
        copy(producer, consumer, topic, 2)
    copy(newer[0], consumer, topic, 6)
    assert stored(client, topic) == numbers(6)


def test_a_cancelled_task_aborts(shared_cluster, client, topic):
    async def main():
        async with varve.aio.Client(shared_cluster.servers) as other:
            producer = other.producer(transactional_id=topic)
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(None) as timeout, producer.transaction():
                    await (await producer.send(topic, b"aborted"))
                    timeout.reschedule(0)
                    await asyncio.Event().wait()
            async with producer.transaction():
                await producer.send(topic, b"committed")

    asyncio.run(main())
    assert stored(client, topic) == [b"committed"]


def test_misuse_is_refused(client, producer, topic):
    with pytest.raises(RuntimeError, match="only inside"):
        producer.send(topic, b"")
    with pytest.raises(RuntimeError, match="already"), producer.transaction(), producer.transaction():
        pass
    automatic = client.consumer(topic, group=topic, auto_commit=True)
    with pytest.raises(ValueError, match="auto_commit"), producer.transaction(automatic):
        pass
    with pytest.raises(RuntimeError, match="transactional_id"), client.producer().transaction():
        pass
