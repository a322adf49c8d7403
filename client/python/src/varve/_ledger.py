"""The loop of reading, deciding and appending."""

import copy
import random
from collections.abc import Callable, Iterable
from typing import Any, Generic, Literal, TypeAlias

from . import _arguments
from ._appends import Appender, NewRecord, encode_records
from ._formats import Format
from ._ledger_state import LedgerState, S, T
from ._offsets import LogPosition
from ._waiting import Deadline
from .errors import ConflictError

Condition: TypeAlias = Literal["partition", "keys"]
Decide: TypeAlias = Callable[[S], Iterable[Any] | None]


class Ledger(Generic[S]):
    """Keeps a state that follows one partition, and appends decisions about it. Threads and tasks may share it.

    The state changes only by reading the log, and every call first reads all that was committed before it, waiting for
    open transactions. The client's timeout limits each wait. The program's functions are plain ones, run one at a
    time, and must not call the ledger. If `apply` raises or is interrupted, the next call rebuilds the state.
    """

    def __init__(self, state: LedgerState[S], appender: Appender, key_format: Format[Any],
                 value_format: Format[Any]) -> None:
        self._state = state
        self._appender = appender
        self._formats = key_format, value_format
        self._partition_changes = state.new_line()  # Of two at the same time, one would always conflict.

    @property
    def state(self) -> S:
        """The state as the last call has left it, for monitoring. It may be out of date, or partly applied."""
        return self._state.state

    async def change(self, decide: Decide[S], *, condition: Condition = "partition") -> list[Any]:
        """Appends the values or NewRecords that `decide(state)` returns, together, and returns them.

        If another writer came first, it reads on and calls `decide` again, so that function must not change the state,
        and should have no other effects. With the condition "keys", only records with the same keys count.
        ConflictError means that others came first for the whole timeout. After UnknownOutcomeError or an
        interruption, the last decision may be stored, now or later.
        """
        _arguments.function("decide", decide)
        if condition not in ("partition", "keys"):
            raise ValueError(f'condition must be "partition" or "keys", not {condition!r}')
        self._state.check_caller()
        await self._state.check_retention()
        if condition == "keys":
            return await self._decide_and_append(decide, condition)
        return await self._partition_changes.run(lambda: self._decide_and_append(decide, condition))

    async def _decide_and_append(self, decide: Decide[S], condition: Condition) -> list[Any]:
        def encode_decision(state: S, position: LogPosition) -> tuple[list[Any], Any, LogPosition]:
            decision = decide(state)
            if isinstance(decision, str | bytes | bytearray | dict | NewRecord):
                raise TypeError(f"decide must return a list of records or None, not {type(decision).__name__}")
            records = [] if decision is None else list(decision)
            return records, encode_records(records, *self._formats) if records else None, position

        append = self._appender.append if condition == "partition" else self._appender.append_if_keys_unchanged
        connection, conflicts, deadline = self._state.connection, 0, None
        while True:
            records, encoded, position = await self._state.when_current(encode_decision)
            try:
                if records:
                    await append(*self._state.where, position, encoded)
                return records
            except ConflictError:  # The appender raises it only if no attempt was or can still be stored.
                conflicts, deadline = conflicts + 1, deadline or Deadline(connection.timeout)
                if not deadline.left():
                    raise
            if conflicts > 1:  # Writers that have collided repeatedly pause for a random time, of up to 128 ms.
                await connection.pause(random.uniform(0, 0.001 * 2 ** min(conflicts, 7)))

    async def read(self, look: Callable[[S], T]) -> T:
        """Returns the result of `look(state)`. Copy what must outlast that call, because the state goes on changing."""
        _arguments.function("look", look)
        self._state.check_caller()
        await self._state.check_retention()
        return await self._state.when_current(lambda state, _: look(state))

    async def snapshot(self) -> tuple[S, LogPosition]:
        """Returns a deep copy of the state and its position, from which a ledger can start in spite of retention."""
        self._state.check_caller()
        return await self._state.when_current(lambda state, position: (copy.deepcopy(state), position))
