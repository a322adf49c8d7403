"""Each kind of client, in Python and C++, continues or fails when its cluster is restored. None falls silent."""
import subprocess

import pytest
import varve
from client_steps import committed, fill, take, values
from varve_harness import program, wait_for


def read_until_fresh(source):
    """Returns the values and the gaps before the first record of the restored cluster."""
    seen = []
    while b"fresh" not in seen:
        try:
            seen += values(take(source, 1))
        except varve.GapError as gap:
            seen.append((gap.reason, gap.offset))
            source.skip()
    return seen[:-1]


def test_clients_that_run_across_a_restore(make_cluster, tmp_path, cleanup):
    def start(name, *arguments):
        with (tmp_path / name).open("w") as output:
            commands[name] = cluster.spawn([program("VARVE"), *arguments, "--server", cluster.servers], text=True,
                                           stdin=subprocess.PIPE, stdout=output, stderr=output)

    def await_text(name, text):
        wait_for(lambda: text in (tmp_path / name).read_text(), f"{text!r} from {name}", 60)

    def transact():
        with transactional.transaction():
            transactional.send("results", b"transaction")

    (store := tmp_path / "store").mkdir()
    cluster, commands = make_cluster(1, {"object_store.url": f"file://{store}", "backup.interval": "0s"}), {}
    client = cleanup.enter_context(varve.Client(cluster.servers))
    for topic in "orders", "results":
        client.create_topic(topic)
    for queue in "python", "cxx":
        client.create_queue(queue)
        client.enqueue(queue, b"kept")
    fill(client, "orders", [b"kept"])
    for group in "python-old", "cxx-old":
        cluster.api.call("CommitOffsets", group=group, offsets=[{"topic": "orders", "partition": 0, "offset": 1}])
    # The point has no offset of the new groups, so their members must look up their start after the restore.
    cluster.varve("backup", "now")
    fill(client, "orders", [b"lost"])

    start("cxx-old", "consume", "orders", "-g", "cxx-old")
    start("cxx-new", "consume", "orders", "-g", "cxx-new")
    start("reader", "consume", "orders")
    start("worker", "queue", "receive", "cxx", "--follow")
    start("producer", "produce", "results")
    print("before", file=commands["producer"].stdin, flush=True)
    wait_for(lambda: cluster.api.read("results"), "the first record")
    for name in "cxx-old", "cxx-new", "reader":
        await_text(name, "lost")
    await_text("worker", "kept")
    wait_for(lambda: committed(client, "cxx-new") == [2], "the commit")
    old, new = (client.consumer("orders", group=group, auto_commit=True) for group in ("python-old", "python-new"))
    reader, worker = client.reader("orders"), client.worker("python")
    producer, transactional = client.producer(), client.producer(transactional_id="id")
    assert values(take(old, 1) + take(new, 2) + take(reader, 2)).count(b"lost") == 3
    assert worker.receive(60).ack()
    producer.send("results", b"before").result()
    transact()

    cluster[1].wipe()
    cluster[1].settings |= {"restore": f"file://{store}", "restore.offset_gap": 0}
    cluster[1].start()
    cluster.await_healthy()
    cluster.api.produce("orders", ["fresh"] * 3)
    print("command", file=commands["producer"].stdin, flush=True)

    assert [read_until_fresh(each) for each in (old, new, reader)] == [[], [b"kept"], [("LOG_DIVERGED", 1)]]
    assert worker.receive(60).body == b"kept"
    producer.send("results", b"after").result()
    with pytest.raises(varve.TransactionAbortedError):
        transact()
    client.enqueue("cxx", b"fresh")
    await_text("worker", "fresh")
    commands["producer"].communicate(timeout=60)
    assert commands["producer"].returncode != 0 or "command" in dict(cluster.api.read("results")).values()
    for name in "reader", "cxx-old", "cxx-new":
        assert commands[name].wait(60) != 0
        await_text(name, "restart the client")
    for group in "cxx-old", "cxx-new":
        assert not cluster.api.call("DescribeGroup", group=group).members
