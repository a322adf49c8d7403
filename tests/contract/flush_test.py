"""A flush is about the caller's past."""
from driver import OK, Answer
from scenario import LOOPS, scenario
from stage import numbers, record


@scenario()
def test_a_flush_waits_only_for_earlier_records(stage):
    own, sender = stage.create(), stage.start()
    sender.do("keep_sending", "other", topic=(busy := stage.create("-busy", partitions=6)))
    stage.wait(lambda: stage.api.offset(busy, "end"), "the other senders")
    for count in range(1, 6):
        sender.do("send", records=[record(own, str(count - 1))])
        sender.do("flush", timeout=15)
        assert stage.read(own) == numbers(count)


@scenario()
def test_the_sender_of_a_failed_record_learns_of_it_although_another_thread_has_flushed(stage):
    own, sender = stage.create(), stage.start()
    sender.do("send", records=[record("nowhere", "lost")])
    sender.do("send", "other", records=[record(own, "stored")])
    sender.error_of("flush", "other")  # Outside a handler, the first flush may be told too.
    assert sender.error_of("flush").reason == "UNKNOWN_TOPIC"
    sender.do("flush")
    assert stage.read(own) == ["stored"]


@scenario(LOOPS)
def test_a_handler_is_not_blamed_for_the_record_of_another(stage):
    stage.create_with(2)
    output, dead = stage.create("-out"), stage.create("-dead")
    only_json = stage.create("-json", settings={"value.format": "json"})
    member = stage.join()
    member.handler = lambda call: Answer("wait")
    member.serve("run", concurrency=2, retries=0, dead_letter_topic=dead)
    bad, good = sorted(stage.await_held(member, 2), key=lambda call: call.offset)
    member.answer(bad, Answer("wait", [record(only_json, "malformed"), record(output, "sent")]))
    stage.wait(lambda: stage.read(output), "the first handler's records")
    member.answer(good, Answer("wait", [record(output, "stored")], flush=True))
    member.answer(good, Answer(send=[record(output, "flushed")], flush=True))
    stage.wait(lambda: "flushed" in stage.read(output) or stage.read(dead), "the second handler's flush")
    member.answer(bad, OK._replace(flush=True))
    stage.await_commit(2)
    assert stage.read(dead) == ["0"] and len(member.calls) == 2
