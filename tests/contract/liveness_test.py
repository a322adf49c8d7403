"""Slow is not dead, and dead is noticed. All clients have their default options."""
import subprocess
import time

from driver import PATIENCE
from scenario import LOOPS, WITH_COMMAND_LINE, scenario
from slow_link import SlowLink
from stage import record
from varve_harness import program

# These take 40 s at 1 Mbit/s, which is longer than any request timeout or keepalive.
RECORDS, RECORD_BYTES = 500, 10_000
# A reader watches its leader closely at the start of a silence, so the leader freezes after that.
QUIET_SECONDS = 18
# The rule allows 30 s, and the rest is for a busy machine. A gRPC with its own ping timeout takes over 60 s.
FROZEN_SECONDS = 30 + 10


class Command:
    """A command that runs beside the scenario."""

    def __init__(self, stage, *arguments):
        self.output = stage.cluster.directory / f"{stage.name}.stdout"
        with self.output.open("w") as output:
            self.process = stage.cluster.spawn([program("VARVE"), "-q", *arguments], text=True, bufsize=1,
                                               stdin=subprocess.PIPE, stdout=output, stderr=subprocess.STDOUT)
        stage.cleanup.callback(self.process.kill)

    def seen(self):
        return [line[:40] for line in self.output.read_text().splitlines()]


def start_reading(stage, role, servers):
    """Returns something that has `seen`."""
    if stage.interface == "cli":
        options = ["-g", stage.name] if role == "consumer" else []
        return Command(stage, "consume", stage.name, "--from", "start", "--server", servers, *options)
    reading = stage.start(servers)
    stage.join(reading) if role == "consumer" else reading.do("reader", topic=stage.name)
    reading.serve("loop")
    return reading


def start_sending(stage, servers):
    """Returns a function that sends values, padded to a size, and one that waits for them and ends the producer."""
    if stage.interface == "cli":
        command = Command(stage, "produce", stage.name, "--server", servers)
        process = command.process

        def finish():
            process.communicate(timeout=3 * PATIENCE)
            assert process.returncode == 0, command.output.read_text()

        return lambda values, size: process.stdin.write("".join(f"{each:.<{size}}\n" for each in values)), finish
    sender = stage.start(servers)
    return (lambda values, size: sender.do("send", records=[record(stage.name, each, size) for each in values]),
            lambda: sender.do("flush", timeout=3 * PATIENCE))


@scenario(WITH_COMMAND_LINE, role=["producer", "consumer", "reader"])
def test_a_slow_link_carries_each_record_about_once(stage, role):
    stage.create()
    link = SlowLink(stage.cluster.servers, 1_000_000)
    stage.cleanup.callback(link.close)
    values = [f"{number:040}" for number in range(RECORDS)]
    direction = link.sent if role == "producer" else link.received
    limit = 1.25 * RECORDS * RECORD_BYTES
    if role == "producer":
        send, finish = start_sending(stage, link.address)
        send(values, RECORD_BYTES)
        finish()
        assert [value[:40] for value in stage.read(stage.name)] == values
    else:
        for first in range(0, RECORDS, 50):
            stage.fill([value.ljust(RECORD_BYTES, ".") for value in values[first:first + 50]])
        reading = start_reading(stage, role, link.address)
        stage.wait(lambda: direction.bytes >= RECORDS * RECORD_BYTES, "the link to carry the records", 3 * PATIENCE)
        stage.wait(lambda: len(reading.seen()) >= RECORDS or direction.bytes > limit, "the last record")
        assert reading.seen() == values
    assert RECORDS * RECORD_BYTES <= direction.bytes <= limit


@scenario(LOOPS, "three_brokers")
def test_a_slow_link_carries_a_large_job_once(stage):
    """It takes 10 s, for which the worker hears nothing else on its connection."""
    stage.create_queue([job := "x" * 1_250_000])
    link = SlowLink(stage.cluster[1].grpc, 1_000_000)
    stage.cleanup.callback(link.close)
    worker = stage.start(link.address)
    worker.do("worker", queue=stage.name, prefetch=1)
    worker.serve("run_worker", concurrency=1)
    stage.wait(lambda: stage.api.call("DescribeQueue", queue=stage.name).queue.statistics.acknowledged, "the job")
    assert len(worker.calls) == 1 and len(job) <= link.received.bytes <= 1.25 * len(job)
    assert stage.api.call("DescribeQueue", queue=stage.name).queue.statistics.delivered == 1


@scenario(WITH_COMMAND_LINE, "three_brokers", role=["producer", "consumer", "reader"])
def test_a_frozen_leader_costs_at_most_30_seconds(stage, role):
    """Broker 1 is also the first address of each client."""
    stage.create()
    stage.api.move_leader(stage.name, 1)
    if role == "producer":
        send, _ = start_sending(stage, stage.cluster.servers)
    else:
        reading = start_reading(stage, role, stage.cluster.servers)

    def arrives(value, seconds):
        send([value], 0) if role == "producer" else stage.fill([value])
        stage.wait(lambda: value in (stage.read(stage.name) if role == "producer" else reading.seen()),
                   f"the record {value!r}", seconds, pause=0.5)

    arrives("before", PATIENCE)
    stage.together(lambda: time.sleep(QUIET_SECONDS))
    assert stage.api.leader(stage.name).node == 1
    stage.together(stage.cluster[1].freeze)
    frozen_at = time.monotonic()
    arrives("after", PATIENCE)
    assert time.monotonic() - frozen_at < FROZEN_SECONDS
