"""A time means a record's timestamp. The append time has a name of its own."""
import json
import time

from scenario import WITH_COMMAND_LINE, scenario

DAY = 86_400_000
ORIGIN = 1_700_000_000_000
# Each record's value is the day of its timestamp. They are out of order, and all were appended today.
DAYS = ["1", "2", "5", "3", "6", "4"]


def day(number):
    return ORIGIN + int(number) * DAY


def fill_history(stage):
    stage.create()
    for batch in DAYS[:4], DAYS[4:]:
        records = [{"value": value.encode(), "timestamp_ms": day(value)} for value in batch]
        stage.api.call("Produce", topic=stage.name, items=[{"partition": 0, "records": {"records": records}}])


def next_millisecond(stage):
    """A time after everything that has happened so far, and before everything that follows."""
    instant = time.time_ns() // 1_000_000 + 1
    stage.wait(lambda: time.time_ns() // 1_000_000 > instant, "the clock", pause=0.001)
    return instant


def spell(ms, appended=False):
    return f"{'appended:' * appended}@{ms}"


def poll_through(member, last):
    while last not in member.seen():
        member.do("poll")
    return member.seen()


def read_from(stage, how, ms, appended, last):
    if stage.interface == "cli":
        varve, at = stage.cluster.varve, spell(ms, appended)
        if how == "seek":
            varve("group", "reset", stage.name, "--topic", stage.name, "--to", at, "--create", "--yes")
        options = {"reader": ["--from", at], "group": ["--from", at, "-g", stage.name], "seek": ["-g", stage.name]}
        return varve("consume", stage.name, "-e", *options[how]).split()
    member, position = stage.start(), {"ms": ms, "appended": appended}
    if how == "reader":
        member.do("reader", topic=stage.name, time=position)
    elif how == "group":
        stage.join(member, time=position)
    else:
        poll_through(stage.join(member), last)
        member.calls.clear()
        member.do("seek", topic=stage.name, time=position)
    return poll_through(member, last)


@scenario(WITH_COMMAND_LINE, how=["reader", "group", "seek"])
def test_a_time_finds_the_first_record_whose_timestamp_has_reached_it(stage, how):
    fill_history(stage)
    assert read_from(stage, how, day(3), False, "4") == ["5", "3", "6", "4"]


@scenario(WITH_COMMAND_LINE, how=["reader", "group", "seek"])
def test_an_append_time_ignores_the_timestamps(stage, how):
    fill_history(stage)
    instant = next_millisecond(stage)
    stage.fill(["late"], timestamp_ms=day(0))
    assert read_from(stage, how, instant, True, "late") == ["late"]


@scenario()
def test_a_group_that_starts_at_the_end_gets_later_records_with_old_timestamps(stage):
    stage.create(partitions=2)
    stage.fill(["earlier"], 1, timestamp_ms=next_millisecond(stage) + 600_000)
    next_millisecond(stage)
    stage.set_offset(0)  # The group has subscribed now, but has no offset in partition 1.
    next_millisecond(stage)
    stage.fill(["later"], 1, timestamp_ms=day(0))
    assert poll_through(stage.join(start="end"), "later") == ["later"]


@scenario()
def test_old_timestamps_do_not_age_the_snapshot_of_a_ledger(stage):
    stage.create(settings={"cleanup.policy": "compact"})
    stage.fill(["a"], timestamp_ms=day(0))
    ledger = stage.start()
    ledger.do("ledger", topic=stage.name)
    ledger.do("ledger_from_snapshot", topic=stage.name)
    stage.fill(["b"], timestamp_ms=day(0))
    assert sorted(ledger.do("ledger_keys")) == ["a", "b"]


@scenario(["cli"])
def test_adjacent_ranges_have_each_record_once(stage):
    def between(first, last):
        return stage.cluster.varve("consume", stage.name, "--from", spell(day(first)), "--to", spell(day(last))).split()

    fill_history(stage)
    assert [between(0, 2), between(2, 4), between(4, 6), between(6, 9)] == [["1"], ["2"], ["5", "3"], ["6", "4"]]


@scenario(["cli"])
def test_a_record_can_reach_a_stop_that_is_still_to_come(stage):
    fill_history(stage)
    soon = next_millisecond(stage) + 1_800_000
    stage.fill(["ahead"], timestamp_ms=soon)
    assert stage.cluster.varve("consume", stage.name, "--to", spell(soon)).split() == DAYS


@scenario(["cli"])
def test_a_trim_deletes_no_record_at_or_after_its_time(stage):
    def trim(before, option="--yes"):
        done = stage.cluster.varve("topic", "trim", stage.name, "--before", before, option, "-o", "json")
        return json.loads(done)["log_start"]

    fill_history(stage)
    assert trim(spell(day(0))) == trim(spell(day(9), appended=True)) == 0
    assert trim(spell(day(5)), "--dry-run") == 2 and stage.read(stage.name) == DAYS
    assert trim(spell(day(5))) == 2 and stage.read(stage.name) == ["5", "3", "6", "4"]
    assert trim(spell(day(9))) == len(DAYS)
