"""Events reach the log and the manual, and a blocked log stops nothing."""
import contextlib
import json
import os
import re

import pytest
from varve_harness import SOURCE, wait_for


def test_the_manual_lists_exactly_the_events_of_the_source():
    kinds = []
    for folder in "common", "storage", "raft", "server":
        for file in [*(SOURCE / folder).rglob("*.cc"), *(SOURCE / folder).rglob("*.h")]:
            for definition in re.findall(r"^[a-z ]*constexpr EventKind [^;]*", file.read_text(), re.MULTILINE):
                found = re.search(r'\{\s*"([a-z0-9_]+)",\s*EventLevel::k(\w+),', definition)
                assert found, f"{file}: {definition} does not have the form that event_sink.h shows"
                kinds.append((found[1], found[2].lower()))
    page = (SOURCE / "docs/reference/events.md").read_text()
    assert sorted(re.findall(r"^\| `(\w+)` \| (debug|info|warn|error) \|", page, re.MULTILINE)) == sorted(kinds)
    assert len(dict(kinds)) == len(kinds) > 0


def test_json_lines_report_every_event_before_a_stop(make_cluster):
    cluster = make_cluster(1, {"log.format": "json"})
    cluster.create_topic("orders")
    cluster.varve("produce", "orders", stdin="one\n")
    cluster.varve("consume", "orders", "--group", "billing", "--count", 1)
    cluster[1].stop()
    events = [line for line in map(json.loads, cluster[1].log().splitlines()) if line["module"] == "event"]
    rebalances = [(line["group"], line["reason"]) for line in events if line["event"] == "group_rebalance"]
    assert rebalances == [("billing", "a member joined"), ("billing", "a member left")]
    elections = [int(line.get("count", 1)) for line in events if line["event"] == "leader_elected"]
    assert sum(elections) >= 2


@pytest.fixture
def blocked(make_cluster, tmp_path):
    """A broker with an audit log whose standard error is a full pipe, and that pipe."""
    path = tmp_path / "log"
    os.mkfifo(path)
    pipe = os.open(path, os.O_RDWR | os.O_NONBLOCK)
    with contextlib.suppress(BlockingIOError):
        while True:
            os.write(pipe, b"\n" * 4096)
    cluster = make_cluster(1, start=False, login=True)
    cluster[1].wrapper = ["sh", "-c", 'exec "$@" 2>"$0"', str(path)]
    yield cluster, pipe
    os.close(pipe)


def test_a_blocked_log_stops_no_request_and_catches_up(blocked):
    cluster, pipe = blocked
    cluster.start()
    cluster.create_topic("orders")
    cluster.varve("produce", "orders", stdin="one\n")
    assert cluster[1].metric("varve_log_lines_dropped_total") == 0
    log = bytearray()

    def caught_up():
        with contextlib.suppress(BlockingIOError):
            log.extend(os.read(pipe, 1 << 20))
        return re.search(rb"audit change .*orders", log) and b"event=leader_elected" in log
    wait_for(caught_up, "the lines that waited")


def test_a_blocked_log_prevents_no_exit(blocked):
    cluster, _ = blocked
    cluster.start()
    cluster[1].stop()
    cluster[1].settings["node_id"] = 2
    assert cluster[1].try_start() == 11
