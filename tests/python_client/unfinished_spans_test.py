"""The account of a partition's unfinished records is exact, and small."""
import random
import types

import pytest
from varve import _unfinished
from varve._unfinished import Unfinished
from varve.testing import make_record

END = types.SimpleNamespace(leader_epoch=1)
RECORD = make_record(b"")


def records(offsets):
    return [RECORD._replace(offset=offset) for offset in offsets]


def first(unfinished):
    return unfinished.first()[0] if unfinished else None


def size(unfinished):
    return sum(1 + len(span.named or ()) for span in unfinished._spans)


@pytest.mark.parametrize("seed", range(20))
def test_it_agrees_with_a_set_of_offsets(seed):
    chance, unfinished, returned, expected, end = random.Random(seed), Unfinished(), [], set(), 0
    for _ in range(400):
        before = min(expected, default=None)
        match chance.choices(["poll", "name", "name_first", "through", "lose"], [6, 8, 6, 1, 1])[0]:
            case "poll":
                offsets = [each for each in range(end, end + 6) if chance.random() < 0.85]
                if offsets:
                    unfinished.add(records(offsets), END)
                returned, expected, end = returned + offsets, expected | set(offsets), end + 6
            case "name" | "name_first" as step:
                named = (chance.choices(returned[-40:], k=5) if step == "name" and returned else sorted(expected)[:3])
                expected -= set(named)
                assert unfinished.finish(records(named)) == (before in named)
            case "through":
                offset = chance.randint(max(end - 40, 0), end)
                expected = {each for each in expected if each >= offset}
                assert unfinished.finish_before(offset) == (before is not None and before < offset)
            case "lose":
                end = chance.randint(max(end - 10, 0), end)
                returned = [each for each in returned if each < end]
                expected = {each for each in expected if each < end}
                unfinished.forget_from(end)
        assert first(unfinished) == min(expected, default=None)


@pytest.mark.parametrize("per_poll", [1, 50])
@pytest.mark.parametrize("step", [1, 2], ids=["dense", "holes"])
def test_one_record_that_is_never_named_keeps_little(per_poll, step):
    unfinished = Unfinished()
    for start in range(0, 20_000, per_poll * step):
        unfinished.add(polled := records(range(start, start + per_poll * step, step)), END)
        unfinished.finish(each for each in polled if each.offset != 10)
    assert first(unfinished) == 10 and size(unfinished) <= 2 * per_poll


@pytest.mark.parametrize("step", [1, 2], ids=["dense", "holes"])
def test_a_program_that_names_nothing_keeps_little_and_may_still_name_all(monkeypatch, step):
    monkeypatch.setattr(_unfinished, "_MOST_EXACT_SPANS", 10)
    unfinished, collected = Unfinished(), records(range(0, 1000 * step, step))
    for start in range(0, 1000, 50):
        unfinished.add(collected[start:start + 50], END)
    assert size(unfinished) == (1 if step == 1 else 10)
    unfinished.finish(collected[:700] + collected[701:] + collected[:700])
    assert first(unfinished) <= collected[700].offset
    unfinished.finish(collected[700:701])
    assert not unfinished


def test_the_time_counts_from_when_a_record_became_the_first(monkeypatch):
    now = 100
    monkeypatch.setattr(_unfinished, "time", types.SimpleNamespace(monotonic=lambda: now))
    unfinished = Unfinished()
    unfinished.add(polled := records(range(4)), END)
    now = 110
    unfinished.add(records([9]), END)
    unfinished.finish(polled[2:])
    assert unfinished.seconds_held() == 10
    unfinished.finish(polled[:1])
    now = 113
    assert unfinished.seconds_held() == 3
