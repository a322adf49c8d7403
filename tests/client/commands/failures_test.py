"""What commands leave behind, and tell the user, when the output fills up or the brokers are away."""
import json
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from command_cluster import cluster, environment, varve
from varve_harness import Cluster, program, wait_for

ORDERS = [f"order-{number:06}" for number in range(200)]
ORDER_LINES = "".join(f"{order}\n" for order in ORDERS)


def shell(script: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["bash", "-c", script], env=environment(), stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, timeout=60, check=False)


def start(brokers: Cluster, name: str, *arguments: str, **streams: Any) -> tuple[Any, Callable[[], str]]:
    """Returns the process, and a function that reads what it has written to both streams."""
    path = brokers.directory / f"{name}.output"
    with path.open("a") as file:
        process = brokers.spawn([program("VARVE"), *arguments, "--server", brokers.servers], stdout=file, stderr=file,
                                **streams)
    return process, path.read_text


def expect(read: Callable[[], str], text: str) -> None:
    wait_for(lambda: text in read(), repr(text))


@pytest.mark.parametrize(("create", "send", "read"), [
    ("topic create full", "produce full", "consume full -e -g copy"),
    ("queue create full", "queue send full", "queue receive full --all")])
def test_a_full_file_ends_with_a_whole_item(create: str, send: str, read: str, tmp_path: Path) -> None:
    varve(*create.split())
    varve(*send.split(), stdin=ORDER_LINES.encode())
    copy = tmp_path / "copy"
    copy.write_text("before\n")
    done = shell(f"ulimit -f 1; varve {read} >>{copy}")
    assert done.returncode in (1, 8) and "File too large" in done.stderr and "partial" not in done.stderr, done
    assert copy.read_text() == "before\n" + ORDER_LINES[:(1024 - 7) // 13 * 13]
    assert shell(f"varve {read} >>{copy}").returncode == 0
    assert sorted(copy.read_text().splitlines()) == ["before", *ORDERS]


def test_a_file_is_cut_only_where_the_command_has_written(tmp_path: Path) -> None:
    varve("topic", "create", "cut")
    varve("produce", "cut", stdin=ORDER_LINES.encode())
    copy = tmp_path / "copy"
    shell(f"{{ (ulimit -f 1; varve consume cut -e); echo after; }} >{copy}")
    assert copy.read_text() == ORDER_LINES[:1024 // 13 * 13] + "after\n"
    copy.write_text("x" * 2000)
    done = shell(f"ulimit -f 1; varve consume cut -e 1<>{copy}")
    assert "last item is partial" in done.stderr and copy.read_text() == ORDER_LINES[:1024] + "x" * 976


def test_a_refused_line_stops_the_later_lines_only() -> None:
    varve("topic", "create", "small", "--set", "max.message.bytes=2000")
    done = varve("produce", "small", "-o", "json", stdin=b"a\nb\n" + b"x" * 3000 + b"\nc\n", code=8)
    details = json.loads(done.err)["error"]["details"]
    assert (details["resume_at"], "stored" in details, "maybe_stored" in details) == ("3", False, False)
    assert varve("consume", "small", "-e").out == "a\nb\n"


def test_queue_send_says_where_to_resume() -> None:
    varve("queue", "create", "short", "--max-length", "2")
    assert "(resume at line 3)" in varve("queue", "send", "short", stdin=b"a\nb\nc\nd\n", code=8).err


def test_produce_ends_at_its_first_failure_although_the_pipe_stays_open() -> None:
    with Cluster() as brokers:
        brokers.create_topic("orders")
        producer, output = start(brokers, "produce", "produce", "orders", "--delivery-timeout", "5s",
                                 stdin=subprocess.PIPE, bufsize=0)
        producer.stdin.write(b"1\n2\n")
        wait_for(lambda: brokers.varve("consume", "orders", "-e") == "1\n2\n", "the first lines")
        brokers[1].stop()
        producer.stdin.write(b"3\n")
        expect(output, "error: line 3")
        assert producer.wait(60) == 8 and "(resume at line 3" in output(), output()
        producer.stdin.close()


def test_followers_wait_for_the_brokers_and_tell_of_the_outage() -> None:
    with Cluster() as brokers:
        brokers.create_topic("orders")
        for name in "printed", "run", "quiet":
            brokers.varve("queue", "create", name)
            brokers.varve("queue", "send", name, f"job of {name}")
        brokers.varve("produce", "orders", "an order")
        _, member = start(brokers, "member", "consume", "orders", "-g", "billing", "--timeout", "2s")
        expect(member, "an order")
        sending, sender = start(brokers, "sender", "queue", "send", "quiet", "--timeout", "2s", stdin=subprocess.PIPE)
        brokers[1].freeze()
        follow = ("queue", "receive", "--follow", "--timeout", "2s")
        _, printer = start(brokers, "printer", *follow, "printed")
        _, worker = start(brokers, "worker", *follow, "run", "--exec", "cat")
        _, quiet = start(brokers, "quiet", *follow, "quiet", "-q")
        expect(member, "warning: ")
        expect(sender, "waiting for the cluster")
        expect(printer, "waiting for the cluster")
        expect(worker, "waiting for the cluster")
        brokers[1].thaw()
        expect(worker, "job of run")
        expect(printer, "job of printed")
        for output in member, printer, worker, sender:
            expect(output, "the cluster answers again")
        sending.stdin.close()
        expect(quiet, "job of quiet")
        assert "warning" not in quiet() and "note" not in quiet()


def test_a_worker_tells_of_an_outage_of_its_jobs(tmp_path: Path) -> None:
    varve("queue", "create", "database", "--backoff", "10ms", "--backoff-max", "10ms")
    varve("queue", "send", "database", stdin=ORDER_LINES.encode())
    process, worker = start(cluster(), "database", "queue", "receive", "database", "--follow", "--exec", "cat",
                            str(tmp_path / "up"))
    expect(worker, "treats this as an outage")
    (tmp_path / "up").touch()
    expect(worker, "the outage has ended")
    process.terminate()
    assert process.wait(60) == 0
