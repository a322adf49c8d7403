"""Consumer groups of kcat, kafka-python and confluent-kafka.

The tests of the consumer protocol (KIP-848) need a newer confluent-kafka than Debian's, and are skipped without it."""
import json
import subprocess
import time
import urllib.request

import confluent_kafka
import confluent_kafka.admin
from varve_harness import Cluster, Skip, program

PARTITIONS = 4
CONSUMER_PROTOCOL = {"group.protocol": "consumer"}
FAST_CLASSIC = {"heartbeat.interval.ms": 200}


def need_consumer_protocol():
    if confluent_kafka.libversion()[1] < 0x020C0000:
        raise Skip("KIP-848 needs librdkafka 2.12")


def until(condition, *members):
    """Polls the members until the condition holds, and returns its value."""
    deadline = time.monotonic() + 90
    while not (value := condition()):
        assert time.monotonic() < deadline, [(member.owned, member.revoked) for member in members]
        for member in members:
            member.poll()
    return value


def create(cluster, topic="t"):
    cluster.varve("topic", "create", topic, "--partitions", str(PARTITIONS))


def write(cluster, values, topic="t"):
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    for value in values:
        producer.produce(topic, str(value), partition=value % PARTITIONS)
    assert producer.flush(90) == 0


def describe(cluster):
    return json.loads(cluster.varve("group", "describe", "g", "-o", "json"))


def is_healthy(cluster):
    doctor = [program("VARVE"), "doctor", "--server", cluster.servers]
    return subprocess.run(doctor, capture_output=True, timeout=120, check=False).returncode == 0


def coordinator_with_two_members(cluster):
    """Only the coordinator exports a group's metrics."""
    for broker in cluster.brokers.values():
        with urllib.request.urlopen(f"http://{broker.http}/metrics", timeout=60) as page:
            if 'varve_group_members{group="g"} 2' in page.read().decode():
                return broker
    return None


class Member:
    """A confluent-kafka consumer that notes what it is given, what is taken from it, and what it reads."""

    def __init__(self, cluster, settings, topic="t"):
        self.owned, self.revoked, self.values = set(), [], []
        self.consumer = confluent_kafka.Consumer({
            "bootstrap.servers": cluster.bootstrap, "group.id": "g", "auto.offset.reset": "earliest",
            "enable.auto.commit": False, "log_level": 2, **settings})
        self.consumer.subscribe([topic], on_assign=self.on_assign, on_revoke=self.on_revoke, on_lost=self.on_revoke)

    def on_assign(self, _, partitions):
        self.owned |= {one.partition for one in partitions}

    def on_revoke(self, _, partitions):
        self.revoked += [one.partition for one in partitions]
        self.owned -= {one.partition for one in partitions}

    def poll(self):
        for message in self.consumer.consume(100, 0.05):
            if not message.error():
                self.values.append(int(message.value()))

    def commit(self):
        """False while the client is still looking for the coordinator."""
        try:
            return not any(one.error for one in self.consumer.commit(asynchronous=False))
        except confluent_kafka.KafkaException as error:
            if "COORD" not in error.args[0].name():
                raise
            return False


def test_kcat_goes_on_where_its_group_stopped():
    with Cluster() as cluster:
        def read():
            return sorted(map(int, cluster.kcat("-X", "auto.offset.reset=earliest", "-e", "-G", "g", "t").split()))

        create(cluster)
        write(cluster, range(8))
        assert read() == list(range(8))
        write(cluster, range(8, 12))
        assert [row["lag_records"] for row in describe(cluster)["partitions"]] == [1] * PARTITIONS
        assert read() == list(range(8, 12))
        cluster.varve("group", "reset", "g", "--topic", "t", "--to", "start")
        assert read() == list(range(12))
        cluster.varve("group", "delete", "g", "--yes")
        assert json.loads(cluster.varve("group", "list", "-o", "json")) == []


def test_kafka_python_reads_and_administers_a_group():
    try:
        import kafka
    except ImportError as error:
        raise Skip("kafka-python is not installed") from error
    if not hasattr(kafka.KafkaAdminClient, "list_consumer_groups"):
        raise Skip("this test is written for the admin client of kafka-python 2")
    with Cluster() as cluster:
        create(cluster)
        write(cluster, range(8))
        consumer = kafka.KafkaConsumer("t", bootstrap_servers=cluster.bootstrap, group_id="g", client_id="reader",
                                       auto_offset_reset="earliest", consumer_timeout_ms=90_000)
        assert sorted(int(next(consumer).value) for _ in range(8)) == list(range(8))
        consumer.commit()
        group = describe(cluster)
        assert (group["type"], group["state"], group["assignor"]) == ("classic", "stable", "range"), group
        assert len(group["members"][0]["assigned"]) == PARTITIONS
        assert {row["member"] for row in group["partitions"]} == {group["members"][0]["member"]}
        admin = kafka.KafkaAdminClient(bootstrap_servers=cluster.bootstrap)
        assert admin.list_consumer_groups() == [("g", "consumer")]
        assert admin.describe_consumer_groups(["g"])[0].members[0].client_id == "reader"
        assert [one.offset for one in admin.list_consumer_group_offsets("g").values()] == [2] * PARTITIONS
        consumer.close()
        assert admin.delete_consumer_groups(["g"]) == [("g", kafka.errors.NoError)]
        admin.close()


def share_and_lose_the_coordinator(settings):
    """Only half of the partitions are revoked for a second member, and none when the coordinator dies."""
    with Cluster(3, racks=True) as cluster:
        create(cluster)
        first = Member(cluster, settings)
        until(lambda: len(first.owned) == PARTITIONS, first)
        second = Member(cluster, settings)
        until(lambda: len(second.owned) == PARTITIONS / 2, first, second)
        assert set(first.revoked) == second.owned
        epoch = describe(cluster)["epoch"]
        until(lambda: is_healthy(cluster), first, second)
        until(lambda: coordinator_with_two_members(cluster), first, second).kill()
        write(cluster, range(40))
        until(lambda: len(first.values + second.values) >= 40, first, second)
        assert sorted(first.values + second.values) == list(range(40))
        until(first.commit, first, second)
        until(second.commit, first, second)
        group = describe(cluster)
        assert (group["epoch"], len(first.revoked), second.revoked) == (epoch, PARTITIONS / 2, []), group
        assert [row["committed"] for row in group["partitions"]] == [10] * PARTITIONS
        second.consumer.close()
        until(lambda: len(first.owned) == PARTITIONS, first)
        first.consumer.close()


def restart_a_static_member(settings):
    with Cluster() as cluster:
        create(cluster)
        first, second = (Member(cluster, {**settings, "group.instance.id": name}) for name in "ab")
        until(lambda: len(first.owned) == len(second.owned) == PARTITIONS / 2, first, second)
        owned, revoked = set(first.owned), list(second.revoked)
        first.consumer.close()
        first = Member(cluster, {**settings, "group.instance.id": "a"})
        until(lambda: first.owned, first, second)
        assert (first.owned, second.revoked) == (owned, revoked)
        assert sorted(member["instance_id"] for member in describe(cluster)["members"]) == ["a", "b"]
        first.consumer.close()
        second.consumer.close()


def commit_in_transactions(settings):
    with Cluster() as cluster:
        create(cluster)
        member = Member(cluster, settings)
        producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "x"})
        producer.init_transactions(90)
        for count, commits, committed in ((4, True, 1), (8, False, 1), (12, True, 3)):
            write(cluster, range(count - 4, count))
            until(lambda count=count: len(member.values) == count, member)
            producer.begin_transaction()
            positions = member.consumer.position(member.consumer.assignment())
            producer.send_offsets_to_transaction(positions, member.consumer.consumer_group_metadata(), 90)
            (producer.commit_transaction if commits else producer.abort_transaction)(90)
            assert [one.offset for one in member.consumer.committed(positions, 90)] == [committed] * PARTITIONS
        member.consumer.close()


def test_classic_cooperative_members_survive_a_failover():
    share_and_lose_the_coordinator({**FAST_CLASSIC, "partition.assignment.strategy": "cooperative-sticky"})


def test_classic_static_member_restarts_without_a_rebalance():
    restart_a_static_member(FAST_CLASSIC)


def test_classic_member_commits_in_transactions():
    commit_in_transactions(FAST_CLASSIC)


def test_kip848_members_survive_a_failover():
    need_consumer_protocol()
    share_and_lose_the_coordinator(CONSUMER_PROTOCOL)


def test_kip848_static_member_restarts_without_a_rebalance():
    need_consumer_protocol()
    restart_a_static_member(CONSUMER_PROTOCOL)


def test_kip848_member_commits_in_transactions():
    need_consumer_protocol()
    commit_in_transactions(CONSUMER_PROTOCOL)


def test_kip848_member_follows_a_pattern():
    need_consumer_protocol()
    with Cluster() as cluster:
        member = Member(cluster, {**CONSUMER_PROTOCOL, "group.remote.assignor": "range"}, "^logs-.*")
        create(cluster, "logs-1")
        write(cluster, range(8), "logs-1")
        until(lambda: len(member.values) == 8, member)
        admin = confluent_kafka.admin.AdminClient({"bootstrap.servers": cluster.bootstrap})
        group = admin.describe_consumer_groups(["g"])["g"].result(90)
        assert (group.type.name, group.state.name, group.partition_assignor) == ("CONSUMER", "STABLE", "range")
        assert len(group.members[0].assignment.topic_partitions) == PARTITIONS
        assert describe(cluster)["type"] == "consumer"
        member.consumer.close()
