"""Input is not committed or acknowledged if its result has failed, or if the program has not reached it."""
import pickle

import pytest
import varve
from client_steps import committed, fill, held_back, numbers, stored, take, values
from varve_harness import wait_for


@pytest.fixture
def source(shared_cluster, topic):
    shared_cluster.api.produce(topic, numbers(3))
    return topic


def send_and_read_on(producer, consumer):
    with held_back("GetTopic"):
        future = producer.send("nowhere", next(consumer).value)
        take(consumer, 2)
    return future


def test_a_failed_result_ends_the_loop_and_its_input_comes_again(client, source):
    producer = client.producer()
    with pytest.raises(varve.DeliveryError, match="UNKNOWN_TOPIC"), client.consumer(source, group=source) as consumer:
        send_and_read_on(producer, consumer)
        consumer.poll(20)
    assert committed(client, source) == []
    with pytest.raises(varve.DeliveryError):
        producer.flush()


def test_closing_does_not_commit_past_a_failed_result(client, source):
    with pytest.raises(varve.DeliveryError), client.consumer(source, group=source) as consumer:
        with client.producer() as producer:
            send_and_read_on(producer, consumer)
    assert committed(client, source) == []


def test_a_manual_commit_raises_once_for_a_failed_result(client, source):
    consumer = client.consumer(source, group=source, auto_commit=False)
    future = send_and_read_on(client.producer(), consumer)
    with pytest.raises(varve.DeliveryError):
        consumer.commit()
    assert committed(client, source) == []
    assert consumer.commit() and committed(client, source) == [3]
    assert future.exception()


@pytest.mark.parametrize("told_by", ["future", "flush", "read"])
def test_a_program_that_knows_of_the_failure_may_go_on(client, source, told_by):
    producer, consumer = client.producer(), client.consumer(source, group=source)
    future = send_and_read_on(producer, consumer)
    wait_for(future.done, "the failure")
    with pytest.raises(varve.VarveError, match="UNKNOWN_TOPIC"):
        {"future": future.result, "flush": producer.flush, "read": lambda: consumer.poll(20)}[told_by]()
    wait_for(lambda: not consumer.poll(0) and committed(client, source) == [3], "the automatic commit")
    assert future.exception()


def test_a_job_whose_result_has_failed_is_retried(client, topic):
    client.create_queue(topic)
    client.enqueue(topic, b"job")
    producer, worker = client.producer(), client.worker(topic)
    with pytest.raises(varve.DeliveryError), worker.receive(60) as message:
        failed = producer.send("nowhere", message.body)
    with worker.receive(60) as message:
        sent = producer.send(topic, message.body)
    assert message.attempt == 2 and sent.done() and failed.exception()


def test_a_transaction_for_a_part_of_a_batch_aborts(client, source):
    client.create_topic(target := f"{source}-out")
    producer = client.producer(transactional_id=source)
    consumer = client.consumer(source, group=source, auto_commit=False)
    with pytest.raises(RuntimeError, match="2 records"):
        for record in consumer.poll(60):
            with producer.transaction(consumer):
                producer.send(target, record.value)
    for _ in range(3):
        with producer.transaction(consumer):
            producer.send(target, next(consumer).value)
    assert stored(client, target) == numbers(3)


def test_a_commit_in_the_middle_of_a_batch_is_refused(client, source):
    with client.consumer(source, group=source) as consumer, pytest.raises(RuntimeError, match="2 records"):
        for _ in consumer.poll(60):
            consumer.commit()
    assert committed(client, source) == []


def test_stop_does_not_finish_a_batch_that_the_program_has_left(client, source):
    with client.consumer(source, group=source) as consumer:
        for records in consumer.batches():
            for _ in records:
                consumer.stop()
                break
    assert committed(client, source) == []
    assert pickle.loads(pickle.dumps(records)) == records


def test_reading_on_from_the_middle_of_a_batch_is_logged(client, source, caplog):
    consumer = client.consumer(source, group=source)
    assert any(consumer.poll(60))
    fill(client, source, [b"next"])
    assert values(take(consumer, 1)) == [b"next"]
    assert "2 records" in caplog.text
