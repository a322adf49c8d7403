"""The judges of the soak test accept a sound run, and report each planted fault."""
import pytest
from accounting import Account, Findings, stalled, wrong_keys
from resources import PARTS, Samples


@pytest.fixture
def findings():
    return Findings()


def account_of_three(findings, redelivery=False):
    account = Account("load", findings, lambda number: 20, redelivery)
    return account, [account.issue()[1] for _ in range(3)]


@pytest.mark.parametrize(("acknowledged", "received", "redelivery", "expected"), [
    ({0: 0, 1: 1}, [(0, 0), (1, 1), (2, 2)], False, None),
    ({0: 0, 1: 1}, [(0, 0), (1, 1), (0, 0)], True, None),
    ({0: 0, 1: 1}, [(0, 0), (1, 1), (0, 0)], False, "the reader went back"),
    ({0: 0, 1: 1}, [(0, 0)], True, "acknowledged records were not received"),
    ({0: 0}, [(0, 0), (0, 1)], True, "a record is at two places"),
    ({0: 0}, [(0, 1)], True, "a record is at two places"),
    ({0: 0}, [(0, 0), (1, 0)], True, "two records are at one place"),
    ({}, [(1, 0), (0, 1)], True, "records are out of order")])
def test_numbers_and_offsets(findings, acknowledged, received, redelivery, expected):
    account, values = account_of_three(findings, redelivery)
    for number, offset in acknowledged.items():
        account.acknowledge(number, (0, offset))
    for number, offset in received:
        account.receive(values[number], (0, offset))
    account.check()
    assert list(findings.counts) == ([f"load: {expected}"] if expected else [])


def test_a_message_may_arrive_before_its_confirmation_but_must_arrive(findings):
    account, values = account_of_three(findings)
    account.receive(values[0])
    account.acknowledge(0)
    account.acknowledge(1)
    assert account.missing() == [1] and not account.missing(seconds=3600) and not findings.counts


def test_a_changed_or_invented_value(findings):
    account, values = account_of_three(findings)
    for value in values[0][:-1], account.value(3), b"":
        account.receive(value)
    assert findings.counts == {"load: a record has a value that nobody sent": 3} and not account.received


def test_an_aborted_record(findings):
    account, values = account_of_three(findings)
    account.hide([0, 1, 2])
    account.receive(values[0], (0, 0))
    account.reveal([1, 2])
    account.receive(values[1], (0, 1))
    assert findings.counts == {"load: an uncommitted record is visible": 1}
    account.hide([1])
    assert findings.counts == {"load: an uncommitted record is visible": 2}


@pytest.mark.parametrize(("numbers", "differs"), [([0, 1], False), ([0], True), ([1, 0], True), ([0, 1, 2], True)])
def test_a_further_read(findings, numbers, differs):
    account, values = account_of_three(findings)
    for number in 0, 1:
        account.acknowledge(number, (0, number))
    account.compare(0, 0, 3, [(number, values[number]) for number in numbers], "the copy")
    assert list(findings.counts) == ["load: the copy differs"] * differs


def test_compaction_keeps_the_last_value_of_each_key():
    written = {"kept": 2, "deleted": None}
    assert not wrong_keys(written, [("kept", 1), ("deleted", 1), ("kept", 2), ("deleted", None)])
    assert not wrong_keys(written, [("kept", 2)])
    assert wrong_keys(written, []) == ["kept"]
    assert wrong_keys(written, [("kept", 1), ("deleted", 1), ("foreign", 1)]) == ["deleted", "foreign", "kept"]


def test_a_load_that_stands_still_for_one_part():
    assert stalled([{"a": 0, "b": 0}, {"a": 1, "b": 1}, {"a": 2, "b": 1}, {"a": 3, "b": 2}]) == [("b", 2)]


@pytest.mark.parametrize(("owner", "resource", "values", "grows"), [
    ("survivor", "memory MiB", [20, 50, 80, 100, 105], False),
    ("survivor", "memory MiB", [40, 60, 80, 100, 120], True),
    ("survivor", "descriptors", [100, 100, 120, 150, 180], True),
    ("survivor", "threads", [30, 30, 30, 35, 40], True),
    ("survivor", "threads", [30, 30, 30, 30], True),
    ("restarted", "memory MiB", [40, 60, 80, 50, 120], False),
    ("restarted", "disk MiB", [40, 80, 120, 160, 200], True)])
def test_levelling(owner, resource, values, grows):
    samples = Samples()
    for part, value in zip(range(PARTS), values, strict=False):
        for sample in value, value, 1000 * part:  # A single peak must not decide.
            samples.add(part, owner, resource, sample)
    assert len(samples.growing("survivor")) == grows
    assert f"{resource}, {owner}" in samples.table(90)
