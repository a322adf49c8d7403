"""A program of release 0.6.0, for the type checker alone. Keys and values of records had the type `T | None` then."""
from dataclasses import dataclass
from typing import Any

import varve


@dataclass
class Order:
    n: int


ORDER = varve.Format[Order](lambda order: b"%d" % order.n, lambda data: Order(int(data)))


def count(record: varve.Record[str | None, Order | None]) -> int:
    return 0 if record.value is None else record.value.n


def subscribe(client: varve.Client) -> varve.Consumer[str | None, Order | None]:
    consumer = client.consumer("t", group="g", key_format=varve.TEXT, value_format=ORDER)
    consumer.run(count)
    return consumer


def first(client: varve.Client) -> int:
    reader: varve.Reader[Any, Order | None] = client.reader("t", value_format=ORDER)
    positions: dict[int, int] = reader.positions()
    for record in client.reader("t", start=positions, value_format=ORDER):
        if record.value is not None:
            return record.value.n
    worker: varve.Worker[Order] = client.worker("q", value_format=ORDER)
    for message in worker:
        return message.value.n
    return next(iter(client.worker("q", value_format=ORDER))).value.n


async def latest(client: varve.aio.Client) -> Order | None:
    async def handle(record: varve.Record[Any, Order | None]) -> None:
        print(record.value)

    consumer = client.consumer("t", group="g", value_format=ORDER)
    await consumer.run(handle)
    records: list[varve.Record[Any, Order | None]] = await consumer.poll()
    return records[0].value or (await consumer.poll())[0].value
