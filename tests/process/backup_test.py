"""Backup and restore with real brokers and clients."""
import contextlib
import os
import pathlib
import re
import subprocess
import sys
import threading

import celery
import confluent_kafka
from varve_harness import run, wait_for
from varve_harness.manual import run_page
from varve_harness.s3_server import KEY_VARIABLES, S3Server


class Shop:
    """Writes each number to two topics in one Kafka transaction with an offset, and then sends it as a task."""

    def __init__(self, cluster):
        self.finished, self.failure = 0, None
        self.producer = confluent_kafka.Producer(
            {"bootstrap.servers": cluster.bootstrap, "transactional.id": "shop", "log_level": 0})
        consumer = confluent_kafka.Consumer({"group.id": "shop"})
        self.group = consumer.consumer_group_metadata()
        consumer.close()
        self.tasks = celery.Celery(broker=f"pyamqp://{cluster[2].amqp}/")
        self.tasks.conf.update(broker_transport_options={"confirm_publish": True, "max_retries": 1},
                               task_publish_retry=False)

    def run_until_failure(self):
        try:
            self.run()
        except Exception as error:  # The test destroys the brokers under it.
            self.failure = repr(error)

    def run(self):
        self.producer.init_transactions(60)
        while True:
            number = self.finished
            self.producer.begin_transaction()
            for topic in ("orders", "payments"):
                self.producer.produce(topic, str(number))
            offsets = [confluent_kafka.TopicPartition("orders", 0, number + 1)]
            self.producer.send_offsets_to_transaction(offsets, self.group, 30)
            self.producer.commit_transaction(30)
            self.tasks.send_task("note", [number], ignore_result=True)
            self.finished += 1


def committed(cluster, topic):
    return cluster.kcat("-C", "-t", topic, "-e", "-q", "-f", "%o:%s\n").split()


def check_shop(cluster, acknowledged, original):
    """Returns the number of transactions that the cluster has."""
    consumer = confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "shop"})
    with contextlib.closing(consumer):
        count = consumer.committed([confluent_kafka.TopicPartition("orders", 0)], 60)[0].offset
    assert count >= acknowledged
    for topic in ("orders", "payments"):
        records = wait_for(lambda topic=topic: len(read := committed(cluster, topic)) >= count and read, topic)
        assert [record.split(":")[1] for record in records] == [str(number) for number in range(count)]
        assert records[:len(original[topic])] == original[topic]
    done = cluster.directory / "done"
    done.mkdir()
    cluster.spawn([sys.executable, "-Wignore", "-m", "celery", "--app=backup_tasks", "--quiet",
                   f"--broker=pyamqp://{cluster[1].amqp}/", "worker", "--pool=solo", "--without-mingle",
                   "--without-gossip"], cwd=pathlib.Path(__file__).parent,
                  env=os.environ | {"TEST_DIRECTORY": str(done)})
    wait_for(lambda: len(list(done.iterdir())) >= count - 1, "the tasks", 90)
    assert all(int(file.name) < count for file in done.iterdir()), "a task is there without its transaction"
    return count


def test_a_destroyed_cluster_returns_on_one_broker_and_on_three(make_cluster, tmp_path):
    url = f"file://{tmp_path}"
    live = make_cluster(3, {"object_store.url": url, "backup.interval": "1s"})
    for topic in ("orders", "payments"):
        live.create_topic(topic)
    with contextlib.closing(live.amqp()) as connection:
        connection.channel().queue_declare("celery", durable=True)
    shop = Shop(live)
    threading.Thread(target=shop.run_until_failure, daemon=True).start()
    wait_for(lambda: shop.finished >= 20 or shop.failure, "transactions", 120)
    assert not shop.failure
    original = {topic: live.kcat("-C", "-t", topic, "-c", 20, "-f", "%o:%s\n").split()
                for topic in ("orders", "payments")}
    acknowledged = shop.finished
    assert live.cli.json("backup", "now")["complete"]
    assert not shop.failure
    for broker in live:
        broker.wipe()
    one = make_cluster(1, {"restore": url, "restore.offset_gap": 0})
    count = check_shop(one, acknowledged, original)
    one.close()
    three = make_cluster(3, {"restore": url, "restore.offset_gap": 0})
    assert check_shop(three, acknowledged, original) == count
    wait_for(lambda: all(broker.metric("varve_log_end_offset", topic="orders") for broker in three), "the replicas")
    three[1].restart()
    assert len(committed(three, "orders")) == count


def test_users_return_from_s3_and_a_wrong_bucket_is_named(make_cluster):
    with S3Server() as s3:
        def started(settings):
            cluster = make_cluster(1, {"object_store.endpoint": s3.endpoint, **settings}, start=False, login=True)
            cluster[1].environment.update(KEY_VARIABLES)
            cluster.start()
            return cluster

        live = started({})
        live.configure({"object_store.url": "s3://missing/varve"})
        live[1].restart()
        live[1].await_log("the backup fails")
        assert re.search("backup_failing.*missing", live.varve("doctor", code=9), re.DOTALL)
        assert live[1].metric("varve_backup_failing") == 1
        live.configure({"object_store.url": "s3://bucket/varve"})
        live[1].restart()
        live.api.call("CreateUser", user="ann", password="her own secret")
        point = live.cli.json("backup", "now")["point"]
        assert live.cli.json("backup", "verify", "--point", point)["point"] == point
        assert live[1].metric("varve_backup_age_seconds") > 0
        restored = started({"restore.url": "s3://bucket/varve", "restore.offset_gap": 0, "restore.point": point})
        assert "ann" in restored.command_line(("ann", "her own secret")).run("user", "whoami")


def test_a_restore_refuses_a_directory_in_use_and_an_empty_store(make_cluster, tmp_path):
    cluster = make_cluster(1)
    assert "object_store.url is not set" in cluster.cli.attempt("backup", "now").stderr
    cluster.configure({"restore": f"file://{tmp_path}", "restore.offset_gap": 0})
    for prepare, complaint in ((cluster[1].stop, "requires an empty data directory"),
                               (cluster[1].wipe, "has no restore point")):
        prepare()
        cluster[1].launch()
        assert cluster[1].await_exit() == 78 and complaint in cluster[1].log()


def test_clients_that_run_across_a_restore_go_on_or_fail_clearly(make_cluster, tmp_path):
    cluster = make_cluster(1, {"object_store.url": f"file://{tmp_path}", "backup.interval": "0s"})
    cluster.create_topic("orders")
    settings = {"bootstrap.servers": cluster.bootstrap, "log_level": 0, "reconnect.backoff.max.ms": 200}
    producer = confluent_kafka.Producer({**settings, "enable.idempotence": True})
    consumer = confluent_kafka.Consumer({**settings, "group.id": "shop", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    readers = [cluster.spawn([cluster.cli.program, "consume", "orders", *group], text=True,
                             stdout=subprocess.PIPE, stderr=subprocess.PIPE) for group in ((), ("-g", "native"))]
    seen = []

    def pass_through(*values):
        for value in values:
            producer.produce("orders", value)
            assert producer.flush(30) == 0
        # A librdkafka without leader epochs may fetch at its old position until a heartbeat makes it rejoin.
        wait_for(lambda: seen.extend(m.value() for m in consumer.consume(10, 0.1)) or set(values) <= set(seen),
                 "the records")

    pass_through(b"kept")
    cluster.varve("backup", "now")
    pass_through(b"lost")
    assert [reader.stdout.readline() for reader in readers] == ["kept\n"] * 2
    cluster[1].wipe()
    cluster.configure({"restore": f"file://{tmp_path}", "restore.offset_gap": 0})
    cluster.start()
    pass_through(b"first", b"second")
    consumer.close()
    for reader in readers:
        assert "restart the client" in reader.communicate(timeout=60)[1] and reader.returncode != 0


def test_a_topic_returns_without_a_lost_pack_and_kafka_clients_pass_the_gap(make_cluster, tmp_path):
    cluster = make_cluster(1, {"object_store.url": f"file://{tmp_path}", "backup.interval": "0s"})
    cluster.create_topic("orders")
    for value in ("first", "second", "third"):
        cluster.varve("produce", "orders", value)
        cluster.varve("backup", "now")
    cluster.varve("topic", "delete", "orders", "--yes")
    pack = next(path for path in tmp_path.glob("backup/*/packs/*") if b"second" in path.read_bytes())
    pack.unlink()
    assert "accepting the loss" in cluster.cli.attempt("topic", "restore", "orders", "--offset-gap", 0).stderr
    report = cluster.cli.json("topic", "restore", "orders", "--offset-gap", 0, "--accept-loss", code=8)
    assert f"orders/0: offsets 1 to 1 are lost (object {pack.relative_to(tmp_path)} is missing)" in report["losses"]
    assert committed(cluster, "orders") == ["0:first", "2:third"]
    cluster[1].stop()
    run([cluster[1].program, "inspect", cluster[1].data_dir])


def test_the_manual_works_as_written(make_cluster):
    output = run_page(make_cluster(1, start=False), "docs/operations/backup.md")
    assert output.count("first order") == 2 and "first job" in output


def test_confirm_clock_reports_the_pause_of_a_restored_topic(make_cluster, tmp_path):
    store = tmp_path / "store"
    store.mkdir()
    cluster = make_cluster(1, {"object_store.url": f"file://{store}", "backup.interval": "0s"})
    cluster.create_topic("orders")
    cluster.api.produce("orders", ["v"])
    cluster.cli.await_success("backup", "now")
    cluster.varve("topic", "restore", "orders", "--as", "copy")
    assert 'paused because topic "copy" was restored' in cluster.cli.attempt("broker", "confirm-clock").stderr
    assert "was not paused" in cluster.cli.attempt("broker", "confirm-clock").stderr
