"""The asyncio interface. Records, futures, options and exceptions are those of `varve`.

    async with varve.aio.Client("localhost:9640") as client:
        async with client.producer() as producer:
            await producer.send("orders", b"tea", key=b"anna")
        consumer = client.consumer("orders", group="kitchen")
        async for record in consumer:
            print(record.offset, record.value)
            await consumer.commit(record)
"""

from ._client import Client
from ._consumer import Consumer
from ._keys import IndexedTopic
from ._ledger import Ledger
from ._producer import Producer
from ._reader import Reader
from ._worker import Message, Worker

__all__ = ["Client", "Consumer", "IndexedTopic", "Ledger", "Message", "Producer", "Reader", "Worker"]
