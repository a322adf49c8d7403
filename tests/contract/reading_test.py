"""A gap is only what no longer exists, a read to the end is complete, and a ledger keeps its state."""
import concurrent.futures
import itertools
import subprocess

from scenario import INTERFACES, LOOPS, scenario
from stage import numbers
from varve_harness import program, wait_for

ZSTD = {"compression.type": "zstd"}
TO_THE_END = (*LOOPS, "cli")


def serve(stage, way):
    """Starts a loop with default options over the stage's topic."""
    if way == "reader":
        (member := stage.start()).do("reader", topic=stage.name, start=[0, 0, []])
        member.serve("loop")
    else:
        member = stage.join()
        member.serve(way, **({"transactional_id": stage.name} if way == "transform" else {}))
    return member


@scenario(LOOPS, way=["run", "transform", "reader"])
def test_deleted_records_are_logged_and_passed(stage, way):
    values = stage.create_with(30)
    stage.set_offset(10)
    stage.trim(20)
    member = serve(stage, way)
    stage.await_finished(values[20:])
    stage.wait(lambda: member.problems("continues at offset 20"), "the gap in the log")
    assert member.seen() == values[20:]


@scenario(LOOPS)
def test_a_reader_refuses_a_position_beyond_the_end(stage):
    stage.create_with(5)
    (reader := stage.start()).do("reader", topic=stage.name, start=[9, 0, []])
    assert reader.error_of("poll").reason == "OFFSET_OUT_OF_RANGE" and not reader.calls


@scenario(LOOPS, way=["run", "transform", "reader"])
def test_a_large_compressed_record_is_no_gap(stage, way):
    stage.create(settings=ZSTD)
    stage.fill(["first", "large".ljust(9 << 20, "."), "last"])
    member = serve(stage, way)
    stage.await_finished(["last"])
    assert member.seen() == ["first", "large".ljust(40, "."), "last"] and not member.problems()


@scenario(INTERFACES, batches=["one", "many"])
def test_a_poll_is_small_however_well_the_records_are_compressed(stage, batches):
    stage.create(settings=ZSTD)
    values = [number.ljust(500_000, ".") for number in numbers(24)]
    for batch in [values] if batches == "one" else [[value] for value in values]:
        stage.fill(batch)
    (reader := stage.start()).do("reader", topic=stage.name)
    while len(reader.calls) < len(values):
        assert reader.do("poll") <= 6
    assert reader.seen() == [value[:40] for value in values]


@scenario(INTERFACES)
def test_a_consumer_commits_each_part_of_a_large_compressed_batch(stage):
    stage.create(settings=ZSTD)
    stage.fill(values := [number.ljust(50_000, ".") for number in numbers(100)])
    stage.set_offset(3)
    member = stage.join(max_records=7)
    while len(member.calls) < len(values) - 3:
        member.do("poll")
        member.do("commit")
        assert stage.committed() == 3 + len(member.calls)
    assert member.seen() == [value[:40] for value in values[3:]]


class Transaction:
    _numbers = itertools.count()

    def __init__(self, stage, value):
        """Begins with a record in partition 0."""
        self._stage, self._name = stage, f"{stage.name}-{next(self._numbers)}"
        self._producer = stage.api.init_producer(self._name, transaction_timeout_ms=900_000)
        self.send(value, 0)

    def send(self, value, partition):
        self._stage.api.produce(self._stage.name, [value], partition=partition, producer=self._producer,
                                transactional_id=self._name)

    def commit(self, value):
        """Ends with a record in partition 1."""
        self.send(value, 1)
        self._stage.api.end_transaction(self._name, self._producer, True)


class ReadToEnd:
    """A read in the background. `result` has its values."""

    def __init__(self, stage, timeout=None, uncommitted=False):
        self._stage = stage
        if stage.interface == "cli":
            self._errors = stage.cluster.directory / f"{stage.name}.stderr"
            flags = ["--timeout", f"{timeout}s"] * bool(timeout) + ["--isolation", "uncommitted"] * uncommitted
            self.result = self._run_command("consume", stage.name, "-e", *flags)
        else:
            self._driver = stage.start()
            self.result = self._driver.begin("read_to_end", topic=stage.name, uncommitted=uncommitted,
                                             **({"timeout": timeout} if timeout else {}))

    def _run_command(self, *arguments):
        def finish():
            output = process.communicate()[0]
            assert process.returncode == 0, self._errors.read_text()
            return output.split()

        cluster, pool = self._stage.cluster, concurrent.futures.ThreadPoolExecutor(1)
        with self._errors.open("w") as errors:
            process = cluster.spawn([program("VARVE"), *arguments, "--server", cluster.servers], text=True,
                                    env=cluster.cli.environment, stdout=subprocess.PIPE, stderr=errors)
        self._stage.cleanup.callback(pool.shutdown)
        self._stage.cleanup.callback(process.kill)
        return pool.submit(finish)

    def await_waiting(self):
        def is_waiting():
            assert not self.result.done(), f"the read has ended with {self.result.result()}"
            return "waits for" in (self._errors.read_text() if self._stage.interface == "cli"
                                   else "".join(self._driver.stderr()))

        self._stage.wait(is_waiting, "the read to report its wait")


@scenario(TO_THE_END)
def test_a_read_to_the_end_has_the_transactions_that_it_waited_for(stage):
    stage.create(partitions=2)
    waited_for = Transaction(stage, "-1")
    Transaction(stage, "-20").commit("+20")
    read = ReadToEnd(stage)
    read.await_waiting()
    waited_for.commit("+1")
    assert sorted(read.result.result(60)) == ["+1", "+20", "-1", "-20"]


@scenario(TO_THE_END)
def test_transactions_that_always_overlap_do_not_keep_a_read_from_its_end(stage):
    def overlap():
        nonlocal older
        newer = Transaction(stage, "later")
        older.commit("later")
        older = newer
        return read.result.done()

    stage.create(partitions=2)
    older = Transaction(stage, "later")
    Transaction(stage, "-20").commit("+20")
    read = ReadToEnd(stage)
    stage.wait(overlap, "the end of the read")
    assert sorted(set(read.result.result()) - {"later"}) == ["+20", "-20"]


@scenario(TO_THE_END)
def test_a_transaction_that_outlasts_a_chosen_timeout_fails_the_read(stage):
    stage.create(partitions=2)
    Transaction(stage, "open")
    # On a busy machine, the time may be over before a broker has answered.
    wait_for(lambda: "a transaction is open at offset 0" in str(ReadToEnd(stage, timeout=1).result.exception(60)),
             "the error that names the transaction")
    assert ReadToEnd(stage, uncommitted=True).result.result(60) == ["open"]


def alter(stage, setting):
    stage.cluster.varve("topic", "alter", stage.name, "--set", setting)


@scenario(LOOPS, setting=["retention.ms=86400000", "retention.bytes=1000000000"])
def test_a_ledger_refuses_a_retention_unless_it_has_a_snapshot(stage, setting):
    stage.create_with(2)
    (ledger := stage.start()).do("ledger", topic=stage.name)
    assert ledger.do("ledger_keys") == ["0", "1"]
    alter(stage, setting)
    error = stage.wait(lambda: ledger.error_of("ledger_keys"), "the refusal")
    assert error.reason == "INVALID_CONFIG" and setting in str(error)
    ledger.do("ledger", topic=stage.name)
    assert ledger.error_of("ledger_keys").reason == "INVALID_CONFIG"
    ledger.do("ledger_from_snapshot", topic=stage.name)
    assert ledger.do("ledger_keys") == ["0", "1"]


@scenario(LOOPS)
def test_a_ledger_accepts_a_retention_that_does_not_apply(stage):
    stage.create(settings={"cleanup.policy": "compact", "retention.ms": 86_400_000})
    stage.fill(["kept"])
    (ledger := stage.start()).do("ledger", topic=stage.name)
    assert ledger.do("ledger_keys") == ["kept"]


@scenario(LOOPS)
def test_a_ledger_has_the_whole_transaction_that_it_waited_for(stage):
    stage.create()
    (ledger := stage.start()).do("ledger", topic=stage.name)
    assert ledger.do("ledger_keys") == []
    producer = stage.api.init_producer(stage.name, transaction_timeout_ms=900_000)
    for sequence, key in enumerate(numbers(4)):  # No reply holds two of them.
        stage.api.produce(stage.name, [bytes(900_000)], key=key.encode(), producer=producer, sequence=sequence,
                          transactional_id=stage.name)
        if sequence == 0:
            keys = ledger.begin("ledger_keys")
    stage.api.end_transaction(stage.name, producer, True)
    assert keys.result(60) == numbers(4)


@scenario(LOOPS)
def test_a_ledger_whose_first_call_failed_misses_no_tombstone(stage):
    def is_expired():
        stage.fill(["other"])
        stage.cluster.varve("topic", "compact", stage.name)
        return all(each.key != b"voucher" for each in stage.api.fetch(stage.name, 0).records)

    stage.create(settings={"cleanup.policy": "compact", "delete.retention.ms": 1})
    stage.fill(["voucher"])
    producer = stage.api.init_producer(stage.name, transaction_timeout_ms=900_000)
    stage.api.produce(stage.name, ["v"], key=b"other", producer=producer, transactional_id=stage.name)
    (ledger := stage.start(client_timeout=2)).do("ledger", topic=stage.name, timeout=2)
    stage.wait(lambda: "offset 1" in str(ledger.error_of("ledger_keys")), "a call that stops at the transaction")
    stage.api.end_transaction(stage.name, producer, True)
    stage.api.call("Produce", topic=stage.name, items=[{"partition": 0, "records": {"records": [{"key": b"voucher"}]}}])
    stage.wait(is_expired, "the tombstone to expire", pause=0.5)
    stage.wait(lambda: not ledger.error_of("ledger_keys"), "a call within the short timeout")
    assert ledger.do("ledger_keys") == ["other"]
