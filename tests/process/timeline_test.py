"""`varve cluster events` against real brokers."""
import collections
import json
import re
import signal

import pytest
from varve_harness import Refused, wait_for


def timeline(cli, *options):
    return cli.json("cluster", "events", "--limit", 10_000, *options)


def events(cli, *options):
    return timeline(cli, "--timeout", "30s", *options)["events"]


def subjects(found, kind):
    return {occurrence.get(kind) for event in found for occurrence in event["occurrences"]}


def gaps(report, code):
    return [gap["node"] for gap in report["gaps"] if gap["code"] == code]


def join(cluster, group, member="m"):
    cluster.api.call("Heartbeat", group=group, member=member, session=1, subscription={"pattern": "none"})


def test_filters_and_limits(cluster):
    cli = cluster.cli
    cluster.create_topic("orders", 30)
    join(cluster, "billing")
    wait_for(lambda: sum(event["count"] for event in events(cli, "--topic", "orders")
                         if event["event"] == "leader_elected") == 30, "all elections")
    assert subjects(events(cli, "--topic", "orders"), "topic") == {"orders"}
    assert subjects(events(cli, "--topic", "orders", "--partition", 29), "partition") == {29}
    assert subjects(events(cli, "--group", "billing"), "group") == {"billing"}
    assert events(cli, "--group", "billing", "--level", "error") == events(cli, "--broker", 7) == []

    cluster.varve("vhost", "create", "shop")
    for host in ("/", "shop"):
        cluster.varve("queue", "create", "jobs", "--vhost", host)
        found = events(cli, "--queue", "jobs", "--vhost", host)
        assert subjects(found, "topic") == {"@queues"}
        described = cluster[1].call("DescribeQueue", queue="jobs", virtual_host=host)
        assert subjects(found, "partition") == {described.partition}

    joined = events(cli, "--group", "billing")[0]
    recent = timeline(cli, "--since", joined["time"])
    assert recent["events"][0]["time_ms"] == joined["time_ms"] and recent["gaps"] == []
    assert gaps(timeline(cli, "--since", "1h"), "started") == [1]
    newest = cli.json("cluster", "events", "-n", 2)
    assert len(newest["events"]) == 2 and [gap["code"] for gap in newest["gaps"]] == ["truncated"]


def test_a_merged_line_still_names_a_member(shared_cluster, name):
    for member in ("early", "late"):
        join(shared_cluster, name, member)
    assert "member=early" in shared_cluster.varve("cluster", "events", "--group", name)


def test_names_cannot_steer_the_terminal(shared_cluster):
    hostile = "\x1b[2J\u202e\x9b\nforged\tline"
    join(shared_cluster, hostile, hostile)
    for output in ("table", "jsonl"):
        text = shared_cluster.varve("cluster", "events", "--group", hostile, "-n", 1, "-o", output)
        assert "forged" in text and text[:-1].isprintable(), text
    assert subjects([json.loads(text)], "group") == {hostile}


@pytest.mark.parametrize("options", [
    ["--since", "yesterday"], ["--follow", "-o", "json"], ["--topic", "a", "--group", "b"], ["--topic", ""],
    ["--partition", "1"], ["--vhost", "shop"], ["--limit", "10001"], ["--broker", "0"], ["--level", "loud"]])
def test_bad_options_are_usage_errors(shared_cluster, options):
    shared_cluster.varve("cluster", "events", *options, code=2)


@pytest.mark.parametrize("fields", [
    {"cursor": "soon"}, {"cursor": "2.1.1:5"}, {"max_events": 10_001}, {"min_level": "loud"},
    {"subject": {"kind": "cluster", "name": "a"}}, {"subject": {"kind": "topic"}},
    {"subject": {"kind": "group", "name": "a", "partition": 0}}])
def test_bad_requests_are_refused(shared_cluster, fields):
    with pytest.raises(Refused) as refused:
        shared_cluster[1].call("ListEvents", **fields)
    assert refused.value.reason == "INVALID_REQUEST"


def test_a_user_sees_and_counts_only_what_it_may_describe(make_cluster):
    cluster = make_cluster(1, login=True)
    for name in ("secret", "mine"):
        cluster.create_topic(name)
        join(cluster, name)
    cluster.varve("user", "create", "ann", "--password-stdin", stdin="a long password\n")
    ann = cluster.command_line(("ann", "a long password"))
    assert events(ann) == []
    for kind in ("--topic", "--group"):
        cluster.varve("acl", "allow", "ann", "--describe", kind, "mine")
    found = events(ann)
    assert subjects(found, "topic") == subjects(found, "group") == {"mine", None}
    assert all("mine" in (each.get("topic"), each.get("group")) for event in found for each in event["occurrences"])
    assert all(event["count"] == len(event["occurrences"]) for event in found)
    for options in (["--topic", "secret"], ["--group", "secret"], ["--queue", "secret"], ["--topic", "@metadata"]):
        assert "lacks the right" in ann.attempt("cluster", "events", *options).stderr

    cluster.varve("acl", "allow", "ann", "--describe", "--cluster")
    assert "@groups" in subjects(events(ann), "topic")
    assert "secret" not in json.dumps(events(ann)) and "secret" in json.dumps(events(cluster.cli))


def test_it_needs_no_controller_and_names_the_brokers_that_do_not_answer(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("orders", 3)
    cluster.await_healthy()
    times = [event["time_ms"] for event in events(cluster.cli)]
    assert times == sorted(times)
    cluster[2].kill()
    cluster[3].freeze()
    cli = cluster.command_line(node=1)
    wait_for(lambda: not cluster[1].call("GetCluster").controller_node, "the loss of the controller")
    wait_for(lambda: any(event.name == "broker_silent" for event in cluster[1].call("ListEvents", broker=2).events),
             "the event")
    report = timeline(cli, "--broker", 2)
    assert gaps(report, "unanswered") == [2, 3]
    assert {event["fields"]["broker"] for event in report["events"] if event["event"] == "broker_silent"} == {"2"}
    text = cli.attempt("cluster", "events", "--broker", 2)
    assert re.search("broker 1 .* broker_silent +broker 2: ", text.stdout) and "broker 3 did not answer" in text.stderr


def test_follow_prints_each_event_once_through_a_freeze_a_restart_and_a_join(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("before", 3)
    output, notes = cluster.directory / "events", cluster.directory / "notes"
    with output.open("w") as out, notes.open("w") as err:
        follower = cluster.spawn([cluster.cli.program, "cluster", "events", "-f", "--since", "1h", "-o", "jsonl"],
                                 stdout=out, stderr=err)

    def printed():
        return [json.loads(line) for line in output.read_text().split("\n")[:-1]]

    def await_all_events():
        started = {broker.node: broker.call("ListEvents").started_ms for broker in cluster}

        def counts(found):
            return collections.Counter((event["node"], event["event"]) for event in found
                                       if event["time_ms"] >= started[event["node"]] for _ in range(event["count"]))

        wait_for(lambda: counts(printed()) == counts(events(cluster.cli)), "the follower to have each event once")

    await_all_events()
    cluster[3].freeze()
    cluster.create_topic("during", 2, replicas=2)
    wait_for(lambda: "during" in subjects(printed(), "topic"), "the events of the other brokers")
    wait_for(lambda: "broker 3 did not answer" in notes.read_text(), "the warning")
    cluster[3].thaw()
    wait_for(lambda: "broker 3 answers again" in notes.read_text(), "the note")
    await_all_events()

    cluster[1].kill()
    # The broker that is down must not hide why the others refuse.
    cluster.varve("cluster", "events", "--topic", "x" * 300, code=2)
    cluster[1].start()
    cluster.add_broker().start()
    cluster.create_topic("after", 8)
    wait_for(lambda: 4 in {event["node"] for event in printed()}, "an event of the new broker")
    await_all_events()
    wait_for(lambda: notes.read_text().count("broker 1 restarted") == 1, "one warning about the restart")
    follower.send_signal(signal.SIGINT)
    assert follower.wait(30) == 0
