"""`varve queue receive` removes a job only when its reader has read it, or its command has succeeded."""
import json
import socket
import subprocess
from pathlib import Path
from typing import Any

import pytest
from command_cluster import cluster, environment, following, varve
from varve_harness import program, wait_for


def fill(name: str, *bodies: str, settings: tuple[str, ...] = ()) -> None:
    varve("queue", "create", name, *settings)
    varve("queue", "send", name, *bodies)


def counts(name: str) -> dict[str, Any]:
    return json.loads(varve("queue", "describe", name, "-o", "json").out)[0]


@pytest.mark.parametrize(("way", "code"), [("--all", 141), ("--count=9", 141), ("--follow", 0)])
def test_head_takes_only_the_jobs_that_it_prints(way: str, code: int) -> None:
    name = "head" + way.split("=")[0]
    fill(name, *"abcdef", settings=("--delivery-limit", "0"))  # An unread job must use up no attempt.
    done = subprocess.run(["bash", "-c", f"varve queue receive {name} {way} | head -2; exit ${{PIPESTATUS[0]}}"],
                          env=environment(), capture_output=True, timeout=60, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (code, b"a\nb\n", b"")
    assert varve("queue", "receive", name, "--all").out.split() == list("cdef")


def test_following_an_auto_delete_queue_does_not_delete_it() -> None:
    fill("watched", *"abcd", settings=("--auto-delete", "--delivery-limit", "0"))
    done = subprocess.run(["bash", "-o", "pipefail", "-c", "varve queue receive watched --follow | head -2"],
                          env=environment(), capture_output=True, timeout=60, check=False)
    assert (done.returncode, done.stdout) == (0, b"a\nb\n")
    assert counts("watched")["ready"] == 2
    assert varve("queue", "peek", "watched").out.split() == list("cd")
    assert varve("queue", "receive", "watched").out == "c\n"
    with following("queue", "receive", "watched", "--follow") as reader:
        reader.expect("d")
        varve("queue", "send", "watched", "later")
        reader.expect("later")
        wait_for(lambda: counts("watched")["acknowledged"] == 5, "the acknowledgements")
        reader.process.terminate()
        reader.finish(0)
    assert counts("watched")["ready"] == 0


def test_a_socket_loses_no_unread_job() -> None:
    fill("socket", *"abc")
    ours, theirs = socket.socketpair()
    with ours, theirs:
        process = cluster().spawn([program("VARVE"), "queue", "receive", "socket", "--all"], stdout=theirs)
        assert (ours.recv(100), ours.recv(100, socket.MSG_PEEK)) == (b"a\n", b"b\n")
    assert process.wait(60) == 141
    assert varve("queue", "receive", "socket", "--all").out == "b\nc\n"


def test_a_job_gets_its_body_and_properties_unexpanded() -> None:
    body = "$(exit 1) `x`; *"
    fill("props", body, "--id", "$HOME", "-H", "tenant-name=a b")
    names = ("QUEUE", "ATTEMPT", "MESSAGE_ID", "HEADER_TENANT_NAME", "HEADERS")
    script = 'cat; printf "|%s" "$1" "$2"' + "".join(f' "$VARVE_JOB_{name}"' for name in names)
    done = varve("queue", "receive", "props", "--exec", "--", "bash", "-c", script, "job", "--all $x", "")
    assert done.out.split("|") == [body, "--all $x", "", "props", "1", "$HOME", "a b", '{"tenant-name":"a b"}']
    assert counts("props")["acknowledged"] == 1


def test_the_exit_code_settles_the_job() -> None:
    fill("codes", "0", "65", "1", "0", settings=("--backoff", "1h", "--dead-letter-queue", "codes.dead"))
    done = varve("queue", "receive", "codes", "--all", "--exec", "--", "sh", "-c", 'exit "$(cat)"', code=8)
    assert "2 jobs failed" in done.err
    assert [counts("codes")[key] for key in ("acknowledged", "delayed", "ready")] == [2, 1, 0]
    assert varve("queue", "receive", "codes.dead", "--wait", "30s").out == "65\n"


def test_the_count_limits_the_jobs_and_the_last_failure_counts() -> None:
    fill("counted", *"abcd", settings=("--backoff", "1h"))
    done = varve("queue", "receive", "counted", "-n", "2", "--concurrency", "2", "--exec", "cat")
    assert sorted(done.out) == list("ab")
    varve("queue", "receive", "counted", "--exec", "false", code=1)
    assert [counts("counted")[key] for key in ("acknowledged", "delayed", "ready")] == [2, 1, 1]


def test_an_outage_and_a_missing_program_use_up_no_jobs() -> None:
    fill("outage", *map(str, range(20)), settings=("--delivery-limit", "0", "--dead-letter-queue", "outage.dead"))
    assert "cannot run" in varve("queue", "receive", "outage", "--all", "--exec", "/no/such", code=1).err
    assert counts("outage")["ready"] == 20
    varve("queue", "receive", "outage", "-n", "20", "--exec", "false", code=1)
    assert counts("outage")["dead_lettered"] <= 5


def test_a_signal_lets_the_running_job_finish(tmp_path: Path) -> None:
    fill("drained", "a", "b")
    script = 'echo started; until [ -e "$0" ]; do sleep 0.05; done'
    with following("queue", "receive", "drained", "--all", "--exec", "--", "sh", "-c", script,
                   str(tmp_path / "go")) as worker:
        worker.expect("started")
        worker.process.terminate()
        (tmp_path / "go").touch()
        worker.finish(143)
    wait_for(lambda: [counts("drained")[key] for key in ("acknowledged", "ready")] == [1, 1], "the second job's return")


def test_exec_refuses_what_it_cannot_do() -> None:
    fill("fleeting", "a", "b", settings=("--auto-delete",))
    for wrong in (["cat"], ["--exec"], ["--exec", "cat", "--reject"], ["--exec", "cat"], ["--follow", "--exec", "cat"]):
        varve("queue", "receive", "fleeting", *wrong, code=2)
    assert counts("fleeting")["ready"] == 2
