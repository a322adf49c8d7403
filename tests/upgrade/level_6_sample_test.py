"""The data directory of feature level 6 stays readable.

The sample is what the only survivor of three brokers left when it was killed after `write_sample`.
The broker was of commit 20a1ca2e. Never write it again with a newer broker.
"""
import pathlib
import tarfile

import pika
import pytest
from kafka.partitioner.default import murmur2
from operator_calls import BROKER, RATE, alter, member_types, mix_protocols, throttles
from varve_harness import Cluster, run, wait_for
from wire_client import WireClient, error_codes

SAMPLE = pathlib.Path(__file__).resolve().parent / "golden/feature_level_6.tar.xz"
SETTINGS = {"journal.file_bytes": "4MiB", "rebalance.auto": False, "security.authentication": "optional"}
FOREVER = {"retention.ms": -1}


def dead_letters_to(queue):
    return {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}


def ready(channel, queue):
    return channel.queue_declare(queue, passive=True).method.message_count


def take(channel, queue):
    return wait_for(lambda: channel.basic_get(queue, auto_ack=True)[2], f"a message in {queue}")


def discarded(cluster, reason):
    return cluster[1].metric("varve_queue_discarded_messages_total", reason=reason)


def write_abandoned_replicas(cluster):
    """Each broker has one partition of `single`, and only broker 1 survives."""
    # Internal topics are created on first use, which needs the other brokers.
    cluster.varve("queue", "create", "early")
    cluster.api.init_producer("early")
    with cluster.amqp() as connection:
        connection.channel().exchange_declare("early", durable=True)
    cluster.await_healthy()
    cluster.create_topic("single", partitions=3, replicas=1, settings=FOREVER)
    for partition in range(3):
        cluster.api.produce("single", ["before"], partition)
    for broker in cluster:
        broker.kill()
    run([cluster[1].program, "recover", cluster[1].data_dir, "--only-survivor", "--accept-loss"])
    cluster[1].start()
    for partition in range(3):
        cluster.api.produce("single", ["after"], partition)
    # Otherwise a broker that opens the sample would connect to their old ports.
    for node in (2, 3):
        cluster.command_line(node=1).run("broker", "decommission", node)
    wait_for(lambda: len(cluster[1].call("GetCluster").brokers) == 1, "the dead brokers to leave")


def write_idle_group(cluster):
    """The group `idle` has an offset with the leader epoch 0, and newer groups displace it from memory."""
    def commit_natively(group, partitions, metadata=""):
        cluster.api.call("CommitOffsets", group=group, offsets=[
            {"topic": "single", "partition": each, "offset": 1, "metadata": metadata} for each in partitions])

    commit_natively("idle", [0])  # Such a group never expires.
    with WireClient(cluster[1].kafka) as client:
        offset = {"partition_index": 0, "committed_offset": 2, "committed_leader_epoch": 0}
        assert not error_codes(client.ask("OffsetCommit", 8, group_id="idle", generation_id_or_member_epoch=-1,
                                          topics=[{"name": "single", "partitions": [offset]}]))
    newer = [name for name in map(str, range(13_000)) if murmur2(name.encode()) % 16 == murmur2(b"idle") % 16]
    for name in newer:
        commit_natively(name, range(3), "m" * 4096)
    key = b"\7\1\7defaultidle"
    wait_for(lambda: any(key in path.read_bytes() for path in (cluster[1].data_dir / "journal").iterdir()),
             "the index record of the group")


def write_topic_cursor(cluster, channel):
    """The queue `fed` starts at the end of `events`, where two transactions are open.

    One then commits. The other stays open, so the cursor cannot pass the recorded end."""
    api = cluster.api
    cluster.create_topic("events", replicas=1, settings=FOREVER)
    producers = {name: api.init_producer(name) for name in ("open", "committed")}
    for name, producer in producers.items():
        api.produce("events", [name], producer=producer, transactional_id=name)
    api.produce("events", ["before"])
    cluster.command_line(node=1).run("queue", "create", "fed", "--topic", "events", "--topic-from-latest")
    api.end_transaction("committed", producers["committed"], commit=True)
    api.produce("events", ["after"])
    assert ready(channel, "fed") == 0


def write_users_of_letters(cluster, channel):
    """Each queue has a message that `mover` has addressed to `closed` in another way."""
    cluster.api.call("CreateUser", user="mover", password="secret")
    cluster.command_line(node=1).run("acl", "allow", "mover", "--queue", "*", "--exchange", "*", "--create", "--read",
                                     "--write")
    for queue in ("by-publisher", "by-earlier-queue"):
        channel.queue_declare(queue, durable=True, arguments={"x-dead-letter-exchange": ""})
        channel.exchange_declare(queue, "fanout", durable=True)
        channel.queue_bind(queue, queue)
    with cluster.amqp(credentials=pika.PlainCredentials("mover", "secret")) as connection:
        mover = connection.channel()
        mover.queue_declare("bound", durable=True)
        mover.queue_bind("bound", "amq.direct", "bound")
        mover.basic_publish("by-publisher", "closed", "letter")
        mover.queue_declare("by-creator", durable=True, arguments=dead_letters_to("closed"))
        mover.queue_declare("earlier", durable=True, arguments={
            **dead_letters_to("closed"), "x-dead-letter-exchange": "by-earlier-queue", "x-message-ttl": 0})
    for queue in ("by-creator", "earlier"):
        channel.basic_publish("", queue, "letter")
    wait_for(lambda: ready(channel, "by-earlier-queue") and ready(channel, "by-publisher"), "the messages")


def write_throttle_and_mixed_group(cluster):
    assert not alter(cluster[1], BROKER, 1, {RATE.format("leader"): 1000})
    mix_protocols(cluster[1], "mixed", "single")


def write_token_principals(cluster):
    cluster.varve("acl", "allow", "group:staff", "--topic", "events", "--read")
    cluster[1].call("AlterQuota", user="oidc:ann", connections=7)


def write_dead_letters(channel):
    """`second` has a letter that died in `first`, and the deleted queue `gone` has one for the queue `missing`."""
    for queue, target in (("first", "second"), ("second", "first")):
        channel.queue_declare(queue, durable=True, arguments={"x-max-length": 1, **dead_letters_to(target)})
    channel.basic_publish("", "first", "displaced")
    channel.basic_publish("", "first", "kept")
    wait_for(lambda: ready(channel, "second"), "the dead letter")
    channel.queue_declare("gone", durable=True, arguments={
        "x-message-ttl": 0, "x-dead-letter-strategy": "at-least-once", **dead_letters_to("missing")})
    channel.basic_publish("", "gone", "orphan")


def write_large_entries(cluster, channel):
    """A record and a queue message exceed the sizes of level 5."""
    cluster.create_topic("large", replicas=1, settings={**FOREVER, "max.message.bytes": 10 << 20})
    record = {"value": bytes(9 << 20), "headers": [{"key": "h"}] * 1001}
    cluster.api.call("Produce", topic="large", items=[{"partition": 0, "records": {"records": [record]}}])
    channel.queue_declare("large", durable=True)
    channel.basic_publish("", "large", bytes(9 << 20))


def write_client_quotas(cluster):
    for user in ("", "ann"):
        cluster.api.call("AlterQuota", user=user, client_id="backfill", produce_bytes_per_second=1000)


def write_sample():
    with Cluster(3, SETTINGS) as cluster:
        assert cluster.cli.json("cluster", "describe")["feature_level"] >= 6
        write_token_principals(cluster)
        write_abandoned_replicas(cluster)
        write_idle_group(cluster)
        write_client_quotas(cluster)
        with cluster.amqp() as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            write_users_of_letters(cluster, channel)
            write_large_entries(cluster, channel)
            write_dead_letters(channel)
            wait_for(lambda: cluster[1].metric("varve_queue_refused_dead_letters", queue="gone"), "the refusal")
            channel.queue_delete("gone")
            write_topic_cursor(cluster, channel)
        write_throttle_and_mixed_group(cluster)
        cluster[1].kill()
        with tarfile.open(SAMPLE, "x:xz") as archive:
            archive.add(cluster[1].data_dir, "data1")


@pytest.fixture(scope="module")
def sample(make_shared_cluster):
    cluster = make_shared_cluster(1, SETTINGS, start=False)
    cluster.configure({"peer.address": cluster[1].peer})
    with tarfile.open(SAMPLE) as archive:
        archive.extractall(cluster.directory)
    cluster.start()
    return cluster.accept_users()


@pytest.fixture
def channel(sample):
    with sample.amqp() as connection:
        yield connection.channel()


def test_a_throttle_and_a_mixed_group_are_loaded(sample):
    """This comes first, because the session of the KIP-848 member ends 45 s after the start."""
    assert wait_for(lambda: member_types(sample[1], "mixed"), "the group") == [0, 1]
    assert throttles(sample[1]) == {RATE.format("leader"): ("1000", 2)}


def test_recovered_partitions_keep_their_records_and_accept_more(sample):
    for partition in range(3):
        sample.api.produce("single", ["new"], partition)
    assert sorted([value for _, value in sample.api.read("single", partition)] for partition in range(3)) == [
        ["after", "new"], ["after", "new"], ["before", "after", "new"]]


def test_an_unloaded_group_keeps_its_offset_and_epoch(sample):
    assert [each.offset for each in sample.api.call("FetchOffsets", group="idle").offsets] == [2]
    with WireClient(sample.bootstrap) as client:
        fetched = client.ask("OffsetFetch", 7, group_id="idle")["topics"][0]["partitions"][0]
    assert fetched["committed_leader_epoch"] == 0


def test_a_queue_starts_at_the_recorded_end_of_its_topic(sample, channel):
    sample.api.init_producer("open")  # This aborts the transaction, unless it has timed out already.
    assert [take(channel, "fed"), take(channel, "fed")] == [b"committed", b"after"]


def test_stored_users_are_held_to_a_new_deny(sample, channel):
    sample.varve("acl", "deny", "mover", "--queue", "closed", "--write")
    for queue in ("by-creator", "by-publisher", "by-earlier-queue"):
        channel.basic_reject(channel.basic_get(queue)[0].delivery_tag, requeue=False)
        wait_for(lambda queue=queue: '"mover" is denied' in sample.varve("queue", "describe", queue), "the refusal")


def test_large_entries_are_whole(sample, channel):
    (record,) = sample.api.fetch("large", 0).records
    assert (record.value.count(0), len(record.headers)) == (9 << 20, 1001)
    assert take(channel, "large").count(0) == 9 << 20


def test_acls_and_quotas_name_the_groups_and_users_of_tokens(sample):
    assert [acl.name for acl in sample[1].call("ListAcls").acls if acl.user == "group:staff"] == ["events"]
    assert [quota.connections for quota in sample[1].call("ListQuotas").quotas if quota.user == "oidc:ann"] == [7]


def test_quotas_keep_their_client_ids(sample):
    quotas = sample.api.call("ListQuotas", with_client_ids=True).quotas
    assert [(each.user, each.produce_bytes_per_second) for each in quotas if each.client_id == "backfill"] == [
        ("", 1000), ("ann", 1000)]


def test_a_binding_keeps_its_creator(sample):
    sample.command_line(node=1).run("acl", "deny", "mover", "--queue", "bound", "--write")
    with sample.amqp(credentials=pika.PlainCredentials("mover", "secret")) as connection:
        (mover := connection.channel()).confirm_delivery()
        with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="is denied"):
            mover.basic_publish("amq.direct", "bound", "denied")


def test_a_stored_death_counts_towards_a_cycle(sample, channel):
    channel.basic_publish("", "second", "new")
    wait_for(lambda: discarded(sample, "dead_letter_cycle"), "the cycle to be detected")
    assert [take(channel, "first"), take(channel, "second")] == [b"kept", b"new"]


def test_the_letter_of_a_deleted_queue_is_delivered_or_counted(sample, channel):
    """The sample's age decides which, because the broker may give up on an old letter before its target exists."""
    def dropped():
        return discarded(sample, "dead_letter_unroutable") + discarded(sample, "dead_letter_abandoned")

    # Other arguments than before would be refused if the queue still existed.
    assert channel.queue_declare("gone", durable=True).method.message_count == 0
    channel.queue_declare("missing", durable=True)
    wait_for(lambda: ready(channel, "missing") or dropped(), "the letter to be delivered or counted")
    assert (channel.basic_get("missing", auto_ack=True)[2], dropped()) in ((b"orphan", 0), (None, 1))
