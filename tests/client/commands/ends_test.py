"""A command with a definite end exits with 0 only if it got there, and acts on no more than it was given."""
import json
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from command_cluster import cluster, environment, following, varve
from varve_harness import program, wait_for


def start(*arguments: str, **streams: Any) -> subprocess.Popen[bytes]:
    return cluster().spawn([program("VARVE"), *arguments], env=environment(), stderr=subprocess.PIPE, **streams)


def interrupt(process: subprocess.Popen[bytes]) -> None:
    def catches() -> int:
        mask = Path(f"/proc/{process.pid}/status").read_text().split("SigCgt:")[1].split()[0]
        return int(mask, 16) & 1 << (signal.SIGTERM - 1)

    wait_for(catches, "the signal handler")
    process.terminate()


def offsets(group: str) -> list[int]:
    return [row["committed"] for row in json.loads(varve("group", "lag", group, "-o", "json").out)]


@pytest.mark.parametrize("command", [("produce", "cut"), ("queue", "send", "cut")])
def test_input_that_was_cut_short_is_no_success(command: tuple[str, ...]) -> None:
    varve("topic" if command[0] == "produce" else "queue", "create", "cut")
    process = start(*command, stdin=subprocess.PIPE)
    interrupt(process)
    assert process.wait(60) == 143 and b"interrupted before its end" in process.communicate()[1]


def test_an_interrupt_before_the_first_message_prints_the_summary() -> None:
    varve("queue", "create", "unused")
    process = start("queue", "send", "unused", "-o", "json", stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    interrupt(process)
    assert process.wait(60) == 143 and json.loads(process.communicate()[0])["messages"] == 0


@pytest.mark.parametrize(("send", "read"), [("produce", "consume resumed -e"), ("queue send", "queue peek resumed")])
def test_an_interrupted_input_says_where_to_resume(send: str, read: str) -> None:
    varve("topic" if send == "produce" else "queue", "create", "resumed")
    process = start(*send.split(), "resumed", stdin=subprocess.PIPE, bufsize=0)
    process.stdin.write(b"first\nsecond\nhalf a li")
    wait_for(lambda: "second" in varve(*read.split()).out, "the whole lines")
    interrupt(process)
    assert process.wait(60) == 143 and b"(resume at line 3)" in process.communicate()[1]
    assert "half" not in varve(*read.split()).out


def test_an_interrupted_transaction_has_the_exit_code_of_its_signal() -> None:
    varve("topic", "create", "whole")
    process = start("produce", "whole", "--transactional-id", "whole", stdin=subprocess.PIPE)
    interrupt(process)
    assert process.wait(60) == 143 and b"the transaction was aborted" in process.communicate()[1]


@pytest.mark.parametrize(("code", "command"), [
    (143, "consume idle -n 5"), (143, "consume idle --to 5"), (143, "consume idle -g idle -n 5"),
    (143, "queue receive idle --wait 1h"), (143, "queue receive idle --wait 1h --exec true"),
    (143, "top -n 9 --interval 1h"), (143, "perf produce --topic measured --rate 10 --duration 1h"),
    (0, "consume idle"), (0, "consume idle -g idle"), (0, "queue receive idle --follow"),
    (0, "queue receive idle --follow --exec true"), (0, "top"), (0, "cluster events --follow")])
def test_a_signal_is_success_only_without_an_end(code: int, command: str) -> None:
    varve("topic", "create", "idle", "measured", "--if-not-exists")
    varve("queue", "create", "idle")
    process = start(*command.split(), stdout=subprocess.DEVNULL)
    interrupt(process)
    assert process.wait(60) == code, process.communicate()


def test_a_reader_that_leaves_before_the_end_is_no_success() -> None:
    varve("topic", "create", "short")
    varve("produce", "short", "only")
    process = start("consume", "short", "-n", "2", stdout=subprocess.PIPE)
    assert process.stdout and process.stdout.readline() == b"only\n"
    process.stdout.close()
    assert process.wait(60) == 141


def test_a_group_commits_only_what_head_has_printed() -> None:
    def head(count: int) -> list[int]:
        script = f"varve consume paged -g pager -e | head -{count}; exit ${{PIPESTATUS[0]}}"
        done = subprocess.run(["bash", "-c", script], env=environment(), capture_output=True, timeout=60, check=False)
        assert (done.returncode, done.stderr) == (141, b"")
        return [int(line) for line in done.stdout.split()]

    varve("topic", "create", "paged")
    varve("produce", "paged", stdin=b"".join(b"%d\n" % number for number in range(5000)))
    assert (head(3), head(2), offsets("pager")) == ([0, 1, 2], [3, 4], [5])
    assert head(1500)[-1] == 1504
    (resumed,) = offsets("pager")
    assert 1005 <= resumed <= 1505
    assert varve("consume", "paged", "-g", "pager", "-e").out.split() == [str(each) for each in range(resumed, 5000)]
    assert offsets("pager") == [5000]


def test_a_group_commits_while_its_reader_is_slow() -> None:
    varve("topic", "create", "slow")
    varve("produce", "slow", "a", "b", "c")
    with following("consume", "slow", "-g", "slow", "-e", "-q") as command:
        assert command.process.stdout.raw.read(2) == b"a\n"
        wait_for(lambda: offsets("slow") == [1], "the commit")
        command.process.terminate()
        assert command.process.wait(60) == 143
    assert offsets("slow") == [1]


def huge_lines() -> Iterator[tuple[bytes, str]]:
    size = 8 << 20
    yield b"[" * size, "nested"
    yield b'{"value":"","decoded":' + b"[" * size, "nested"
    yield b'{"value":[' + b"{}," * (size // 3) + b"{}]}", "must be a string"
    yield b'{"value":"","headers":[' + b"{}," * (size // 3) + b"{}]}", "more than 100000 headers"
    yield b"{" + b",".join(b'"%d":0' % number for number in range(100)) + b"}", 'unknown field "0"'


def test_a_huge_line_is_refused_at_its_limit(tmp_path: Path) -> None:
    varve("topic", "create", "strict")
    for line, cause in huge_lines():
        (tmp_path / "line").write_bytes(line)
        assert cause in varve("produce", "strict", "--records", "jsonl", "--file", str(tmp_path / "line"), code=2).err
    varve("produce", "strict", "--records", "jsonl", stdin=b'{"decoded":{"a":[{"value":1}]},"value":"kept"}')
    assert varve("consume", "strict", "-e").out == "kept\n"


def test_an_offset_or_a_shift_needs_its_partition() -> None:
    varve("topic", "create", "sales", "--partitions", "2")
    for partition in "01":
        varve("produce", "sales", "-p", partition, *"abc")
    reset = ("group", "reset", "accounting", "--topic", "sales")
    varve(*reset, "--to", "start", "--create")
    for refused in ((*reset, "--to", "2"), (*reset, "--shift", "1"), (*reset[:3], "--all-topics", "--to", "2")):
        assert "--all-partitions" in varve(*refused, code=2).err
    varve(*reset, "--to", "2", "--partition", "0", "--yes")
    assert offsets("accounting") == [2, 0]
    varve(*reset, "--shift", "1", "--all-partitions", "--yes")
    assert offsets("accounting") == [3, 1]


@pytest.mark.parametrize(("command", "flag"), [("acl delete alice --yes", "--all-resources"),
                                               ("partition recover --accept-loss", "--all-topics")])
def test_all_must_be_asked_for(command: str, flag: str) -> None:
    assert flag in varve(*command.split(), code=2).err


@pytest.mark.parametrize("command", [
    "group reset g --topic t --to 1 --partition", "group reset g --to 1 --topic", "group redrive g --cause",
    "topic trim t --all --yes --partition", "acl delete alice --yes --topic-prefix", "acl delete --topic t",
    "quota delete alice --client-id", "client close", "queue purge --yes", "queue redrive q --count",
    "partition recover --accept-loss", "partition release t", "mirror promote m --topics"])
def test_an_empty_argument_is_refused(command: str) -> None:
    error = varve(*command.split(), "", code=2).err
    assert "the value is empty" in error or '"" is not a whole number' in error
