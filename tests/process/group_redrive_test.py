"""`varve group dead-letters` and `varve group redrive`, on letters that the test writes as a loop would."""
import json
import shlex
import subprocess

import pytest
from varve_harness import wait_for

COMMITTED, UNCOMMITTED = "ISOLATION_READ_COMMITTED", "ISOLATION_READ_UNCOMMITTED"
PASSWORD = "the password of an operator"


class Group:
    """A group with one member, whose topic has the group's name."""

    def __init__(self, cluster, name, loop=True, dead=""):
        self.cluster, self.api, self.name, self.dead = cluster, cluster.api, name, dead or name + "-dead"
        cluster.create_topic(name)
        cluster.create_topic(self.dead, 2)
        self.api.call("CommitOffsets", group=name, offsets=[{"topic": name, "partition": 0, "offset": 0}])
        self.join(loop)

    def join(self, loop, member="m"):
        subscription = {"topics": [self.name], "session_timeout_ms": 1_800_000}
        if loop:
            subscription["loop"] = {"dead_letter_topic": self.dead}
        self.api.call("Heartbeat", group=self.name, member=member, session=1, subscription=subscription)

    def leave(self, member="m"):
        self.api.call("LeaveGroup", group=self.name, member=member, session=1)

    def fail(self, offsets, error="bad order {}", partition=0, named=True, topic="", source_partition=0):
        def letter(offset):
            headers = {"varve-topic": topic or self.name, "varve-partition": source_partition, "varve-offset": offset,
                       "varve-timestamp-ms": 7, "varve-error": error.format(offset)}
            headers |= {"varve-group": self.name} if named else {}
            return {"value": b"%d" % offset, "headers": [{"key": key, "value": str(value).encode()}
                                                         for key, value in headers.items()]}

        self.api.call("Produce", topic=self.dead,
                      items=[{"partition": partition, "records": {"records": list(map(letter, offsets))}}])

    def causes(self, *options):
        listed = self.cluster.cli.json("group", "dead-letters", self.name, *options)
        return {each["cause"]: each["letters"] for each in listed}

    def redrive(self, *options):
        return self.cluster.cli.json("group", "redrive", self.name, *options)["sent"]

    def refusal(self, *options):
        done = self.cluster.cli.attempt("group", "redrive", self.name, *options)
        assert done.returncode, done.stdout
        return done.stderr

    def redrive_topic(self):
        names = [each.name for each in self.api.call("ListTopics", with_internal=True).topics]
        return next((name for name in names if name.startswith("__redrive.") and name.endswith("." + self.name)), None)

    def copies(self):
        if not (topic := self.redrive_topic()):
            return []
        wait_for(lambda: self.api.offset(topic, "end", isolation=COMMITTED)
                 == self.api.offset(topic, "end", isolation=UNCOMMITTED), "the last marker")
        return sorted(int(value) for _, value in self.api.read(topic, isolation=COMMITTED))


def test_one_cause_can_be_previewed_and_sent_before_the_others(shared_cluster):
    group = Group(shared_cluster, "causes")
    neighbour = Group(shared_cluster, "neighbour", dead=group.dead)
    for offset in range(6):
        group.fail([offset], "no customer 4f{}-a1" if offset % 2 else "timeout after {} ms", partition=offset // 4)
        neighbour.fail([offset])
    listed = shared_cluster.cli.json("group", "dead-letters", group.name)
    assert {each["cause"]: each["letters"] for each in listed} == {"no customer *": 3, "timeout after * ms": 3}
    assert listed[0]["id"] in shared_cluster.varve("group", "dead-letters", group.name)
    assert group.redrive("--cause", listed[0]["id"], "--dry-run") == 3 and not group.redrive_topic()
    assert group.redrive("--cause", listed[0]["id"]) == 3 and group.copies() == [1, 3, 5]
    assert group.causes() == {"timeout after * ms": 3}
    assert group.redrive("--cause", "after 2 ms") == 1
    assert [group.redrive(), group.redrive()] == [2, 0] and group.copies() == list(range(6))
    assert neighbour.causes() == {"bad order *": 6} and not neighbour.redrive_topic()
    assert "__redrive" not in shared_cluster.varve("topic", "list") + shared_cluster.kcat("-L")


def test_letters_that_are_gone_without_a_redrive_are_reported_as_expired(shared_cluster):
    def expired(*options):
        return shared_cluster.cli.json("group", "redrive", group.name, "--dry-run", *options)["expired"]

    group = Group(shared_cluster, "expired")
    group.api.produce(group.name, ["bad"] * 6)
    group.fail(range(2), "first")
    group.fail(range(2, 6), "second")
    group.leave()
    group.api.call("CommitOffsets", group=group.name,
                   offsets=[{"topic": group.name, "partition": 0, "offset": 6, "dead_letters": range(6)}])
    assert group.redrive("--cause", "first") == 2 and expired() == 0
    group.api.call("DeleteRecords", items=[{"topic": group.dead, "partition": 0, "offset": 5}])
    assert (expired(), expired("--cause", "first"), group.causes()) == (3, 3, {"second": 1})
    for command in "dead-letters", "redrive":
        assert '3 letters of group "expired" expired' in shared_cluster.cli.attempt("group", command, group.name).stderr


def test_killed_and_simultaneous_commands_give_each_letter_once(shared_cluster):
    def start():
        return shared_cluster.spawn([shared_cluster.cli.program, "group", "redrive", group.name],
                                    stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)

    group, count = Group(shared_cluster, "killed"), 12_000
    for first in range(0, count, 2_000):
        group.fail(range(first, first + 2_000), partition=first // 6_000)
    killed = start()
    topic = wait_for(group.redrive_topic, "the redrive topic", pause=0.001)
    wait_for(lambda: group.api.offset(topic, "end", isolation=UNCOMMITTED), "the first copies", pause=0.001)
    killed.kill()
    killed.communicate()
    commands = [start(), start()]
    outcomes = [(each.communicate()[1], each.returncode) for each in commands]
    assert any(code == 0 for _, code in outcomes), outcomes
    assert all(code == 0 or "has taken over" in errors for errors, code in outcomes), outcomes
    assert group.copies() == list(range(count)) and not group.causes()


def test_the_open_transaction_of_a_killed_command_stops_no_other_command(shared_cluster):
    group = Group(shared_cluster, "abandoned")
    group.fail([0])
    assert group.redrive() == 1
    transactional_id = group.redrive_topic().rpartition(".")[0]
    log = transactional_id.replace("__redrive.", "__redriven.") + "." + group.dead
    group.api.produce(log, ["unfinished"], key=b"key", producer=group.api.init_producer(transactional_id),
                      transactional_id=transactional_id)
    group.fail([1])
    assert group.causes() == {"bad order *": 1}
    assert group.redrive() == 1 and group.copies() == [0, 1]


def test_letters_without_a_group_need_their_topic_named(shared_cluster):
    group = Group(shared_cluster, "unnamed")
    group.fail([0], named=False)
    group.api.produce(group.dead, ["no letter"])
    assert f"add --topic {group.dead}" in shared_cluster.cli.attempt("group", "dead-letters", group.name).stderr
    assert group.redrive() == 0
    assert [group.redrive("--topic", group.dead) for _ in range(2)] == [1, 0] and group.copies() == [0]


def test_no_letter_is_sent_that_the_group_would_not_get(shared_cluster):
    group = Group(shared_cluster, "plain", loop=False)
    group.fail([0])
    assert "name their topic with --topic" in group.refusal()
    assert "loop of its own" in group.refusal("--topic", group.dead)
    group.leave()
    assert "its last member" in group.refusal("--topic", group.dead, "--dry-run") and not group.redrive_topic()

    group.join(loop=True)
    shared_cluster.create_topic("unread")
    group.fail([1], topic="unread")
    group.fail([2], topic="deleted")
    group.leave()
    done = shared_cluster.cli.attempt("group", "redrive", group.name, "-o", "json")
    result = json.loads(done.stdout)
    assert (done.returncode, result["sent"], result["refused"]) == (8, 1, 2) and group.copies() == [0]
    assert 'it has not read "unread"' in group.refusal("--cause", "order 1")


def test_a_group_of_kafka_clients_is_refused(shared_cluster):
    group = Group(shared_cluster, "kafka")
    group.fail([0])
    group.leave()
    member = shared_cluster.spawn(["kcat", "-b", shared_cluster.bootstrap, "-q", "-G", group.name, group.name])
    wait_for(lambda: group.api.call("DescribeGroup", group=group.name).members, "the Kafka member")
    assert "its members are Kafka clients" in group.refusal()
    member.terminate()
    wait_for(lambda: not group.api.call("DescribeGroup", group=group.name).members, "the Kafka member to leave")
    assert "its last member" in group.refusal()


def test_handled_copies_are_neither_kept_nor_repeated(shared_cluster):
    group = Group(shared_cluster, "handled")
    group.fail([0, 1])
    group.leave()
    assert group.redrive() == 2
    topic = group.redrive_topic()
    group.api.call("CommitOffsets", group=group.name, offsets=[{"topic": topic, "partition": 0, "offset": 1}])
    reset = shared_cluster.cli.json("group", "reset", group.name, "--all-topics", "--to", "start")
    assert [each["topic"] for each in reset] == [group.name]
    assert group.redrive() == 0 and group.copies() == [1]
    shared_cluster.varve("group", "delete", group.name, "--yes")
    assert not group.redrive_topic()


def test_letters_follow_a_topic_that_has_got_more_partitions(shared_cluster):
    def assigned():
        (member,) = group.api.call("DescribeGroup", group=group.name).members
        return [list(each.partitions) for each in member.assigned]

    group = Group(shared_cluster, "grown")
    group.fail([0])
    assert group.redrive() == 1
    group.api.call("AddPartitions", name=group.name, partitions=3)
    group.fail([1])
    assert group.redrive() == 1
    wait_for(lambda: assigned() == [[0, 1, 2]] * 2, "the assignment of the new partitions")


def test_letters_follow_a_topic_that_was_created_again_with_fewer_partitions(shared_cluster):
    def assigned():
        (member,) = group.api.call("DescribeGroup", group=group.name).members
        return {each.topic: list(each.partitions) for each in member.assigned}

    group = Group(shared_cluster, "shrunk")
    group.api.call("AddPartitions", name=group.name, partitions=3)
    group.fail([0], source_partition=2)
    assert group.redrive() == 1
    group.leave()
    group.api.call("DeleteTopic", name=group.name)
    shared_cluster.create_topic(group.name)
    group.join(loop=True)
    expected = {group.name: [0], group.redrive_topic(): [0, 1, 2]}
    wait_for(lambda: assigned() == expected, "the assignment of all copies", seen=assigned)


@pytest.fixture
def secured(make_cluster):
    cluster = make_cluster(1, login=True)
    cluster.varve("user", "create", "operator", "--password-stdin", stdin=PASSWORD + "\n")
    return cluster


def test_each_refusal_names_the_grant_that_ends_it(secured):
    group, operator = Group(secured, "billing"), secured.command_line(("operator", PASSWORD))
    group.fail([0])
    for _ in range(3):
        errors = operator.attempt("group", "redrive", group.name).stderr
        assert "varve acl allow operator" in errors
        secured.varve(*shlex.split(errors.rpartition("with: varve ")[2]))
    assert operator.json("group", "redrive", group.name)["sent"] == 1

    # Only a user who may read the topic may read the copies of its records.
    secured.varve("acl", "allow", "operator", "--topic", "*", "--group", "*", "--read")
    assert operator.run("consume", group.redrive_topic(), "-e") == "0\n"
    secured.varve("acl", "deny", "operator", "--topic", group.name, "--read")
    assert "lacks the right" in operator.attempt("consume", group.redrive_topic(), "-e").stderr


def test_the_copies_go_with_their_group_whoever_deletes_it(secured):
    """A later group of that name would get the handled letters again."""
    def hidden():
        listed = secured.api.call("ListTopics", with_internal=True).topics
        return sorted(each.name.rpartition(".")[2] for each in listed if each.name.startswith("__redrive"))

    for name in "deleted", "kept":
        group = Group(secured, name)
        group.fail([0])
        group.leave()
        assert group.redrive() == 1
    secured.varve("acl", "allow", "operator", "--group", "*", "--delete")
    group.join(loop=True)
    operator = secured.command_line(("operator", PASSWORD))
    assert operator.attempt("group", "delete", "kept", "--yes").returncode
    operator.run("group", "delete", "deleted", "--yes")
    assert hidden() == ["kept", "kept-dead"]
    group.leave()
    secured.api.call("DeleteGroup", group="kept")
    assert not hidden()
