"""The example with an event loop copies through a full producer, serves metrics and stops cleanly."""
import contextlib
import http.client

from varve_harness import program, reserved_address, wait_for


def scrape(address):
    with contextlib.closing(http.client.HTTPConnection(address, timeout=30)) as connection:
        connection.request("GET", "/metrics")
        return connection.getresponse().read().decode()


def test_two_runs_copy_each_record_once(cluster):
    cluster.create_topic("from")
    cluster.create_topic("to")
    written = []
    for letter in "ab":
        # Two of these exceed the producer's buffer.
        for number in range(4):
            written.append(f"{number}{letter * 600_000}")
            cluster.api.produce("from", written[-1:])
        address = reserved_address()
        copier = cluster.spawn([program("EXAMPLE_EVENT_LOOP"), cluster.servers, "g", "from", "to", address])
        wait_for(lambda: cluster.api.offset("to", "end") >= len(written), "the copies")
        wait_for(lambda at=address: "\ncopy_records_delivered_total 4\n" in scrape(at), "the metrics")
        copier.terminate()
        assert copier.wait(60) == 0
    assert [value for _, value in cluster.api.read("to")] == written
