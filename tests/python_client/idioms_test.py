"""Python's own ways to write a handler commit no record whose work has failed."""
import pytest
import varve
from client_steps import committed, numbers, stored


@pytest.fixture
def source(shared_cluster, topic):
    shared_cluster.api.produce(topic, numbers(3))
    return topic


def work(record):
    if record.offset == 1:
        raise OSError("the database is down")


def test_a_handler_must_not_return_a_lazy_map(client, source):
    consumer = client.consumer(source, group=source)

    def handle(records):
        consumer.stop()
        return map(work, records)

    with pytest.raises(TypeError, match="map object"):
        consumer.run_batches(handle)
    assert not any(committed(client, source))


@pytest.mark.parametrize("loop", ["run", "run_batches", "transform", "worker"])
def test_a_handler_fails_with_the_record_that_it_has_given_to_another_client(shared_cluster, client, source, loop):
    output, topics = source + "-out", iter(["nowhere"])
    client.create_topic(output)
    if loop == "worker":
        client.create_queue(source, backoff=0.01)
        for job in numbers(3):
            client.enqueue(source, job)
    reader = client.worker(source) if loop == "worker" else client.consumer(source, group=source)
    with varve.Client(shared_cluster.servers) as other:
        producer = other.producer()

        def handle(*_):
            producer.send(topic := next(topics, output), b"result")
            if topic == output:
                reader.stop()

        options = {"transactional_id": source} if loop == "transform" else {}
        getattr(reader, "run" if loop == "worker" else loop)(handle, **options)
    assert reader.stats().failures == 1 and stored(client, output)
