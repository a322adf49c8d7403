"""The `send` of asyncio takes its record at the call, so no commit or acknowledgement overtakes it."""
import asyncio

import pytest
import varve
from client_steps import committed, fill, numbers, stored

pytestmark = pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
# The brokers refuse the first record, and `send` itself refuses the second.
FAILING = pytest.mark.parametrize("arguments", [("nowhere", b""), ("nowhere", 7)], ids=["failed", "refused"])


@pytest.fixture
def run(shared_cluster):
    async def with_client(main):
        async with varve.aio.Client(shared_cluster.servers) as client:
            await main(client)

    return lambda main: asyncio.run(asyncio.wait_for(with_client(main), 60))


async def leave_unawaited(sending, how):
    """Returns the task, if there is one."""
    if how == "dropped":
        return None
    task = asyncio.create_task(sending)
    if how == "ended task":
        await asyncio.wait([task])
    return task


@FAILING
@pytest.mark.parametrize("how", ["dropped", "task", "ended task"])
def test_a_send_that_nobody_awaits_fails_the_commit(run, client, topic, arguments, how):
    async def main(opened):
        producer, consumer = opened.producer(), opened.consumer(topic, group=topic)
        records = await consumer.poll(60)
        tasks.append(await leave_unawaited(producer.send(*arguments), how))
        with pytest.raises(varve.DeliveryError):
            await consumer.commit(records)
        assert (await anext(consumer)).offset == 0
        with pytest.raises(varve.DeliveryError):
            await producer.close()

    tasks = []
    fill(client, topic, numbers(3))
    run(main)
    assert committed(client, topic) == []


@FAILING
def test_a_send_in_a_task_fails_the_acknowledgement(run, client, name, arguments):
    async def main(opened):
        producer, worker = opened.producer(), opened.worker(name)
        with pytest.raises(varve.DeliveryError):
            async with await worker.receive(60):
                tasks.append(asyncio.create_task(producer.send(*arguments)))
        assert (await worker.receive(60)).attempt == 2
        with pytest.raises(varve.DeliveryError):
            await producer.close()

    tasks = []
    client.create_queue(name, backoff=0.01)
    client.enqueue(name, b"job")
    run(main)


@pytest.mark.parametrize("awaits", [False, True])
def test_a_handler_finishes_only_if_it_has_got_the_refusal(run, client, topic, awaits):
    async def main(opened):
        async def handle(record):
            consumer.stop()
            sending = producer.send(topic, 7)
            if awaits:
                with pytest.raises(TypeError):
                    await sending

        producer, consumer = opened.producer(), opened.consumer(topic, group=topic)
        await asyncio.gather(consumer.run(handle), return_exceptions=not awaits)

    fill(client, topic, numbers(1))
    run(main)
    assert sum(committed(client, topic)) == awaits


def test_a_refusal_arrives_at_the_await_and_then_holds_no_commit(run, client, topic):
    async def main(opened):
        producer, consumer = opened.producer(), opened.consumer(topic, group=topic)
        records, sending = await consumer.poll(60), producer.send(topic, 7)
        with pytest.raises(TypeError):
            await sending
        assert await consumer.commit(records)

    fill(client, topic, numbers(1))
    run(main)
    assert committed(client, topic) == [1]


def test_a_transaction_has_the_records_of_its_tasks_and_aborts_for_a_refused_one(run, client, topic):
    async def main(opened):
        producer = opened.producer(transactional_id=topic)
        with pytest.raises(varve.DeliveryError, match="TypeError"):
            async with producer.transaction():
                producer.send(topic, b"aborted")
                producer.send(topic, 7)
        async with producer.transaction():
            task = asyncio.create_task(producer.send(topic, b"committed"))
        await task

    run(main)
    assert stored(client, topic) == [b"committed"]
