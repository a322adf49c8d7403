"""The cluster counts a group's dead letters, and gives them back to that group alone."""
import pytest
from driver import FAIL, HOLD, OK, Answer, at
from run_steps import run
from scenario import LOOPS, scenario
from stage import numbers, record
from transform_steps import copying

KINDS = ["run", "transform"]
PASSWORD = "the password of a consumer"


@pytest.fixture(scope="module")
def secured_broker(make_shared_cluster):
    return make_shared_cluster(1, login=True)


def bad(text="bad order"):
    return Answer("fail_permanent", text=text)


def serve(stage, loop, handler, started=None, concurrency=1, **consumer):
    member = stage.join(started, **consumer)
    member.handler = handler
    options = {"transactional_id": consumer.get("group", stage.name)} if loop == "transform" else {
        "concurrency": concurrency}
    member.serve(loop, dead_letter_topic=stage.name + "-dead", **options)
    return member


def await_letters(stage, count, group=""):
    def counted():
        groups = {each.group for each in stage.api.call("ListGroups").groups}
        return stage.api.call("DescribeGroup", group=group).dead_letters if group in groups else 0

    group = group or stage.name
    stage.wait(lambda: counted() == count, f"{count} dead letters", seen=counted)


def lag(stage):
    return sum(each.lag_records for each in stage.group().partitions)


def causes(stage):
    return [(each["letters"], each["example"]) for each in stage.cluster.cli.json("group", "dead-letters", stage.name)]


def redrive(stage, *options):
    return stage.cluster.cli.json("group", "redrive", stage.name, *options)["sent"]


@scenario(LOOPS, loop=KINDS, policy=["compact", "compact,delete"])
def test_a_loop_refuses_a_compacted_dead_letter_topic(stage, loop, policy):
    stage.create_with(1)
    dead, member = stage.create("-dead", settings={"cleanup.policy": policy}), stage.join()
    options = {"transactional_id": stage.name} if loop == "transform" else {}
    error = member.error_of(loop, dead_letter_topic=dead, **options)
    assert error.reason == "INVALID_CONFIG" and dead in str(error) and "is compacted" in str(error)
    assert not member.calls


@pytest.fixture(scope="module")
def compacting_broker(make_shared_cluster):
    cluster = make_shared_cluster(1)
    cluster.api.call("AlterTopicDefaults", set=[{"name": "cleanup.policy", "value": "compact"}])
    return cluster


@scenario(LOOPS, cluster="compacting_broker")
def test_a_loop_refuses_a_dead_letter_topic_that_the_clusters_defaults_compact(stage):
    stage.create()
    assert "is compacted" in str(stage.join().error_of("run", dead_letter_topic=stage.create("-dead")))


@scenario(LOOPS, loop=KINDS)
def test_letters_are_counted_and_come_back_as_they_were_to_their_group_alone(stage, loop):
    stage.create(partitions=2)
    dead = stage.create("-dead")
    stage.fill(numbers(3), 1, keys="abc", timestamp_ms=7, headers=[{"key": "trace", "value": b"t"}])
    member = serve(stage, loop, at(bad(), 1), detailed=True)
    # Its pattern fits the name of the redrive topic too.
    other = serve(stage, loop, at(bad(), 2), group=stage.name + "-other", pattern=f".*{stage.name}")
    await_letters(stage, 1)
    await_letters(stage, 1, stage.name + "-other")
    assert stage.cluster[1].metric("varve_group_dead_letters_total", group=stage.name) == 1
    described = stage.cluster.cli.json("group", "describe", stage.name)
    assert (described["dead_letters"], described["dead_letter_topics"]) == (1, [dead])

    member.handler = lambda call: OK
    assert redrive(stage) == 1
    stage.wait(lambda: "1" in member.finished(), "the letter")
    first, again = (call for call in member.calls if call.value == "1")
    # Without this header, a handler that skips the offsets that it has passed would drop the letter.
    name, place = again.details["headers"].pop()
    assert name == "varve-redriven" and place.startswith(dead + " 0 ")
    assert again.details == first.details == {"topic": stage.name, "key": "b", "timestamp_ms": 7,
                                              "headers": [["trace", "t"]]}
    assert (again.partition, again.offset) == (1, 1)
    stage.wait(lambda: lag(stage) == 0, "the commit of the letter")
    assert redrive(stage) == 0 and not causes(stage)
    (stranger,) = stage.api.call("DescribeGroup", group=stage.name + "-other").members
    assert [each.topic for each in stranger.assigned] == [stage.name]
    assert other.seen() == numbers(3) and member.seen() == [*numbers(3), "1"]


@scenario(LOOPS, loop=KINDS)
def test_a_letter_that_fails_again_keeps_its_origin_and_is_listed_again(stage, loop):
    stage.create_with(3)
    dead = stage.create("-dead")
    member = serve(stage, loop, at(bad("first cause"), 1))
    await_letters(stage, 1)
    member.handler = at(bad("second cause"), 1)
    assert redrive(stage) == 1
    await_letters(stage, 2)
    ((count, error),) = causes(stage)
    assert count == 1 and "second cause" in error and member.seen().count("1") == 2
    first, second = ({header.key: header.value for header in stage.api.fetch(dead, offset).records[0].headers}
                     for offset, _ in stage.api.read(dead, isolation="ISOLATION_READ_COMMITTED"))
    assert first.pop("varve-error") != second.pop("varve-error") and first == second


@scenario(LOOPS, batch=["1", "4"])
def test_letters_that_still_fail_hold_back_only_their_keys_from_a_single_handler(stage, batch):
    stage.create()
    stage.create("-dead")
    stage.fill([*numbers(12), "same key", "good"], keys=[*range(12), 11, "other"])
    batches = {"max_records": int(batch)} if batch != "1" else {}
    member = run(stage, lambda call: bad(), dead_letter_topic=stage.name + "-dead", retries=1000, **batches)
    await_letters(stage, 14)
    member.handler = lambda call: FAIL if call.offset < 12 else OK
    assert redrive(stage) == 14
    stage.await_finished(["good"])
    assert "same key" not in member.finished()
    member.handler = lambda call: OK
    stage.await_finished(["same key"])


@scenario(LOOPS)
def test_a_record_with_an_origin_keeps_it_and_comes_back_from_where_the_group_read_it(stage):
    origin = {"varve-topic": "elsewhere", "varve-partition": "4", "varve-offset": "5", "varve-timestamp-ms": "6"}
    stage.create()
    dead = stage.create("-dead")
    stage.fill(["0"], timestamp_ms=7, headers=[{"key": key, "value": value.encode()} for key, value in origin.items()])
    member = serve(stage, "run", at(bad(), 0), detailed=True)
    await_letters(stage, 1)
    (letter,) = stage.api.fetch(dead, 0).records
    assert origin.items() <= {each.key: each.value.decode() for each in letter.headers}.items()
    member.handler = lambda call: OK
    assert redrive(stage) == 1
    stage.await_finished(["0"])
    details = member.calls[1].details
    assert (details["topic"], details["timestamp_ms"]) == (stage.name, 7)
    assert origin.items() <= dict(details["headers"]).items()


@scenario(LOOPS, loop=KINDS)
def test_a_stopped_group_has_its_letters_as_lag_and_gets_them_wherever_it_starts(stage, loop):
    stage.create_with(4)
    stage.create("-dead")
    first = serve(stage, loop, at(bad(), 1, 2))
    stage.await_commit(4)
    first.stop()
    stage.wait(lambda: not stage.group().members, "the member to leave")
    assert redrive(stage) == 2
    stage.wait(lambda: lag(stage) >= 2, "the lag", seen=lambda: lag(stage))
    assignments = []
    second = stage.start()
    second.listener = lambda event, offsets: assignments.append(event)
    serve(stage, loop, lambda call: OK, second, start="end", listen=True)
    stage.wait(lambda: lag(stage) == 0, "the commit of the letters")
    assert second.seen() == ["1", "2"] and assignments.count("assigned") == 1


@scenario(LOOPS)
def test_the_letters_of_a_partition_go_to_the_member_that_holds_it(stage):
    stage.create(partitions=2)
    stage.create("-dead")
    members = [serve(stage, "run", at(bad(), 0)) for _ in range(2)]
    stage.wait(lambda: [len(each.assigned) for each in getattr(stage.group(), "members", ())] == [1, 1]
               and all(len(each.assigned[0].partitions) == 1 for each in stage.group().members), "one partition each")
    for number in range(2):
        stage.fill([str(number)], number)
    await_letters(stage, 2)
    for member in members:
        member.handler = lambda call: OK
    assert redrive(stage) == 2
    stage.await_finished(numbers(2))
    assert sorted(member.seen() for member in members) == [["0", "0"], ["1", "1"]]


@scenario(LOOPS)
def test_a_letter_waits_for_the_running_record_of_its_key(stage):
    stage.create()
    stage.create("-dead")
    stage.fill(["free", "busy"], keys="ab")
    member = serve(stage, "run", lambda call: bad(), concurrency=4)
    await_letters(stage, 2)
    member.handler = at(HOLD, 2)
    stage.fill(["later"], keys="b")
    stage.await_held(member)
    assert redrive(stage) == 2
    stage.await_finished(["free"])
    member.await_rest()
    assert member.seen().count("busy") == 1
    member.release()
    stage.await_finished(["later", "busy"])


@scenario(LOOPS)
def test_the_letter_of_an_aborted_transaction_is_not_counted(stage):
    """The refused output of the last record aborts the transaction that has the letter of the one before it."""
    stage.create_with(1)
    dead, output = stage.create("-dead"), stage.create("-out", settings={"max.message.bytes": 1024})
    answers = {0: HOLD, 5: bad(), 6: Answer(send=[record(output, "large", 2000)])}
    member = serve(stage, "transform", lambda call: answers.get(call.offset, OK))
    stage.await_held(member)
    stage.fill(numbers(1, 7))
    del answers[0]
    member.release(member.handler)
    stage.await_commit(7)
    stage.await_markers(dead)
    assert stage.read(dead) == ["5", "6"] and stage.group().dead_letters == 2


@scenario(LOOPS, cluster="secured_broker")
def test_a_consumer_needs_no_further_right_to_get_its_letters(stage):
    stage.create_with(2)
    dead = stage.create("-dead")
    stage.cluster.varve("user", "create", stage.name, "--password-stdin", stdin=PASSWORD + "\n")
    stage.cluster.varve("acl", "allow", stage.name, "--topic", stage.name, "--group", stage.name, "--read")
    stage.cluster.varve("acl", "allow", stage.name, "--topic", dead, "--write")
    started = stage.start(login={"VARVE_USER": stage.name, "VARVE_PASSWORD": PASSWORD})
    member = serve(stage, "run", at(bad(), 1), started)
    await_letters(stage, 1)
    member.handler = lambda call: OK
    assert redrive(stage) == 1
    stage.await_finished(numbers(2))
    stage.wait(lambda: lag(stage) == 0, "the commit of the letter")


@scenario(LOOPS)
def test_transform_stores_the_output_of_the_letters_behind_one_that_is_retried(stage):
    def fail_twice(call):
        return failures.pop() if call.value == values[0] and failures else OK

    values, failures = numbers(4), [FAIL, FAIL]
    stage.create()
    stage.create("-dead")
    output = stage.create("-out")
    stage.fill(values, keys="abcd")
    member = serve(stage, "transform", lambda call: bad())
    await_letters(stage, 4)
    member.handler = copying(output, fail_twice)
    assert redrive(stage) == 4
    stage.await_finished(values)
    stage.wait(lambda: lag(stage) == 0, "the commit of the letters")
    stage.await_markers(output)
    assert stage.read(output) == values
