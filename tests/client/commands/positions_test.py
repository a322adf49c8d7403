"""Consuming several topics, a pattern or a range, and resetting a whole group."""
import datetime
import json
import time

from command_cluster import following, varve
from varve_harness import wait_for


def fill(*topics, partitions=1, count=5):
    varve("topic", "create", *topics, "--partitions", str(partitions))
    for topic in topics:
        for partition in range(partitions):
            varve("produce", topic, "-p", str(partition), *[f"{topic}/{partition}/{i}" for i in range(count)])


def consumed(*arguments):
    return sorted(varve("consume", *arguments).out.split())


def next_millisecond():
    """A time after every append so far, and not after any later one."""
    instant = time.time_ns() // 1_000_000 + 1
    wait_for(lambda: time.time_ns() // 1_000_000 > instant, "the clock")
    return f"@{instant}"


def test_several_topics_and_patterns():
    fill("a.1", "a.2", "ba.1", count=2)
    both = ["a.1/0/0", "a.1/0/1", "a.2/0/0", "a.2/0/1"]
    assert consumed("a.1", "a.2", "a.1", "-e", "--from", "earliest") == both
    assert consumed("-r", r"a\..*", "-e") == both
    assert consumed("-r", r"a\.1", "b.*", "-e", "--from", "-1") == ["a.1/0/1", "ba.1/0/1"]
    assert consumed("-r", r"a\..*", "-e", "-g", "patterned") == both
    assert consumed("a.1", "a.2", "-e", "--from", "latest") == []
    assert '"missing"' in varve("consume", "a.1", "missing", code=3).err
    assert "--regex" in varve("consume", "a.*", code=3).err
    assert "no topic matches" in varve("consume", "-r", "a", "-e", code=3).err
    assert "not a regular expression" in varve("consume", "-r", "*a", code=2).err


def test_a_pattern_follows_new_topics_and_partitions():
    with following("consume", "-r", "new.*") as consumer:
        consumer.expect("no topic matches yet")
        fill("new1", "new2", count=1)
        consumer.expect("new1/0/0")
        consumer.expect("new2/0/0")
        varve("topic", "delete", "new2", "--yes")
        varve("topic", "create", "new2")
        varve("topic", "add-partitions", "new1", "--partitions", "2")
        varve("produce", "new1", "-p", "1", "added")
        varve("produce", "new2", "recreated")
        consumer.expect("added")
        consumer.expect("recreated")
        varve("produce", "new1", "-p", "0", "last")
        consumer.expect("last")
        assert consumer.text().count("new1/0/0") == 1


def test_to_an_offset():
    fill("range", partitions=2)
    assert consumed("range", "--from", "1", "--to", "3") == ["range/0/1", "range/0/2", "range/1/1", "range/1/2"]
    assert consumed("range", "--to", "0") == consumed("range", "--to", "earliest") == []
    assert len(consumed("range", "--to", "latest")) == len(consumed("range", "--to", "99", "-e")) == 10
    assert "not an absolute position" in varve("consume", "range", "--to", "-1", code=2).err
    with following("consume", "range", "-p", "0", "--from", "4", "--to", "6") as consumer:
        consumer.expect("range/0/4")
        varve("produce", "range", "-p", "0", "five", "six")
        assert consumer.finish().split() == ["range/0/4", "five"]


def test_to_a_time():
    fill("timed", count=1)
    first = next_millisecond()
    varve("produce", "timed", "between")
    second = next_millisecond()
    varve("produce", "timed", "after")
    assert consumed("timed", "--from", first, "--to", second) == ["between"]
    soon = datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=1)
    assert consumed("timed", "--from", second, "--to", soon.isoformat(timespec="milliseconds")) == ["after"]
    assert datetime.datetime.now(datetime.UTC) >= soon - datetime.timedelta(milliseconds=1)


def test_a_group_commits_only_what_it_printed():
    fill("shared")
    assert consumed("shared", "-g", "stepwise", "--to", "2") == ["shared/0/0", "shared/0/1"]
    assert consumed("shared", "-g", "stepwise", "-e") == ["shared/0/2", "shared/0/3", "shared/0/4"]
    assert consumed("shared", "-g", "stepwise", "--to", "2") == []
    varve("produce", "shared", "aborted", "--transactional-id", "t", "--abort")
    describe = ("partition", "describe", "shared", "0", "-o", "json")
    wait_for(lambda: json.loads(varve(*describe).out)["last_stable_offset"] == 7, "the abort marker")
    assert consumed("shared", "-g", "stepwise", "--to", "end") == []
    assert json.loads(varve("group", "lag", "stepwise", "-o", "json").out)[0]["committed"] == 7


def test_reset_of_all_topics():
    fill("left", "right", "unread")
    assert len(consumed("left", "right", "-g", "both", "-e")) == 10

    def reset(*arguments):
        rows = json.loads(varve("group", "reset", "both", "--all-topics", *arguments, "-o", "json").out)
        return [(row["topic"], row["former_offset"], row["offset"]) for row in rows]

    assert reset("--to", "earliest", "--dry-run") == [("left", 5, 0), ("right", 5, 0)]
    assert reset("--shift", "-1") == [("left", 5, 4), ("right", 5, 4)]
    assert consumed("left", "right", "-g", "both", "-e") == ["left/0/4", "right/0/4"]
    assert "--all-topics" in varve("group", "reset", "both", "--to", "start", code=2).err
    varve("group", "reset", "nobody", "--all-topics", "--to", "start", code=3)
