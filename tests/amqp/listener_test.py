"""The listener in the life of a broker: its port, a shutdown and a full disk."""
import contextlib
import socket
import subprocess

from amqp_cluster import declare, drain, open_channel, publish
from pika import spec
from raw_amqp import Raw, message
from varve_harness import Cluster, Skip, wait_for


def test_port_zero_shutdown_and_off():
    with Cluster(1, {"amqp.address": "127.0.0.1:0"}, start=False) as cluster:
        broker = cluster.brokers[1]
        with Raw(broker.start()["amqp"]).open() as client:
            broker.process.terminate()
            assert client.expect(spec.Connection.Close).reply_code == 320
        assert broker.process.wait(60) == 0
        broker.settings["amqp.address"] = "off"
        assert "amqp" not in broker.start()


def test_a_taken_port_is_an_error_only_if_it_was_configured():
    try:
        holder = socket.create_server(("127.0.0.1", 5672))
    except OSError as error:
        raise Skip("another program has port 5672") from error
    with holder, Cluster(1, {"amqp.address": "127.0.0.1:5672"}, start=False) as cluster:
        broker = cluster.brokers[1]
        broker.launch()
        assert broker.process.wait(60) == 4 and "amqp.address" in broker.log()
        broker.settings["amqp.address"] = None
        assert "amqp" not in broker.start() and "does not serve AMQP" in broker.log()
        broker.kill()
        broker.settings.update({"data_dir": cluster.directory / "member", "peer.address": broker.peer,
                                "bootstrap.nodes": f"1@{broker.peer}"})
        broker.allow_new_cluster()
        with Raw(broker.start()["amqp"]).open() as client:
            assert client.declare() and "serves AMQP on a free port" in broker.log()


@contextlib.contextmanager
def small_disk(cluster):
    """Gives the cluster's broker a file system of its own."""
    disk = cluster.directory / "disk"
    disk.mkdir()
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=400m", "tmpfs", disk], check=False).returncode != 0:
        raise Skip("needs the right to mount a tmpfs")
    try:
        cluster.brokers[1].settings["data_dir"] = disk / "data"
        yield disk
    finally:
        cluster.brokers[1].kill()
        subprocess.run(["umount", disk], check=True)


def test_a_full_disk_blocks_publishers_but_not_consumers():
    with Cluster(1, start=False) as cluster, small_disk(cluster) as disk:
        cluster.start()
        with open_channel(cluster=cluster) as consumer, Raw(cluster.brokers[1].amqp) as publisher:
            queue, spare = declare(consumer), declare(consumer)
            publish(consumer, queue, "before")
            with (disk / "ballast").open("wb", 0) as ballast, contextlib.suppress(OSError):
                while True:
                    ballast.write(bytes(2**20))
            publisher.open(capabilities=["connection.blocked"]).call(1, spec.Confirm.Select())

            def blocked():
                """The broker may store a few more messages before it sees that the disk is full."""
                publisher.send(message(1, spare, b"waits"))
                return isinstance(publisher.method(), spec.Connection.Blocked)

            wait_for(blocked, "connection.blocked")
            assert cluster[1].metric("varve_amqp_blocked_connections") == 1
            assert drain(consumer, queue) == [b"before"]
            (disk / "ballast").unlink()
            assert {publisher.method().NAME, publisher.method().NAME} == {"Connection.Unblocked", "Basic.Ack"}
