"""Does with the Python package what a scenario says. driver.py describes the commands.

    python_driver.py blocking|asyncio SERVERS [LOG_TOPIC]

Both interfaces share the coroutines below. With the blocking one they never suspend, and `complete` runs them.
"""
import asyncio
import concurrent.futures
import contextlib
import datetime
import inspect
import itertools
import json
import logging
import os
import queue
import signal
import sys
import threading
import warnings
from collections.abc import Callable, Coroutine
from typing import Any

import varve

BLOCKING = sys.argv[1] == "blocking"
Message = dict[str, Any]


class HandlerError(Exception):
    """The scenario has told a handler to fail."""


def loop_options(reports_outages: bool = False, **options: Any) -> dict[str, Any]:
    return options | ({"outage": ConnectionError} if reports_outages else {})


def tell(**message: object) -> None:
    """A pipe keeps a short write whole, so threads and signal handlers need no lock."""
    os.write(1, json.dumps(message).encode() + b"\n")


def complete(coroutine: Coroutine[Any, Any, Any]) -> Any:
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value
    raise AssertionError("the blocking interface has suspended a coroutine")


async def result(returned: Any) -> Any:
    return await returned if inspect.iscoroutine(returned) else returned


def as_handler(function: Callable[..., Coroutine[Any, Any, Any]]) -> Callable[..., Any]:
    return (lambda *arguments: complete(function(*arguments))) if BLOCKING else function


async def enter(block: Any) -> Any:
    return block.__enter__() if BLOCKING else await block.__aenter__()


async def leave(block: Any, error: Exception | None = None) -> None:
    await result((block.__exit__ if BLOCKING else block.__aexit__)(error and type(error), error, None))


def describe_error(error: Exception) -> Message:
    builtin = next(kind.__name__ for kind in type(error).__mro__ if kind.__module__ == "builtins")
    return {"reason": getattr(error, "reason", builtin), "retryable": getattr(error, "retryable", False),
            "message": " ".join([str(error)[:300], *getattr(error, "__notes__", ())]),
            "advice": getattr(error, "details", {}).get("advice", "")}


def describe_record(record: varve.Record) -> Message:
    return {"partition": record.partition, "offset": record.offset, "value": record.value[:40].decode()}


def describe_in_detail(record: varve.Record) -> Message:
    headers = [[name, (value or b"").decode()] for name, value in record.headers]
    return describe_record(record) | {"details": {"topic": record.topic, "key": (record.key or b"").decode(),
                                                  "timestamp_ms": record.timestamp_ms, "headers": headers}}


def describe_position(position: varve.LogPosition) -> list[object]:
    return [int(position), position.leader_epoch, list(position.topic_id)]


def parse_position(parts: list[Any]) -> varve.LogPosition:
    return varve.LogPosition(parts[0], parts[1], bytes(parts[2]))


def parse_time(time: Message) -> datetime.datetime | varve.AppendTime:
    instant = datetime.datetime.fromtimestamp(time["ms"] / 1000, datetime.UTC)
    return varve.AppendTime(instant) if time["appended"] else instant


def read_result(future: varve.SendFuture) -> None:
    with contextlib.suppress(varve.DeliveryError):
        future.result()


async def send_all(records: list[Message], sender: Any, how: str = "") -> None:
    for each in records:
        sending = sender.send(each["topic"], each["value"].encode().ljust(each.get("size", 0), b"."))
        if how == "unawaited":
            warnings.filterwarnings("ignore", "coroutine .* was never awaited")
            continue
        future = await result(sending)
        if how == "callback":
            future.add_done_callback(read_result)
        elif how == "read":
            read_result(future)


class OnAnotherThread:
    """Sends through an Output as a pool would."""

    def __init__(self, output: Any) -> None:
        self._output = output

    def send(self, topic: str, value: bytes) -> object:
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            return pool.submit(self._output.send, topic, value).result()


class Mailboxes:
    """Holds the scenario's messages until their recipient, a thread, a task or a handler's call, takes them."""

    def __init__(self) -> None:
        self._waiting: dict[str, Any] = {}
        self._loop = None if BLOCKING else asyncio.get_running_loop()
        threading.Thread(target=self._read, daemon=True).start()

    def _mailbox(self, recipient: str) -> Any:
        """Unlike a defaultdict, this gives two threads that come at once the same queue."""
        return self._waiting.setdefault(recipient, queue.SimpleQueue() if BLOCKING else asyncio.Queue())

    def _read(self) -> None:
        for line in open(0, closefd=False):  # The interpreter cannot end while a thread reads sys.stdin.
            message = json.loads(line)
            put = self._mailbox(message.pop("to")).put_nowait
            self._loop.call_soon_threadsafe(put, message) if self._loop else put(message)
        os._exit(1)  # The scenario has gone.

    async def take(self, recipient: str) -> Message:
        return await result(self._mailbox(recipient).get())


class LogLines(logging.Handler):
    """Prints errors as libvarve prints its problems, or passes them to `sink`."""

    sink: Callable[[str], object] | None = None

    def emit(self, record: logging.LogRecord) -> None:
        text = " ".join(self.format(record).split())
        if self.sink:
            self.sink(text)
        else:
            os.write(2, f"{'varve' if record.levelno >= logging.ERROR else 'warning'}: {text}\n".encode())


class Driver:
    """Each method whose name begins with `do_` is a command."""

    def __init__(self, client: Any, delivery_timeout: float) -> None:
        self._client, self._mailboxes = client, Mailboxes()
        self.producer = client.producer(delivery_timeout=delivery_timeout)
        self._unrelated = client.producer(holds_commits=False)
        self._source = self._worker = self._transactional = self._transaction = None
        self._replaced: list[Any] = []
        self._describe = describe_record
        self._names_records = False
        self._kept: list[varve.Record] | None = None
        self._limit, self._stopped, self._calls = 500, False, itertools.count(1)

    async def serve(self, thread: str) -> None:
        """Executes the commands for one thread or task in order, until the command "exit"."""
        while (command := await self._mailboxes.take(thread))["do"] != "exit":
            number, method = command.pop("id"), getattr(self, "do_" + command.pop("do"))
            try:
                tell(event="reply", id=number, value=await result(method(**command)))
            except Exception as error:
                tell(event="reply", id=number, error=describe_error(error))

    def do_consumer(self, topics: list[str], max_records: int = 500, session_timeout: float = 0,
                    listen: bool = False, detailed: bool = False, keep: bool = False, **options: Any) -> None:
        """The package has no option for the session timeout."""
        self._describe = describe_in_detail if detailed else describe_record
        self._names_records, self._kept = not options.get("auto_commit"), [] if keep else None
        if "time" in options:
            options["start"] = parse_time(options.pop("time"))
        if listen:
            options["on_assigned"] = lambda partitions: tell(event="assigned")
        self._source, self._limit = self._client.consumer(*topics, **options), max_records

    async def do_reader(self, topic: str, start: list[Any] | None = None, time: Message | None = None) -> None:
        position = parse_position(start) if start else parse_time(time) if time else "start"
        self._source, self._names_records = await enter(self._client.reader(topic, start=position)), False

    async def do_seek(self, topic: str, time: Message | None = None, offset: int = 0) -> None:
        await result(self._source.seek(topic, 0, parse_time(time) if time else offset))

    async def do_read_to_end(self, topic: str, uncommitted: bool, **timeout: float) -> list[str]:
        """It has a client of its own, because that has the timeout."""
        client = await enter(type(self._client)(sys.argv[2], **timeout))
        reader, values = client.reader(topic, stop_at_end=True, read_uncommitted=uncommitted), []
        while records := await result(reader.poll()):
            values += [record.value.decode() for record in records]
        return values

    def do_ledger(self, topic: str, timeout: float = 0, state: set[str] | None = None, position: int = 0) -> None:
        """The client's timeout applies instead of `timeout`."""
        def apply(keys: set[str], record: varve.Record) -> None:
            (keys.discard if record.value is None else keys.add)(record.key.decode())

        self._ledger = self._client.ledger(topic, partition=0, state=state or set(), position=position, apply=apply)

    async def do_ledger_from_snapshot(self, topic: str) -> None:
        state, position = await result(self._ledger.snapshot())
        self.do_ledger(topic, state=state, position=position)

    async def do_ledger_keys(self) -> list[str]:
        return await result(self._ledger.read(sorted))

    def _indexed(self, topic: str) -> Any:
        return self._client.indexed_topic(topic, key_format="text", value_format="text")

    async def do_key_latest(self, topic: str, keys: list[str]) -> list[str | None]:
        return [record and record.value[:40] for record in await result(self._indexed(topic).latest_of_each(keys))]

    async def do_key_history(self, topic: str, key: str, limit: int) -> list[str]:
        return [record.value for record in await result(self._indexed(topic).history(key, limit=limit))]

    async def do_key_send_once(self, topic: str, records: list[list[str]]) -> object:
        return await result(self._indexed(topic).send_each_once(
            [(id_, varve.NewRecord(value, key=key)) for id_, key, value in records]))

    def do_worker(self, queue: str, **options: Any) -> None:
        self._worker = self._client.worker(queue, **options)

    async def do_transactional(self, **options: Any) -> None:
        self._replaced.append(self._transactional)
        self._transactional = await enter(self._client.producer(**options))

    async def do_poll(self, timeout: float = 60) -> int:
        records = await result(self._source.poll(timeout, max_records=self._limit))
        if self._kept is not None:
            self._kept += records
        for record in records:
            if (then := await self._handle(describe_record(record))) == "break":
                break
            if then == "ok" and self._names_records:
                self._source.finish(record)
        return len(records)

    async def do_loop(self) -> None:
        while not self._stopped:
            try:
                with contextlib.suppress(HandlerError):  # A service logs its handler's exception, and goes on.
                    await self.do_poll(0.2)
            except varve.VarveError as error:
                tell(event="error", error=describe_error(error))
                if not error.retryable:
                    raise

    async def do_take_jobs(self) -> None:
        while job := await result(self._worker.receive()):
            with contextlib.suppress(HandlerError):
                await self._handle({"value": job.body.decode()})
                await result(job.ack())

    async def do_run(self, output: bool = False, **options: Any) -> None:
        options["output"] = self.producer if output else None

        async def handle(record: varve.Record, *given: Any) -> object:
            return await self._handle(self._describe(record), *map(OnAnotherThread, given))

        async def handle_batch(records: list[varve.Record], *given: Any) -> object:
            return await self._handle(describe_record(records[0])
                                      | {"batch": [describe_record(each)["value"] for each in records]},
                                      *map(OnAnotherThread, given))

        options = loop_options(**options)
        await result(self._source.run_batches(as_handler(handle_batch), **options) if "max_records" in options
                     else self._source.run(as_handler(handle), **options))

    async def do_run_worker(self, output: bool = False, **options: Any) -> None:
        options["output"] = self.producer if output else None

        async def handle(job: Any, *given: Any) -> object:
            return await self._handle({"value": job.body.decode()}, *map(OnAnotherThread, given))

        await result(self._worker.run(as_handler(handle), **loop_options(**options)))

    async def do_transform(self, on_rewind: bool = False, **options: Any) -> None:
        async def handle(record: varve.Record, output: Any) -> object:
            call = self._describe(record)
            if "state_topic" in options:
                call["state"] = output.state("")
                output.set_state(None if call["value"] == "delete" else call["state"] + call["value"])
            returned = await self._handle(call, output)
            return None if returned == "ok" else returned

        if on_rewind:
            options["on_rewind"] = lambda offsets: tell(event="on_rewind",
                                                        offsets=[[*key, offset] for key, offset in offsets.items()])
        await result(self._source.transform(as_handler(handle), state_format="text", **loop_options(**options)))

    def do_stop(self) -> None:
        self._stopped = True
        for each in filter(None, (self._source, self._worker)):
            each.stop()
        tell(event="stopping")

    def do_assignment(self) -> int:
        return len(self._source.assignment())

    def do_pause(self, topic: str) -> None:
        self._source.pause(topic, 0)

    def do_stats(self) -> Message:
        return self._source.stats()._asdict()

    def do_worker_stats(self) -> Message:
        return self._worker.stats()._asdict()

    async def do_listed_positions(self, topic: str) -> list[object]:
        ends = await result(self._client.offsets(topic))
        return [describe_position(self._source.positions()[0]), describe_position(ends[0].end)]

    def do_position(self) -> list[object]:
        return describe_position(self._source.position(0))

    async def do_append(self, topic: str, value: str, expected: list[Any]) -> list[object]:
        return describe_position(await result(
            self._client.append(topic, [value.encode()], partition=0, expected_offset=parse_position(expected))))

    def do_finish(self, kept: list[int]) -> None:
        self._source.finish([self._kept[index] for index in kept])

    async def do_commit(self, timeout: float = 60, kept: list[int] | None = None) -> None:
        await result(self._source.commit(None if kept is None else [self._kept[index] for index in kept], timeout))

    async def do_close(self, timeout: float = 60) -> None:
        await result(self._source.close(timeout))

    async def do_send(self, records: list[Message]) -> None:
        await send_all(records, self._transactional or self.producer)

    def do_keep_sending(self, topic: str) -> None:
        async def send_for_ever() -> None:
            while True:
                future = await result(self.producer.send(topic, b"more"))
                future.result() if BLOCKING else await future

        self._senders = [start_beside(send_for_ever()) for _ in range(8)]

    async def do_flush(self, timeout: float = 60) -> None:
        await result(self.producer.flush(timeout))

    async def do_close_producer(self, timeout: float = 60) -> None:
        await result(self.producer.close(timeout))

    async def do_begin(self) -> None:
        transaction = self._transactional.transaction(self._source)
        await enter(transaction)
        self._transaction = transaction

    async def do_commit_transaction(self, timeout: float = 60) -> None:
        """The timeouts of the client and the producer apply instead of `timeout`."""
        transaction, self._transaction = self._transaction, None
        await leave(transaction)

    async def do_abort(self) -> None:
        transaction, self._transaction = self._transaction, None
        if transaction:  # A block whose commit has failed has already aborted.
            await leave(transaction, HandlerError("abort"))

    async def do_close_transactional(self, timeout: float = 60) -> None:
        await result(self._transactional.close(timeout))

    def do_destroy_transactional(self) -> None:
        self._transactional = None

    async def _handle(self, call: Message, output: Any = None) -> object:
        """Reports a handler's call, and does what the scenario answers."""
        name = f"call {next(self._calls)}"
        tell(event="call", name=name, **call)
        while True:
            answer = await self._mailboxes.take(name)
            sender = self._unrelated if answer["how"] == "unrelated" else output or self._transactional or self.producer
            await send_all(answer["send"], sender, answer["how"])
            if answer["flush"]:
                await result(self.producer.flush())
            if answer["commit"]:
                await self.do_commit()
            match answer["then"]:
                case "fail" | "throw":
                    raise HandlerError(answer["text"])
                case "fail_permanent" | "throw_permanent":
                    raise varve.PermanentError(answer["text"])
                case "fail_outage" | "throw_outage":
                    raise ConnectionRefusedError(answer["text"])
                case "future":
                    return concurrent.futures.Future() if BLOCKING else asyncio.create_task(asyncio.Event().wait())
                case "generator":
                    return (step for step in range(1))
                case "list_of_values":
                    return [None, call["value"]]
                case "ok" | "break" | "continue" | "value":
                    return answer["then"]


def start_beside(work: Coroutine[Any, Any, None]) -> object:
    """Returns the thread or task."""
    if not BLOCKING:
        return asyncio.create_task(work)
    thread = threading.Thread(target=complete, args=(work,), daemon=True)
    thread.start()
    return thread


async def main() -> None:
    logging.basicConfig(handlers=[lines := LogLines()], format="%(message)s")
    kind = varve.Client if BLOCKING else varve.aio.Client
    timeout = float(os.environ["CLIENT_TIMEOUT"])
    create = kind.from_environment if "CLIENT_LOGIN" in os.environ else kind
    # The defaults have this ratio.
    driver = Driver(await enter(create(address=sys.argv[2], timeout=timeout)), 2 * timeout)
    if topic := "".join(sys.argv[3:]):
        loop = None if BLOCKING else asyncio.get_running_loop()

        def send_line(text: str) -> None:
            sending = driver.producer.send(topic, text.encode())
            if loop:
                asyncio.run_coroutine_threadsafe(sending, loop)

        lines.sink = send_line
    signal.signal(signal.SIGTERM, lambda *_: driver.do_stop())
    other = start_beside(driver.serve("other"))
    await driver.serve("main")
    del other


if __name__ == "__main__":
    complete(main()) if BLOCKING else asyncio.run(main())
