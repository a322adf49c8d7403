"""The steps of libraries_test.py with aiokafka."""
import asyncio
import sys

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer

servers, step, arguments = sys.argv[1].split(","), sys.argv[2], sys.argv[3:]


async def produce():
    async with AIOKafkaProducer(bootstrap_servers=servers, enable_idempotence=True,
                                compression_type="gzip") as producer:
        sent = [await producer.send("events", value.encode(), value.encode(), headers=[("origin", b"kafka")])
                for value in arguments]
        await asyncio.gather(*sent)


async def transact():
    async with AIOKafkaProducer(bootstrap_servers=servers, transactional_id="writer") as producer:
        for value in arguments:
            await producer.begin_transaction()
            await producer.send_and_wait("events", value.encode())
            await (producer.abort_transaction if value.startswith("aborted") else producer.commit_transaction)()


async def consume():
    async with AIOKafkaConsumer("events", bootstrap_servers=servers, group_id="readers", enable_auto_commit=False,
                                auto_offset_reset="earliest", isolation_level="read_committed") as consumer:
        for _ in range(int(arguments[0])):
            print((await consumer.getone()).value.decode())
        await consumer.commit()


asyncio.run({"produce": produce, "transact": transact, "consume": consume}[step]())
