"""A transaction that is not known to be committed leaves no trace in its consumer's position."""
import contextlib

import pytest
import varve
from client_steps import fill, intercepted, numbers, stored, take
from varve_harness import wait_for


@pytest.fixture
def source(client, name):
    client.create_topic(f"{name}-in")
    fill(client, f"{name}-in", numbers(6))
    return f"{name}-in"


def copy(producer, consumer, topic, count, then=lambda: None):
    records = take(consumer, count)
    with producer.transaction(consumer):
        for record in records:
            producer.send(topic, record.value)
        consumer.finish(records)
        then()


def test_a_second_transaction_cannot_commit_the_offsets_of_an_open_one(client, topic, source):
    def commit_inside():
        with client.producer(transactional_id="inner-" + topic).transaction(consumer):
            pass

    producer = client.producer(transactional_id=topic)
    consumer = client.consumer(source, group=topic, auto_commit=False)
    with pytest.raises(RuntimeError, match="already belongs"):
        copy(producer, consumer, topic, 2, commit_inside)
    copy(producer, consumer, topic, 6)
    assert stored(client, topic) == numbers(6)


def test_a_transaction_that_a_busy_producer_refuses_rewinds(client, topic, source):
    producer = client.producer(transactional_id=topic)
    consumer = client.consumer(source, group=topic, auto_commit=False)
    with producer.transaction(), pytest.raises(RuntimeError, match="already has"):
        copy(producer, consumer, topic, 2)
    copy(producer, consumer, topic, 6)
    assert stored(client, topic) == numbers(6)


@pytest.mark.parametrize("closes", [False, True])
def test_a_producer_that_is_replaced_during_an_outage_skips_nothing(client, topic, source, closes):
    def fail():
        raise varve.UnavailableError("UNAVAILABLE", "no broker answers", outcome="UNKNOWN")

    producer = client.producer(transactional_id=topic)
    consumer = client.consumer(source, group=topic, auto_commit=False)
    copy(producer, consumer, topic, 2)
    with intercepted("EndTransaction", before=fail), pytest.raises(varve.UnavailableError):
        copy(producer, consumer, topic, 2, producer.close if closes else lambda: None)
    copy(client.producer(transactional_id=topic), consumer, topic, 4)
    assert stored(client, topic) == numbers(6)


def test_an_abort_during_a_rebalance_gives_the_commit_in_on_revoked_nothing_to_commit(client, topic):
    def commit(partitions):
        with producer.transaction(consumer):
            commits.append(partitions)

    def abort_in_a_rebalance():
        other.poll(0)
        wait_for(lambda: len(consumer.assignment()) == 1, "the revocation")
        raise KeyError

    client.create_topic(source := f"{topic}-in", 2)
    producer, commits = client.producer(transactional_id=topic), []
    consumer = client.consumer(source, group=topic, auto_commit=False, on_revoked=commit)
    other = client.consumer(source, group=topic, auto_commit=False)
    for number in range(4):
        fill(client, source, numbers(number, number + 1), partition=number % 2)
        if number < 2:
            copy(producer, consumer, topic, 1)
    with contextlib.suppress(KeyError):
        copy(producer, consumer, topic, 2, abort_in_a_rebalance)
    other.close()
    for _ in range(2):
        copy(producer, consumer, topic, 1)
    assert commits and sorted(stored(client, topic)) == numbers(4)
