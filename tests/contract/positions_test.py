"""A position means the same everywhere. Here it is the offset, the leader epoch and the bytes of the topic id."""
import json

from driver import CommandError
from scenario import WITH_COMMAND_LINE, scenario

START = [0, 0, []]


def parse(text):
    offset, epoch, topic_id = text.split(":")
    return [int(offset), int(epoch), list(bytes.fromhex(topic_id))]


def spell(position):
    return f"{position[0]}:{position[1]}:{bytes(position[2]).hex()}" if position[2] else position[0]


class CommandLine:
    def __init__(self, stage):
        self._stage = stage

    def _run(self, command, *arguments):
        done = self._stage.cluster.cli.attempt(command, self._stage.name, "-p", 0, *arguments)
        if done.returncode:
            assert done.returncode != 2, f"the command line has not understood its arguments: {done.stderr}"
            raise CommandError("exit code", False, done.stdout + done.stderr)
        return done

    def append(self, value, expected):
        done = self._run("produce", "--expected-offset", spell(expected), "-o", "json", value)
        return parse(json.loads(done.stdout)["next_position"])

    def read(self, count, start=None):
        done = self._run("consume", "-e", "--print-position", "--from", spell(start) if start else "start")
        *values, position = done.stdout.split()
        return values, parse(position)


class Library:
    def __init__(self, stage):
        self._topic, self._driver = stage.name, stage.start()

    def append(self, value, expected):
        return self._driver.do("append", topic=self._topic, value=value, expected=expected)

    def read(self, count, start=None):
        self._driver.calls.clear()
        self._driver.do("reader", topic=self._topic, **({"start": start} if start else {}))
        while len(self._driver.calls) < count:
            assert self._driver.do("poll"), "the reader has neither records nor an error"
        return self._driver.seen(), self._driver.do("position")

    def listed_positions(self):
        return self._driver.do("listed_positions", topic=self._topic)


def open_interface(stage):
    return CommandLine(stage) if stage.interface == "cli" else Library(stage)


def refusal(call, *arguments):
    try:
        returned = call(*arguments)
    except CommandError as error:
        assert not error.retryable
        return str(error)
    raise AssertionError(f"the position was accepted, with the result {returned}")


@scenario(WITH_COMMAND_LINE)
def test_the_position_of_an_append_or_a_reader_starts_a_reader(stage):
    """The command line takes part in each case, so all interfaces agree with it and with each other."""
    stage.create()
    own, command_line = open_interface(stage), CommandLine(stage)
    first = own.append("a", START)
    second = command_line.append("b", first)
    assert first == [1, *second[1:]] and all(first)
    assert own.read(2) == (["a", "b"], second)
    third = own.append("c", second)
    assert own.read(2, first) == (["b", "c"], third)
    assert own.read(1, second) == (["c"], third)


@scenario()
def test_every_listing_has_whole_positions(stage):
    stage.create()
    library = Library(stage)
    position = library.append("a", START)
    library.read(1)
    assert all(position) and library.listed_positions() == [position, position]


@scenario(WITH_COMMAND_LINE, other_log=["recreated", "diverged"])
def test_a_position_never_matches_in_another_log(stage, other_log):
    stage.create()
    own = open_interface(stage)
    position = own.append("old", START)
    if other_log == "recreated":
        stage.recreate()
        stage.fill(["new"])  # It has the old record's offset and epoch, so only the topic id differs.
    else:
        position[0] += 1  # The writer had another record of this epoch, which a recovery has lost.
    stage.together(stage.cluster[1].restart)
    if other_log == "diverged":
        stage.fill(["new"])
    assert stage.api.offset(stage.name, "end") == position[0]
    expected = "UNKNOWN_TOPIC" if other_log == "recreated" else "LOG_DIVERGED"
    own = open_interface(stage)  # An append on the old, broken connection would have an unknown outcome.
    reasons = [refusal(own.append, "late", position)]
    stage.fill(["newer"])
    reasons.append(refusal(own.read, 1, position))
    if stage.interface != "cli":
        assert expected in reasons[0] and expected in reasons[1]
    assert "newer" not in reasons[1] and "late" not in stage.read(stage.name)
