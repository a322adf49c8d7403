"""The comparison, the shrinker and the lists, without Kafka or RabbitMQ."""
import contextlib
import random

import pytest

from amqp_driver import AmqpDriver
from comparison import Comparison, Difference, Mismatch, Op, shrink
from intended import INTENDED, INTENDED_FOR_SHARING
from kafka_driver import KafkaDriver
from search import search, show
from sequences import AMQP_AREAS, FLAG, KAFKA_AREAS, area, op
from share_sequences import SHARE_AREAS
from varve_harness import SOURCE

STACK_AREA = area([], {op("push", marked=FLAG, loud=FLAG): 8, op("pop"): 3, op("reverse"): 3})
TRIGGER = [Op("push", marked=True), Op("reverse")]


class Stack:
    def __init__(self):
        self.items = []

    def apply(self, op):
        if op.name == "push":
            self.items.append(bool(op["marked"]))
        if op.name == "reverse":
            self.items.reverse()
        return {"top": self.items.pop()} if op.name == "pop" and self.items else {}

    def state(self):
        return {"size": len(self.items)}

    def close(self):
        pass


class LossyStack(Stack):
    def apply(self, op):
        if op.name == "reverse":
            self.items = [marked for marked in self.items if not marked]
        return super().apply(op)


@pytest.mark.parametrize("seed", range(5))
def test_a_planted_defect_shrinks_to_its_cause(seed):
    comparison = Comparison(LossyStack, Stack, patience=0)
    noise = [each for each in STACK_AREA(random.Random(seed)) if each.name != "reverse"]
    mismatch = comparison.run([*noise, Op("push", loud=True, marked=True), Op("reverse")])
    assert len(mismatch.ops) > 15
    assert repr(comparison.minimal(mismatch).ops) == repr(TRIGGER)


def test_shrinking_keeps_the_kind_of_mismatch_and_its_limit():
    ops, runs = [Op(name) for name in "abcdef"], []

    def run(candidate):
        runs.append(candidate)
        return Mismatch(candidate, "first" if ops[2] in candidate else "second", 0, 1, {})

    first = Mismatch(ops, "first", 0, 1, {})
    assert len(shrink(first, run, attempts=2).ops) == 4 and len(runs) == 2
    assert [each.name for each in shrink(first, run).ops] == ["c", "f"]


def test_a_search_fails_with_the_seed_and_the_short_sequence():
    assert search(Comparison(Stack, Stack), STACK_AREA)[0].startswith("compared")
    with pytest.raises(pytest.fail.Exception, match=r"VARVE_SEED=\d+: 'size' is 0 in varve and 1 in the reference"):
        search(Comparison(LossyStack, Stack, patience=0), STACK_AREA)


@pytest.mark.parametrize("diverges", [False, True])
def test_a_listed_difference_excuses_only_what_it_matches(diverges):
    entry = Difference("One is lost.", lambda m: m.kind == "size" and m.reference - m.varve == 1, TRIGGER, diverges)
    comparison = Comparison(LossyStack, Stack, [entry], patience=0)
    assert show(comparison, entry).key == "size"
    assert comparison.run([Op("push", marked=True), *TRIGGER]).reference == 2
    assert (comparison.run([*TRIGGER, Op("pop")]) is None) == diverges


def test_a_state_may_arrive_late():
    late, states = Stack(), iter([{"size": 0}, {"size": 0}, {"size": 1}])
    late.state = lambda: next(states)
    assert Comparison(lambda: late, Stack).run([Op("push")]) is None


def test_a_seed_determines_its_sequence():
    for generate in [*KAFKA_AREAS.values(), *SHARE_AREAS.values(), *AMQP_AREAS.values()]:
        first, again, other = (repr(generate(random.Random(seed))) for seed in (1, 1, 2))
        assert first == again != other


@pytest.mark.parametrize("reference", INTENDED)
def test_the_guide_states_every_intended_difference(reference):
    page = (SOURCE / f"docs/guides/coming-from-{reference}.md").read_text()
    section = " ".join(page.split("\n## Differences\n")[1].split("\n## ")[0].split())
    entries = [*INTENDED[reference].values(), *(INTENDED_FOR_SHARING.values() if reference == "kafka" else ())]
    assert [entry.text for entry in entries if entry.text not in section] == []


def test_the_kafka_driver_sees_committed_records_and_offsets(shared_cluster):
    with contextlib.closing(KafkaDriver(shared_cluster[1].kafka, None)) as driver:
        for each in [Op("create"), Op("init", transactional=True), Op("produce", producer="p"),
                     Op("end", producer="p", abort=True), Op("produce", keys="b", at=7), Op("commit", offset=3)]:
            assert driver.apply(each)["error"] == 0
        assert {"records 0": [(2, b"b", b"2", 7)], "committed_offset 0": 3}.items() <= driver.state().items()


def test_the_amqp_driver_sees_messages_and_errors(shared_cluster):
    with contextlib.closing(AmqpDriver(shared_cluster[1].amqp)) as driver:
        assert driver.apply(Op("get")) == {"error": 404}
        for name in ("declare", "publish", "publish", "get"):
            driver.apply(Op(name))
        assert {"received 0": ["01"], "ready a": 1, "routing_key 0.0": "a"}.items() <= driver.state().items()
