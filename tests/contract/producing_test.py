"""A record is stored once, or its sender learns why not. A bad record takes no good one along."""
import re

import pytest
from scenario import scenario
from stage import numbers, record

PRODUCERS = ("cxx", "blocking", "asyncio")
JSON = {"value.format": "json"}


@pytest.fixture(scope="module")
def brokers_with_logins(make_shared_cluster):
    return make_shared_cluster(3, {"rebalance.auto": False}, login=True)


def with_malformed(values):
    """Puts malformed values at both ends, and two in a row into the middle."""
    return ["{", *values[:70], "{", "{", *values[70:], "{"]


def start_transactional(stage):
    """Returns a driver with a consumer of ten records, and the topic for its output."""
    stage.create_with(10)
    copier, output = stage.join(auto_commit=False), stage.create("-out", settings=JSON)
    copier.do("transactional", transactional_id=stage.name)
    return copier, output


def poll_all(copier):
    left = 10
    while left:
        left -= copier.do("poll")


def await_output(stage, output, values):
    stage.wait(lambda: len(stage.read(output)) >= len(values), "the committed records")
    assert stage.read(output) == values


@scenario(PRODUCERS)
def test_a_malformed_value_fails_alone(stage):
    topic, sender = stage.create(settings=JSON), stage.start()
    sender.do("send", records=[record(topic, value) for value in with_malformed(numbers(300))])
    error = sender.error_of("flush")
    assert error.reason == "INVALID_VALUE" and "4 records failed" in str(error)
    assert stage.read(topic) == numbers(300)


@scenario(PRODUCERS)
def test_a_malformed_value_is_the_error_of_its_transaction(stage):
    copier, output = start_transactional(stage)
    copier.do("begin")
    copier.error_of("send", records=[record(output, value) for value in [*numbers(100), "{", *numbers(100)]])
    assert copier.error_of("commit_transaction").reason == "INVALID_VALUE"
    copier.do("abort")
    copier.do("begin")
    copier.do("send", records=[record(output, "7")])
    copier.do("commit_transaction")
    await_output(stage, output, ["7"])


@scenario(PRODUCERS, cause=["above_every_limit", "above_the_topics_limit", "no_topic_name", "unknown_topic"])
def test_a_refused_record_fails_its_transaction(stage, cause):
    copier, output = start_transactional(stage)
    refused = {"above_every_limit": record(output, "20", 33 << 20), "no_topic_name": record("", "20"),
               "above_the_topics_limit": record(output, "20", 1_100_000),
               "unknown_topic": record(output + "-missing", "20")}[cause]
    copier.do("begin")
    copier.do("send", records=[record(output, "-20")])
    copier.error_of("send", records=[refused])  # The program ignores the result, or catches the exception.
    error = copier.error_of("commit_transaction")
    assert error and not error.retryable
    copier.do("abort")
    copier.do("begin")
    copier.do("send", records=[record(output, "7")])
    copier.do("commit_transaction")
    await_output(stage, output, ["7"])


@scenario(aborted_by=["the_program", "the_cluster"])
def test_work_that_is_repeated_without_a_poll_is_refused(stage, aborted_by):
    """The program still has the records of the aborted transaction, and the consumer returns them again."""
    def try_to_copy():
        copier.do("begin")
        copier.do("send", records=[record(output, value) for value in numbers(10)])
        return copier.error_of("commit_transaction")

    copier, output = start_transactional(stage)
    poll_all(copier)
    copier.do("begin")
    copier.do("send", records=[record(output, value) for value in numbers(10)])
    if aborted_by == "the_cluster":
        stage.wait(lambda: len(stage.read(output, "ISOLATION_READ_UNCOMMITTED")) == 10, "the records in the log")
        stage.cluster.varve("txn", "abort", stage.name)
        assert copier.error_of("commit_transaction")
    copier.do("abort")
    for _ in range(2):
        assert "has returned no record" in str(try_to_copy())
        copier.do("abort")
    poll_all(copier)
    assert not try_to_copy()
    stage.assert_copied_once(output, numbers(10))


@scenario()
def test_work_whose_input_was_committed_before_can_be_repeated(stage):
    copier, output = start_transactional(stage)
    poll_all(copier)
    for value, end in ("1", "commit_transaction"), ("2", "abort"), ("2", "commit_transaction"):
        copier.do("begin")
        copier.do("send", records=[record(output, value)])
        copier.do(end)
    await_output(stage, output, ["1", "2"])


@scenario(PRODUCERS)
def test_a_program_that_ends_during_an_outage_waits_for_its_records(stage):
    topic, sender = stage.create(), stage.start()
    sender.do("send", records=[record(topic, "first")])
    sender.do("flush")
    stage.together(stage.cluster[1].stop)
    sender.do("send", records=[record(topic, value) for value in numbers(100)])
    assert not sender.exits_within(6)
    stage.together(stage.cluster[1].start)
    sender.exit()
    assert stage.read(topic) == ["first", *numbers(100)] and not sender.problems()


@scenario(PRODUCERS)
def test_the_advice_for_an_unknown_outcome_is_not_to_retry(stage):
    topic, sender = stage.create(), stage.start(client_timeout=2)

    def is_connected():
        sender.do("send", records=[record(topic, "first")])
        return not sender.error_of("flush")

    stage.wait(is_connected, "a stored record")
    stage.together(stage.cluster[1].freeze)
    sender.do("send", records=[record(topic, "pay 20")])
    advice = sender.error_of("flush").advice
    assert "NOT_APPLIED" in advice and not re.search("retry|idempotent", advice, re.IGNORECASE)


@scenario(cluster="brokers_with_logins")
def test_a_client_follows_its_password_file(stage):
    def write_password(password):
        file.with_suffix(".new").write_text(password + "\n")
        file.with_suffix(".new").rename(file)

    def is_accepted(password):
        """Returns what each broker says."""
        return {stage.cluster.command_line((user, password), broker.node).attempt("whoami").returncode == 0
                for broker in stage.cluster}

    def copy(value):
        member.do("send", records=[record(stage.name, value)])
        member.do("flush")
        stage.await_finished([value])

    cli, user, file = stage.cluster.cli, stage.create(), stage.cluster.directory / f"{stage.name}.password"
    cli.run("user", "create", user, "--password-stdin", stdin="the-first-password")
    cli.run("acl", "allow", user, "--topic", stage.name, "--group", stage.name, "--read", "--write")
    stage.wait(lambda: is_accepted("the-first-password") == {True}, "the user")
    write_password("the-first-password")
    member = stage.join(stage.start(login={"VARVE_USER": user, "VARVE_PASSWORD_FILE": str(file)}), auto_commit=True)
    member.loop = member.begin("loop", "other")
    copy("before")
    write_password("the-second-password")
    copy("while only the file has the new password")
    cli.run("user", "add-password", user, "--password-stdin", stdin="the-second-password")
    stage.wait(lambda: is_accepted("the-second-password") == {True}, "the new password")
    cli.run("user", "remove-password", user, "--old")
    stage.wait(lambda: is_accepted("the-first-password") == {False}, "the removal")
    copy("after")
    stage.await_commit(3)


@scenario(["poll", "blocking", "asyncio"])
def test_an_empty_poll_does_not_let_repeated_work_through(stage):
    copier, output = start_transactional(stage)
    poll_all(copier)
    copier.do("begin")
    copier.do("abort")
    copier.do("pause", topic=stage.name)
    copier.do("begin")
    assert copier.do("poll", timeout=0) == 0
    copier.do("send", records=[record(output, value) for value in numbers(10)])
    assert "has returned no record" in str(copier.error_of("commit_transaction"))
