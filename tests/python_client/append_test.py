"""Conditional appends, the reader's position, and the examples of their guide."""
import asyncio
import itertools
import pickle
import re
import subprocess
import sys

import pytest
import varve
from client_steps import fill, intercepted, lost_replies, package_environment, values
from varve_harness import SOURCE, wait_for
from varve_harness.programs import program

EXAMPLES = {"python": SOURCE / "client/python/examples/accounts.py", "cpp": SOURCE / "client/examples/accounts.cc"}


def append(client, topic, expected, *records):
    return client.append(topic, records, partition=0, expected_offset=expected)


def read(client, topic, **options):
    with client.reader(topic, stop_at_end=True, **options) as reader:
        return values(reader), reader.position(0)


def test_records_are_stored_together_or_not_at_all(client, topic):
    end = append(client, topic, 0, b"a", varve.NewRecord(None, key=b"k", headers={"h": "v"}, timestamp_ms=5))
    for wrong in (0, 1, 3):
        with pytest.raises(varve.ConflictError) as conflict:
            append(client, topic, wrong, b"x", b"y")
        assert (conflict.value.end_offset, conflict.value.outcome) == (2, "NOT_APPLIED")
    assert append(client, topic, end, b"c") == 3
    assert read(client, topic) == ([b"a", None, b"c"], 3)
    assert next(client.reader(topic, start=1))[3:] == (b"k", None, 5, (("h", b"v"),))


@pytest.mark.parametrize(("changes", "error"), [
    ({"records": []}, ValueError), ({"records": "text"}, TypeError), ({"partition": None}, TypeError),
    ({"expected_offset": -1}, ValueError), ({"expected_offset": None}, TypeError),
    ({"partition": 1}, varve.NotFoundError), ({"records": ["x" * 700_000] * 2}, varve.VarveError)])
def test_bad_input_stores_nothing(client, topic, changes, error):
    with pytest.raises(error):
        client.append(topic, value_format="text", **{"records": ["a"], "partition": 0, "expected_offset": 0} | changes)
    assert read(client, topic) == ([], 0)


def test_one_of_many_tasks_wins(shared_cluster, client, topic):
    async def compete():
        async with varve.aio.Client(shared_cluster.servers) as shared:
            return await asyncio.gather(*(append(shared, topic, 0, b"%d" % number) for number in range(20)),
                                        return_exceptions=True)

    results = asyncio.run(compete())
    assert sum(isinstance(each, varve.ConflictError) for each in results) == 19
    assert read(client, topic) == ([b"%d" % results.index(1)], 1)


def test_a_retry_finds_its_own_write_behind_later_records(shared_cluster, client, topic):
    with intercepted("Append", after=lambda: shared_cluster.api.produce(topic, ["other"])), lost_replies("Append"):
        assert append(client, topic, 0, b"own") == 1
    assert read(client, topic)[0] == [b"own", b"other", b"other"]
    with lost_replies("Append", retryable=False), pytest.raises(varve.UnknownOutcomeError):
        append(client, topic, 3, b"unanswered")


@pytest.mark.parametrize(("expected", "error"), [(0, varve.ConflictError), (2, varve.UnknownOutcomeError)])
def test_a_retry_reports_a_conflict_only_if_no_attempt_can_still_succeed(client, topic, expected, error):
    fill(client, topic, [b"a"])
    attempts = itertools.count()

    def lose_first():
        if next(attempts) == 0:
            raise varve.UnavailableError("UNAVAILABLE", "delayed", outcome="UNKNOWN", retryable=True)

    with intercepted("Append", before=lose_first), pytest.raises(error):
        append(client, topic, expected, b"x")


def append_keys(client, topic, since, *keys, partition=0):
    return client.append_if_keys_unchanged(topic, [varve.NewRecord(key, key=key) for key in keys],
                                           partition=partition, since=since)


def test_one_task_wins_each_key(shared_cluster, client, topic):
    async def compete():
        async with varve.aio.Client(shared_cluster.servers) as shared:
            return await asyncio.gather(*(append_keys(shared, topic, 0, b"%d" % (number % 5)) for number in range(20)),
                                        return_exceptions=True)

    assert sum(isinstance(each, varve.ConflictError) for each in asyncio.run(compete())) == 15
    assert sorted(read(client, topic)[0]) == [b"0", b"1", b"2", b"3", b"4"]


def test_an_append_of_keys_is_stored_once_and_returns_no_position(client, topic):
    append_keys(client, topic, 0, b"a")
    with lost_replies("AppendIfKeysUnchanged"):
        stored = append_keys(client, topic, 0, b"b", b"c")
    assert stored == varve.AppendedRecords(1, 2)
    with pytest.raises(TypeError):
        append_keys(client, topic, stored, b"d")
    with pytest.raises(ValueError, match="record 1 has no key"):
        append_keys(client, topic, 0, b"d", None)
    with lost_replies("AppendIfKeysUnchanged", retryable=False), pytest.raises(varve.UnknownOutcomeError):
        append_keys(client, topic, 0, b"d")
    with pytest.raises(varve.ConflictError):
        append_keys(client, topic, 0, b"d")
    assert read(client, topic)[0] == [b"a", b"b", b"c", b"d"]


def test_keys_conflict_with_an_open_transaction_until_it_is_read(client, topic):
    before = read(client, topic)[1]
    with client.producer(transactional_id=topic) as producer, producer.transaction():
        producer.send(topic, b"open", key=b"a").result()
        with pytest.raises(varve.ConflictError):
            append_keys(client, topic, before, b"a")
    wait_for(lambda: read(client, topic)[1] == 2, "the marker")
    assert append_keys(client, topic, read(client, topic)[1], b"a").first_offset == 2


def test_a_key_is_accepted_only_in_the_partition_that_has_its_whole_history(shared_cluster, client, name):
    client.create_topic(name, partitions=2)
    keys = {(varve.partition_of_key(key, 2), varve.partition_of_key(key, 3)): key
            for key in (b"%d" % number for number in range(99))}
    with client.producer() as producer:
        assert producer.send(name, b"", key=keys[1, 1]).result().partition == 1
    assert client.partition_of_key(name, keys[1, 1].decode(), key_format="text") == 1
    with pytest.raises(varve.VarveError, match="record 1 .* belongs to partition 1 of 2"):
        append_keys(client, name, 0, keys[0, 0], keys[1, 1])
    append_keys(client, name, 0, keys[0, 2])
    shared_cluster.varve("topic", "add-partitions", name, "--partitions", 3)
    wait_for(lambda: all(broker.call("GetTopic", name=name).topic.partition_count == 3 for broker in shared_cluster),
             "the new partition")
    for partition, since in (0, 1), (2, 0):
        with pytest.raises(varve.VarveError, match="moved from partition 0 to 2"):
            append_keys(client, name, since, keys[0, 2], partition=partition)
    assert append_keys(client, name, 0, keys[0, 0]).first_offset == 1


def test_the_readers_position_passes_markers_but_no_unread_record(client, topic):
    with client.producer(transactional_id=topic) as producer, client.reader(topic) as reader:
        with producer.transaction():
            producer.send(topic, b"a")
            producer.send(topic, b"b")
        assert reader.position(0) == 0
        assert (next(reader).value, reader.position(0)) == (b"a", 1)
        assert next(reader).value == b"b"
        with pytest.raises(KeyError), producer.transaction():
            producer.send(topic, b"aborted").result()
            raise KeyError
        wait_for(lambda: not reader.poll(0.1) and reader.position(0) == 5, "the position after both markers")
        assert reader.positions() == {0: 5}
        assert read(client, topic) == ([b"a", b"b"], 5)
        assert vars(reader.position(0)) == vars(read(client, topic, start="end")[1])
        assert reader.position(0).leader_epoch and reader.position(0).topic_id


def test_the_readers_position_passes_a_compacted_end(cluster):
    def compacted():
        cluster[1].restart()  # A tombstone expires only after a later entry, such as that of a new term.
        cluster.api.leader("t")
        cluster.varve("topic", "compact", "t")
        return not cluster.api.read("t")

    cluster.create_topic("t", settings={"cleanup.policy": "compact", "delete.retention.ms": 0})
    cluster.api.produce("t", ["a", None], key=b"k")
    wait_for(compacted, "compaction to remove both records", pause=1)
    with varve.Client(cluster.servers) as client:
        assert append(client, "t", read(client, "t")[1], varve.NewRecord(b"b", key=b"k")) == 3


def test_a_position_of_a_deleted_topic_does_not_match(client, topic):
    fill(client, topic, [b"old"])
    old = pickle.loads(pickle.dumps(read(client, topic)[1]))
    client.delete_topic(topic)
    client.create_topic(topic)
    assert append(client, topic, 0, b"new") == old
    with pytest.raises(varve.NotFoundError, match="another topic"):
        append(client, topic, old, b"x")
    with pytest.raises(varve.NotFoundError, match="created again"):
        read(client, topic, start=old)


@pytest.mark.parametrize("count", [0, 3])
def test_a_running_reader_does_not_continue_in_a_new_topic(client, topic, monkeypatch, count):
    monkeypatch.setattr("varve._fetcher._TOPIC_CHECK_SECONDS", 3600)
    fill(client, topic, [b"old"])
    fetches = itertools.count()

    def replace_before_second():
        if next(fetches) == 1:
            client.delete_topic(topic)
            client.create_topic(topic)
            fill(client, topic, [b"new"] * count)

    with intercepted("Fetch", before=replace_before_second), client.reader(topic) as reader:
        assert next(reader).value == b"old"
        with pytest.raises(varve.NotFoundError, match="created again"):
            next(reader)


@pytest.mark.parametrize("gap", [0, 100])
def test_a_position_that_a_restore_has_discarded_does_not_match(make_cluster, tmp_path, gap):
    cluster = make_cluster(1, {"object_store.url": f"file://{tmp_path}", "backup.interval": "0s"})
    cluster.create_topic("t")
    cluster.create_topic("wide", partitions=4)
    with varve.Client(cluster.servers) as client:
        append(client, "t", 0, varve.NewRecord(b"5", key=b"anna"))
        cluster.cli.await_success("backup", "now")
        lost = append(client, "t", 1, *[b"lost"] * (gap + 1))
    cluster.close()
    cluster = make_cluster(1, {"restore": f"file://{tmp_path}", "restore.offset_gap": str(gap)})
    with varve.Client(cluster.servers) as client:
        assert read(client, "t") == ([b"5"], 1 + gap)
        subprocess.run([program("EXAMPLE_ACCOUNTS"), cluster.servers, "t", "anna", "-5"], check=True, timeout=60)
        end = read(client, "t")[1]
        assert end == lost
        with pytest.raises(varve.VarveError, match="LOG_DIVERGED|UNKNOWN_TOPIC"):
            append(client, "t", lost, b"x")
        with pytest.raises(varve.VarveError, match="LOG_DIVERGED"):
            append(client, "t", varve.LogPosition(lost, lost.leader_epoch), b"x")
        with pytest.raises(varve.VarveError, match="LOG_DIVERGED"):
            append_keys(client, "t", varve.LogPosition(lost, lost.leader_epoch), b"x")
        with pytest.raises(varve.GapError, match="LOG_DIVERGED"):
            read(client, "t", start=varve.LogPosition(lost, lost.leader_epoch))
        # A restore dates the partitions anew, which must not look as if the topic had grown.
        for key in (b"%d" % number for number in range(8)):
            append_keys(client, "wide", gap, key, partition=client.partition_of_key("wide", key))
        assert read(client, "t", start=end) == ([], end)
        assert append(client, "t", end, b"y") == end + 1


def test_no_process_of_the_examples_can_overdraw(shared_cluster, client, topic, cleanup):
    append(client, topic, 0, varve.NewRecord(b"100", key=b"anna"))
    processes = []
    for command in [[sys.executable, EXAMPLES["python"]], [program("EXAMPLE_ACCOUNTS")]] * 2:
        processes.append(subprocess.Popen([*command, shared_cluster.servers, topic, "anna", *["-1"] * 40],
                                          env=package_environment(), stdout=subprocess.PIPE, text=True))
        cleanup.callback(processes[-1].kill)
    answers = [word for process in processes for word in process.communicate(timeout=120)[0].split()]
    assert sorted(answers) == ["accepted"] * 100 + ["refused"] * 60
    assert sum(map(int, read(client, topic)[0])) == 0


def test_the_examples_refuse_a_trimmed_history(shared_cluster, client, topic):
    append(client, topic, 0, *(varve.NewRecord(amount, key=b"anna") for amount in (b"5", b"1")))
    shared_cluster.varve("topic", "trim", topic, "--before", 1, "--yes")
    for command in [sys.executable, EXAMPLES["python"]], [program("EXAMPLE_ACCOUNTS")]:
        result = subprocess.run([*command, shared_cluster.servers, topic, "anna", "-6"], env=package_environment(),
                                capture_output=True, text=True, timeout=60, check=False)
        assert result.returncode and "OFFSET_OUT_OF_RANGE" in result.stderr


@pytest.mark.parametrize("language", EXAMPLES)
def test_the_guide_quotes_the_examples(language):
    guide = (SOURCE / "docs/guides/conditional-appends.md").read_text()
    lines = re.search(f"```{language}\n(.*?)```", guide, re.DOTALL)[1].splitlines()
    example = map(str.strip, EXAMPLES[language].read_text().splitlines())
    assert all(line.strip() in example for line in lines if line)  # It consumes the example, so the order counts.
