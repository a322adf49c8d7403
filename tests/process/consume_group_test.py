"""GroupService/ConsumeGroup on real brokers: options, rights, quotas and other kinds of members."""
import base64
import queue
import signal
import subprocess
import threading
import time

import grpc
import pytest
from varve_harness import SOURCE, rpc, wait_for
from varve_harness.identity_provider import IdentityProvider

PASSWORD = "a long secret"


class Consumer:
    """One call. A thread collects its replies, and reports them unless `reports` is false."""

    def __init__(self, broker, topic, login=None, reports=True, **options):
        self.replies, self.reason, self.reports, self._requests = [], None, reports, queue.Queue()
        self.send(open={"group": topic, "subscription": {"topics": [topic]}, **options})
        self._call = broker.channel.stream_stream("/varve.v1.GroupService/ConsumeGroup")(
            iter(self._requests.get, None), metadata=list((login or broker.authorization()).items()))
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        try:
            for reply in map(rpc.MESSAGES["ConsumeGroupReply"].FromString, self._call):
                if self.reports:
                    self.send(processed=[reply.id])
                self.replies.append(reply)
            self.reason = "OK"
        except grpc.RpcError as error:
            details = dict(error.trailing_metadata() or ()).get("grpc-status-details-bin")
            status = rpc.MESSAGES["Status"].FromString(details or b"")
            self.reason = rpc.refusal(status).reason or error.code().name
        self._requests.put(None)

    def send(self, **fields):
        self._requests.put(rpc.MESSAGES["ConsumeGroupRequest"](**fields).SerializeToString())

    def values(self):
        return [record.value.decode() for reply in self.replies for record in reply.records]

    def first_with_records(self):
        return next(reply.id for reply in self.replies if reply.records)

    def await_values(self, count):
        wait_for(lambda: len(self.values()) >= count or self.reason, f"{count} records")
        assert len(self.values()) >= count, self.reason
        return self.values()

    def partitions(self):
        assignments = [reply.assignment for reply in self.replies if reply.HasField("assignment")]
        return [number for topic in assignments[-1].topics for number in topic.partitions] if assignments else []

    def end(self):
        return wait_for(lambda: self.reason, "the end of the call")

    def close(self):
        self._requests.put(None)
        return self.end()

    def cancel(self):
        self._call.cancel()


@pytest.fixture(scope="module")
def provider():
    with IdentityProvider() as running:
        yield running


@pytest.fixture(scope="module")
def brokers(make_shared_cluster, provider):
    cluster = make_shared_cluster(3, {**provider.settings, "security.oidc.clock_skew": "0s"}, login=True)
    wait_for(lambda: all(each.http_get("/metrics")[0] == 200 for each in cluster), "the user admin")
    return cluster


@pytest.fixture
def topic(brokers, name):
    """Broker 2 leads it. The tests call broker 1."""
    brokers.create_topic(name)
    brokers.api.move_leader(name, 2)
    return name


def committed(cluster, group):
    return sum(each.offset for each in cluster.api.call("FetchOffsets", group=group).offsets)


def acl(user, kind, name):
    return {"user": user, "resource": f"ACL_RESOURCE_{kind}", "name": name, "operation": "ACL_OPERATION_READ"}


def grant(cluster, user, name, kinds=("TOPIC", "GROUP")):
    cluster.api.call("CreateAcls", acls=[acl(user, kind, name) for kind in kinds])
    wait_for(lambda: all(sum(row.name == name for row in each.call("ListAcls").acls) >= len(kinds) for each in cluster),
             "the rights on every broker")


def new_user(cluster, name, kinds=("TOPIC", "GROUP")):
    cluster.varve("user", "create", name, "--password-stdin", stdin=PASSWORD)
    grant(cluster, name, name, kinds)
    return {"authorization": "Basic " + base64.b64encode(f"{name}:{PASSWORD}".encode()).decode()}


def allow_writing(cluster, user, topic):
    cluster.varve("acl", "allow", user, "--topic", topic, "--write")
    wanted = {"user": user, "operation": "ACL_OPERATION_WRITE"}
    wait_for(lambda: all(each.call("ListAcls", filter=wanted).acls for each in cluster), "the right on every broker")


def test_the_protos_keep_the_names_of_generated_code():
    for proto in SOURCE.glob("proto/varve/v1/*.proto"):
        text = proto.read_text()
        suffix = {"topic": "OuterClass", "queue": "OuterClass", "mirror": "Proto"}.get(proto.stem, "")
        outer = proto.stem.title().replace("_", "") + suffix
        for option in ('go_package = "varve/v1;varvev1"', 'java_package = "varve.v1"', 'csharp_namespace = "Varve.V1"',
                       f'java_outer_classname = "{outer}"'):
            assert f"option {option};" in text, proto
        assert "java_multiple_files" not in text, proto


def test_reflection_lists_every_service(brokers):
    reflect = brokers[1].channel.stream_stream("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo")
    list_services = b"\x3a\x01*"
    listed = next(reflect(iter([list_services]), metadata=list(brokers[1].authorization().items())))
    declared = [line.split()[1] for proto in SOURCE.glob("proto/varve/v1/*.proto")
                for line in proto.read_text().splitlines() if line.startswith("service ")]
    assert declared and [name for name in declared if f"varve.v1.{name}".encode() not in listed] == []


def test_the_id_of_an_earlier_call_commits_nothing(brokers, topic):
    brokers.api.produce(topic, ["a"])

    def call():
        consumer = Consumer(brokers[1], topic, reports=False)
        consumer.await_values(1)
        return consumer, max(reply.id for reply in consumer.replies)

    first, late = call()
    assert first.close() == "OK"
    second, _ = call()
    second.send(processed=[late])
    assert (second.close(), committed(brokers, topic)) == ("OK", 0)
    third, own = call()
    third.send(processed=[own])
    assert (third.close(), committed(brokers, topic)) == ("OK", 1)


def test_closing_and_cancelling_commit_what_was_reported_and_leave(brokers, topic):
    brokers.api.produce(topic, list("abc"))
    for done, finish in enumerate((Consumer.close, Consumer.cancel), start=1):
        consumer = Consumer(brokers[1], topic, reports=False, credit={"records": 1})
        consumer.await_values(1)
        consumer.send(processed=[consumer.first_with_records()])
        assert consumer.await_values(2) == list("abc")[done - 1:done + 1]
        assert finish(consumer) in ("OK", None)
        wait_for(lambda: not brokers.api.call("DescribeGroup", group=topic).members, "the member to leave", seconds=8)
        assert committed(brokers, topic) == done


@pytest.mark.parametrize(("options", "reason"), [
    ({"group": ""}, "INVALID_REQUEST"), ({"subscription": {}}, "INVALID_REQUEST"),
    ({"subscription": {"pattern": "("}}, "INVALID_REQUEST"), ({"start": {"offset": 3}}, "INVALID_REQUEST"),
    ({"start": {"end": False}}, "INVALID_REQUEST"), ({"credit": {"records": -1}}, "INVALID_REQUEST"),
    ({"credit": {"bytes": 1 << 40}}, "INVALID_REQUEST"), ({"isolation": 7}, "INVALID_REQUEST"),
    ({"member": "m" * 300}, "INVALID_REQUEST"), ({"required_features": ["magic"]}, "UNSUPPORTED_FEATURE"),
    ({"subscription": {"topics": ["no good"]}}, "INVALID_TOPIC_NAME")])
def test_bad_options_are_refused(brokers, name, options, reason):
    assert Consumer(brokers[1], name, **options).end() == reason


def test_calls_and_refusals_are_counted(brokers, topic):
    def counts():
        return [brokers[1].metric(name, api="varve", method="varve.v1.GroupService/ConsumeGroup") or 0
                for name in ("varve_requests_total", "varve_request_errors_total")]

    calls, errors = counts()
    assert Consumer(brokers[1], topic).close() == "OK"
    assert Consumer(brokers[1], topic, isolation=7).end() == "INVALID_REQUEST"
    assert counts() == [calls + 2, errors + 1]


def test_only_committed_records_are_read_and_markers_leave_no_lag(brokers, topic):
    producer = brokers.api.init_producer(topic)
    for value, commit in ("aborted", False), ("kept", True):
        brokers.api.produce(topic, [value], producer=producer, transactional_id=topic)
        producer = brokers.api.end_transaction(topic, producer, commit)
    careful = Consumer(brokers[1], topic)
    eager = Consumer(brokers[1], topic, group=f"{topic}-eager", isolation="ISOLATION_READ_UNCOMMITTED")
    wait_for(lambda: committed(brokers, topic) == 4, "the offset after the last marker")
    assert (careful.values(), eager.await_values(2)) == (["kept"], ["aborted", "kept"])
    assert (careful.close(), eager.close()) == ("OK", "OK")


def test_offsets_count_with_their_transaction_and_pass_aborted_records(brokers, topic):
    api = brokers.api
    consumer = Consumer(brokers[1], topic, reports=False, client_commits=True)

    def commit_newest(producer, outcome):
        commit = [reply.commit for reply in consumer.replies if reply.id][-1]
        fields = {field.name: value for field, value in commit.ListFields()}
        api.call("CommitOffsets", **fields, transactional_id=topic, producer_id=producer[0], producer_epoch=producer[1])
        return api.end_transaction(topic, producer, outcome)

    api.produce(topic, ["kept"])
    consumer.await_values(1)
    producer = commit_newest(api.init_producer(topic), False)
    assert api.call("FetchOffsets", group=topic, topics=[{"topic": topic, "partitions": [0]}]).offsets[0].offset == -1
    producer = commit_newest(producer, True)
    assert committed(brokers, topic) == 1
    api.produce(topic, ["aborted"], producer=producer, transactional_id=topic)
    producer = api.end_transaction(topic, producer, False)
    wait_for(lambda: any(reply.next_offset == 3 for reply in consumer.replies), "a reply that passes the marker")
    commit_newest(producer, True)
    assert (committed(brokers, topic), consumer.values(), consumer.close()) == (3, ["kept"], "OK")


def test_a_seek_behind_an_open_transaction_is_committed_before_the_call_ends(brokers, topic):
    brokers.api.produce(topic, ["first"])
    brokers.api.produce(topic, ["open"], producer=brokers.api.init_producer(topic), transactional_id=topic)
    brokers.api.produce(topic, ["third", "fourth"])
    consumer = Consumer(brokers[1], topic)
    consumer.await_values(1)
    consumer.send(seeks=[{"topic": topic, "position": {"offset": 3}}])
    assert (consumer.close(), committed(brokers, topic)) == ("OK", 3)


def test_a_missing_topic_is_a_warning(brokers, name):
    consumer = Consumer(brokers[1], name)
    reply = wait_for(lambda: next((each for each in consumer.replies if each.warning.code), None), "the warning")
    assert (reply.topic, rpc.refusal(reply.warning).reason, reply.gap.code) == (name, "UNKNOWN_TOPIC", 0)
    brokers.create_topic(name)
    brokers.api.produce(name, ["first"])
    assert (consumer.await_values(1), consumer.close()) == (["first"], "OK")


def test_a_compressed_record_may_exceed_the_credit(brokers, topic):
    large = "x" * (5 << 20)
    brokers.api.produce(topic, ["before"])
    brokers.varve("topic", "alter", topic, "--config", "max.message.bytes=8388608")
    brokers.varve("produce", topic, "--compress", "zstd", stdin=large + "\n")
    brokers.api.produce(topic, ["after"])
    consumer = Consumer(brokers[1], topic)
    assert [len(value) for value in consumer.await_values(3)] == [6, len(large), 5]
    assert consumer.close() == "OK"


def test_a_start_at_a_time_is_found_once_for_the_group(brokers, topic):
    later = brokers.api.produce(topic, ["old"]).append_time_ms + 1
    first = Consumer(brokers[1], topic, start={"append_time_ms": later})
    wait_for(first.partitions, "the assignment")
    assert committed(brokers, topic) == 1
    assert (first.close(), first.values()) == ("OK", [])
    later = brokers.api.produce(topic, ["between the calls"]).append_time_ms + 1
    second = Consumer(brokers[1], topic, start={"append_time_ms": later})
    assert (second.await_values(1), second.close()) == (["between the calls"], "OK")


def test_it_shares_a_group_with_the_library(brokers, name):
    brokers.create_topic(name, partitions=4)
    hosted = Consumer(brokers[1], name)
    for partition in range(4):
        brokers.api.produce(name, [f"old{partition}"], partition)
    hosted.await_values(4)
    library = brokers.spawn([brokers.cli.program, "consume", name, "--group", name],
                            stdout=subprocess.PIPE, text=True)
    wait_for(lambda: len(hosted.partitions()) == 2, "the library's member to get two partitions")
    for partition in range(4):
        brokers.api.produce(name, [f"new{partition}"], partition)
    lines = [library.stdout.readline().strip() for _ in range(2)]
    assert sorted(lines + hosted.await_values(6)[4:]) == [f"new{partition}" for partition in range(4)]
    library.send_signal(signal.SIGINT)
    wait_for(lambda: len(hosted.partitions()) == 4, "the partitions to return")
    assert (hosted.close(), committed(brokers, name), len(hosted.values())) == ("OK", 8, 6)


@pytest.mark.parametrize("kind", ["TOPIC", "GROUP"])
def test_each_right_is_needed_for_as_long_as_the_call_lasts(brokers, topic, kind):
    brokers.api.produce(topic, list("abcdef"))
    login = new_user(brokers, topic, {"TOPIC", "GROUP"} - {kind})
    assert Consumer(brokers[1], topic, login).end() == "PERMISSION_DENIED"
    grant(brokers, topic, topic)
    consumer = Consumer(brokers[1], topic, login, reports=False, credit={"records": 1})
    consumer.await_values(1)
    brokers.varve("acl", "deny", topic, f"--{kind.lower()}", topic, "--read")
    wait_for(lambda: any(row.deny and row.name == topic for row in brokers[1].call("ListAcls").acls), "the denial")
    consumer.send(processed=[consumer.first_with_records()])  # The next records are in this broker's buffer already.
    assert (consumer.end(), consumer.values()) == ("PERMISSION_DENIED", ["a"])


def test_a_pattern_gives_no_topic_that_the_user_may_not_read(brokers, topic):
    for each in f"{topic}-secret", f"{topic}-output", topic:
        brokers.create_topic(each)
        brokers.api.produce(each, [each])
    login = new_user(brokers, topic)
    allow_writing(brokers, topic, f"{topic}-output")
    consumer = Consumer(brokers[1], topic, login, subscription={"pattern": ".*"})
    assert consumer.await_values(1) == [topic]
    assert consumer.close() == "OK"
    assert {each.topic for reply in consumer.replies for each in reply.assignment.topics} == {topic}


def test_the_library_reports_a_topic_that_its_user_may_only_write(brokers, topic):
    new_user(brokers, topic, ["GROUP"])
    allow_writing(brokers, topic, topic)
    done = brokers.command_line((topic, PASSWORD)).attempt("consume", topic, "--group", topic, seconds=20)
    assert done.returncode != 0
    assert f'lacks the right read on topic "{topic}"' in done.stderr


def test_the_call_ends_with_its_token(brokers, topic, provider):
    grant(brokers, "oidc:ann", topic)
    brokers.api.produce(topic, ["early"])
    token = provider.token(exp=int(time.time()) + 5)
    consumer = Consumer(brokers[1], topic, {"authorization": f"Bearer {token}"})
    consumer.await_values(1)
    assert consumer.end() in ("UNAUTHENTICATED", "UNAVAILABLE", "CANCELLED")


def test_the_quota_of_the_user_slows_the_call(brokers, topic):
    login = new_user(brokers, topic)
    brokers.varve("quota", "set", topic, "--consume-rate", 60_000)
    for _ in range(40):
        brokers.api.produce(topic, ["x" * 10_000])
    began = time.monotonic()
    consumer = Consumer(brokers[1], topic, login)
    consumer.await_values(40)
    assert time.monotonic() - began > 1
    assert consumer.close() == "OK"


def test_the_count_of_a_reply_is_not_its_id(brokers, topic):
    brokers.api.produce(topic, ["a"])
    consumer = Consumer(brokers[1], topic, reports=False)
    consumer.await_values(1)
    consumer.send(processed=[1])
    assert consumer.end() == "INVALID_REQUEST"


def test_a_stopping_broker_commits_and_leaves_first(brokers, topic):
    brokers.api.produce(topic, ["a"])
    consumer = Consumer(brokers[1], topic, reports=False)
    consumer.await_values(1)
    consumer.send(processed=[consumer.first_with_records()])
    brokers[1].stop()
    assert (consumer.end(), committed(brokers, topic)) == ("SHUTTING_DOWN", 1)
    assert not brokers.api.call("DescribeGroup", group=topic).members
    brokers[1].start()
