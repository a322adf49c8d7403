"""The futures of sent records work with the standard library."""
import asyncio
import concurrent.futures
import pickle

import pytest
import varve
from client_steps import held_back, numbers, read_error


def test_concurrent_futures_waits_for_them(client, topic):
    producer = client.producer()
    with held_back("Produce"):
        futures = [producer.send(topic, value) for value in numbers(3)]
        failed = producer.send("nowhere", b"")
        assert not futures[0].cancel()
        assert concurrent.futures.wait([futures[0], failed], 60, "FIRST_EXCEPTION") == ({failed}, {futures[0]})
    assert {each.result().offset for each in concurrent.futures.as_completed(futures, 60)} == {0, 1, 2}
    read_error(failed)


def test_asyncio_waits_for_them(shared_cluster, topic):
    async def main():
        async with varve.aio.Client(shared_cluster.servers) as client, asyncio.timeout(60):
            producer = client.producer()
            with held_back("Produce"):
                futures = [await producer.send(topic, value) for value in numbers(3)]
                assert await asyncio.wait(futures, timeout=0) == (set(), set(futures))
                wrapped = asyncio.wrap_future(futures[2])
            for _ in range(2):
                assert await asyncio.wait(futures) == (set(futures), set())
            assert {await each for each in asyncio.as_completed(futures)} == set(await asyncio.gather(*futures))
            assert (await wrapped).offset == 2

    asyncio.run(main(), debug=True)


def test_waiting_without_asking_hides_no_failure(client):
    with pytest.raises(varve.DeliveryError), client.producer() as producer:
        concurrent.futures.wait([producer.send("nowhere", b"")])


def test_a_failed_record_is_a_delivery_error_however_it_is_reached(client):
    producer = client.producer()
    for reach in varve.SendFuture.result, lambda _: producer.flush(), lambda _: producer.close():
        with pytest.raises(varve.DeliveryError) as raised:
            reach(producer.send("nowhere", b""))
        error = pickle.loads(pickle.dumps(raised.value))
        assert (error.reason, error.count, type(raised.value.__cause__)) == ("UNKNOWN_TOPIC", 1, varve.NotFoundError)


def test_a_callback_that_returns_a_coroutine_has_not_dealt_with_the_failure(client):
    async def keep(error):
        raise AssertionError(error)

    with pytest.raises(varve.DeliveryError), client.producer() as producer, held_back("GetTopic"):
        producer.send("nowhere", b"").add_done_callback(lambda future: keep(read_error(future)))
