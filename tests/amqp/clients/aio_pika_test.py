"""The tutorials' patterns, confirms and returns with aio-pika."""
import asyncio

import aio_pika
from aio_pika import ExchangeType, Message
from aio_pika.patterns import RPC
from amqp_cluster import shared, unique, url


def with_channels(test):
    """Runs the coroutine with channels to two brokers."""
    async def run():
        async with await aio_pika.connect(url(shared()[1])) as first, \
                await aio_pika.connect(url(shared()[2])) as second:
            await asyncio.wait_for(test(await first.channel(on_return_raises=True), await second.channel()), 60)
    return lambda: asyncio.run(run())


async def take(queue, count):
    """Consumes and acknowledges so many messages, and returns their bodies."""
    bodies = []
    async with queue.iterator() as messages:
        async for message in messages:
            await message.ack()
            bodies.append(message.body)
            if len(bodies) == count:
                break
    return bodies


@with_channels
async def test_hello_world_and_work_queue(sender, receiver):
    await receiver.set_qos(prefetch_count=10)
    queue = await receiver.declare_queue(unique(), durable=True)
    bodies = [str(n).encode() for n in range(500)]
    await asyncio.gather(*(sender.default_exchange.publish(Message(body), queue.name) for body in bodies))
    assert await take(queue, 500) == bodies


@with_channels
async def test_fanout_routing_and_topics(sender, receiver):
    for kind, pattern, expected in [(ExchangeType.FANOUT, "", [b"a.info", b"a.error"]),
                                    (ExchangeType.DIRECT, "a.error", [b"a.error"]),
                                    (ExchangeType.TOPIC, "*.error", [b"a.error"])]:
        exchange = await sender.declare_exchange(unique("x"), kind)
        queue = await receiver.declare_queue(exclusive=True)
        await queue.bind(exchange.name, pattern)
        for key in ("a.info", "a.error"):
            await exchange.publish(Message(key.encode()), key, mandatory=False)
        assert await take(queue, len(expected)) == expected


@with_channels
async def test_rpc(client, server):
    async def double(*, x):
        return 2 * x

    name = unique("double")
    await (await RPC.create(server)).register(name, double, auto_delete=True)
    assert await (await RPC.create(client)).call(name, {"x": 21}) == 42


@with_channels
async def test_a_return_is_matched_to_its_publish(sender, _):
    queue = await sender.declare_queue(exclusive=True)
    outcomes = await asyncio.gather(
        *(sender.default_exchange.publish(Message(b"x"), key) for key in (queue.name, "nowhere", queue.name)),
        return_exceptions=True)
    assert [isinstance(outcome, aio_pika.exceptions.DeliveryError) for outcome in outcomes] == [False, True, False]
