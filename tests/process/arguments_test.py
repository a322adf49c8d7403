"""The command line takes each argument as it was typed, and says what became of each name."""
import json
import os
import random
import subprocess

import pytest

SEED = int(os.environ.get("VARVE_SEED", "1"))
# CLI11 gives a meaning to each of these, in some version.
PIECES = [b"[", b"]", b"[[", b"]]", b",", b"{}", b"%%", b"++", b"--", b"-", b"-h", b"=", b'"', b"'", b"\\", b" ", b"\n",
          b"aa", b"1", b"topic", b"help", b"\x01", b"\xff", "é".encode()]
LISTS = [[b"[1,2]"], [b"[]"], [b"{}"], [b"{}", b"%%"], [b"[[11]]"], [b""], [b"a", b"++", b"b"], [b"produce", b"- x"]]


def random_value(chance):
    middle = b"".join(chance.choices(PIECES, k=chance.randrange(4)))
    return chance.choice([b"%s", b"%s", b"[%s]", b"[[%s]]"]) % middle


def varve(cluster, *arguments):
    return subprocess.run([cluster.cli.program, *arguments], env=cluster.cli.environment, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, timeout=60, check=True).stdout


def test_keys_and_values_arrive_byte_for_byte(shared_cluster, name):
    shared_cluster.varve("topic", "create", name, "--partitions", 1)
    chance, expected = random.Random(SEED), []
    for values in LISTS + [[random_value(chance) for _ in range(chance.randint(1, 12))] for _ in range(25)]:
        key = random_value(chance)
        option = chance.choice([[b"--key", key], [b"--key=" + key], [b"-k", key], *[[b"-qk" + key]] * bool(key)])
        plain = next((i for i, value in enumerate(values) if value.startswith(b"-")), len(values))
        rest = [b"--", *values[plain:]] if values[plain:] else []
        varve(shared_cluster, "produce", name, *option, *values[:plain], *rest)
        expected += [key + b"<|>" + value for value in values]
    stored = varve(shared_cluster, "consume", name, "-e", "--format", "%k<|>%v<end>")
    assert stored.split(b"<end>")[:-1] == expected, f"VARVE_SEED={SEED}"


def test_names_and_bodies_of_queues_arrive_whole(shared_cluster):
    shared_cluster.varve("queue", "create", "[a,b]", "++")
    shared_cluster.varve("queue", "send", "[a,b]", "[1,2]", "[]")
    assert shared_cluster.varve("queue", "receive", "[a,b]", "--count", 2).split() == ["[1,2]", "[]"]
    assert {"[a,b]", "++"} <= {queue["name"] for queue in shared_cluster.cli.json("queue", "list")}


def test_an_array_of_integers_is_still_a_list(shared_cluster, name):
    shared_cluster.varve("topic", "create", name, "--partitions", 3)
    reset = shared_cluster.cli.json("group", "reset", name, "--create", "--topic", name, "--to", "end", "-p", "[0, 2]")
    assert [each["partition"] for each in reset] == [0, 2]
    shared_cluster.varve("partition", "pin", name, "[]", code=2)


@pytest.mark.parametrize("kind", ["topic", "queue", "exchange", "group", "user"])
def test_a_deletion_that_stops_says_what_became_of_each_name(request, name, kind):
    fixture = request.getfixturevalue
    cluster = fixture("cluster").accept_users() if kind == "user" else fixture("shared_cluster")
    first, missing, last = (name + letter for letter in "abc")
    cluster.create_topic(name)
    create = {"group": ["reset", "--create", "--topic", name, "--to", "end"], "user": ["create", "--password-stdin"]}
    for each in first, last:
        cluster.varve(kind, *create.get(kind, ["create"]), each, stdin="a long enough password")
    done = cluster.cli.attempt(kind, "delete", first, missing, last, "--yes", "--quiet")
    assert done.returncode and f"(done: {first}; failed: {missing}; not tried: {last})" in done.stderr
    cluster.varve(kind, "delete", last, "--yes")


@pytest.mark.parametrize("kind", ["topic", "queue", "exchange"])
def test_so_does_a_creation(shared_cluster, name, kind):
    invalid = "x" * 300
    done = shared_cluster.cli.attempt(kind, "create", name, invalid, "last", "-o", "json")
    details = json.loads(done.stderr)["error"]["details"]
    assert done.returncode and [details[key] for key in ("done", "failed", "not_tried")] == [name, invalid, "last"]
