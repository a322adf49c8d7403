"""The steps of libraries_test.py with aiokafka."""
import asyncio
import sys

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition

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


async def follow():
    starts = {TopicPartition("events", number): int(offset) for number, offset in enumerate(arguments[2:])}
    async with AIOKafkaConsumer(bootstrap_servers=servers, auto_offset_reset="none", isolation_level=arguments[0],
                                max_partition_fetch_bytes=int(arguments[1])) as consumer:
        consumer.assign(list(starts))
        for partition, offset in starts.items():
            consumer.seek(partition, offset)
        while True:
            for records in (await consumer.getmany(timeout_ms=500)).values():
                for record in records:
                    print(record.partition, record.offset, record.value.decode())
            for partition in starts:
                print(partition.partition, await consumer.position(partition), "position")


asyncio.run({"produce": produce, "transact": transact, "consume": consume, "follow": follow}[step]())
