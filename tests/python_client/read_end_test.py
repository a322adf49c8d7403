"""A read to the end is complete in spite of open transactions and compaction, or fails."""
import asyncio
import itertools

import pytest
import varve
from client_steps import COMPACTED, before_attempt, compact_to, fill, open_transaction, values


@pytest.mark.parametrize("commit", [False, True])
def test_it_waits_for_an_open_transaction_and_logs_that(shared_cluster, client, topic, commit, caplog, monkeypatch):
    async def read():
        async with varve.aio.Client(shared_cluster.servers) as other:
            return [each.value async for each in other.reader(topic, stop_at_end=True)]

    monkeypatch.setattr("varve._read_end._WARNING_SECONDS", 0)
    finish = open_transaction(shared_cluster, topic, "open")
    open_transaction(shared_cluster, topic, "committed")(True)
    with before_attempt("ListOffsets", 5, lambda: finish(commit)):
        assert asyncio.run(read()) == [b"open"] * commit + [b"committed"]
    assert caplog.text.count("a transaction is open at offset 0 in partition 0") == 1


def test_only_a_chosen_timeout_limits_the_wait(shared_cluster, topic, monkeypatch):
    finish = open_transaction(shared_cluster, topic, "open")
    monkeypatch.setattr("varve._read_end.Deadline", lambda seconds: varve._waiting.Deadline(seconds and 0))
    with varve.Client(shared_cluster.servers, timeout=60) as client:
        with pytest.raises(varve.UnavailableError, match="DEADLINE_EXCEEDED: a transaction is open at offset 0"):
            client.reader(topic, stop_at_end=True, wait_for_transactions=True)
        with pytest.raises(ValueError, match="needs stop_at_end"):
            client.reader(topic, wait_for_transactions=True)
    with varve.Client(shared_cluster.servers) as client, before_attempt("ListOffsets", 5, lambda: finish(True)):
        assert values(client.reader(topic, stop_at_end=True)) == [b"open"]


def test_the_end_follows_a_key_that_compaction_has_moved(shared_cluster, client, name, monkeypatch):
    def move():
        shared_cluster.api.produce(name, [version := f"a{next(versions)}"], key=b"a")
        compact_to(shared_cluster, name, ["b", version])

    versions = itertools.count(2)
    client.create_topic(name, settings=COMPACTED)
    fill(client, name, [b"b"], key=b"b")
    fill(client, name, [b"a1"], key=b"a")
    with before_attempt("Fetch", 0, move):
        assert values(client.reader(name, stop_at_end=True)) == [b"b", b"a2"]
    monkeypatch.setattr("varve._fetcher.MOST_ROUNDS", 1)
    with before_attempt("Fetch", 0, move), pytest.raises(varve.VarveError, match="compaction has overtaken"):
        values(client.reader(name, stop_at_end=True))


@pytest.mark.parametrize(("first", "last"), [("compact", "delete"), ("delete", "compact")])
def test_the_cleanup_policy_may_change_during_the_read(shared_cluster, client, name, monkeypatch, first, last):
    def move():
        shared_cluster.varve("topic", "alter", name, "--set", "cleanup.policy=compact", "--yes")
        shared_cluster.api.produce(name, ["a2"], key=b"a")
        compact_to(shared_cluster, name, [large, large, "a2"])
        shared_cluster.varve("topic", "alter", name, "--set", f"cleanup.policy={last}", "--yes")

    large = "x" * 700_000  # No reply holds two of them.
    client.create_topic(name, settings={"cleanup.policy": first})
    for key, value in (b"b", large), (b"c", large), (b"a", "a1"):
        shared_cluster.api.produce(name, [value], key=key)
    # The regular check of the topic always sees that compaction is off.
    monkeypatch.setattr("varve._fetcher._TOPIC_CHECK_SECONDS", 0 if last == "delete" else 3600)
    with before_attempt("Fetch", 1, move):
        assert [each.key for each in client.reader(name, stop_at_end=True)] == [b"b", b"c", b"a"]


def test_markers_and_aborted_records_do_not_move_the_end(shared_cluster, client, name):
    client.create_topic(name, settings=COMPACTED)
    open_transaction(shared_cluster, name, "aborted")(False)
    open_transaction(shared_cluster, name, "committed")(True)
    with before_attempt("Fetch", 0, lambda: shared_cluster.api.produce(name, ["later"], key=b"k")):
        assert values(client.reader(name, stop_at_end=True)) == [b"committed"]
