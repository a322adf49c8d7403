"""Three real brokers are restarted one after the other at 1,000 records/s over 30 partitions: no client
sees an error. It also prints the gaps in the writes."""
import bisect
import json
import os
import signal
import socket
import time

from bare_sync import BareSync
from observed_cluster import NODES, SLOW
from recorded_load import RecordedLoad, acknowledged_writes, judge, percentile
from varve_harness import wait_for

ROUNDS = 10 if SLOW else 1
PARTITIONS = 30
RATE = 1000
CALM = 3 if SLOW else 1  # seconds before the first restart
MOST_HAND_OVER = 15      # seconds until a broker that drains leads nothing
MOST_RETURN = 80         # seconds until its leaders are back; each election postpones that


class StalledClient:
    """An HTTP/2 connection with a stream that takes no replies. A stopping broker waits 10 s for it."""

    def __init__(self, address):
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)))
        no_window = bytes([0, 0, 6, 4, 0, 0, 0, 0, 0, 0, 4, 0, 0, 0, 0])  # SETTINGS_INITIAL_WINDOW_SIZE is 0.
        fields = {b":method": b"POST", b":scheme": b"http", b":path": b"/varve.v1.LogService/ProduceStream",
                  b":authority": b"broker", b"content-type": b"application/grpc", b"te": b"trailers"}
        block = b"".join(bytes([0, len(name), *name, len(value), *value]) for name, value in fields.items())
        headers = bytes([0, 0, len(block), 1, 4, 0, 0, 0, 1]) + block
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + no_window + headers)
        assert self.socket.recv(1), "refused"


def await_leaders(cluster, what, fits, seconds):
    """Until the number of partitions that each node leads is as wanted."""
    wait_for(lambda: fits(list(map(cluster.leaders("t").count, NODES))), what, seconds, 0.1,
             seen=lambda: cluster.leaders("t"))


def await_led(cluster, node, what, fits, seconds):
    """Until the broker itself counts so many leaders. Starting `varve` again and again for that would take a tenth of
    a small machine just while leaders move, and lengthen the waits that are measured."""
    wait_for(lambda: fits(cluster[node].metric("varve_raft_groups", role="leader")), what, seconds, 0.1)
    time.sleep(0.1)  # The next step comes when clients have followed.


def await_balance(cluster):
    """The next restart then has leaders to move."""
    await_leaders(cluster, "a third for each", lambda led: led == [PARTITIONS / len(NODES)] * 3, MOST_RETURN)


def restart(cluster, node):
    broker = cluster[node]
    stalled = StalledClient(cluster[node].grpc)
    broker.send_signal(signal.SIGTERM)
    await_led(cluster, node, "its leaders move away", lambda led: led == 0, MOST_HAND_OVER)
    await_leaders(cluster, "leaders move before the door is closed",
                  lambda led: led[node - 1] == 0 and sum(led) == PARTITIONS, MOST_HAND_OVER)
    assert broker.alive(), "the stalled client did not keep it"
    stalled.socket.close()
    assert broker.await_exit() == 0
    if ROUNDS > 1:  # Otherwise repeated restarts count as failures, and the broker waits for its leaders.
        for state in ("on", "off"):
            cluster.varve("broker", "maintenance", str(node), state)
    broker.start()
    await_led(cluster, node, "its leaders return", lambda led: led >= PARTITIONS / len(NODES), MOST_RETURN)
    await_balance(cluster)


def longest_waits(writes, begin, end):
    """Of each partition: the longest time from a record's sending, between the two, to its
    acknowledgement, in seconds."""
    waits = []
    for partition in writes:
        starts = [start for start, _ in partition]
        during = partition[bisect.bisect_left(starts, begin):bisect.bisect_left(starts, end)]
        assert during, "a partition took no writes"
        waits.append(max(done - start for start, done in during) / 1e9)
    return waits


def processor_ticks():
    """Of all processors since the boot: what the host of a virtual machine withheld, and all."""
    with open("/proc/stat", encoding="ascii") as stat:
        ticks = [int(field) for field in stat.readline().split()[1:9]]
    return ticks[7], sum(ticks)


def stolen_since(before):
    stolen, total = (now - then for now, then in zip(processor_ticks(), before))
    return stolen / max(total, 1)


def report_gaps(writes, times, stolen, syncs):
    """`times`: when the calm before and each restart began, and the end."""
    spans = [longest_waits(writes, begin, end) for begin, end in zip(times, times[1:])]
    calm, waits = spans[0], [wait for span in spans[1:] for wait in span]
    bare = longest_waits([syncs], times[1], times[-1])[0]
    print("FIGURES:", json.dumps({
        "p50 ms": percentile(waits, 0.5) * 1e3, "p99 ms": percentile(waits, 0.99) * 1e3, "max ms": max(waits) * 1e3,
        "calm p99 ms": percentile(calm, 0.99) * 1e3, "bare fdatasync max ms": bare * 1e3,
        "processor time withheld by the host %": stolen * 100}))


def test_no_client_sees_an_error(cluster):
    cluster.varve("topic", "create", "t", "--partitions", str(PARTITIONS))
    await_balance(cluster)
    bare = BareSync(os.path.join(cluster.directory, "bare_sync"))
    load = RecordedLoad(cluster, partitions=PARTITIONS, servers=cluster[1].grpc,
                        options=["--writers", "1", "--readers", "1", "--rate", str(RATE)])
    load.await_progress()
    ticks = processor_ticks()
    times = [time.monotonic_ns()]
    time.sleep(CALM)
    for node in NODES * ROUNDS:
        times.append(time.monotonic_ns())
        restart(cluster, node)
    times.append(time.monotonic_ns())
    stolen = stolen_since(ticks)
    syncs = bare.finish()
    load.await_progress()
    load.finish()
    told = load.told
    assert told["failed"] == 0 and told["unknown"] == 0 and not told["problems"], told
    judge(load.path)
    report_gaps(acknowledged_writes(load.path, PARTITIONS), times, stolen, syncs)
