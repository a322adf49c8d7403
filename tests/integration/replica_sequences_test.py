"""What compare_group takes for equal, and what not."""
import pytest
from replica_sequences import METADATA, compare_group

TOPIC = METADATA + 1


def entry(index, kind="data", term=1, crc=7):
    offset = index * 10
    return (index, index, term, kind, offset, offset + (9 if kind == "data" else -1), 100, crc)


def covering(first, last, term=1, last_offset=None):
    """What compaction leaves of these entries."""
    return (first, last, term, "data", first * 10, last_offset or last * 10 + 9, 61, 3)


def logs(*third, base=5, group=TOPIC, start=(1, 1, 1), end=None, compacted=0, fold=(5, 1)):
    """Two replicas of `base` entries, and a third one that holds these."""
    lists = [[entry(i) for i in range(1, base + 1)]] * 2 + [list(third)]
    records = {node: {"log_start_index": start[node - 1], "last_index": lists[node - 1][-1][1],
                      "consistent_from": compacted if node == 3 else 0} for node in (1, 2, 3)}
    for node, record in records.items():
        record["fold"] = dict(zip(("applied", "hash"), fold if node == 3 else (5, 1)))
    if end is not None:
        records[3]["last_index"] = end
    return group, records, dict(zip((1, 2, 3), lists))


FIVE = [entry(i) for i in range(1, 6)]
EQUAL = {
    "the same": (logs(*FIVE), 5),
    "a log that begins later": (logs(*FIVE[2:], start=(1, 1, 3)), 3),
    "a barrier of the stop on one of them": (logs(*FIVE, entry(6, "barrier", 2)), 5),
    "entries behind a crash beyond the log's end": (logs(*FIVE, entry(6), end=5), 5),
    "metadata of the stop on one of them": (logs(*FIVE, entry(6), group=METADATA), 5),
    "one of them compacted": (logs(covering(1, 3), *FIVE[3:], compacted=3), 2),
    "a fold that is behind": (logs(*FIVE, fold=(4, 2)), 5),
}
DIFFERENT = {
    "a fold": logs(*FIVE, fold=(5, 2)),
    "a compacted part of another term": logs(covering(1, 3, term=2), *FIVE[3:], compacted=3),
    "a compacted part of other offsets": logs(covering(1, 3, last_offset=38), *FIVE[3:], compacted=3),
    "a gap in a compacted part": logs(FIVE[0], *FIVE[2:], compacted=3),
    "more compacted than is said": logs(covering(1, 3), *FIVE[3:], compacted=2),
    "a payload behind a compacted part": logs(covering(1, 3), entry(4, crc=8), FIVE[4], compacted=3),
    "a payload": logs(*FIVE[:4], entry(5, crc=8)),
    "a term": logs(*FIVE[:4], entry(5, term=2)),
    "a kind": logs(*FIVE[:4], entry(5, "meta")),
    "an entry that is not there": logs(*FIVE[:2], *FIVE[3:]),
    "a record that the others do not have": logs(*FIVE, entry(6)),
    "a record that this one does not have": logs(*FIVE[:4]),
    "a log that is not shown to its end": logs(*FIVE, end=6),
    "a log that is not shown from its start": logs(*FIVE[1:]),
}


@pytest.mark.parametrize("case", EQUAL)
def test_equal(case):
    arguments, entries = EQUAL[case]
    assert compare_group(*arguments) == entries


@pytest.mark.parametrize("case", DIFFERENT)
def test_different(case):
    with pytest.raises(AssertionError):
        compare_group(*DIFFERENT[case])
