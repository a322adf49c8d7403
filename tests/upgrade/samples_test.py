"""The data directories of feature levels 4 and 5 stay readable.

Each file in golden/ is what a broker left when it was killed after `write_sample`. Commit 764c297a wrote level 4,
and 63c73600 level 5. Never write one again with a newer broker. To add the sample of a new level:

    write_sample.py samples_test write_sample LEVEL
"""
import json
import pathlib
import tarfile

from all_listeners import AllListeners
from amqp_cluster import drain, get, publish, refused
from secure_cluster import password_of, produce_request
from varve_harness import program, run, wait_for
from wire_client import error_codes

HERE = pathlib.Path(__file__).resolve().parent

LARGE_RECORDS = [letter * 100_000 for letter in "abcdef"]


def level_of(cluster):
    return json.loads(cluster.admin("cluster", "describe", "-o", "json"))["feature_level"]


def write_security(cluster):
    """ann has two passwords, and the user gone has been deleted."""
    cluster.admin("user", "create", "ann", "--password-stdin", stdin="the first password")
    cluster.admin("user", "add-password", "ann", "--password-stdin", stdin=password_of("ann"))
    cluster.admin("user", "create", "gone", "--password-stdin", stdin=password_of("gone"))
    cluster.admin("user", "delete", "gone", "--yes")
    cluster.admin("acl", "allow", "ann", "--topic-prefix", "log-", "--queue", "*", "--read", "--create")
    cluster.admin("acl", "deny", "ann", "--topic", "log-secret", "--queue", "dead", "--read", "--host", "127.0.0.1")
    cluster.admin("quota", "set", "ann", "--produce-rate", "1MiB", "--connections", "7")
    cluster.admin("quota", "set", "*", "--consume-rate", "2MiB")


def write_queues(cluster, channel):
    """In `jobs` one message is acknowledged, one is dead-lettered, one is held, and two are ready."""
    channel.confirm_delivery()
    channel.exchange_declare("events", "topic", durable=True)
    channel.queue_declare("dead", durable=True)
    channel.queue_declare("jobs", durable=True, arguments={
        "x-max-priority": 5, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
    channel.queue_bind("jobs", "events", "job.#")
    channel.exchange_bind("varve.topic.log-events", "events", "#")
    publish(channel, "jobs", "acknowledged", "rejected", "held", "ready", headers={"origin": "sample"})
    channel.basic_ack(get(channel, "jobs", auto_ack=False)[0].delivery_tag)
    channel.basic_reject(get(channel, "jobs", auto_ack=False)[0].delivery_tag, requeue=False)
    get(channel, "jobs", auto_ack=False)
    publish(channel, "jobs", "urgent", priority=5)
    channel.basic_publish("events", "other", "before")
    with cluster.amqp("ann") as ann:
        ann.channel().queue_declare("fed", durable=True, arguments={"x-varve-topic": "log-events"})
    assert get(channel, "fed")[2] == b"before"
    wait_for(lambda: channel.queue_declare("dead", passive=True).method.message_count, "the dead letter")


def write_level_5(cluster):
    cluster.admin("topic", "create", "checked", "-p", "2", "--set", "value.format=json")
    cluster.admin("produce", "checked", "--partition", "0", "{}")
    cluster.admin("partition", "pin", "checked", "1")
    cluster.admin("topic", "create", "large", "-p", "1")
    cluster.admin("acl", "allow", "*", "--group", "readers", "--read")
    cluster.call("GroupService/Heartbeat", "ann", 1, group="readers", member="m", session=1,
                 subscription={"pattern": ".*", "session_timeout_ms": 1_800_000, "progress_timeout_ms": 1_800_000})
    for record in LARGE_RECORDS:
        cluster.kcat("-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=PLAIN",
                     "-X", "sasl.username=admin", "-X", f"sasl.password={password_of('admin')}",
                     "-P", "-t", "large", stdin=record)


def write_sample(level):
    with AllListeners(settings={"journal.file_bytes": "4MiB", "rack": "east" if level >= 5 else None}) as cluster:
        assert level_of(cluster) == level
        cluster.admin("topic", "create", "log-events", "log-secret", "-p", "1")
        write_security(cluster)
        connection = cluster.amqp("admin")
        write_queues(cluster, connection.channel())
        if level >= 5:
            write_level_5(cluster)
        cluster.brokers[1].kill()
        with tarfile.open(HERE / f"golden/feature_level_{level}.tar.xz", "x:xz") as archive:
            archive.add(cluster.directory / "data1", "data1")


def check_security(cluster):
    def listed(what, *whose):
        return [json.loads(line) for line in cluster.admin(what, "list", *whose, "-o", "jsonl").splitlines()]

    assert [user["name"] for user in listed("user")] == ["admin", "ann"]
    assert len(listed("acl", "ann")) == 6, listed("acl")
    quotas = cluster.admin("quota", "list").split()
    assert quotas[4:] == ["*", "-", "2.00", "MiB/s", "-", "ann", "1.00", "MiB/s", "-", "7"], quotas
    with cluster.connect() as client:
        assert client.try_login("gone", password_of("gone"))["error_code"] == 58
    for mechanism, password in (("SCRAM-SHA-256", "the first password"), ("SCRAM-SHA-512", password_of("ann"))):
        assert cluster.kcat("-X", "security.protocol=SASL_PLAINTEXT", "-X", f"sasl.mechanism={mechanism}", "-X",
                            "sasl.username=ann", "-X", f"sasl.password={password}",
                            "-C", "-t", "log-events", "-c", "1") == "before\n"
    run(["env", f"VARVE_PASSWORD={password_of('ann')}", program("VARVE"), "consume", "log-secret", "-e",
         "--user", "ann", "--server", cluster.servers], code=5)
    with cluster.amqp("ann") as ann, refused(403):
        ann.channel().basic_get("dead")


def check_queues(channel):
    channel.confirm_delivery()
    wait_for(lambda: channel.queue_declare("jobs", passive=True).method.message_count == 3, "the held message")
    got = [get(channel, "jobs") for _ in range(3)]
    assert [(body, method.redelivered) for method, _, body in got] == [
        (b"urgent", False), (b"held", True), (b"ready", False)], got
    assert got[2][1].headers == {"origin": "sample"}
    _, properties, body = get(channel, "dead")
    assert (body, properties.headers["x-death"][0]["reason"]) == (b"rejected", "rejected")
    # Both bindings still route, and the feed goes on after the record that it has copied.
    channel.basic_publish("events", "job.new", "after")
    assert drain(channel, "jobs") == [b"after"]
    assert get(channel, "fed")[2] == b"after"


def check_level_5(cluster):
    assert cluster.admin("consume", "large", "-e").split() == LARGE_RECORDS
    assert cluster.admin("consume", "checked", "-e") == "{}\n"
    with cluster.connect("admin") as admin:
        assert error_codes(admin.ask("Produce", 9, **produce_request("checked", value=b"not JSON"))) == {87}
    plan = json.loads(cluster.admin("cluster", "rebalance", "--dry-run", "-o", "json"))
    assert plan["pinned"] == [{"topic": "checked", "partition": 1}] and plan["brokers"][0]["rack"] == "east", plan

    # The pattern still matches only what ann may read from her address.
    def assigned():
        (member,) = cluster.call("GroupService/DescribeGroup", "admin", 1, group="readers").members
        return sorted(topic.topic for topic in member.assigned)

    cluster.admin("topic", "create", "hidden", "log-later", "-p", "1")
    wait_for(lambda: "log-later" in assigned(), "the new topic")
    assert assigned() == ["log-events", "log-later"]
    # The queue still reads its topic as ann.
    cluster.admin("acl", "deny", "ann", "--topic", "log-events", "--read")
    wait_for(lambda: "has stopped copying" in cluster.brokers[1].log(), "the feed to pause")


def opened(level, **settings):
    # The password of admin must come from the sample, so the broker gets no file with it.
    cluster = AllListeners(settings={"security.admin_password_file": None, **settings})
    with tarfile.open(HERE / f"golden/feature_level_{level}.tar.xz") as archive:
        archive.extractall(cluster.directory)
    return cluster


def test_the_sample_of_level_4_opens_whole():
    with opened(4) as cluster, cluster.amqp("admin") as admin:
        assert level_of(cluster) > 4
        check_security(cluster)
        check_queues(admin.channel())


def test_the_sample_of_level_5_opens_whole():
    with opened(5, rack="east") as cluster, cluster.amqp("admin") as admin:
        check_security(cluster)
        check_queues(admin.channel())
        check_level_5(cluster)
