"""The ledger keeps its state and position together, and appends only decisions about the current state."""
import asyncio
import signal
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
import varve
from client_steps import (
    COMPACTED,
    before_attempt,
    compact_to,
    fill,
    intercepted,
    lost_replies,
    open_transaction,
)
from varve_harness import wait_for


def add(balances, record):
    balances[record.key] += record.value


def accounts(client, topic, **options):
    defaults = {"partition": 0, "state": Counter(), "apply": add, "key_format": "text", "value_format": "json"}
    return client.ledger(topic, **defaults | options)


class Booking:
    """A decision that refuses to overdraw, and counts its calls."""

    def __init__(self, account, amount):
        self._account, self._amount, self.calls = account, amount, 0

    def __call__(self, balances):
        self.calls += 1
        if balances[self._account] + self._amount >= 0:
            yield varve.NewRecord(self._amount, key=self._account)


def test_threads_and_tasks_never_overdraw(shared_cluster, client, topic):
    async def in_tasks():
        async with varve.aio.Client(shared_cluster.servers) as other:
            shared = accounts(other, topic)
            return await asyncio.gather(*(shared.change(Booking("a", -1)) for _ in range(20)))

    ledger = accounts(client, topic)
    assert ledger.change(Booking("a", 25)) == [varve.NewRecord(25, key="a")]
    with ThreadPoolExecutor(4) as pool:
        in_threads = pool.map(ledger.change, [Booking("a", -1)] * 20)
        assert sum(map(len, [*asyncio.run(in_tasks()), *in_threads])) == 25
    assert ledger.read(dict) == {"a": 0}


def test_a_conflict_decides_again_but_a_lost_answer_does_not(client, topic):
    ledger, deposit, withdrawal = accounts(client, topic), Booking("a", 5), Booking("a", -10)
    with lost_replies("Append"):
        assert ledger.change(deposit)
    with lost_replies("Append", retryable=False), pytest.raises(varve.UnknownOutcomeError):
        ledger.change(deposit)
    with before_attempt("Append", 0, lambda: fill(client, topic, [b"-1"], key=b"a")):
        assert not ledger.change(withdrawal)
    assert (deposit.calls, withdrawal.calls, ledger.read(dict)) == (2, 2, {"a": 9})


def test_endless_conflicts_end_at_the_time_limit(client, topic, monkeypatch):
    monkeypatch.setattr("varve._ledger.Deadline", lambda _: varve._waiting.Deadline(0))
    with intercepted("Append", before=lambda: fill(client, topic, [b"1"])), pytest.raises(varve.ConflictError):
        accounts(client, topic).change(Booking("a", 1))


@pytest.mark.parametrize("error", [KeyboardInterrupt, ValueError])
def test_an_exception_in_the_middle_of_apply_counts_no_record_twice(client, topic, error):
    def apply(balances, record):
        add(balances, record)
        if record.offset == 1 and errors:
            raise errors.pop()

    errors, first = [error], Counter(a=100)
    fill(client, topic, [b"1", b"2", b"4"], key=b"a")
    ledger = accounts(client, topic, state=first, apply=apply)
    with pytest.raises(error):
        ledger.change(Booking("a", 1))
    with pytest.raises(ZeroDivisionError):
        ledger.change(lambda _: 1 / 0)
    assert (ledger.read(dict), ledger.state, first) == ({"a": 107}, {"a": 107}, {"a": 100})


@pytest.mark.parametrize("method", ["ListOffsets", "Fetch", "Append"])
def test_a_signal_handler_can_raise_during_a_call(client, topic, cleanup, method):
    ledger = accounts(client, topic)
    cleanup.callback(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, signal.default_int_handler))
    with before_attempt(method, 0, lambda: signal.raise_signal(signal.SIGUSR1)), pytest.raises(KeyboardInterrupt):
        ledger.change(Booking("a", 100))
    assert ledger.change(Booking("a", 1)) and ledger.read(dict) == {"a": 1}


def test_a_cancelled_task_leaves_the_ledger_usable(shared_cluster, client, topic):
    async def main():
        async with varve.aio.Client(shared_cluster.servers) as other:
            ledger = accounts(other, topic)
            task = asyncio.create_task(ledger.change(Booking("a", 100)))
            with before_attempt("Fetch", 1, task.cancel), pytest.raises(asyncio.CancelledError):
                await task
            assert 0 < ledger.state["a"] < 6
            await ledger.change(Booking("a", -1))
            return await ledger.read(dict)

    fill(client, topic, [b"1" + b" " * 400_000] * 6, key=b"a")
    assert asyncio.run(main()) == {"a": 5}


def test_it_decides_only_after_an_open_transaction(shared_cluster, client, topic, monkeypatch):
    finish = open_transaction(shared_cluster, topic, "5", key=b"a")
    ledger, withdrawal = accounts(client, topic), Booking("a", -5)
    with monkeypatch.context() as patch:
        patch.setattr("varve._ledger_state._WAIT_SECONDS", 0)  # This acts like the end of the time limit.
        with pytest.raises(varve.UnavailableError, match="a transaction is open at offset 0"):
            ledger.change(withdrawal)
    with before_attempt("Fetch", 1, lambda: finish(True)):
        assert ledger.change(withdrawal)
    assert withdrawal.calls <= 2  # The marker may follow the first decision.


def test_a_snapshot_continues_only_in_its_own_history(client, topic):
    first = accounts(client, topic)
    first.change(Booking("a", 5))
    state, position = first.snapshot()
    saved = {"state": state, "position": varve.LogPosition.from_text(position.to_text())}
    first.change(Booking("a", 1))
    assert first.read(dict) == accounts(client, topic, **saved).read(dict) == {"a": 6}
    client.delete_topic(topic)
    client.create_topic(topic)
    fill(client, topic, [b"1"])
    for ledger in first, accounts(client, topic, **saved):
        with pytest.raises(varve.NotFoundError, match="created again"):
            ledger.read(dict)


def test_it_follows_a_key_that_compaction_has_moved(shared_cluster, client, name):
    def move():
        for key, value in (b"b", large), (b"c", large), (b"a", "2"):
            shared_cluster.api.produce(name, [value], key=key)
        compact_to(shared_cluster, name, [large, large, "2"])

    large = "0" + " " * 700_000  # No reply holds two of them.
    client.create_topic(name, settings=COMPACTED)
    fill(client, name, [b"1"], key=b"a")
    with before_attempt("Fetch", 0, move):
        assert accounts(client, name).read(dict) == {"a": 2, "b": 0, "c": 0}


def test_it_never_keeps_a_key_whose_tombstone_has_expired(shared_cluster, client, name):
    def apply(table, record):
        table.pop(record.key) if record.value is None else table.update({record.key: record.value})

    def table(**options):
        return accounts(client, name, **{"state": {}, "apply": apply} | options)

    def tombstone_is_gone():
        fill(client, name, [b"3"], key=b"b")  # Only new records cause another pass.
        shared_cluster.varve("topic", "compact", name)
        with client.reader(name, stop_at_end=True) as reader:
            return all(record.key != b"a" for record in reader)

    client.create_topic(name, settings=COMPACTED)
    fill(client, name, [b"1"], key=b"a")
    idle = table()
    state, position = idle.snapshot()
    fill(client, name, [b"2", b"3"], key=b"b")
    compact_to(shared_cluster, name, ["1", "3"])
    assert table(state=state, position=position).read(dict) == {"a": 1, "b": 3}
    shared_cluster.varve("topic", "alter", name, "--set", "delete.retention.ms=1", "--yes")
    fill(client, name, [None], key=b"a")
    wait_for(tombstone_is_gone, "compaction", pause=0.2, seen=lambda: shared_cluster.api.read(name))
    resumed = table(state=state, position=position)
    for _ in range(2):
        with pytest.raises(varve.VarveError, match="older than delete.retention.ms"):
            resumed.read(dict)
    assert idle.read(dict) == {"b": 3}


def test_mistakes_raise(client, topic):
    async def coroutine_function(*_):
        pass

    fill(client, topic, [b"1"], key=b"a")
    ledger = accounts(client, topic)
    for error, call in [
            (TypeError, lambda: accounts(client, topic, apply=coroutine_function)),
            (TypeError, lambda: accounts(client, topic, apply=lambda state, record: state).snapshot()),
            (TypeError, lambda: ledger.change(coroutine_function)), (TypeError, lambda: ledger.change(lambda _: "12")),
            (ValueError, lambda: ledger.change(Booking("a", 1), condition="key")),
            (RuntimeError, lambda: ledger.read(lambda _: ledger.snapshot())),
            (varve.NotFoundError, accounts(client, topic, partition=1).snapshot),
            (varve.DecodeError, accounts(client, topic, key_format="json").snapshot)]:
        with pytest.raises(error):
            call()
    assert ledger.change(lambda _: None) == [] and ledger.read(dict) == {"a": 1}


@pytest.mark.parametrize(("account", "decisions"), [("b", 1), ("a", 2)])
def test_with_the_condition_for_keys_only_the_same_key_conflicts_and_nobody_waits(client, topic, account, decisions):
    def overtake():
        thread = threading.Thread(target=ledger.change, args=[Booking(account, 1)], kwargs={"condition": "keys"})
        thread.start()
        thread.join()

    ledger, deposit = accounts(client, topic), Booking("a", 5)
    with before_attempt("AppendIfKeysUnchanged", 0, overtake):
        assert ledger.change(deposit, condition="keys")
    assert deposit.calls == decisions and ledger.read(Counter.total) == 6
