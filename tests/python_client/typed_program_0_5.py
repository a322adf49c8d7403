"""A program of release 0.5.0, for the type checker alone. Keys and values were Any then."""
from dataclasses import dataclass
from typing import cast

import varve


@dataclass
class Order:
    n: int


def encode(order: Order) -> bytes:
    return b"%d" % order.n


def decode(data: bytes) -> Order:
    return Order(int(data))


ORDER = varve.Format(encode, decode)
NAME = varve.Format(str.encode, bytes.decode, "text/plain")


def blocking(client: varve.Client) -> Order:
    client.producer(key_format=NAME, value_format=ORDER).send("t", Order(1), key="anna")
    client.enqueue("q", Order(1), value_format=ORDER)
    consumer = client.consumer("t", group="g", key_format=NAME, value_format=ORDER)
    for record in consumer:
        print(record.key.upper(), record.value.n, encode(record.value))
    print(sum(record.value.n for record in consumer.poll()))
    for message in client.worker("q", value_format=ORDER):
        return cast(Order, message.value)
    return cast(Order, next(consumer).value)


async def asynchronous(client: varve.aio.Client) -> None:
    async for record in client.consumer("t", group="g", value_format=ORDER):
        order: Order = record.value
        print(order, record.value.n + 1)
