"""Three brokers that require TLS and logins: what ends when a right is removed, and what goes on."""
import json
import ssl
import subprocess
import time

import grpc
import pytest
from all_listeners import AllListeners, reason_of
from amqp_cluster import Inbox, depth, get, publish, pump, refused
from raw_protocol import connect
from secure_cluster import acl, fetch_request, password_of, produce_request
from varve_harness import program, run, wait_for
from wire_client import error_codes


@pytest.fixture(scope="module")
def main():
    with AllListeners(3, tls=True) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def external():
    cluster = AllListeners(3, tls=True)
    for broker in cluster:
        broker.secure_only_outside()
    with cluster:
        yield cluster


@pytest.fixture(scope="module")
def anonymous():
    with AllListeners(3, {"security.authentication": "optional"}) as cluster:
        yield cluster


@pytest.fixture
def cluster(request):
    return request.getfixturevalue(getattr(request, "param", "main"))


on_both_sides = pytest.mark.parametrize("cluster", ["main", "external"], indirect=True)


def for_user_and_anonymous(user, *sides):
    """`login` is None for a client without a login. `user` is the name in its ACLs."""
    cases = [*((side, user, user) for side in sides), ("anonymous", "ANONYMOUS", None)]
    return pytest.mark.parametrize(("cluster", "user", "login"), cases, indirect=["cluster"])


def await_everywhere(cluster):
    """A broker answers a change only after it has applied that one and all earlier ones."""
    for node in cluster.brokers:
        with cluster.connect("admin", node) as admin:
            marker = acl(f"marker{time.time_ns()}", "Read", "group")
            assert not error_codes(admin.ask("CreateAcls", 3, creations=[marker]))


def await_log(cluster, text):
    wait_for(lambda: any(text in broker.log() for broker in cluster.brokers.values()), f"'{text}' in a log")


def create_user(cluster, user, *rights):
    """Each right is the further arguments of `varve acl allow`."""
    if user != "ANONYMOUS":
        cluster.add_user(user, ("Describe", "transactional_id", "unused"))
    for right in rights:
        cluster.admin("acl", "allow", user, *right.split())
    await_everywhere(cluster)


def partitions_by_leader(cluster, topic):
    """Creates a topic of which each broker leads one partition."""
    cluster.create_topics(topic, partitions=3)

    def spread():
        described = json.loads(cluster.admin("topic", "describe", topic, "-o", "json"))[0]["partitions"]
        led = {partition["leader_node"]: number for number, partition in enumerate(described)}
        return set(led) == set(cluster.brokers) and led

    return wait_for(spread, "a leader on each broker")


def coordinator_of(cluster, group):
    def find():
        with cluster.connect("admin") as admin:
            found = admin.ask("FindCoordinator", 3, key=group)
        if error_codes(found):
            return None
        with cluster.connect("admin", found["node_id"]) as admin:
            return not error_codes(admin.ask("OffsetFetch", 7, group_id=group)) and found["node_id"]

    return wait_for(find, "a coordinator")


@for_user_and_anonymous("ann", "main", "external")
def test_a_removed_right_ends_what_used_it_on_every_listener_of_every_broker(cluster, user, login):
    led = partitions_by_leader(cluster, "lost")
    cluster.create_topics("kept")
    cluster.admin("queue", "create", "lost", "kept")
    create_user(cluster, user, *(f"--topic {name} --queue {name} --group {name} --read --write"
                                 for name in ("lost", "kept")))
    opened = {"lost": [], "kept": []}
    for name, clients in opened.items():
        for node in cluster.brokers:
            kafka = cluster.connect(login, node)
            assert 29 not in error_codes(kafka.ask("Produce", 9, **produce_request(name)))
            producer = cluster.stream("LogService/ProduceStream", login, node, open={"handle": 1, "topic": name})
            assert reason_of(producer.next_with("opened").error) == "OK"
            worker = cluster.stream("QueueService/Consume", login, node, open={"queue": name})
            worker.next_with("opened")
            consumer, publisher = cluster.amqp(login, node), cluster.amqp(login, node)
            Inbox(consumer.channel(), name)
            (channel := publisher.channel()).confirm_delivery()
            publish(channel, name, "held")
            clients.append((kafka, [producer, worker], [consumer, publisher]))
    readers = [cluster.stream("LogService/Subscribe", login, node, open={"partitions": [
        {"handle": 1, "topic": "lost", "partition": partition, "from": {"end": True}}]})
        for node, partition in led.items()]
    for reader in readers:
        reader.next_with("opened")

    cluster.admin("acl", "delete", user, "--topic", "lost", "--queue", "lost", "--group", "lost")
    for kafka, streams, connections in opened["lost"]:
        kafka.await_close()
        for stream in streams:
            code, message = stream.await_end()
            assert code == "PERMISSION_DENIED" and '"lost"' in message, (code, message)
        for connection in connections:
            with refused(320, "lacks the right"):
                pump(connection, lambda: False, "the broker to close the connection")
    for reader in readers:
        assert reason_of(reader.next_with("end").error) == "PERMISSION_DENIED"
        code, message = reader.await_end()
        assert code == "UNAVAILABLE" and f'user "{user.lower()}" lacks the right read on topic "lost"' in message
    # The deliveries that the closed consumers held are ready again.
    with cluster.amqp("admin") as admin:
        channel = admin.channel()
        wait_for(lambda: depth(channel, "lost") == 3, "the unacknowledged messages")
    for kafka, streams, connections in opened["kept"]:
        with kafka:
            assert kafka.ask("Metadata", 12)["brokers"]
        for stream in streams:
            assert stream.replies.cancel()
        for connection in connections:
            connection.channel().close()
            connection.close()


@for_user_and_anonymous("eve", "main", "external")
def test_a_waiting_fetch_gets_no_record_after_its_right_is_removed(cluster, user, login):
    node = next(node for node, partition in partitions_by_leader(cluster, "news").items() if partition == 0)
    create_user(cluster, user, "--topic news --read")
    with cluster.connect(login, node) as eve, cluster.connect("admin", node) as admin:
        eve.send("Fetch", 12, **fetch_request("news", min_bytes=1, max_wait_ms=50_000))
        wait_for(lambda: not error_codes(admin.ask("Fetch", 12, **fetch_request("news"))), "the leader")
        assert not error_codes(admin.ask("DeleteAcls", 3, filters=[{
            "resource_type_filter": 1, "pattern_type_filter": 1, "principal_filter": f"User:{user}", "operation": 1,
            "permission_type": 1}]))
        assert not error_codes(admin.ask("Produce", 9, **produce_request("news")))
        (partition,) = eve.response("Fetch", 12)["responses"][0]["partitions"]
        assert partition["error_code"] and not partition["records"], partition
        eve.await_close()


@on_both_sides
def test_a_producer_of_the_library_reports_the_lost_right(cluster):
    cluster.create_topics("diary")
    create_user(cluster, "pam", "--topic diary --write")
    login = {"VARVE_USER": "pam", "VARVE_PASSWORD": password_of("pam"), "VARVE_TLS_CA": str(cluster.ca),
             "AWS_EC2_METADATA_DISABLED": "true"}
    with subprocess.Popen([program("VARVE"), "produce", "diary", "--server", cluster.servers], env=login, text=True,
                          stdin=subprocess.PIPE, stderr=subprocess.PIPE) as producer:
        print("before", file=producer.stdin, flush=True)
        wait_for(lambda: cluster.admin("consume", "diary", "-e") == "before\n", "the first record")
        cluster.admin("acl", "delete", "pam", "--topic", "diary")
        await_log(cluster, "denied user=pam")
        errors = producer.communicate("after\n", timeout=60)[1]
    assert producer.returncode == 8 and "lacks the right" in errors, errors
    assert cluster.admin("consume", "diary", "-e") == "before\n"


@for_user_and_anonymous("fay", "main")
def test_a_queue_reads_a_topic_only_while_its_creator_may(cluster, user, login):
    cluster.create_topics("feed")
    create_user(cluster, user, "--topic feed --read", "--queue fays --create --read")
    with cluster.amqp(login) as fay, cluster.amqp("admin", 2) as admin:
        fay.channel().queue_declare("fays", arguments={"x-varve-topic": "feed"})
        (witness := admin.channel()).queue_declare("admins", arguments={"x-varve-topic": "feed"})
    with cluster.amqp(login, 3) as fay, cluster.amqp("admin", 2) as admin:
        reader, witness = fay.channel(), admin.channel()
        cluster.admin("produce", "feed", "first")
        assert get(reader, "fays")[2] == get(witness, "admins")[2] == b"first"
        cluster.admin("acl", "delete", user, "--topic", "feed")
        await_everywhere(cluster)
        cluster.admin("produce", "feed", "second")
        await_log(cluster, "has stopped copying")
        assert get(witness, "admins")[2] == b"second"
        assert depth(reader, "fays") == 0
        cluster.admin("acl", "allow", user, "--topic", "feed", "--read")
        assert get(reader, "fays")[2] == b"second"


def test_bindings_and_dead_lettering_outlive_their_creator_and_cross_brokers_over_tls(cluster):
    cluster.create_topics("archive")
    create_user(cluster, "bea", "--topic archive --write", "--exchange beas --queue short --create --read --write")
    with cluster.amqp("bea") as bea:
        channel = bea.channel()
        channel.exchange_declare("beas", "fanout")
        channel.exchange_bind("varve.topic.archive", "beas")
        channel.queue_declare("short", arguments={"x-message-ttl": 0, "x-dead-letter-exchange": "beas"})
    cluster.admin("user", "delete", "bea", "--yes")

    def refusals():  # A starting broker may have dropped a connection in the middle of its handshake.
        return sum(broker.log().count("peer port refused") for broker in cluster.brokers.values())

    before = refusals()
    # One broker leads the queue, so the other two reach it through the peer port.
    for node in cluster.brokers:
        with cluster.amqp("admin", node) as admin:
            (channel := admin.channel()).confirm_delivery()
            publish(channel, "short", str(node))
    wait_for(lambda: sorted(cluster.admin("consume", "archive", "-e").split()) == ["1", "2", "3"], "the dead letters")
    assert refusals() == before


@on_both_sides
def test_peek_counts_against_the_byte_quota(cluster):
    cluster.admin("queue", "create", "large")
    cluster.call("QueueService/Send", "admin", 1, queue="large", messages=[{"body": bytes(100_000)}])
    cluster.admin("quota", "set", "pia", "--consume-rate", "1KiB")
    create_user(cluster, "pia", "--queue large --read")
    assert len(cluster.call("QueueService/Peek", "pia", 1, queue="large", max_messages=1).deliveries) == 1
    try:
        cluster.call("QueueService/Peek", "pia", 1, queue="large", max_messages=1)
        raise AssertionError("the second Peek was served")
    except grpc.RpcError as error:
        assert "quota" in error.details(), error


class NativeMember:
    def __init__(self, cluster, user, group, pattern):
        self.cluster = cluster
        self.user, self.group, self.epoch, self.topics = user, group, 0, []
        self.fields = {"member": user, "session": 1, "subscription": {"pattern": pattern}}

    def beat(self, node):
        """Returns the number of its partitions by topic."""
        held = [{"topic": topic.topic, "partitions": topic.partitions} for topic in self.topics]
        reply = self.cluster.call("GroupService/Heartbeat", self.user, node, group=self.group, epoch=self.epoch,
                                  held={"topics": held}, **self.fields)
        self.epoch = reply.epoch
        if reply.HasField("assignment"):
            self.topics = reply.assignment.topics
        return {topic.topic: len(topic.partitions) for topic in self.topics}


class KafkaMember:
    def __init__(self, cluster, user, group, pattern):
        self.cluster = cluster
        self.user, self.group, self.epoch, self.topics = user, group, 0, []
        self.fields = {"member_id": user, "rebalance_timeout_ms": 60_000, "subscribed_topic_regex": pattern}

    def beat(self, node):
        with self.cluster.connect(self.user, node) as client:
            reply = client.ask("ConsumerGroupHeartbeat", 1, group_id=self.group, member_epoch=self.epoch,
                               topic_partitions=self.topics, **self.fields)
            names = {topic["topic_id"]: topic["name"] for topic in client.ask("Metadata", 12)["topics"]}
        assert not reply["error_code"], reply
        self.epoch = reply["member_epoch"]
        if reply["assignment"]:
            self.topics = reply["assignment"]["topic_partitions"]
        return {names[topic["topic_id"]]: len(topic["partitions"]) for topic in self.topics}


def check_pattern_assignment(cluster, kind, group):
    shown, secret = f"{group}-open", f"{group}-secret"
    cluster.create_topics(shown, secret, partitions=2)
    first, second = (kind(cluster, f"{group}{number}", group, f"{group}-.*") for number in (1, 2))
    create_user(cluster, first.user, f"--group {group} --topic {shown} --read")
    create_user(cluster, second.user, f"--group {group} --topic {secret} --read")
    node = coordinator_of(cluster, group)
    wait_for(lambda: (first.beat(node), second.beat(node)) == ({shown: 2}, {secret: 2}), "each to get what it may see")
    cluster.create_topics(later := f"{group}-later")
    cluster.admin("acl", "allow", second.user, "--topic", later, "--read")
    wait_for(lambda: (first.beat(node), second.beat(node)) == ({shown: 2}, {secret: 2, later: 1}), "the allowed topic")


def test_a_pattern_assigns_a_member_only_topics_that_it_may_see(cluster):
    check_pattern_assignment(cluster, NativeMember, "native")
    check_pattern_assignment(cluster, KafkaMember, "modern")


@pytest.mark.parametrize(("kind", "group"), [(NativeMember, "native"), (KafkaMember, "modern")])
def test_a_pattern_without_a_login_matches_only_allowed_topics(anonymous, kind, group):
    anonymous.create_topics(f"{group}-open", f"{group}-secret")
    create_user(anonymous, "ANONYMOUS", f"--group {group} --topic {group}-open --read")
    member, node = kind(anonymous, "m", group, f"{group}-.*"), coordinator_of(anonymous, group)
    member.user = None
    wait_for(lambda: member.beat(node) == {f"{group}-open": 1}, "the allowed topic")
    assert "secret" not in anonymous.admin("group", "describe", group, "-o", "json")


def test_the_kafka_and_amqp_ports_speak_both_versions_and_reload_the_certificate(cluster):
    broker = cluster.brokers[1]

    def handshakes():
        for address in (broker.kafka, broker.amqp):
            for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
                (context := cluster.tls_context()).maximum_version = version
                with context.wrap_socket(connect(address), server_hostname="127.0.0.1") as connection:
                    yield connection.version(), connection.getpeercert(binary_form=True)

    with cluster.connect("admin") as kafka, cluster.amqp("admin") as amqp:
        renewed = ssl.PEM_cert_to_DER_cert(cluster.certificate("broker", unit="/OU=varve-broker")[0].read_text())
        wait_for(lambda: list(handshakes()) == [("TLSv1.2", renewed), ("TLSv1.3", renewed)] * 2, "the new certificate")
        assert kafka.ask("Metadata", 12)["brokers"] and amqp.channel().is_open


def test_no_secret_appears_in_a_log_a_metric_or_the_configuration(cluster):
    create_user(cluster, "sam")
    with cluster.connect() as client:
        texts = [client.try_login("sam", password_of("somebody"))["error_message"]]
    for broker in cluster.brokers.values():
        flags = [f"--{key}={value}" for key, value in broker.settings.items()]
        texts += [broker.log(), run([program("VARVED"), *flags, "--print-config"]),
                  run(["curl", "-fsS", "--noproxy", "*", "--cacert", cluster.ca, "-u", f"admin:{password_of('admin')}",
                       f"https://{broker.http}/metrics"])]
    assert "login failed user=sam" in texts[1] and "admin_password_file" in texts[2] and "varve_" in texts[3]
    key = cluster.brokers[1].settings["tls.key"].read_text().splitlines()[1]
    assert not [text for text in texts if password_of("") in text or key in text]
