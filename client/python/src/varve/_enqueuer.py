"""Sends a client's queue messages. Those that wait for the same queue share a call."""

import collections
import copy
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from ._connection import Attempts, Connection
from ._unknown_outcome import error_of_write
from ._waiting import Deadline, Signal
from ._wire import pb, result_errors
from .errors import UnavailableError, VarveError

_CALLS_IN_FLIGHT = 4  # for each queue
_CALL_MESSAGES = 1000
_CALL_BYTES = 1 << 20


@dataclass(eq=False)
class _Attempt:
    """One attempt to send a message. It waits in the line, and then leads a call or is taken into that of another."""

    message: Any
    size: int
    changed: Signal
    answered: bool = False
    error: VarveError | None = None
    must_go_alone: bool = False  # The broker has refused a shared call, maybe because of another message.


@dataclass
class _Line:
    leaders: set[_Attempt] = field(default_factory=set)
    waiting: collections.OrderedDict[_Attempt, None] = field(default_factory=collections.OrderedDict)


class Enqueuer:
    """It is thread-safe, and has no thread: the caller whose turn it is also sends the messages that wait behind it.

    Each caller repeats its own message under its own timeout, so neither a bad message nor a cancellation fails others.
    """

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._lock = connection.lock  # It guards the lines.
        self._lines: dict[str, _Line] = {}

    async def send(self, target: Mapping[str, str], message: Any) -> None:
        """`target` has the request's queue and virtual host."""
        self._connection.check_process()
        deadline = Deadline(self._connection.timeout)
        attempts, alone = Attempts(self._connection, deadline), False
        while True:
            attempt = _Attempt(message, message.ByteSize(), Signal(self._lock))
            await (_call(attempts, target, [attempt]) if alone else self._in_line(attempt, target, attempts, deadline))
            if attempt.must_go_alone:
                alone = True
            elif not attempt.error:
                return
            elif not await attempts.should_repeat([attempt.error]):
                raise error_of_write(attempt.error)

    async def _in_line(self, attempt: _Attempt, target: Mapping[str, str], attempts: Attempts,
                       deadline: Deadline) -> None:
        queue, line, shared = target["queue"], _Line(), [attempt]
        try:
            with self._lock:
                line = self._lines.setdefault(queue, line)
                line.waiting[attempt] = None
                self._choose_leaders(queue, line)
            await attempt.changed.until(lambda: attempt in line.leaders or attempt.answered, deadline.left())
            if attempt in line.leaders:
                self._take_followers(line, shared)
                await _call(attempts, target, shared)
        finally:
            with self._lock:
                outcome = "NOT_APPLIED" if attempt in line.waiting else "UNKNOWN"
                line.waiting.pop(attempt, None)
                line.leaders.discard(attempt)
                self._choose_leaders(queue, line)
                for each in shared:
                    if not each.answered:
                        why = "was not stored in time" if each is attempt else "was in a call that was interrupted"
                        _answer(each, UnavailableError("DEADLINE_EXCEEDED" if each is attempt else "UNAVAILABLE",
                                                       f"the message {why}", outcome=outcome, retryable=True))

    def _choose_leaders(self, queue: str, line: _Line) -> None:
        while line.waiting and len(line.leaders) < _CALLS_IN_FLIGHT:
            leader, _ = line.waiting.popitem(last=False)
            line.leaders.add(leader)
            leader.changed.notify()
        if not line.leaders and self._lines.get(queue) is line:
            del self._lines[queue]

    def _take_followers(self, line: _Line, shared: list[_Attempt]) -> None:
        size = shared[0].size
        with self._lock:
            while line.waiting and len(shared) < _CALL_MESSAGES:
                follower = next(iter(line.waiting))
                if (size := size + follower.size) > _CALL_BYTES:
                    break
                shared.append(follower)
                del line.waiting[follower]


async def _call(attempts: Attempts, target: Mapping[str, str], shared: list[_Attempt]) -> None:
    request = pb.SendMessagesRequest(messages=[each.message for each in shared], **target)
    try:
        reply = await attempts.call("Send", request)
    except VarveError as error:
        for each in shared:
            each.must_go_alone = len(shared) > 1 and not error.retryable and error.outcome == "NOT_APPLIED"
            own = error if each is shared[0] else copy.copy(error)
            own.details = dict(error.details)
            _answer(each, own)
    else:
        errors = result_errors(reply.results)
        for index, each in enumerate(shared):
            _answer(each, errors.get(index))


def _answer(attempt: _Attempt, error: VarveError | None) -> None:
    """Only the first answer counts."""
    if not attempt.answered:
        attempt.error, attempt.answered = error, True
        attempt.changed.notify()
