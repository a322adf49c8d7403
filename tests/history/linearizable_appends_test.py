"""Porcupine judges five conditional writers on three brokers whose leader is killed, frozen and cut off."""
import collections
import concurrent.futures
import contextlib
import dataclasses
import itertools
import json
import os
import random
import shutil
import subprocess
import sys
import threading
import time

import pytest
from varve_harness import SOURCE, Refused, wait_for
from varve_harness.programs import program

os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
sys.path.insert(0, str(SOURCE / "client/python/src"))
import varve  # noqa: E402

SEED = int(os.environ.get("VARVE_SEED", "1"))
NEVER = 2**62


@dataclasses.dataclass
class Operation:
    expected: int
    values: list[str]
    called: int
    result: str
    end: int
    returned: int
    on_keys: bool = False


@pytest.fixture(scope="module")
def verdict(tmp_path_factory):
    module, checker = SOURCE / "tests/history/porcupine", tmp_path_factory.mktemp("go") / "porcupine"
    if not shutil.which("go") or subprocess.run(["go", "mod", "download"], cwd=module, check=False).returncode:
        pytest.skip("needs Go and the Go module proxy")
    subprocess.run(["go", "build", "-buildvcs=false", "-o", checker], cwd=module, check=True)
    return lambda history: subprocess.check_output([checker], input=json.dumps(history, default=vars),
                                                   text=True).strip()


def cpp_writer(cluster, timeout):
    process = cluster.spawn([program("APPEND_LOAD"), cluster.servers, "log", "script", timeout],
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def append(expected, values, on_keys):
        print("keys" if on_keys else "end", expected, *values, file=process.stdin, flush=True)
        result, end = process.stdout.readline().split()
        return result, int(end)

    return append


def python_writer(client):
    def append(expected, values, on_keys):
        records = [varve.NewRecord(value.encode(), key=value.partition("=")[2].encode()) for value in values]
        try:
            if on_keys:
                stored = client.append_if_keys_unchanged("log", records, partition=0, since=expected)
                return "stored", stored.last_offset + 1
            return "stored", client.append("log", records, partition=0, expected_offset=expected)
        except varve.ConflictError as conflict:
            return "conflict", conflict.end_offset
        except varve.UnknownOutcomeError:
            return "unknown", 0
        except varve.UnavailableError:
            return "refused", 0

    return append


def write(name, append, share_on_keys, history, stop):
    draw, end = random.Random(f"{SEED} {name}"), 0
    for number in itertools.count():
        if stop.wait(draw.choice([0, 0, 0.03])):
            return
        keys = draw.choices(["a", "b", *(f"{name}.{each}" for each in range(6))], k=draw.randint(1, 3))
        values = [f"{name}.{number}.{index}={key}" for index, key in enumerate(keys)]
        on_keys = draw.random() < share_on_keys
        called = time.monotonic_ns()
        history.append(done := Operation(end, values, called, *append(end, values, on_keys), time.monotonic_ns(),
                                         on_keys))
        if not on_keys or done.result == "conflict":
            end = max(done.end, end)


def read_ends(cluster, history, stop):
    while not stop.wait(0.05):
        called = time.monotonic_ns()
        with contextlib.suppress(Refused):
            end = cluster.api.offset("log", "end", _for=1, _timeout=1)
            history.append(Operation(0, [], called, "read", end, time.monotonic_ns()))


def inject_faults(cluster, history):
    def await_progress():
        since = len(history)
        wait_for(lambda: sum(each.result == "stored" for each in history[since:]) >= 50, "50 more appends")

    for fault in random.Random(SEED).sample(["kill", "freeze", "cut"] * 3, 9):
        await_progress()
        leader = cluster.api.leader("log")
        if fault == "cut":
            cluster.isolate(leader.node)
        else:
            getattr(leader, fault)()
        await_progress()
        {"kill": leader.start, "freeze": leader.thaw, "cut": cluster.heal}[fault]()
    await_progress()


def test_the_model_rejects_wrong_answers(verdict):
    first = Operation(0, ["a"], 10, "stored", 1, 20)
    assert verdict([first, Operation(0, ["b"], 5, "conflict", 1, 15)]) == "Ok"
    assert verdict([first, Operation(0, ["b"], 5, "stored", 1, 15)]) == "Illegal"
    assert verdict([first, Operation(0, ["b"], 1, "conflict", 1, 5)]) == "Illegal"
    assert verdict([first, Operation(1, ["b"], 30, "conflict", 0, 40)]) == "Illegal"


def test_the_model_lets_an_append_of_keys_pass_only_other_keys(verdict):
    first = Operation(0, ["1=a"], 10, "stored", 1, 20)
    assert verdict([first, Operation(0, ["2=b"], 30, "stored", 2, 40, on_keys=True)]) == "Ok"
    assert verdict([first, Operation(0, ["2=b"], 30, "stored", 2, 40)]) == "Illegal"
    assert verdict([first, Operation(0, ["2=b", "3=a"], 30, "stored", 3, 40, on_keys=True)]) == "Illegal"
    assert verdict([first, Operation(1, ["2=a"], 30, "conflict", 1, 40, on_keys=True)]) == "Illegal"


@pytest.mark.parametrize("share_on_keys", [0, 0.9])
def test_five_writers_are_linearizable(verdict, make_cluster, cleanup, share_on_keys):
    cluster = make_cluster(3, cuttable=True)
    cluster.create_topic("log")
    # The short timeout produces unknown outcomes.
    writers = [cpp_writer(cluster, timeout) for timeout in (30, 30, 0.5)]
    writers += [python_writer(cleanup.enter_context(varve.Client(cluster[node].grpc))) for node in (1, 2)]
    history, stop = [], threading.Event()
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        running = [pool.submit(write, name, append, share_on_keys, history, stop)
                   for name, append in enumerate(writers)]
        running.append(pool.submit(read_ends, cluster, history, stop))
        try:
            inject_faults(cluster, history)
        finally:
            stop.set()
    for each in running:
        each.result()
    counts = collections.Counter(each.result for each in history)
    print(f"VARVE_SEED {SEED}: {dict(counts)}")

    log = dict(cluster.api.read("log"))
    offsets = {value: offset for offset, value in log.items()}
    for each in history:
        if each.result == "unknown" and each.values[0] in offsets:
            each.result, each.end, each.returned = "stored", offsets[each.values[0]] + len(each.values), NEVER
    stored = [each for each in history if each.result == "stored"]
    assert sorted(record for each in stored
                  for record in enumerate(each.values, each.end - len(each.values))) == list(log.items())
    assert any(each.end - len(each.values) > each.expected for each in stored) == (share_on_keys > 0)
    assert len({each.values[0][0] for each in stored}) == 5 and counts["conflict"] > 100
    assert verdict([each for each in history if each.result not in ("unknown", "refused")]) == "Ok"
