"""A program for the type checker alone. Each ignored error must occur, because strict mode reports the others."""
from typing import Any, assert_type

import varve

NUMBER = varve.Format[int](lambda number: b"%d" % number, int)


def blocking(client: varve.Client) -> None:
    consumer = client.consumer("t", group="g", key_format=varve.TEXT, value_format=NUMBER)
    assert_type(consumer.poll()[0], varve.Record[str | Any, int | Any])
    consumer.commit_through(next(consumer))
    consumer.finish(next(consumer))
    consumer.commit(consumer.poll(), timeout=5)
    consumer.finish(7)  # type: ignore[arg-type]
    consumer.run(lambda record: record.value.bit_length())
    consumer.run(lambda record: record.value.upper())  # type: ignore[union-attr]
    consumer.run(lambda record, output: output.send("t", record.value.bit_length()), output=client.producer())
    consumer.run(lambda record, output: None)  # type: ignore[arg-type, misc]
    for record in client.reader("t", value_format=NUMBER):
        assert_type(record.value, int | Any)
        record.value.upper()  # type: ignore[union-attr]
    client.worker("q", value_format=NUMBER).run(lambda message: message.value.upper())  # type: ignore[union-attr]
    with client.producer(value_format=NUMBER) as producer:
        producer.send("t", 1, key=b"")
        producer.send("t", "1")  # type: ignore[arg-type]
    untyped = client.consumer("t", group="g", value_format="json")
    assert_type(next(untyped).value, Any)
    client.consumer("t", grupo="g")  # type: ignore[call-overload]
    assert_type(varve.Client.from_environment("prod", timeout=5), varve.Client)
    client.enqueue("q", b"")
    client.enqueue("q", 1, value_format=NUMBER)


async def asynchronous(client: varve.aio.Client) -> None:
    async for record in client.consumer("t", group="g", value_format=NUMBER):
        assert_type(record.value, int | Any)
    assert_type((await client.reader("t", key_format=varve.BYTES).poll())[0].key, bytes | Any)
    async for message in client.worker("q", value_format=NUMBER):
        assert_type(message.value, int | Any)
    await client.producer(key_format=NUMBER).send("t", b"", key="1")  # type: ignore[arg-type]
