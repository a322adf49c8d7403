"""Three brokers of each release are upgraded one at a time under load. One is rolled back, and some are killed.

The test builds each release from the git history, in build/ci/releases. Variables such as
VARVE_OLD_BUILD_0_2_0 (for 0.0.1 also VARVE_OLD_BUILD) name existing build directories instead.
"""
import contextlib
import os
import pathlib
import subprocess
from typing import NamedTuple

import pytest
from protocol_loads import AmqpLoad, KafkaLoad
from recorded_load import RecordedLoad, figures, judge
from varve_harness import BUILD, SOURCE, CommandLine, Refused, program, rpc, run, wait_for


class Release(NamedTuple):
    version: str
    commit: str
    feature_level: int
    has_kafka_and_amqp: bool


RELEASES = [Release("0.0.1", "e095f45", 1, False), Release("0.1.0", "2c1085e7", 5, True),
            Release("0.2.0", "0e427675", 8, True), Release("0.3.0", "02f4a004", 9, True),
            Release("0.4.0", "408a9238", 10, True), Release("0.5.0", "46e3ff71", 11, True),
            Release("0.6.0", "079299ee", 11, True), Release("0.7.0", "263a8cee", 12, True)]
NEW_LEVEL = 13  # kMaxFeatureLevel of this tree
# Only an upgrade that raises the level can be held.
LAST_OF_LOWER_LEVEL = [release for release in RELEASES if release.feature_level < NEW_LEVEL][-1]
EVENTS_LEVEL = 11  # Releases of lower levels do not list their events.
PARTITIONS = 6
# Commands that need a feature level from 2 to 5.
NEW_FEATURES = [("user", "create", "ann", "--no-password"), ("queue", "create", "jobs"),
                ("topic", "create", "checked", "--set", "value.format=json")]
LEVEL_9_FEATURE = ("group", "settings", "workers", "--set", "share.delivery.count.limit=3")
LEVEL_10_FEATURE = ("cluster", "rebalance", "--rate", "50MiB")


def build_of(release):
    given = os.environ.get("VARVE_OLD_BUILD_" + release.version.replace(".", "_"))
    if given := given or (release == RELEASES[0] and os.environ.get("VARVE_OLD_BUILD")):
        return pathlib.Path(given)
    source = BUILD / "releases" / release.commit
    archive = subprocess.run(["git", "-C", SOURCE, "archive", release.commit], stdout=subprocess.PIPE, check=False)
    if archive.returncode:
        pytest.skip(f"needs commit {release.commit}; run git fetch --unshallow")
    source.mkdir(parents=True, exist_ok=True)
    # The files get the time of the commit, so a second run builds nothing.
    subprocess.run(["tar", "-x", "-C", source], input=archive.stdout, check=True)
    # The releases set their flags in this file, so an option cannot turn optimisation off.
    toolchain = source / "cmake/VarveToolchain.cmake"
    toolchain.write_text(toolchain.read_text().replace("-O1", "-O0"))
    subprocess.run(["cmake", "--preset", "quick", "-DCMAKE_CXX_COMPILER=clang++"], cwd=source, check=True)
    subprocess.run(["cmake", "--build", "--preset", "quick", "--parallel", str(len(os.sched_getaffinity(0))),
                    "--target", "varved", "varve"], cwd=source, check=True)
    return source / "build/quick"


class GroupLoad:
    """Two members of one consumer group. They are the old version's command line."""

    def __init__(self, varve, cluster, topic):
        self.outputs = [cluster.directory / f"member{number}" for number in range(2)]
        self.members = []
        for path in self.outputs:
            with path.open("w") as output, path.with_suffix(".errors").open("w") as errors:
                self.members.append(cluster.spawn(
                    [varve, "-q", "consume", topic, "-g", "readers", "--from", "start", "-f", "%p %o\\n",
                     "--server", cluster.servers], stdout=output, stderr=errors))

    def errors(self):
        return "".join(path.with_suffix(".errors").read_text() for path in self.outputs)

    def received(self):
        assert all(member.poll() is None for member in self.members), self.errors()
        return [line for path in self.outputs for line in path.read_text().splitlines()]

    def await_progress(self):
        before = [path.stat().st_size for path in self.outputs]
        for path, size in zip(self.outputs, before, strict=True):
            wait_for(lambda path=path, size=size: self.received() and path.stat().st_size > size, "a member to read")

    def finish(self, expected):
        wait_for(lambda: len(self.received()) >= len(expected), "the group to read everything")
        assert sorted(self.received()) == sorted(expected), "the group lost or repeated records"
        for member in self.members:
            member.terminate()
            assert member.wait(60) == 0, self.errors()
        assert not self.errors(), self.errors()


class Upgrade:
    def __init__(self, release, old, cluster, cleanup):
        self.release, self.cluster, self.cleanup = release, cluster, cleanup
        self.old, self.new = str(old / "server/varved"), program("VARVED")
        old_cli = CommandLine(str(old / "client/cli/varve"), {"VARVE_SERVER": cluster.servers})
        for node in cluster.brokers:
            self.install(node, self.old)
        cluster.start()
        self.create_transaction_log(old_cli)
        self.recorded, self.protocol_loads = [], []
        for topic, options in (("plain", ["--writers", "1"]), ("payments", ["--transactions", "2"])):
            old_cli.run("topic", "create", topic, "--partitions", PARTITIONS)
            self.await_leaders(topic)
            self.recorded.append(RecordedLoad(
                cluster, topic, topic, PARTITIONS, [*options, "--readers", "1", "--rate", "50"]))
            cleanup.callback(self.recorded[-1].kill)
        self.group = GroupLoad(old_cli.program, cluster, "plain")
        if release.has_kafka_and_amqp:
            self.start_protocol_loads()
        self.await_progress()

    def start_protocol_loads(self):
        self.protocol_loads = [self.cleanup.enter_context(load(self.cluster, name))
                               for load, name in ((KafkaLoad, "kafka-load"), (AmqpLoad, "amqp-load"))]

    def create_transaction_log(self, old_cli):
        """The first request about a transaction creates @transactions. If a producer's request waits 3 s for that,
        the producer sends another, and 0.0.1 may run the first one last and so fence the producer."""
        wait_for(lambda: "transactional id" in old_cli.attempt("txn", "describe", "nobody").stderr, "a coordinator")
        self.await_leaders("@transactions")

    def await_leaders(self, topic):
        wait_for(lambda: all(each["leader_node"] for each in
                             self.cluster.cli.json("topic", "describe", topic)[0]["partitions"]), f"leaders of {topic}")

    def install(self, node, varved):
        broker = self.cluster[node]
        broker.program = varved
        known = varved == self.new or self.release.has_kafka_and_amqp
        broker.settings["kafka.address"] = broker.kafka if known else None
        broker.settings["amqp.address"] = broker.amqp if known else None

    def await_progress(self):
        for load in self.recorded:
            load.await_progress(seconds=60)
        for load in (self.group, *self.protocol_loads):
            load.await_progress()

    def resume(self, node, varved):
        self.install(node, varved)
        self.cluster[node].start()
        print(f"broker {node} runs the {'new' if varved == self.new else 'old'} version", flush=True)
        self.await_progress()
        self.cluster.await_healthy(120)
        gaps = self.cluster.cli.json("cluster", "events", "--timeout", "30s")["gaps"]
        assert ([gap["node"] for gap in gaps if gap["code"] == "unsupported"]
                == [broker.node for broker in self.cluster
                    if broker.program == self.old and self.release.feature_level < EVENTS_LEVEL])

    def replace(self, node, varved):
        self.cluster[node].stop()
        self.resume(node, varved)

    def kill_and_replace(self, node, varved):
        """The other two brokers carry the load, and then `varved` recovers what the killed one left."""
        self.cluster[node].kill()
        self.await_progress()
        self.resume(node, varved)

    def describe(self, node):
        return self.cluster.command_line(node=node).json("cluster", "describe")

    def check_description(self, node, upgraded):
        """`varve cluster describe` tells the brokers in `upgraded` from the others."""
        version = run([self.new, "--version"]).split()[1]
        wait_for(lambda: dict.fromkeys(upgraded, (version, NEW_LEVEL)) == {
            broker["node"]: (broker["version"], broker["max_feature_level"])
            for broker in self.describe(node)["brokers"]
            if broker["version"] == version or broker["max_feature_level"] > self.release.feature_level},
            "the version and level of each broker")

    def check_features_are_off(self, node):
        assert self.describe(node)["feature_level"] == self.release.feature_level
        for command in NEW_FEATURES if self.release.feature_level == 1 else []:
            done = self.cluster.command_line(node=node).attempt(*command)
            # A controller of the old version calls the setting unknown.
            named = "feature level" in done.stderr or "value.format" in done.stderr
            assert done.returncode != 0 and named, (command, done.stderr)
        settings = ("max.message.bytes=10485760", "min.insync.replicas=3") if self.release.feature_level < 8 else ()
        for setting in settings:
            done = self.cluster.command_line(node=node).attempt("topic", "alter", "plain", "--set", setting)
            assert done.returncode != 0 and setting.split("=")[0] in done.stderr, done.stderr
        if self.release.feature_level < 9:
            done = self.cluster.command_line(node=node).attempt(*LEVEL_9_FEATURE)
            assert done.returncode != 0 and "feature level" in done.stderr, done.stderr
        if self.release.feature_level < 10:
            assert self.cluster.command_line(node=node).attempt(*LEVEL_10_FEATURE).returncode != 0

    def check_held(self):
        def noted():
            return f"all brokers support level {NEW_LEVEL}" in self.cluster.cli.attempt("doctor").stdout

        wait_for(noted, "doctor's note about the held upgrade", pause=0.3)
        for broker in self.cluster:
            assert broker.metric("varve_cluster_feature_level") == self.release.feature_level
            assert broker.metric("varve_max_feature_level") == NEW_LEVEL

    def check_features_are_on(self):
        highest = max(broker["max_feature_level"] for broker in self.describe(1)["brokers"])
        wait_for(lambda: all(self.describe(node)["feature_level"] == highest for node in self.cluster.brokers),
                 "the feature level to rise")
        for command in (*NEW_FEATURES, LEVEL_9_FEATURE, LEVEL_10_FEATURE):
            self.cluster.varve(*command, "--timeout", "50s")  # The first queue creates two internal topics.
        self.cluster.varve("queue", "send", "jobs", "work")
        assert self.cluster.varve("queue", "receive", "jobs") == "work\n"
        if not self.protocol_loads:
            self.start_protocol_loads()
        self.await_progress()

    def check_the_way_back_is_closed(self, node):
        """The old version must stop, and leave the directory fit for the new one."""
        self.cluster[node].stop()
        self.install(node, self.old)
        self.cluster[node].launch()
        assert self.cluster[node].await_exit() != 0
        self.resume(node, self.new)

    def check_the_way_back_stays_open(self):
        """At the same level, finalizing changes nothing, and the old version reads all that the new one wrote."""
        def finalize():
            assert self.cluster.cli.json("cluster", "finalize-upgrade") == {
                "previous_feature_level": NEW_LEVEL, "feature_level": NEW_LEVEL}

        finalize()
        self.cluster.varve("queue", "send", "jobs", "kept")
        for state in "on", "off":
            self.cluster.varve("broker", "maintenance", 1, state)
        self.kill_and_replace(2, self.old)
        self.check_description(1, {1, 3})
        finalize()
        for node in 1, 3:
            self.replace(node, self.old)
        assert self.cluster.varve("queue", "receive", "jobs") == "kept\n"

    def check_clients(self):
        for load in self.protocol_loads:
            load.finish()
        for load in self.recorded:
            load.finish()
            assert not load.told["problems"], load.told
            judge(load.path)
        plain, payments = (figures(load.path) for load in self.recorded)
        assert plain["final_read"] and plain["acknowledged"] and not plain["failed"], plain
        assert not self.recorded[0].told["unknown"], self.recorded[0].told
        # The load aborts one transaction in eight without waiting for its records, so those count as failed or
        # unknown. Any other record that fails makes its commit fail, and the recorder reports that as a problem.
        assert payments["final_read"] and payments["committed"] and not payments["undecided"], payments
        self.group.finish(self.cluster.varve("consume", "plain", "-e", "-f", "%p %o\\n").splitlines())


@pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.version)
def test_rolling_upgrade(make_cluster, release):
    with contextlib.ExitStack() as cleanup:
        upgrade = Upgrade(release, build_of(release), make_cluster(3, start=False), cleanup)
        upgrade.replace(1, upgrade.new)
        upgrade.kill_and_replace(2, upgrade.new)
        upgrade.check_description(2, {1, 2})
        upgrade.check_features_are_off(2)
        upgrade.replace(1, upgrade.old)
        upgrade.replace(3, upgrade.new)
        # Each broker has run the new version by now, but never all three at once.
        upgrade.check_features_are_off(3)
        upgrade.replace(1, upgrade.new)
        upgrade.check_features_are_on()
        upgrade.check_description(1, {1, 2, 3})
        upgrade.kill_and_replace(3, upgrade.new)
        if release.feature_level < NEW_LEVEL:
            upgrade.check_the_way_back_is_closed(2)
        else:
            upgrade.check_the_way_back_stays_open()
        upgrade.check_clients()


def check_queues_keep_their_old_defaults(cluster):
    assert "RabbitMQ's defaults" in cluster.cli.attempt("queue", "create", "held", "--timeout", "50s").stderr
    assert "feature level" in cluster.cli.attempt("queue", "purge", "held", "--kept", "--yes").stderr
    with pytest.raises(Refused, match="UNSUPPORTED_FEATURE"):
        cluster.api.call("CreateQueue", queue="safe",
                         arguments={"x-varve-defaults": rpc.MESSAGES["QueueValue"](text="safe")})


def test_a_held_upgrade_is_taken_back_repeated_and_finalized(make_cluster):
    release, cluster = LAST_OF_LOWER_LEVEL, make_cluster(3, start=False)
    for broker in cluster:
        broker.environment["VARVE_UPGRADE_HOLD"] = "true"  # The old version meets it too.
    with contextlib.ExitStack() as cleanup:
        upgrade = Upgrade(release, build_of(release), cluster, cleanup)
        for node in cluster.brokers:
            upgrade.replace(node, upgrade.new)
        upgrade.check_held()
        check_queues_keep_their_old_defaults(cluster)
        for state in "on", "off":  # The old version must read what the new one records.
            cluster.varve("broker", "maintenance", 1, state)
        upgrade.kill_and_replace(2, upgrade.old)
        refused = cluster.cli.attempt("cluster", "finalize-upgrade")
        assert refused.returncode != 0 and "must be running the new version" in refused.stderr
        assert "varve cluster describe" in refused.stderr
        for node in 1, 3:
            upgrade.replace(node, upgrade.old)
        upgrade.check_features_are_off(1)
        for node in cluster.brokers:
            upgrade.replace(node, upgrade.new)
        upgrade.check_held()
        assert cluster.cli.json("cluster", "finalize-upgrade") == {
            "previous_feature_level": release.feature_level, "feature_level": NEW_LEVEL}
        upgrade.check_features_are_on()
        cluster.varve("queue", "create", "held", "after")
        queues = cluster.cli.json("queue", "describe", "held", "after")
        assert [each["safe_defaults"] for each in queues] == [False, True]
        upgrade.check_the_way_back_is_closed(2)
        upgrade.check_clients()


@pytest.mark.parametrize("release", sorted({LAST_OF_LOWER_LEVEL, RELEASES[-1]}), ids=lambda release: release.version)
def test_a_held_single_broker_goes_back_after_a_stop_and_after_a_crash(make_cluster, release):
    cluster = make_cluster(1, start=False)
    old, new = str(build_of(release) / "server/varved"), program("VARVED")
    broker = cluster[1]
    broker.environment["VARVE_UPGRADE_HOLD"] = "true"
    broker.program = old
    cluster.start()
    cluster.create_topic("orders", settings={"segment.bytes": 1 << 20})
    written = []
    for end, varved in (broker.stop, new), (broker.stop, old), (broker.kill, new), (broker.kill, old):
        for _ in range(30):
            written.append(os.urandom(50_000).hex())
            cluster.api.produce("orders", written[-1:])
        end()
        broker.program = varved
        broker.start()
        assert cluster.varve("consume", "orders", "-e").splitlines() == written
        cluster.await_healthy()


def test_partitioning_by_key_works_or_is_refused_beside_older_brokers(make_cluster):
    cluster = make_cluster(3, {"rebalance.auto": False}, start=False)
    old = str(build_of(RELEASES[3]) / "server/varved")
    for broker in cluster:
        broker.program = old
    cluster.start()
    for broker in cluster[1], cluster[2]:
        broker.stop()
        broker.program = program("VARVED")
        broker.start()
    cluster.create_topic("keys", partitions=2, replicas=3)
    records = [{"key": key, "value": key} for key in (b"a", b"d")]

    def produce(node, **producer):
        request = {"topic": "keys", "items": [{"records": {"records": records, **producer}}], "partition_count": 2,
                   "partition_by_key": True, "required_features": ["partition_by_key"]}
        try:
            reply = rpc.call(cluster[node].channel, "Produce", request, {"varve-forward": "true"}, 30)
        except Refused as error:
            return {error.reason}
        return {rpc.refusal(result.error).reason for result in reply.results}

    cluster.api.move_leader("keys", 2, 0)
    cluster.api.move_leader("keys", 3, 1)
    assert produce(3) == {"UNSUPPORTED_FEATURE"}
    assert produce(1, producer_id=cluster.api.init_producer()[0]) == {"UNSUPPORTED_FEATURE"}
    assert produce(1) == {""}
    assert [cluster.api.read("keys", partition) for partition in (0, 1)] == [[(0, "a")], [(0, "d")]]


def test_an_older_broker_never_ignores_a_condition(make_cluster):
    cluster = make_cluster(3, {"rebalance.auto": False}, start=False)
    old = str(build_of([each for each in RELEASES if each.version <= "0.5.0"][-1]) / "server/varved")
    for broker in cluster:
        broker.program = old
    cluster.start()
    cluster.create_topic("t", partitions=3, replicas=1)
    led_by = {cluster.api.leader("t", number).node: number for number in range(3)}
    cluster[1].stop()
    cluster[1].program = program("VARVED")
    cluster[1].start()
    request = {"topic": "t", "expected": {"offset": 0}, "records": {"records": [{"value": b"x"}]}}
    for node, leader in (1, 2), (2, 2), (2, 1):
        with pytest.raises(Refused, match="UNSUPPORTED_FEATURE|UNIMPLEMENTED"):
            rpc.call(cluster[node].channel, "Append", request | {"partition": led_by[leader]},
                     {"varve-forward": "true"}, 30)
    produce = ("produce", "t", "a", "--expected-offset", 0, "--partition")
    assert "conditional_append" in cluster.cli.attempt(*produce, led_by[2]).stderr
    cluster.command_line(node=2).run(*produce, led_by[1])
    assert [cluster.api.read("t", led_by[node]) for node in (1, 2)] == [[(0, "a")], []]


def test_an_older_broker_never_ignores_a_condition_on_keys(make_cluster):
    cluster = make_cluster(3, {"rebalance.auto": False}, start=False)
    old = str(build_of([each for each in RELEASES if each.version <= "0.6.0"][-1]) / "server/varved")
    for broker in cluster:
        broker.program = old
    cluster.start()
    cluster[1].stop()
    cluster[1].program = program("VARVED")
    cluster[1].start()
    cluster.create_topic("t")
    request = {"topic": "t", "partition": 0, "since": {"offset": 0}, "records": {"records": [{"key": b"k"}]}}
    produce = ("produce", "t", "a", "--key", "k", "--partition", 0, "--keys-unchanged-since", 0)
    cluster.api.move_leader("t", 2)
    for node in (1, 2):
        with pytest.raises(Refused, match="UNSUPPORTED_FEATURE|UNIMPLEMENTED"):
            rpc.call(cluster[node].channel, "AppendIfKeysUnchanged", request, {"varve-forward": "true"}, 30)
    assert "key_condition" in cluster.cli.attempt(*produce).stderr
    cluster.api.move_leader("t", 1)
    cluster.command_line(node=2).run(*produce)
    assert cluster.api.read("t") == [(0, "a")]


def test_an_older_broker_refuses_a_timestamp_and_finds_an_append_time(make_cluster):
    release = next(release for release in RELEASES if release.version == "0.7.0")
    cluster = make_cluster(1, start=False)
    cluster[1].program = str(build_of(release) / "server/varved")
    cluster.start()
    cluster.create_topic("orders")
    cluster.api.produce("orders", ["kept"])
    for command in (("consume", "orders", "-n", 1, "--from"), ("consume", "orders", "-g", "readers", "-n", 1, "--from"),
                    ("consume", "orders", "--to"), ("topic", "trim", "orders", "--yes", "--before"),
                    ("group", "reset", "resetters", "--topic", "orders", "--create", "--to")):
        done = cluster.cli.attempt(*command, "@1h")
        assert done.returncode != 0 and "timestamp_lookup" in done.stderr, (command, done.stderr)
    assert cluster.varve("consume", "orders", "-e", "--from", "appended:@1h") == "kept\n"
