"""A read by key is complete, an id is stored once, and the state of Transform follows its transactions.

With a state topic, the drivers' handler first appends its record's value to the state, or deletes it for "delete".
"""
import itertools
import re

from driver import FAIL, HOLD, OK, PATIENCE, Answer, at
from scenario import LOOPS, scenario
from stage import numbers, record
from transform_steps import copying, transform

INDEXED = {"key.index": "true"}
STATE = {**INDEXED, "cleanup.policy": "compact"}


def states(stage, *keys):
    reply = stage.api.call("ReadKeys", topic=stage.name + ".state", keys=[{"key": key.encode()} for key in keys])
    return [each.latest.record.value.decode() if each.HasField("latest") else None for each in reply.results]


@scenario(LOOPS)
def test_more_records_and_keys_than_one_call_takes(stage):
    topic, keys = stage.create(partitions=3, settings=INDEXED), numbers(2500)
    records = [["first", key, key.ljust(3000, ".")] for key in keys] + [[id_, "0", id_] for id_ in numbers(1500)]
    stored = stage.start().do("key_send_once", topic=topic, records=records)
    other = stage.start()
    assert not any(duplicate for _, _, duplicate in stored)
    assert other.do("key_send_once", topic=topic, records=records) == [[*place, True] for *place, _ in stored]
    assert other.do("key_latest", topic=topic, keys=[*keys, "other"]) == [
        "1499", *(key.ljust(40, ".") for key in keys[1:]), None]
    assert other.do("key_history", topic=topic, key="0", limit=1200) == numbers(300, 1500)


@scenario(LOOPS)
def test_a_topic_without_an_index_is_refused(stage):
    topic, driver = stage.create(), stage.start()
    for error in (driver.error_of("key_latest", topic=topic, keys=["k"]),
                  driver.error_of("key_send_once", topic=topic, records=[["id", "k", "v"]])):
        assert error.reason == "INVALID_CONFIG" and "key.index" in f"{error} {error.advice}"
    stage.assert_refused(stage.join(), "transform", transactional_id=stage.name, state_topic=stage.create(".plain"))
    stage.assert_refused(stage.join(), "transform", transactional_id=stage.name,
                         state_topic=stage.create("-other.state", 1, STATE))


@scenario(LOOPS, cache_bytes=["0", "1000000"])
def test_a_failed_attempt_and_a_dead_letter_change_no_state(stage, cache_bytes):
    def answer(call):
        return Answer("fail_permanent") if call.value == "c" else FAIL if call.attempt == 1 else OK

    stage.create()
    stage.fill(["a", "b", "c", "d", "e", "delete"], keys="kkkkjj")
    member = transform(stage, answer, state_topic=stage.create(".state", 2, STATE), backoff=0.01,
                       state_cache_bytes=int(cache_bytes), dead_letter_topic=stage.create("-dead"))
    stage.await_commit(6)
    assert states(stage, "k", "j") == ["abd", None]
    assert [call.state for call in member.calls if call.value == "d"] == ["ab", "ab"]


@scenario(LOOPS)
def test_an_abort_takes_the_state_back(stage):
    stage.create()
    output = stage.create("-out", settings={"max.message.bytes": 2000})
    stage.fill(list("abcd"), keys="kkkk")
    transform(stage, copying(output, at(Answer(send=[record(output, "large", 5000)]), 2)),
              state_topic=stage.create(".state", 1, STATE), dead_letter_topic=stage.create("-dead"))
    stage.await_commit(4)
    assert states(stage, "k") == ["abd"]


@scenario(LOOPS)
def test_a_successor_sees_exactly_the_committed_state(stage):
    options = {"consumer": {"member": "one"}, "state_topic": stage.create(".state", 3, STATE)}
    stage.create()
    stage.fill(list("ab"), keys="kk")
    first = transform(stage, at(HOLD, 3), **options)
    stage.await_commit(2)
    stage.fill(list("cd"), keys="kk")
    stage.await_held(first)
    first.kill()
    transform(stage, lambda call: OK, **options)
    stage.await_commit(4)
    assert states(stage, "k") == ["abcd"]


@scenario(LOOPS)
def test_two_members_never_share_a_key(stage):
    stage.create(partitions=2)
    state = stage.create(".state", 1, STATE)
    members = [stage.join() for _ in range(2)]
    loops = [member.begin("transform", transactional_id=f"{stage.name}-{number}", state_topic=state)
             for number, member in enumerate(members)]
    stage.wait(lambda: all(member.do("assignment", "other") == 1 for member in members), "one partition for each")
    for partition in 0, 1:
        stage.fill(["a"], partition, "k")
    ended = stage.wait(lambda: [loop for loop in loops if loop.done()], "the refusal", PATIENCE)
    assert [loop.exception().reason for loop in ended] == ["INVALID_CONFIG"]
    members[loops.index(ended[0])].do("close")
    stage.await_commit(2)
    assert states(stage, "k") == ["aa"]


@scenario(LOOPS)
def test_state_is_found_in_any_partition_and_never_outlives_its_topic(stage):
    stage.create()
    state = stage.create(".state", 3, STATE)
    for partition, key in enumerate("kjl"):
        stage.api.call("Produce", topic=state, items=[
            {"partition": partition, "records": {"records": [{"key": key.encode(), "value": b"seed"}]}}])
    stage.fill(list("aaa"), keys="kjl")
    member = stage.join()
    loop = member.begin("transform", transactional_id=stage.name, state_topic=state)
    stage.await_commit(3)
    assert states(stage, *"kjl") == ["seeda"] * 3
    stage.api.call("DeleteTopic", name=state)
    stage.create(".state", 3, STATE)
    member.await_rest(1)
    stage.fill(["b"], keys="k")
    assert loop.exception(PATIENCE).reason == "UNKNOWN_TOPIC"
    assert states(stage, "k") == [None]


def write_outside(stage, key, value, partition=0):
    stage.api.produce(stage.name + ".state", [value], partition, key.encode())


def echoing_state(output, answer=lambda call: OK):
    """Sends the state that each call has seen."""
    def handle(call):
        chosen = answer(call)
        return chosen if chosen == HOLD else chosen._replace(send=[record(output, f"{call.state}+{call.value}")])

    return handle


def hold_second(stage, partitions=1, **options):
    """The member has committed and cached "a" for the key "k", and its handler is held with the next record."""
    stage.create()
    state, output = stage.create(".state", partitions, STATE), stage.create("-out")
    write_outside(stage, "k", "")
    stage.fill(["a"], keys="k")
    member = transform(stage, echoing_state(output, at(HOLD, 1)), state_topic=state, retries=0, **options)
    stage.await_commit(1)
    stage.fill(["b"], keys="k")
    stage.await_held(member)
    return member, state, output


@scenario(LOOPS, write=["value", "tombstone", "transaction", "new partition", "trimmed"])
def test_an_outside_write_is_never_overwritten(stage, write):
    member, state, output = hold_second(stage, partitions=2)
    value = None if write == "tombstone" else "100"
    if write == "new partition":
        stage.api.call("AddPartitions", name=state, partitions=3)
        stage.wait(lambda: all(each.call("GetTopic", name=state).topic.partition_count == 3 for each in stage.cluster),
                   "every broker to know the new partition")
    if write == "transaction":
        producer = stage.api.init_producer(outsider := stage.name + "-outsider")
        stage.api.produce(state, [value], key=b"k", producer=producer, transactional_id=outsider)
        stage.api.end_transaction(outsider, producer, True)
    else:
        write_outside(stage, "k", value, 2 if write == "new partition" else 0)
    if write == "trimmed":
        stage.await_markers(state)
        write_outside(stage, "k", value)
        end = stage.api.offset(state, "end")
        stage.api.call("DeleteRecords", items=[{"topic": state, "partition": 0, "offset": end - 1}])
    member.release(echoing_state(output))
    stage.await_commit(2)
    stage.await_markers(output)
    assert states(stage, "k") == [f"{value or ''}b"]
    assert stage.read(output) == ["+a", f"{value or ''}+b"]


@scenario(LOOPS)
def test_outside_writes_that_exceed_one_fetch_repeat_nothing(stage):
    member, _, _ = hold_second(stage, partitions=4)
    for partition in list(range(4)) * 5:
        write_outside(stage, "other", "x" * 900_000, partition)
    member.release()
    stage.await_commit(2)
    assert states(stage, "k") == ["ab"]
    assert member.seen() == ["a", "b"]


@scenario(LOOPS)
def test_a_failure_on_an_outdated_value_uses_no_attempt(stage):
    member, _, _ = hold_second(stage)
    write_outside(stage, "k", "100")
    member.release(lambda call: OK if call.state == "100" else Answer("fail_permanent"))
    stage.await_commit(2)
    assert states(stage, "k") == ["100b"]


@scenario(LOOPS)
def test_an_outside_write_of_another_key_repeats_nothing_and_reaches_the_cache(stage):
    stage.create()
    state = stage.create(".state", 2, STATE)
    stage.fill(list("ab"), keys="kj")
    member = transform(stage, at(HOLD, 2), state_topic=state)
    stage.await_commit(2)
    stage.fill(["c"], keys="k")
    stage.await_held(member)
    for partition in 0, 1:
        write_outside(stage, "other", "1", partition)
        write_outside(stage, "j", "100", partition)
    member.release()
    stage.await_commit(3)
    stage.fill(["d"], keys="j")
    stage.await_commit(4)
    assert states(stage, "k", "j") == ["ac", "100d"]
    assert member.seen() == list("abcd")


@scenario(LOOPS)
def test_each_state_continues_its_predecessor_beside_a_busy_writer(stage):
    def write_and_see_commit():
        number = next(counter)
        write_outside(stage, "other", "1")
        if number % 2 and number < 40:
            write_outside(stage, "k", f"{number}:")
        if number < 20:
            stage.fill(["x"], keys="k")
        return number >= 20 and stage.committed() == 20

    stage.create()
    state, counter = stage.create(".state", 1, STATE), itertools.count()
    write_outside(stage, "k", "")
    transform(stage, lambda call: OK, state_topic=state)
    stage.wait(write_and_see_commit, "the commit of all records")
    history = [each.record.value.decode() for each in reversed(
        stage.api.call("ReadKeyHistory", topic=state, key=b"k", page_size=1000).records)]
    assert all(new.endswith(":") or re.fullmatch(old + "x+", new) for old, new in itertools.pairwise(history)), history
