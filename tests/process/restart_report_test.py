"""A start says how the previous process ended, and a clean restart causes no warning."""
import signal

from varve_harness import wait_for


def last_end(broker):
    [event] = [each for each in broker.call("ListEvents").events if each.name in ("broker_started", "broker_crashed")]
    return event.name, event.reason, broker.metric("varve_unclean_stops_total")


def fail_a_start(broker, cluster):
    """The ready file is the last thing that can fail a start."""
    command = [*broker.command(), f"--ready-file={cluster.directory}/missing/ready"]
    assert cluster.spawn(command).wait(60) == 78


def test_each_start_says_how_the_last_process_ended(cluster):
    broker = cluster[1]
    assert last_end(broker) == ("broker_started", "the data directory is new", 0)
    for count in (1, 2):
        broker.kill()
        broker.start()
        assert last_end(broker)[::2] == ("broker_crashed", count)
    assert "crashed or was killed" in cluster.cli.attempt("cluster", "events", "--level", "warn").stdout
    broker.stop()
    broker.start()
    assert last_end(broker) == ("broker_started", "the previous process stopped cleanly", 2)


def test_a_failed_start_neither_is_a_crash_nor_hides_one(cluster):
    broker = cluster[1]
    broker.stop()
    fail_a_start(broker, cluster)
    broker.start()
    assert last_end(broker) == ("broker_started", "the previous start failed or was cancelled", 0)
    broker.kill()
    fail_a_start(broker, cluster)
    broker.start()
    assert last_end(broker)[::2] == ("broker_crashed", 1)


def test_a_missing_damaged_or_outdated_record_is_no_crash(cluster):
    broker = cluster[1]
    lock = broker.data_dir / "LOCK"
    for content in (b"", b"\xff" * 200, lock.read_bytes()):
        broker.stop()
        lock.write_bytes(content)
        broker.start()
        assert last_end(broker) == ("broker_started", "the previous process left no record of how it ended", 0)


def test_a_crash_before_a_reboot_names_the_machine(cluster):
    broker = cluster[1]
    broker.kill()
    lock = broker.data_dir / "LOCK"
    lock.write_text(" ".join([*lock.read_text().split()[:3], "another-boot"]).ljust(128))
    broker.start()
    assert "rebooted" in last_end(broker)[1]


def test_a_cancelled_start_is_no_crash(make_cluster):
    cluster = make_cluster(3)
    cluster.await_healthy()
    for broker in cluster:
        broker.stop()
    first = cluster[1]
    first.forget_log()
    first.launch()  # It cannot become ready without the others.
    first.await_log("data directory recovered")
    first.send_signal(signal.SIGTERM)
    assert first.await_exit() == 128 + signal.SIGTERM
    cluster.start()
    assert last_end(first) == ("broker_started", "the previous start failed or was cancelled", 0)


def test_a_stopped_broker_takes_two_rows_and_only_a_killed_one_is_critical(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("orders", 6)
    cluster.varve("queue", "create", "jobs")
    cluster.await_healthy()

    def rows():
        return cluster.cli.attempt("doctor").stdout.split("\n\n")[0].splitlines()[1:]

    def await_rows(severity):
        wanted = [[severity, "broker_unreachable"], ["warning", "under_replicated"]]
        wait_for(lambda: [row.split()[:2] for row in rows()] == wanted, "two rows", seen=rows, pause=0.3)

    cluster[3].stop()
    await_rows("warning")
    assert "partitions of orders, metadata, @" in rows()[1]
    assert sum(each["topic"] == "orders" for each in cluster.cli.json("doctor", code=9)["conditions"]) == 6
    assert cluster[1].metric("varve_peer_restarting", peer="3") == 1
    cluster.varve("broker", "can-stop", 1, code=9)
    cluster[3].start()
    wait_for(lambda: not any(cluster[node].metric("varve_peer_restarting", peer="3") for node in (1, 2)), "the return")
    cluster.await_healthy()
    cluster[3].kill()
    await_rows("critical")
