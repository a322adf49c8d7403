"""A scenario's handle on one driver process, which is cxx_driver.cc or python_driver.py.

A command is a line of JSON for the driver's thread "main" or "other". Under asyncio these are tasks. Times are seconds.

    consumer, reader, worker, transactional   create the object that later commands use
    poll                    reads once, and passes each record to the handler in a for loop; unless the consumer has
                            `auto_commit`, it names the record as finished after the answer "ok"
    loop                    does that until `stop`, and goes on after an exception or an error that allows it
    take_jobs               the same for a queue; it acknowledges a job unless its handler fails
    worker_stats            returns the statistics of the worker
    run, run_worker, transform                the loops that the library runs; `max_records` makes batches, and with
                            `output`, the handlers of the first two send through an Output, on another thread
    listed_positions        the reader's entry in its list of positions, and the end that a listing of offsets has
    stop                    ends any of these loops, as SIGTERM does
    finish                  names the records at the indexes `kept`, among all that a consumer with `keep` has returned;
                            `commit` takes the same argument
    commit, close, assignment, position, stats, pause, seek   calls of the consumer or the reader
    send, flush, close_producer, append       `keep_sending` keeps further records in flight from then on
    begin, commit_transaction, abort, close_transactional, destroy_transactional
    read_to_end             returns the values of a topic
    ledger, ledger_from_snapshot, ledger_keys a ledger whose state is the set of keys; the second replaces it
    key_latest, key_history, key_send_once    the calls of an indexed topic; a record is a list of id, key and value
    exit                    returns from the main function without closing anything

The driver reports each call of a handler, which then waits for the scenario's Answer. It reports the listener's
`assigned` if the consumer has the option `listen`, and a rewind if `transform` has the option `on_rewind`.
"""
import concurrent.futures
import contextlib
import dataclasses
import itertools
import json
import pathlib
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from varve_harness import SOURCE, Cluster, program, wait_for
from varve_harness.broker import SANITIZER_REPORT

PATIENCE = 60


class Answer(NamedTuple):
    """A handler sends the records, flushes if asked to, and then does one of these:

    ok, break, throw, throw_permanent   as they say
    continue                            goes on to the next record of a poll, and does not name this one
    fail, fail_permanent                returns a failed Status in C++, and raises in Python
    fail_outage, throw_outage           reports an outage, which needs the loop's option `reports_outages` in Python
    future, generator                   returns work that has not run
    value, list_of_values               returns a result instead of sending it
    wait                                waits for another answer
    """

    then: str = "ok"
    send: Sequence[dict[str, object]] = ()
    flush: bool = False
    text: str = "the database is busy"
    # "callback" gives each record one that ignores its failure. "unchecked" and "unchecked_sync" ignore the result of
    # Send and of SendSync. "queue", "queue_with_callback" and "append" use the asynchronous calls of libvarve.
    # "read" reads the record's own result and goes on. "unrelated" uses a producer that holds no commits. "unawaited"
    # does not await the `send` of asyncio.
    how: str = ""
    commit: bool = False  # after the flush, and before the record is named


OK, FAIL, THROW, BREAK, HOLD = Answer(), Answer("fail"), Answer("throw"), Answer("break"), Answer("wait")
CONTINUE = Answer("continue")


@dataclasses.dataclass
class Call:
    """One call of a handler. `attempt` counts this driver's calls with the same value, from 1."""

    name: str
    value: str
    attempt: int
    partition: int = 0
    offset: int = 0
    outcome: str = "wait"
    batch: Sequence[str] = ()  # all values of a batch, whose first record the other fields describe
    details: Any = None  # the topic, key, timestamp_ms and headers, if the consumer has the option `detailed`
    state: str | None = None  # before the call, if `transform` has a state topic


def at(answer: Answer, *offsets: int) -> Callable[[Call], Answer]:
    """A handler that gives this answer at these offsets, and succeeds elsewhere."""
    return lambda call: answer if call.offset in offsets else OK


class CommandError(Exception):
    """The library has returned or raised an error."""

    def __init__(self, reason: str, retryable: bool, message: str, advice: str = "") -> None:
        super().__init__(f"{reason}: {message}")
        self.reason, self.retryable, self.advice = reason, retryable, advice


class Driver:
    """`handler` answers each Call, on a thread of this class. `errors` has those that `loop` was told.

    `listener` runs on the same thread. It gets "assigned", or "on_rewind" with lists of topic, partition and offset.
    """

    def __init__(self, cluster: Cluster, interface: str, arguments: Sequence[str], stderr: pathlib.Path,
                 client_timeout: float, login: Mapping[str, str]) -> None:
        self.handler: Callable[[Call], Answer] = lambda call: OK
        self.listener: Callable[[str, list[list[Any]]], object] = lambda event, offsets: None
        self.calls: list[Call] = []
        self.errors: list[CommandError] = []
        self.loop: concurrent.futures.Future[Any] | None = None
        self._stderr, self._ids, self._write_lock = stderr, itertools.count(), threading.Lock()
        self._pending: dict[int, concurrent.futures.Future[Any]] = {}
        self._attempts: dict[str, int] = {}
        self._stopping, self._may_end = threading.Event(), False
        self._answering = threading.Lock()
        command = ([sys.executable, SOURCE / "tests/contract/python_driver.py"]
                   if interface in ("blocking", "asyncio") else [program("CONTRACT_DRIVER")])
        variables = {"PYTHONPATH": str(SOURCE / "client/python/src"), "CLIENT_TIMEOUT": str(client_timeout)}
        if login:
            variables |= {"CLIENT_LOGIN": "1", "VARVE_PASSWORD": "", **login}
        with stderr.open("w") as output:
            self._process = cluster.spawn([*command, interface, *arguments], env=cluster.cli.environment | variables,
                                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=output)
        threading.Thread(target=self._listen, daemon=True).start()

    def begin(self, command: str, thread: str = "main", **arguments: object) -> concurrent.futures.Future[Any]:
        """Sends a command without waiting for its result."""
        number = next(self._ids)
        future = self._pending[number] = concurrent.futures.Future()
        self._write({"to": thread, "id": number, "do": command, **arguments})
        return future

    def do(self, command: str, thread: str = "main", **arguments: object) -> Any:
        """Returns the command's result, or raises CommandError."""
        return self.begin(command, thread, **arguments).result(2 * PATIENCE)

    def error_of(self, command: str, thread: str = "main", **arguments: object) -> CommandError | None:
        try:
            self.do(command, thread, **arguments)
        except CommandError as error:
            return error
        return None

    def serve(self, command: str, **arguments: object) -> None:
        """Starts a loop that must not end before `stop`."""
        self.loop = self.begin(command, **arguments)

    def answer(self, call: Call, answer: Answer = OK) -> None:
        call.outcome = answer.then
        self._write({"to": call.name, **answer._asdict()})

    def held(self) -> list[Call]:
        return [call for call in self.calls if call.outcome == "wait"]

    def release(self, handler: Callable[[Call], Answer] = lambda call: OK) -> None:
        """Lets another handler answer the held calls and all later ones."""
        with self._answering:
            self.handler = handler
            for call in self.held():
                self.answer(call, handler(call))

    def seen(self) -> list[str]:
        return [call.value for call in self.calls]

    def finished(self) -> list[str]:
        return [value for call in self.calls if call.outcome in ("ok", "break") for value in call.batch or [call.value]]

    def await_rest(self, seconds: float = 0.5) -> None:
        """Waits until no handler has been called for so long, to show that the library starts no more."""
        last = (-1, 0.0)

        def rests() -> bool:
            nonlocal last
            if last[0] != len(self.calls):
                last = (len(self.calls), time.monotonic())
            return time.monotonic() - last[1] >= seconds

        wait_for(rests, "the handlers to rest", PATIENCE)

    def ask_to_stop(self, by: str = "call") -> concurrent.futures.Future[Any]:
        """Returns the loop's result, when the driver has called the library's stop."""
        loop, self.loop = self.loop, None
        assert loop, "no loop was started"
        self._process.send_signal(signal.SIGTERM) if by == "signal" else self.begin("stop", "other")
        assert self._stopping.wait(PATIENCE), "the call of stop has not returned"
        return loop

    def stop(self) -> None:
        self.ask_to_stop().result(PATIENCE)

    def exits_within(self, seconds: float, code: int = 0) -> bool:
        self._may_end = True
        self.begin("exit")
        with contextlib.suppress(subprocess.TimeoutExpired):
            assert self._process.wait(seconds) == code
        return self._process.returncode is not None

    def exit(self, code: int = 0) -> None:
        assert self.exits_within(PATIENCE, code)

    def kill(self) -> None:
        self._may_end, self.loop = True, None
        self._process.kill()
        self._process.wait()

    def stderr(self) -> list[str]:
        return self._stderr.read_text(errors="replace").splitlines()

    def problems(self, text: str = "") -> list[str]:
        """The lines with this text that libvarve prints without a sink, or that Python logs as errors."""
        return [line for line in self.stderr() if line.startswith("varve: ") and text in line]

    def check(self) -> None:
        """Fails if the process or its loop has ended by itself."""
        assert self._may_end or self._process.poll() is None, f"the driver exited with {self._process.returncode}"
        if (loop := self.loop) and loop.done():
            raise AssertionError(f"the loop has ended by itself: {loop.exception()!r}")

    def close(self) -> None:
        self.kill()
        with contextlib.suppress(BrokenPipeError):
            self._process.stdin.close()
        assert not any(map(SANITIZER_REPORT.search, self.stderr())), "\n".join(self.stderr())

    def __str__(self) -> str:
        calls = " ".join(f"{call.value[:12]}:{call.outcome}" for call in self.calls[-40:])
        lines = "\n".join(line[:400] for line in self.stderr()[-12:])
        return f"{len(self.calls)} calls, the last ones: {calls}\nerrors: {self.errors[-5:]}\nstandard error:\n{lines}"

    def _write(self, message: dict[str, object]) -> None:
        with self._write_lock, contextlib.suppress(BrokenPipeError, ValueError):  # The driver may have been killed.
            self._process.stdin.write(json.dumps(message).encode() + b"\n")
            self._process.stdin.flush()

    def _listen(self) -> None:
        with self._process.stdout as lines:
            for message in map(json.loads, lines):
                self._receive(message.pop("event"), message)
        for future in list(self._pending.values()):
            future.set_exception(AssertionError(f"the driver exited with {self._process.wait()}"))

    def _receive(self, event: str, message: dict[str, Any]) -> None:
        if event == "call":
            attempt = self._attempts[message["value"]] = self._attempts.get(message["value"], 0) + 1
            with self._answering:
                call = Call(attempt=attempt, outcome="undecided", **message)
                self.calls.append(call)
                self.answer(call, self.handler(call))
        elif event == "error":
            self.errors.append(CommandError(**message["error"]))
        elif event in ("assigned", "on_rewind"):
            self.listener(event, message.get("offsets", []))
        elif event == "stopping":
            self._stopping.set()
        elif "error" in message:
            self._pending.pop(message["id"]).set_exception(CommandError(**message["error"]))
        else:
            self._pending.pop(message["id"]).set_result(message["value"])
