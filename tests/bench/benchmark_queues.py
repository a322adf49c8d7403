"""The row queue-backlog of scripts/benchmark: a long queue is filled and drained while one old message is held."""

import contextlib
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator

from benchmark_broker import Bench, BenchmarkError, Figures, Row
from varve_harness import Cluster

MESSAGE_BYTES = 1024
CLIENTS = 4
QUEUE = "backlog"
RECLAIM_SECONDS = 600
# Journal files and active segments stay, whatever the queue holds.
FIXED_DISK_MIB = 256
MIB = 1 << 20


def describe(cluster: Cluster) -> dict[str, int]:
    return cluster.cli.json("queue", "describe", QUEUE)[0]


def disk_mib(cluster: Cluster) -> float:
    """What the largest data directory occupies."""
    # du fails when compaction removes a file under it, and still prints the totals.
    done = subprocess.run(["du", "-s", "-B1", *(broker.data_dir for broker in cluster)],
                          capture_output=True, text=True, check=False)
    return max(int(line.split()[0]) for line in done.stdout.splitlines()) / MIB


def queue_command(bench: Bench, cluster: Cluster, client: int, *arguments: str) -> list[str]:
    """Clients take turns at the brokers."""
    address = cluster[client % 3 + 1].grpc
    return [str(bench.program), "queue", *arguments, "-q", "--timeout", "120s", "-s", address]


@contextlib.contextmanager
def old_message_held(bench: Bench, cluster: Cluster) -> Iterator[None]:
    """The consumer blocks while it prints its message to a pipe that nobody reads, so it never acknowledges."""
    subprocess.run(queue_command(bench, cluster, 0, "send", QUEUE), input=b"x" * MIB, check=True)
    with subprocess.Popen(queue_command(bench, cluster, 0, "receive", QUEUE, "--follow", "--prefetch", "1"),
                          stdout=subprocess.PIPE) as holder:
        try:
            while describe(cluster)["unacknowledged"] == 0:
                if holder.poll() is not None:
                    raise BenchmarkError("the consumer that holds the old message has ended")
                time.sleep(0.05)
            yield
        finally:
            holder.kill()


def run_clients(start: Callable[[int], subprocess.Popen[bytes]]) -> float:
    """Returns the seconds until all have ended."""
    began = time.monotonic()
    clients = [start(client) for client in range(CLIENTS)]
    if any([client.wait() for client in clients]):
        raise BenchmarkError("a client of the queue failed")
    return time.monotonic() - began


def fill(bench: Bench, cluster: Cluster, messages: int) -> float:
    def start(client: int) -> subprocess.Popen[bytes]:
        share = len(range(client, messages, CLIENTS))
        command = queue_command(bench, cluster, client, "send", QUEUE,
                                "--records", f"whole-file-chunks:{MESSAGE_BYTES}")
        return subprocess.Popen(["sh", "-c", f'head -c {share * MESSAGE_BYTES} /dev/urandom | "$@"', "sh", *command])

    return run_clients(start)


def drain(bench: Bench, cluster: Cluster) -> float:
    return run_clients(lambda client: subprocess.Popen(
        queue_command(bench, cluster, client, "receive", QUEUE, "--all"), stdout=subprocess.DEVNULL))


def queue_backlog(bench: Bench) -> Figures:
    messages = bench.size("MESSAGES", 10_000_000, 1000)
    needed = 4 * messages * MESSAGE_BYTES  # three replicas, and room for compaction
    if shutil.disk_usage(bench.directory).free < needed:
        raise BenchmarkError(f"queue-backlog needs {needed / 1e9:.0f} GB; use --dir, or set BENCHMARK_MESSAGES")
    with bench.cluster() as cluster:
        cluster.varve("queue", "create", QUEUE)
        with old_message_held(bench, cluster):
            empty = disk_mib(cluster)
            fill_seconds = fill(bench, cluster, messages)
            full = disk_mib(cluster)
            drain_seconds = drain(bench, cluster)
            counts = describe(cluster)
            if (counts["acknowledged"], counts["ready"], counts["unacknowledged"]) != (messages, 0, 1):
                raise BenchmarkError(f"the queue was not drained of {messages} messages with one held: {counts}")
            allowed = FIXED_DISK_MIB + 0.05 * (full - empty)
            drained = time.monotonic()
            while (left := disk_mib(cluster) - empty) > allowed and time.monotonic() - drained < RECLAIM_SECONDS:
                time.sleep(1)
            return {"messages": messages, "fill messages/s": messages / fill_seconds,
                    "drain messages/s": messages / drain_seconds,
                    "peak resident MiB": max(broker.memory_mib("VmHWM") for broker in cluster),
                    "disk when full MiB": full - empty,
                    "disk afterwards MiB": left, "until the space is back s": time.monotonic() - drained}


def queue_backlog_met(figures: Figures) -> bool:
    return (figures["peak resident MiB"] < 400
            and figures["disk afterwards MiB"] <= FIXED_DISK_MIB + 0.05 * figures["disk when full MiB"])


ROWS = [Row("queue-backlog", f"under 400 MiB resident each; all but {FIXED_DISK_MIB} MiB and 5 % of the disk space "
            "returns", queue_backlog, queue_backlog_met)]
