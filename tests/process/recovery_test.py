"""The recovery procedures of docs/operations, with real brokers and the real commands."""
import itertools
import os
import re
import shutil

import pytest
from varve_harness import Refused, run, wait_for


def has_three_metadata_voters(cluster):
    return any(
        len(state.replicas) == 3 and all(replica.in_sync for replica in state.replicas)
        for broker in cluster for state in broker.call("DescribePartitions", metadata=True).partitions)


def test_the_replaced_first_broker_of_a_grown_cluster_rejoins(make_cluster):
    cluster = make_cluster(3, start=False)
    cluster.configure({"bootstrap.nodes": f"1@{cluster[1].peer}"})
    cluster.start()
    cluster.create_topic("orders", replicas=3)
    cluster.create_topic("logs", partitions=3, replicas=1)
    cluster.varve("produce", "orders", stdin="old\n")
    cluster.await_healthy()
    lost = next(number for number in range(3) if cluster.api.leader("logs", number) is cluster[1])
    wait_for(lambda: has_three_metadata_voters(cluster), "three voters of the metadata")
    cluster[1].wipe()
    cluster[1].start()
    cluster.command_line(node=1).run("produce", "orders", stdin="new\n")
    assert cluster.api.read("orders") == [(0, "old"), (1, "new")]

    wait_for(lambda: f"logs/{lost}" in cluster.varve("partition", "recover"), "the lost partition to be listed")
    assert cluster.varve("partition", "recover", "orders", "--accept-loss") == ""
    assert "stopped" in cluster.varve("partition", "recover", "--all-topics", "--accept-loss", "--dry-run")
    code, said = cluster.on_terminal("partition", "recover", "logs", "--accept-loss", answer="no")
    assert code == 1 and f"logs/{lost}" in said and "Type yes" in said, said
    doctor = cluster.cli.attempt("doctor")
    assert doctor.returncode != 0 and "replicas_lost" in doctor.stdout
    assert "recovered" in cluster.varve("partition", "recover", "--all-topics", "--accept-loss")
    cluster.await_healthy()
    cluster.varve("produce", "logs", "--partition", lost, stdin="again\n")
    assert cluster.api.read("logs", lost) == [(0, "again")]
    events = cluster.cli.json("cluster", "events", "--limit", 10_000)["events"]
    assert {("repair_started", "the broker has a new data directory"),
            ("partition_recovered", "an operator accepted the loss")} <= {(e["event"], e["reason"]) for e in events}


def test_the_only_survivor_of_four_keeps_its_users_and_serves_every_queue(make_cluster):
    cluster = make_cluster(4, login=True)
    cluster.varve("queue", "create", "jobs")
    cluster.await_healthy()
    cluster.configure({"security.admin_password_file": None, "peer.secret_file": cluster[4].data_dir / "peer-secret"})
    survivor = cluster[4]
    survivor.kill()
    for node in (1, 2, 3):
        cluster[node].wipe()
    run([survivor.program, "recover", survivor.data_dir, "--only-survivor", "--accept-loss"])
    survivor.start()
    cluster.start()
    cluster.await_healthy()
    with cluster.amqp() as connection:
        channel = connection.channel()
        for number in range(32):
            assert channel.queue_declare(f"new{number}", durable=True).method.message_count == 0


def test_the_only_survivor_works_alone_and_removes_the_lost_brokers(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("orders", partitions=3, replicas=3)
    cluster.await_healthy()
    for broker in cluster:
        broker.kill()
    survivor, cli = cluster[3], cluster.command_line(node=3)
    run([survivor.program, "recover", survivor.data_dir, "--only-survivor", "--accept-loss"])
    survivor.start()
    cli.run("queue", "create", "jobs")
    cli.run("queue", "send", "jobs", "first")
    cli.run("topic", "create", "later")
    cli.run("produce", "later", stdin="written\n")
    cli.run("topic", "alter", "later", "--set", "min.insync.replicas=2")
    with pytest.raises(Refused, match="min.insync.replicas"):
        cluster.api.produce("later", ["needs two replicas"], _for=1)
    for topic in ("orders", "later"):
        cli.run("topic", "alter", topic, "--replication", 1)
    assert "broker 2 does not answer" in cli.attempt("broker", "decommission", 1, "--wait", "--for", "1s").stderr
    cli.run("broker", "decommission", 2, "--wait")
    wait_for(lambda: cli.attempt("doctor").returncode == 0, "a healthy cluster of one")
    assert "first" in cli.run("queue", "receive", "jobs")


def test_two_survivors_of_four_keep_every_partition(make_cluster):
    cluster = make_cluster(4)
    cluster.create_topic("orders", partitions=4, replicas=3)
    for partition in range(4):
        cluster.api.produce("orders", ["kept"], partition)
    cluster.await_healthy()
    for broker in cluster:
        broker.kill()

    def recover(broker, *options, code=0):
        return run([broker.program, "recover", broker.data_dir, "--lost-brokers", "1,2", *options], code=code)

    reports = {broker: recover(broker, code=10) for broker in (cluster[3], cluster[4])}
    assert all(report.count("partition orders/") == 2 for report in reports.values())
    assert all(re.search(r"ends at term \d+, entry \d+", report) for report in reports.values())
    # The operator accepts on both survivors by mistake.
    for broker in reports:
        recover(broker, "--accept-loss")
        broker.launch()
    refused = wait_for(lambda: next((each for each in reports if not each.alive()), None), "one of them to exit")
    assert refused.await_exit() == 11 and "--undo" in refused.log()
    run([refused.program, "recover", refused.data_dir, "--undo"])
    refused.launch()
    for broker in reports:
        broker.await_ready()
    cli = cluster.command_line(node=refused.node)
    wait_for(lambda: cli.run("partition", "recover").count("orders/") == 2, "the second survivor to rejoin")
    wait_for(lambda: cli.run("partition", "recover").count("ends at offset 1 ") == 2, "the survivors' log ends")
    cli.run("partition", "recover", "--all-topics", "--accept-loss")
    assert [cluster.api.read("orders", partition) for partition in range(4)] == [[(0, "kept")]] * 4


@pytest.mark.parametrize("returns", [True, False])
def test_a_recovery_waits_for_a_broker_that_was_not_declared_lost(make_cluster, returns):
    cluster = make_cluster(5)
    cluster.create_topic("ledger", replicas=5)
    cluster.api.produce("ledger", ["early"])
    cluster.await_healthy()
    survivors = cluster[1], cluster[2]
    wait_for(lambda: all(each.call("DescribePartitions", topic="ledger").partitions[0].high_watermark == 1
                         for each in survivors), "both survivors to have the record")
    for broker in cluster:
        broker.kill()

    def metadata_end(broker):
        report = run([broker.program, "recover", broker.data_dir, "--lost-brokers", "3,4,5"], code=10)
        return [int(number) for number in re.search(r"ends at term (\d+), entry (\d+)", report).groups()]

    late, first = sorted(survivors, key=metadata_end)
    cli = cluster.command_line(node=first.node)
    run([first.program, "recover", first.data_dir, "--lost-brokers", "3,4,5", "--accept-loss"])
    for _ in range(2):
        first.kill()
        first.start()
        wait_for(lambda: "ledger/0" in cli.run("partition", "recover"), "the stopped partition to be listed")
        refused = cli.attempt("partition", "recover", "--all-topics", "--accept-loss")
        assert refused.returncode != 0 and f"varve broker decommission {late.node}" in refused.stderr
    if returns:
        late.start()
    else:
        cli.run("broker", "decommission", late.node)
    expected = f"node {late.node} ends at" if returns else f"nodes {late.node}, 3, 4, 5 are lost"
    wait_for(lambda: expected in cli.run("partition", "recover"), "the controller to stop waiting")
    cli.run("partition", "recover", "--all-topics", "--accept-loss")
    assert cluster.api.read("ledger") == [(0, "early")]


def test_a_retired_directory_exits_and_its_only_copy_can_be_read(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("logs", partitions=3, replicas=1)
    wait_for(lambda: has_three_metadata_voters(cluster), "three voters of the metadata")
    broker = cluster[3]
    partition = next(number for number in range(3) if cluster.api.leader("logs", number) is broker)
    cluster.api.produce("logs", ["only here"], partition)

    # The old machine returns while its replacement runs: first the same process, and then a new one.
    broker.freeze()
    replacement = cluster.add_broker()
    replacement.settings["node_id"] = 3
    replacement.start()
    broker.thaw()
    assert broker.await_exit() == 11
    broker.launch()
    assert broker.await_exit() == 11
    assert broker.log().count("has retired this data directory") == 2 and "Keep it" in broker.log()
    assert "another stream" not in replacement.log()

    rescue = make_cluster(1, start=False)
    rescue.configure({"node_id": 3, "peer.address": None, "bootstrap.nodes": None})
    shutil.copytree(broker.data_dir, rescue[1].data_dir, dirs_exist_ok=True)
    run([broker.program, "recover", rescue[1].data_dir, "--only-survivor", "--accept-loss"])
    rescue.start()
    records = rescue.varve("consume", "logs", "--partition", partition, "--exit", "-o", "jsonl")
    wait_for(lambda: f"logs/{partition}" in cluster.varve("partition", "recover"), "the lost partition to be listed")
    cluster.varve("partition", "recover", "--all-topics", "--accept-loss")
    cluster.varve("produce", "logs", "--partition", partition, "--records", "jsonl", stdin=records)
    assert cluster.api.read("logs", partition) == [(0, "only here")]


@pytest.mark.parametrize("running", [False, True])
def test_a_damaged_cache_is_rebuilt(make_cluster, running):
    import pika
    cluster = make_cluster(1)
    broker = cluster[1]
    cluster.create_topic("orders")
    cluster.varve("produce", "orders", stdin="kept\n")
    with cluster.amqp() as connection:
        channel = connection.channel()
        channel.queue_declare("jobs", durable=True, arguments={"x-varve-dedup-ms": 3_600_000})
        for _ in range(1000):
            channel.basic_publish("", "jobs", b"m", pika.BasicProperties(message_id=os.urandom(100).hex()))
        channel.queue_declare("jobs", passive=True)
    broker.stop()
    if running:
        broker.start()
    with max((broker.data_dir / "fold").glob("*.sst"), key=os.path.getsize).open("r+b") as table:
        table.seek(table.seek(0, os.SEEK_END) * 7 // 10)
        table.write(b"damage")
    if not running:
        broker.start()
    numbers = itertools.count()

    def writes_until_rebuilt():
        # RocksDB meets the damage when it merges the files that these changes add.
        cluster.cli.attempt("queue", "create", f"q{next(numbers)}")
        return "rebuilt from the logs" in broker.log()

    wait_for(writes_until_rebuilt, "the cache to be replaced")
    cluster.create_topic("later")
    with cluster.amqp() as connection:
        assert connection.channel().queue_declare("jobs", passive=True).method.message_count == 1000
    assert cluster.api.read("orders") == [(0, "kept")]
    cluster.await_healthy()


def test_the_removed_first_broker_learns_of_its_removal(make_cluster):
    cluster = make_cluster(3)
    wait_for(lambda: has_three_metadata_voters(cluster), "three voters of the metadata")
    cluster[1].stop()
    cluster.command_line(node=2).run("broker", "decommission", 1, "--wait")
    cluster[1].launch()
    cluster[1].await_log("this broker was removed from the cluster", seconds=30)
    assert cluster[1].await_exit() == 78


def test_a_decommissioning_can_be_awaited_through_the_broker_that_leaves(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("orders", partitions=3, replicas=2)
    cluster.await_conditions("two_replicas")
    cluster.command_line(node=3).run("broker", "decommission", 3, "--wait", "--for", "45s")
    wait_for(lambda: [each.node for each in cluster[1].call("GetCluster").brokers] == [1, 2], "the removal")
