"""`varve consume` reads everything in spite of open transactions and compaction, or fails."""
import contextlib
import subprocess

import pytest
from command_cluster import cluster, environment, following, varve
from varve_harness import program, wait_for

WAYS = [["-e"], ["--to", "end"], ["-e", "--to", "999"], ["-e", "-g", "first"], ["--to", "end", "-g", "second"]]


@pytest.mark.parametrize("number", range(len(WAYS)))
def test_an_open_transaction_causes_a_wait(number: int) -> None:
    api, topic = cluster().api, f"held-{number}"
    varve("topic", "create", topic)
    producer = api.init_producer(topic, transaction_timeout_ms=900_000)
    api.produce(topic, ["open"], producer=producer, transactional_id=topic)
    api.produce(topic, ["behind"])
    waiting = ["consume", topic, *WAYS[number], *["--wait-for-transactions"] * (number % 2)]
    if number == 0:
        # On a busy machine, the time may be over before a broker has answered.
        late = wait_for(lambda: (done := cluster().cli.attempt(*waiting, "--timeout", "1s")) and
                        "varve txn list" in done.stderr and done, "the error that names the transaction")
        assert late.returncode == 7 and not late.stdout
    with following(*waiting) as command:
        api.end_transaction(topic, producer, commit=True)
        assert command.finish() == "open\nbehind\n"


def test_a_member_that_stops_within_a_poll_reports_no_unfinished_record() -> None:
    varve("topic", "create", "partly")
    cluster().api.produce("partly", list("abcdef"))
    for end, printed in [(["-n", "2"], "a\nb\n"), (["--to", "4"], "c\nd\n"), (["-e"], "e\nf\n")]:
        done = varve("consume", "partly", "-g", "partly", *end)
        assert done.out == printed and "unfinished" not in done.err


def test_waiting_needs_an_end() -> None:
    assert "needs -e" in varve("consume", "any", "--wait-for-transactions", code=2).err


@pytest.mark.parametrize("final_policy", ["compact", "delete"])
def test_the_end_follows_a_key_that_compaction_has_moved(final_policy: str) -> None:
    def put(key: str, size: int = 900_000) -> None:
        cluster().api.produce(topic, [b"x" * size], key=key.encode())

    def compacted() -> bool:
        varve("topic", "compact", topic)
        return all(record.offset != 16 for record in cluster().api.fetch(topic, 16).records)

    topic = f"table-{final_policy}"
    varve("topic", "create", topic, "--set", "cleanup.policy=compact")
    for number in range(16):  # A command whose output is blocked receives at most 8 MiB more.
        put(str(number))
    put("moved", 1)
    with contextlib.ExitStack() as stack:
        commands = [stack.enter_context(subprocess.Popen([program("VARVE"), "consume", topic, "-f", "%k %v\\n", *way],
                                                         stdout=subprocess.PIPE, env=environment())) for way in WAYS]
        for command in commands:
            stack.callback(command.kill)
            assert command.stdout.read(2) == b"0 "
        for number in range(16, 19):
            put(str(number))
        put("moved", 2)
        wait_for(compacted, "compaction", pause=0.3)
        varve("topic", "alter", topic, "--set", f"cleanup.policy={final_policy}", "--yes")
        for command in commands:
            assert command.stdout.read().endswith(b"\nmoved xx\n") and command.wait(60) == 0, command.args


def test_transaction_markers_do_not_move_the_end_of_a_compacted_topic() -> None:
    api = cluster().api
    varve("topic", "create", "marked", "--set", "cleanup.policy=compact")
    producer = api.init_producer("marked")
    api.produce("marked", ["first"], key=b"first", producer=producer, transactional_id="marked")
    api.end_transaction("marked", producer, commit=True)
    assert varve("consume", "marked", "-e").out == "first\n"
    # A command whose output is blocked cannot reach the end.
    for number in range(8):
        api.produce("marked", [b"x" * 100_000] * 8, key=b"%d" % number)
    ways = [way for way in WAYS if way != ["-e", "-g", "first"]]  # That one prints all that its last poll has.
    with contextlib.ExitStack() as stack:
        commands = [stack.enter_context(subprocess.Popen([program("VARVE"), "consume", "marked", *way],
                                                         stdout=subprocess.PIPE, env=environment())) for way in ways]
        for command in commands:
            stack.callback(command.kill)
            assert command.stdout.read(6) == b"first\n"
        api.produce("marked", ["later"], key=b"later")
        for command in commands:
            assert command.stdout.read().count(b"\n") == 64 and command.wait(60) == 0, command.args


def test_a_member_asks_each_leader_for_all_its_offsets_together() -> None:
    def requests() -> float:
        return sum(broker.metric("varve_requests_total", method="varve.v1.LogService/ListOffsets") or 0
                   for broker in cluster())

    cluster().create_topic("wide", 40)
    cluster().api.produce("wide", ["only"])
    varve("consume", "wide", "-e")  # After this, every partition has a leader.
    before = requests()
    assert varve("consume", "wide", "-e", "-g", "wide").out == "only\n"
    assert 0 < requests() - before < 20
