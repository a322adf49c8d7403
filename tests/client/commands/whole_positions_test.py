"""A script reads on from a position that a command has printed, and appends at it."""
import json

from command_cluster import varve


def append(topic: str, position: str, *values: str, code: int = 0) -> str:
    done = varve("produce", topic, "-p", "0", "--expected-offset", position, "-o", "json", *values, code=code)
    return str(json.loads(done.out)["next_position"]) if code == 0 else ""


def read(topic: str, *options: str) -> tuple[list[str], str]:
    *values, position = varve("consume", topic, "--print-position", *options).out.splitlines()
    return values, position


def test_reads_on_and_appends() -> None:
    varve("topic", "create", "seats")
    values, empty = read("seats", "-e")
    first = append("seats", empty, "a")
    end = append("seats", first, "b", "c", "d")
    assert values == [] and read("seats", "-e", "--from", first) == (["b", "c", "d"], end)
    assert read("seats", "-e", "-p", "0", "--from", end) == ([], end)
    assert read("seats", "-e", "-f", "%v") == (["abcd"], end)
    assert json.loads(read("seats", "-e", "-o", "jsonl")[1]) == {"next_offset": 4, "next_position": end}


def test_the_position_passes_no_record_that_was_not_printed() -> None:
    varve("topic", "create", "parts")
    end = append("parts", "0", "a", "b", "c")
    for limit in (["-n", "2"], ["--to", "2"]):
        values, position = read("parts", *limit)
        assert values == ["a", "b"] and read("parts", "-e", "--from", position) == (["c"], end)
        append("parts", position, "x", code=4)


def test_a_position_of_an_earlier_topic_is_refused() -> None:
    varve("topic", "create", "again")
    old = append("again", "0", "a")
    varve("topic", "delete", "again", "--yes")
    varve("topic", "create", "again")
    for _ in range(3):
        for limit in (["-e"], ["--to", "end"], []):
            done = varve("consume", "again", "--from", old, "--print-position", *limit, code=3)
            assert done.out == "" and "was deleted" in done.err
        varve("produce", "again", "x")


def test_a_position_needs_one_partition_and_an_option_that_checks_it() -> None:
    varve("topic", "create", "wide", "--partitions", "2")
    position = append("wide", "0", "a")
    for options in (["--from", position], ["--print-position"]):
        assert "single partition" in varve("consume", "wide", *options, code=2).err
        assert "single partition" in varve("consume", "-r", "wide", "-p", "0", *options, code=2).err
        assert "--group" in varve("consume", "wide", "-g", "g", *options, code=2).err
    assert "offset alone: 1" in varve("consume", "wide", "-p", "0", "--to", position, code=2).err
