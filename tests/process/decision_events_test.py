"""The timeline gives the reason for what happens to transactions, groups, records, messages and replicas."""
import contextlib
import itertools
import json
import pathlib
import random

import confluent_kafka
import pytest
from varve_harness import wait_for
from wire_client import WireClient


def recorded(cli, event, *options):
    """The reason, fields and details of each occurrence, oldest first."""
    found = [{"time_ms": one["time_ms"], "reason": each["reason"], **each["fields"], **one["details"]}
             for each in cli.json("cluster", "events", "--limit", 10_000, "--timeout", "30s", *options)["events"]
             if each["event"] == event for one in each["occurrences"]]
    return sorted(found, key=lambda one: one["time_ms"])


def await_event(cluster, event, *options, reason="", **fields):
    def seen():
        return recorded(cluster.cli, event, *options)

    wanted = {(key, str(value)) for key, value in fields.items()}
    wait_for(lambda: any(reason in one["reason"] and wanted <= one.items() for one in seen()),
             f"{event} with {reason!r} and {fields}", seen=seen, pause=0.3)


def begin_transaction(cluster, name, timeout_ms=600_000):
    cluster.create_topic(name)
    cluster.api.leader(name)
    producer = cluster.api.init_producer(name, transaction_timeout_ms=timeout_ms)
    cluster.api.produce(name, ["x"], producer=producer, transactional_id=name)
    return producer[0]


def test_a_transaction_that_times_out_is_not_called_fenced(shared_cluster, name):
    producer = begin_transaction(shared_cluster, name, timeout_ms=3000)
    await_event(shared_cluster, "transaction_timed_out", "--transactional-id", name,
                producer_id=producer, timeout_ms=3000, partitions=1)
    assert not recorded(shared_cluster.cli, "producer_fenced", "--transactional-id", name)


@pytest.mark.parametrize(("method", "event"), [
    ("InitProducer", "producer_fenced"), ("AbortTransaction", "transaction_aborted")])
def test_a_transaction_that_another_client_ends(shared_cluster, name, method, event):
    producer = begin_transaction(shared_cluster, name)
    shared_cluster.api.call(method, transactional_id=name)
    await_event(shared_cluster, event, "--transactional-id", name, producer_id=producer, partitions=1)


def heartbeat(client, api, group, **fields):
    wait_for(lambda: not client.ask(api, 1, group_id=group, member_id="m", **fields)["error_code"], api)


@pytest.mark.parametrize(("api", "fields"), [
    ("ConsumerGroupHeartbeat", {"rebalance_timeout_ms": 60_000, "topic_partitions": []}), ("ShareGroupHeartbeat", {})])
def test_consumer_and_share_groups_name_the_cause_of_a_rebalance(shared_cluster, name, api, fields):
    with WireClient(shared_cluster[1].kafka) as client:
        heartbeat(client, api, name, subscribed_topic_names=[name], **fields)
        await_event(shared_cluster, "group_rebalance", "--group", name, reason="a member joined", member="m")
        shared_cluster.create_topic(name)
        await_event(shared_cluster, "group_rebalance", "--group", name, reason="topics or their partitions changed")
        heartbeat(client, api, name, member_epoch=-1)
    await_event(shared_cluster, "group_rebalance", "--group", name, reason="a member left", member="m")


def test_a_cooperative_rebalance_does_not_blame_the_first_member(shared_cluster, name, tmp_path):
    shared_cluster.create_topic(name, 2)
    for client_id in "early", "late":
        log = tmp_path / client_id
        with log.open("w") as output:
            shared_cluster.spawn(["kcat", "-b", shared_cluster.bootstrap, "-X", f"client.id={client_id}",
                                  "-X", "partition.assignment.strategy=cooperative-sticky",
                                  "-X", "heartbeat.interval.ms=500", "-G", name, name], stderr=output)
        wait_for(lambda log=log: f"{name} [" in log.read_text(), "a partition", seen=log.read_text)
    lines = shared_cluster.varve("cluster", "events", "--group", name, "--timeout", "30s").splitlines()
    assert any("cooperative rebalance continues" in line and "client_id=early" in line for line in lines), lines
    # On a stalled machine, each join gets its own line.
    joined = [line for line in lines if "a member joined" in line]
    assert ("; clients: early, late)" if len(joined) == 1 else "client_id=late") in joined[-1]


def test_a_line_that_covers_a_period_gives_its_end(shared_cluster, name):
    members = itertools.count()

    def join_and_read():
        shared_cluster.api.call("Heartbeat", group=name, member=f"m{next(members)}", session=1,
                                subscription={"pattern": "none"})
        return shared_cluster.varve("cluster", "events", "--group", name, "--timeout", "30s")

    assert "until" not in join_and_read()
    wait_for(lambda: "), until 2" in join_and_read(), "a period", pause=0.5)


def test_a_classic_member_that_changes_its_subscription(shared_cluster, name):
    with contextlib.closing(confluent_kafka.Consumer({
            "bootstrap.servers": shared_cluster.bootstrap, "group.id": name, "log_level": 0})) as consumer:
        for topic in name, f"{name}-other":
            shared_cluster.create_topic(topic)
            consumer.subscribe([topic])
            wait_for(lambda topic=topic: consumer.poll(0.05)
                     or any(each.topic == topic for each in consumer.assignment()), "an assignment")
    await_event(shared_cluster, "group_rebalance", "--group", name, reason="changed its subscription")


@pytest.mark.parametrize(("setting", "limit"), [("retention.ms", 1000), ("retention.bytes", 65536)])
def test_retention_accounts_for_every_deleted_offset(shared_cluster, name, setting, limit):
    shared_cluster.create_topic(name, settings={setting: limit, "segment.bytes": 65536})
    for _ in range(4):
        shared_cluster.api.produce(name, [random.randbytes(70_000)])
    await_event(shared_cluster, "retention_deleted", "--topic", name, reason=setting, limit=limit, first_offset=0)

    def deleted():
        return [offset for one in recorded(shared_cluster.cli, "retention_deleted", "--topic", name)
                for offset in range(int(one["first_offset"]), int(one["last_offset"]) + 1)]

    wait_for(lambda: deleted() == list(range(shared_cluster.api.offset(name, "start"))), "each offset", seen=deleted)


def test_dropped_messages_are_events_of_their_queue(make_cluster):
    cluster = make_cluster(1, login=True)
    cluster.varve("vhost", "create", "shop")
    with cluster.amqp(virtual_host="shop") as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for queue, arguments in ("jobs", {}), ("letters", {"x-dead-letter-exchange": "missing"}):
            channel.queue_declare(queue, durable=True, arguments={"x-message-ttl": 1, **arguments})
            channel.basic_publish("", queue, b"x")
    assert recorded(cluster.cli, "messages_undeliverable", "--queue", "jobs", "--vhost", "shop") == []
    await_event(cluster, "messages_dropped", "--queue", "jobs", "--vhost", "shop", cause="expired", messages=1)
    await_event(cluster, "messages_undeliverable", "--queue", "letters", "--vhost", "shop", "--level", "warn",
                cause="dead_letter_unroutable")
    cluster.api.call("CreateUser", user="ann", password="ann's password")
    cluster.varve("acl", "allow", "ann", "--describe", "--queue", "jobs", "--vhost", "shop")
    ann = cluster.command_line(("ann", "ann's password"))
    assert recorded(ann, "messages_dropped") and not recorded(ann, "messages_undeliverable")


def test_a_rejected_record_is_an_event_of_its_share_group(shared_cluster, name):
    shared_cluster.create_topic(name)
    shared_cluster.api.produce(name, ["x"])
    shared_cluster.varve("group", "settings", name, "--set", "share.auto.offset.reset=earliest")
    with WireClient(shared_cluster[1].kafka) as client:
        heartbeat(client, "ShareGroupHeartbeat", name, subscribed_topic_names=[name])
        topic_id = client.ask("Metadata", 12, topics=[{"name": name}])["topics"][0]["topic_id"]

        def ask(api, partition, **fields):
            return client.ask(api, 1, group_id=name, member_id="m", **fields,
                              topics=[{"topic_id": topic_id, "partitions": [partition]}])["responses"]

        wait_for(lambda: any(each["partitions"][0]["acquired_records"] for each in ask(
            "ShareFetch", {}, max_wait_ms=1000, max_bytes=1000, max_records=1, batch_size=1)), "the record")
        rejection = {"acknowledgement_batches": [{"acknowledge_types": [3]}]}
        ask("ShareAcknowledge", rejection, share_session_epoch=1)
    await_event(shared_cluster, "share_records_skipped", "--group", name,
                reason="rejected", source=f"{name}/0", records=1)


def test_a_repair_a_rebuild_and_a_lost_majority(make_cluster):
    cluster = make_cluster(3, {"storage.scrub_period": "1s"})
    for topic in "flipped", "deleted":
        cluster.create_topic(topic, replicas=3, settings={"segment.bytes": 65536})
    flipped, deleted = random.randbytes(70_000), random.randbytes(1000)
    for value in flipped, random.randbytes(70_000), "last":
        cluster.api.produce("flipped", [value])
    cluster.api.produce("deleted", [deleted])
    for topic in "flipped", "deleted":
        cluster.api.move_leader(topic, 3)  # A leader has every record.
    cluster[3].stop()
    for segment in pathlib.Path(cluster[3].data_dir).rglob("*.log"):
        content = segment.read_bytes()
        if flipped[:32] in content:
            segment.write_bytes(content.replace(flipped[:32], bytes(32)))
        elif deleted[:32] in content:
            segment.unlink()
    cluster[3].start()
    await_event(cluster, "replica_repaired", "--topic", "flipped", broker=3)
    for event in "replica_rebuild_requested", "replica_removed", "replica_added", "replica_promoted":
        await_event(cluster, event, "--topic", "deleted", broker=3)
    await_event(cluster, "repair_started", "--topic", "deleted", to=3)
    await_event(cluster, "move_completed", "--topic", "deleted")
    assert not recorded(cluster.cli, "records_given_up")

    cluster[1].kill()
    cluster[2].kill()
    cluster[3].await_log("the replicas that it cannot reach may still have one")


def test_a_frozen_broker_and_a_replaced_disk(make_cluster):
    cluster = make_cluster(3)
    cluster.await_healthy()
    cluster[3].freeze()
    wait_for(lambda: any(peer["node"] == 3 and peer["silent_ms"] > 4000
                         for peer in json.loads(cluster[1].http_get("/admin/peers")[1])["peers"]), "a long silence")
    cluster[3].thaw()
    await_event(cluster, "broker_stalled", "--broker", 3, broker=3)

    cluster[3].kill()
    cluster[3].wipe()
    cluster[3].start()
    for reason in "a new data directory", "opened its Kafka listener":
        await_event(cluster, "broker_registered", reason=reason, broker=3)
    assert not any("addresses" in one["reason"] for one in recorded(cluster.cli, "broker_registered"))
