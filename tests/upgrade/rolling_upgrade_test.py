"""Three brokers of the last release are upgraded one at a time under load. One is rolled back, and some are killed.

The test builds that release from the git history, in build/ci/releases, unless VARVE_OLD_BUILD names its build
directory.
"""
import contextlib
import os
import pathlib
import select
import socket
import socketserver
import subprocess
import threading

import pytest
from allowed_clients import LOGIN_MODES, check_allowed_clients, start_old_cluster_with_users
from cluster_samples import check_orders, level_of, stopped_sample
from forwarded_changes import check_forwarded_changes
from old_peer import split_address
from protocol_loads import AmqpLoad, KafkaLoad
from recorded_load import RecordedLoad, figures, judge
from varve_harness import BUILD, SOURCE, CommandLine, Refused, program, reserved_address, rpc, run, wait_for

OLD_COMMIT, OLD_LEVEL = "263a8cee", 12  # release 0.7.0
NEW_LEVEL = 13  # kMaxFeatureLevel of this tree
PARTITIONS = 6


@pytest.fixture(scope="module")
def old_build():
    if given := os.environ.get("VARVE_OLD_BUILD"):
        return pathlib.Path(given)
    source = BUILD / "releases" / OLD_COMMIT
    archive = subprocess.run(["git", "-C", SOURCE, "archive", OLD_COMMIT], stdout=subprocess.PIPE, check=False)
    if archive.returncode:
        pytest.skip(f"needs commit {OLD_COMMIT}; run git fetch --unshallow")
    source.mkdir(parents=True, exist_ok=True)
    # The files get the time of the commit, so a second run builds nothing.
    subprocess.run(["tar", "-x", "-C", source], input=archive.stdout, check=True)
    # The release sets its flags in this file, so an option cannot turn optimisation off.
    toolchain = source / "cmake/VarveToolchain.cmake"
    toolchain.write_text(toolchain.read_text().replace("-O1", "-O0"))
    subprocess.run(["cmake", "--preset", "quick", "-DCMAKE_CXX_COMPILER=clang++"], cwd=source, check=True)
    subprocess.run(["cmake", "--build", "--preset", "quick", "--parallel", str(len(os.sched_getaffinity(0))),
                    "--target", "varved", "varve"], cwd=source, check=True)
    return source / "build/quick"


def stopped_cluster(make_cluster, level):
    """Level 11 is that of an old cluster whose start has raised it without the third broker."""
    if level == OLD_LEVEL:
        return make_cluster(3, start=False)
    cluster = stopped_sample(make_cluster, 1)
    cluster.configure({"journal.file_bytes": "8MiB", "rebalance.auto": None})
    for node in 1, 2:
        cluster[node].launch()
    for node in 1, 2:
        cluster[node].await_ready()
    for topic in "orders", "payments", "single":
        cluster.api.call("DeleteTopic", name=topic)
    cluster.kill()
    return cluster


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
    def __init__(self, old, cluster, level, held, cleanup):
        self.cluster, self.level, self.held, self.cleanup = cluster, level, held, cleanup
        self.old, self.new = str(old / "server/varved"), program("VARVED")
        old_cli = CommandLine(str(old / "client/cli/varve"), {"VARVE_SERVER": cluster.servers})
        for node in cluster.brokers:
            self.install(node, self.old)
        cluster.start()
        if level < OLD_LEVEL:  # The sample has been down since it was written.
            old_cli.await_success("broker", "confirm-clock", "--count-as-age")
        self.recorded = []
        for topic, options in (("plain", ["--writers", "1"]), ("payments", ["--transactions", "2"])):
            old_cli.run("topic", "create", topic, "--partitions", PARTITIONS)
            self.await_leaders(topic)
            self.recorded.append(RecordedLoad(
                cluster, topic, topic, PARTITIONS, [*options, "--readers", "1", "--rate", "50"]))
            cleanup.callback(self.recorded[-1].kill)
        self.group = GroupLoad(old_cli.program, cluster, "plain")
        self.protocol_loads = [cleanup.enter_context(load(cluster, name))
                               for load, name in ((KafkaLoad, "kafka-load"), (AmqpLoad, "amqp-load"))]
        self.await_progress()

    def await_leaders(self, topic):
        wait_for(lambda: all(each["leader_node"] for each in
                             self.cluster.cli.json("topic", "describe", topic)[0]["partitions"]), f"leaders of {topic}")

    def install(self, node, varved):
        broker = self.cluster[node]
        broker.program = varved
        # Without a hold, the old version would raise the level to its own.
        broker.settings["upgrade.hold"] = self.held or (varved == self.old and self.level < OLD_LEVEL)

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
            if broker["version"] == version or broker["max_feature_level"] > OLD_LEVEL},
            "the version and level of each broker")

    def check_features_are_off(self, node):
        assert self.describe(node)["feature_level"] == self.level
        assert self.cluster.command_line(node=node).attempt("queue", "purge", "amqp-load", "--kept", "--yes").returncode

    def check_held(self):
        def noted():
            return f"all brokers support level {NEW_LEVEL}" in self.cluster.cli.attempt("doctor").stdout

        wait_for(noted, "doctor's note about the held upgrade", pause=0.3)
        for broker in self.cluster:
            assert broker.metric("varve_cluster_feature_level") == self.level
            assert broker.metric("varve_max_feature_level") == NEW_LEVEL

    def check_features_are_on(self):
        wait_for(lambda: all(self.describe(node)["feature_level"] == NEW_LEVEL for node in self.cluster.brokers),
                 "the feature level to rise")
        self.cluster.varve("queue", "create", "jobs", "--timeout", "50s")
        self.cluster.varve("queue", "send", "jobs", "work")
        assert self.cluster.varve("queue", "receive", "jobs") == "work\n"
        self.await_progress()

    def check_the_way_back_is_closed(self, node):
        """The old version must stop, and leave the directory fit for the new one."""
        self.cluster[node].stop()
        self.install(node, self.old)
        self.cluster[node].launch()
        assert self.cluster[node].await_exit() != 0
        self.resume(node, self.new)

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


@pytest.mark.parametrize("level", [11, OLD_LEVEL])
def test_rolling_upgrade(make_cluster, old_build, level):
    with contextlib.ExitStack() as cleanup:
        upgrade = Upgrade(old_build, stopped_cluster(make_cluster, level), level, False, cleanup)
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
        upgrade.check_the_way_back_is_closed(2)
        upgrade.check_clients()


def check_queues_keep_their_old_defaults(cluster):
    assert "RabbitMQ's defaults" in cluster.cli.attempt("queue", "create", "held", "--timeout", "50s").stderr
    assert "feature level" in cluster.cli.attempt("queue", "purge", "held", "--kept", "--yes").stderr
    with pytest.raises(Refused, match="UNSUPPORTED_FEATURE"):
        cluster.api.call("CreateQueue", queue="safe",
                         arguments={"x-varve-defaults": rpc.MESSAGES["QueueValue"](text="safe")})


@pytest.mark.parametrize("level", [11, OLD_LEVEL])
def test_a_held_upgrade_is_taken_back_repeated_and_finalized(make_cluster, old_build, level):
    cluster = stopped_cluster(make_cluster, level)
    with contextlib.ExitStack() as cleanup:
        upgrade = Upgrade(old_build, cluster, level, True, cleanup)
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
            "previous_feature_level": level, "feature_level": NEW_LEVEL}
        upgrade.check_features_are_on()
        cluster.varve("queue", "create", "held", "after")
        queues = cluster.cli.json("queue", "describe", "held", "after")
        assert [each["safe_defaults"] for each in queues] == [False, True]
        upgrade.check_the_way_back_is_closed(2)
        upgrade.check_clients()


def test_a_held_single_broker_goes_back_after_a_stop_and_after_a_crash(make_cluster, old_build):
    cluster = make_cluster(1, start=False)
    old, new = str(old_build / "server/varved"), program("VARVED")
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


def test_a_cluster_with_logins_closes_its_peer_ports_when_the_upgrade_is_finalized(make_cluster, old_build):
    def replace(broker, varved):
        broker.stop()
        broker.program = varved
        broker.start()
        cluster.cli.await_success("produce", "orders", "record")

    cluster = make_cluster(3, {"upgrade.hold": True}, start=False, login=True)
    old, new = str(old_build / "server/varved"), program("VARVED")
    for broker in cluster:
        broker.program = old
    cluster.start()
    cluster.create_topic("orders")
    cluster.configure({"security.admin_password_file": None})
    for broker, varved in (*((each, new) for each in cluster), (cluster[2], old), (cluster[2], new)):
        replace(broker, varved)
    assert not list(cluster.directory.glob("data*/peer-secret"))
    cluster.cli.await_success("cluster", "finalize-upgrade")
    for broker in cluster:
        broker.await_log("other brokers must prove")
    replace(cluster[1], new)
    cluster.await_healthy()
    stray = cluster.add_broker()
    assert stray.try_start() == 78 and "prove its secret" in stray.log()


def test_the_one_replica_that_an_old_single_broker_allowed_grows(make_cluster, old_build):
    cluster = make_cluster(3, start=False)
    first, together = cluster[1], dict(cluster[1].settings)
    first.settings |= {"peer.address": None, "bootstrap.nodes": None}
    first.program = str(old_build / "server/varved")
    first.start()
    cluster.create_topic("orders", replicas=1)
    first.stop()
    first.settings, first.program = together, program("VARVED")
    cluster.start()
    wait_for(lambda: cluster.api.call("GetTopic", name="orders").topic.replication_factor == 3, "three replicas")


def test_a_cluster_that_is_held_below_level_11_is_finalized_first(make_cluster, old_build):
    old = str(old_build / "server/varved")
    cluster = stopped_sample(make_cluster, 9, varved=old)
    cluster.configure({"upgrade.hold": True})
    cluster.start()
    cluster[1].stop()
    cluster[1].program = program("VARVED")
    assert cluster[1].try_start() == 78 and "finalize-upgrade" in cluster[1].log()
    cluster[1].program = old
    cluster[1].start()
    cluster.cli.await_success("cluster", "finalize-upgrade")
    for broker in cluster:
        broker.stop()
        broker.program = program("VARVED")
        broker.start()
    assert level_of(cluster) == OLD_LEVEL
    check_orders(cluster)


class GrpcFirstProxy(socketserver.ThreadingTCPServer):
    """Closes direct connections until it has passed a request for packets over gRPC to the broker."""

    allow_reuse_address = daemon_threads = True

    def __init__(self, address, broker):
        host, port = address.rsplit(":", 1)
        super().__init__((host, int(port)), socketserver.BaseRequestHandler)
        self.broker, self.passed_grpc = broker, False

    def finish_request(self, request, _):
        with contextlib.suppress(OSError):
            if not self.passed_grpc and request.recv(4096, socket.MSG_PEEK)[:2] in (b"V\1", b"V\2"):
                request.recv(4096)
                return
            with socket.create_connection(split_address(self.broker)) as target:
                while data := (ready := select.select([request, target], [], [])[0][0]).recv(65536):
                    (target if ready is request else request).sendall(data)
                    self.passed_grpc |= b"PeerLink/Packets" in data


def test_the_old_version_returns_to_direct_connections_after_it_has_tried_grpc(make_cluster, old_build):
    cluster, address = make_cluster(3, start=False, varved=str(old_build / "server/varved")), reserved_address()
    cluster.start()
    cluster.create_topic("orders", replicas=3)
    cluster[1].stop()
    cluster[1].program = program("VARVED")
    with GrpcFirstProxy(cluster[1].peer, cluster[1]) as proxy:
        cluster[1].settings.update({"peer.advertise": cluster[1].peer, "peer.address": address})
        cluster[1].peer = address
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        cluster[1].start()
        wait_for(lambda: proxy.passed_grpc, "an attempt with gRPC")
        cluster.api.produce("orders", ["replicated"])
        cluster.api.move_leader("orders", 1)
        cluster.await_healthy()
        proxy.shutdown()


def test_an_older_broker_refuses_a_timestamp_and_finds_an_append_time(make_cluster, old_build):
    cluster = make_cluster(1, start=False)
    cluster[1].program = str(old_build / "server/varved")
    cluster.start()
    cluster.create_topic("orders")
    cluster.api.produce("orders", ["kept"])
    for command in (("consume", "orders", "-n", 1, "--from"), ("consume", "orders", "-g", "readers", "-n", 1, "--from"),
                    ("consume", "orders", "--to"), ("topic", "trim", "orders", "--yes", "--before"),
                    ("group", "reset", "resetters", "--topic", "orders", "--create", "--to")):
        done = cluster.cli.attempt(*command, "@1h")
        # For some methods, that release reads the position before the required features.
        named = "timestamp_lookup" in done.stderr or "the position names neither" in done.stderr
        assert done.returncode != 0 and named and not done.stdout, (command, done.stderr)
    assert cluster.varve("consume", "orders", "-e", "--from", "appended:@1h") == "kept\n"


def test_changes_reach_a_controller_of_the_other_release(make_cluster, old_build):
    cluster = make_cluster(3, {"rebalance.auto": False}, start=False)
    for broker in cluster:
        broker.program = str(old_build / "server/varved")
    cluster.start()

    def controller():
        cluster.await_healthy()
        return cluster[cluster.api.call("GetCluster", from_controller=True).controller_node]

    def upgrade(broker):
        broker.stop()
        broker.program = program("VARVED")
        broker.start()
        cluster.await_healthy()

    old = controller()
    first, second = (broker for broker in cluster if broker is not old)
    upgrade(first)
    assert controller() is not first
    check_forwarded_changes(first, "to-old")
    upgrade(second)
    old.stop()
    cluster.api.call("GetCluster", from_controller=True)
    old.start()
    assert controller() is not old
    check_forwarded_changes(old, "to-new")
    upgrade(old)
    wait_for(lambda: old.call("GetCluster").feature_level == NEW_LEVEL, "the feature level to rise")
    check_forwarded_changes(old, "whole")


@pytest.mark.parametrize("mode", LOGIN_MODES)
def test_no_client_that_was_allowed_is_locked_out(make_cluster, old_build, mode):
    check_allowed_clients(start_old_cluster_with_users(make_cluster, old_build, mode), mode)
