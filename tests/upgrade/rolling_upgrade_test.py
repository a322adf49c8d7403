"""Three brokers of the first version are upgraded one at a time under load, and one is rolled back on the way.

    rolling_upgrade_test.py VARVED VARVE RECORDER CHECKER SCRATCH_DIRECTORY BUILD_DIRECTORY

It builds the old version from the git history in BUILD_DIRECTORY, unless VARVE_OLD_BUILD names a build of it.
"""
import contextlib
import json
import os
import pathlib
import subprocess
import sys
import time

SOURCE = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(SOURCE / "tests/integration"))
from local_cluster import SEEDS, LocalCluster  # noqa: E402
from recorded_load import RecordedLoad, figures, judge  # noqa: E402

OLD_COMMIT = "e095f45"
VARVED, VARVE, RECORDER, CHECKER, DIRECTORY, BUILD_DIRECTORY = sys.argv[1:7]
PARTITIONS = 6
# One command for each later feature level that the command line can reach.
NEW_FEATURES = [("user", "create", "ann", "--no-password"), ("queue", "create", "jobs"),
                ("topic", "create", "checked", "--set", "value.format=json")]


def old_build():
    """Returns the build directory of the old version, or None if this checkout lacks its commit."""
    if "VARVE_OLD_BUILD" in os.environ:
        return pathlib.Path(os.environ.pop("VARVE_OLD_BUILD"))
    source = pathlib.Path(BUILD_DIRECTORY) / OLD_COMMIT
    archive = subprocess.run(["git", "-C", SOURCE, "archive", OLD_COMMIT], stdout=subprocess.PIPE, check=False)
    if archive.returncode:
        return None
    source.mkdir(parents=True, exist_ok=True)
    # The files get the time of the commit, so a second run builds nothing.
    subprocess.run(["tar", "-x", "-C", source], input=archive.stdout, check=True)
    subprocess.run(["cmake", "--preset", "quick"], cwd=source, check=True)
    subprocess.run(["cmake", "--build", "--preset", "quick", "--parallel", str(len(os.sched_getaffinity(0))),
                    "--target", "varved", "varve"], cwd=source, check=True)
    return source / "build/quick"


def wait_for(condition, what, seconds=60):
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.1)


class GroupLoad:
    """Two members of one consumer group. They are the old version's command line."""

    def __init__(self, varve, cluster, topic):
        self.outputs = [pathlib.Path(DIRECTORY, f"member{number}") for number in range(2)]
        self.members = []
        for path in self.outputs:
            with path.open("w") as output, path.with_suffix(".errors").open("w") as errors:
                self.members.append(subprocess.Popen(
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

    def kill(self):
        for member in self.members:
            member.kill()
            member.wait()


class Upgrade:
    def __init__(self, old, cleanup):
        self.old_varved, old_varve = str(old / "server/varved"), str(old / "client/cli/varve")
        self.cluster = cluster = LocalCluster(self.old_varved, old_varve, DIRECTORY)
        cleanup.callback(cluster.kill)
        self.start(self.old_varved, *SEEDS)
        for node in SEEDS:
            cluster.brokers[node].await_ready()
        self.create_transaction_log()
        self.recorded = []
        for topic, options in (("plain", ["--writers", "1"]), ("payments", ["--transactions", "2"])):
            cluster.varve("topic", "create", topic, "--partitions", str(PARTITIONS))
            cluster.await_leaders(topic)
            self.recorded.append(RecordedLoad(RECORDER, cluster.servers, f"{DIRECTORY}/{topic}.jsonl", topic,
                                              PARTITIONS, [*options, "--readers", "1", "--rate", "200"]))
            cleanup.callback(self.recorded[-1].kill)
        self.group = GroupLoad(old_varve, cluster, "plain")
        cleanup.callback(self.group.kill)
        cluster.varve_path = VARVE
        self.await_progress()

    def create_transaction_log(self):
        """The first request about a transaction creates @transactions. If a producer's request waits 3 s for that,
        the producer sends another, and the old version may run the first one last and so fence the producer."""
        done = subprocess.run([self.cluster.varve_path, "txn", "describe", "nobody", "--server", self.cluster.servers],
                              text=True, capture_output=True, timeout=60, check=False)
        assert "nobody uses transactional id" in done.stderr, done.stderr
        self.cluster.await_leaders("@transactions")

    def start(self, varved, *nodes):
        # The old version refuses variables for settings that it does not have.
        for name in ("VARVE_KAFKA_ADDRESS", "VARVE_AMQP_ADDRESS"):
            os.environ.pop(name, None)
            if varved == VARVED:
                os.environ[name] = "127.0.0.1:0"
        self.cluster.varved = varved
        for node in nodes:
            self.cluster.brokers[node].start()

    def await_progress(self):
        for load in (*self.recorded, self.group):
            load.await_progress()

    def stop(self, node):
        process = self.cluster.brokers[node].process
        process.terminate()
        assert process.wait(60) == 0

    def resume(self, node, varved):
        self.start(varved, node)
        self.cluster.brokers[node].await_ready()
        began = time.monotonic()
        self.await_progress()
        print(f"broker {node} runs the {'new' if varved == VARVED else 'old'} version; "
              f"every client had made progress after {time.monotonic() - began:.1f} s", flush=True)
        self.cluster.await_healthy(120)

    def replace(self, node, varved):
        self.stop(node)
        self.resume(node, varved)

    def describe(self, node):
        return json.loads(self.cluster.varve("cluster", "describe", "-o", "json", servers=self.cluster.clients[node]))

    def check_description(self, node, upgraded):
        """`varve cluster describe` tells the brokers in `upgraded` from the others."""
        def shown():
            brokers = self.describe(node)["brokers"]
            new = {broker["version"] for broker in brokers if broker["node"] in upgraded}
            return ({broker["node"] for broker in brokers if broker["max_feature_level"] > 1} == upgraded ==
                    {broker["node"] for broker in brokers if broker["version"] in new})

        wait_for(shown, "the version and the highest level of each broker")
        print(self.cluster.varve("cluster", "describe", servers=self.cluster.clients[node]), flush=True)

    def check_features_are_off(self, node):
        assert self.describe(node)["feature_level"] == 1
        for command in NEW_FEATURES:
            done = subprocess.run([VARVE, *command, "--server", self.cluster.clients[node]], text=True,
                                  capture_output=True, timeout=60, check=False)
            # A controller of the old version calls the setting unknown.
            named = "feature level" in done.stderr or "value.format" in done.stderr
            assert done.returncode != 0 and named, (command, done.stderr)

    def check_features_are_on(self):
        wait_for(lambda: all(self.describe(node)["feature_level"] >= 5 for node in SEEDS), "the feature level to rise")
        for command in NEW_FEATURES:
            self.cluster.varve(*command, "--timeout", "50s")  # The first queue creates two internal topics.
        self.cluster.varve("queue", "send", "jobs", "work")
        assert self.cluster.varve("queue", "receive", "jobs") == "work\n"
        self.await_progress()

    def check_the_way_back_is_closed(self, node):
        """The old version must stop, and leave the directory fit for the new one."""
        self.stop(node)
        self.start(self.old_varved, node)
        assert self.cluster.brokers[node].process.wait(60) != 0
        self.resume(node, VARVED)

    def check_clients(self):
        for load in self.recorded:
            load.finish()
            assert not load.told["problems"], load.told
            judge(CHECKER, load.path)
        plain, payments = (figures(CHECKER, load.path) for load in self.recorded)
        assert plain["final_read"] and plain["acknowledged"] and not plain["failed"], plain
        assert not self.recorded[0].told["unknown"], self.recorded[0].told
        # The load aborts one transaction in eight without waiting for its records, so those count as failed or
        # unknown. Any other record that fails makes its commit fail, and the recorder reports that as a problem.
        assert payments["final_read"] and payments["committed"] and not payments["undecided"], payments
        self.group.finish(self.cluster.varve("consume", "plain", "-e", "-f", "%p %o\\n").splitlines())


def main():
    old = old_build()
    if old is None:
        print(f"SKIP: the git history lacks commit {OLD_COMMIT}\n0 passed, 0 failed, 1 skipped")
        return
    with contextlib.ExitStack() as cleanup:
        upgrade = Upgrade(old, cleanup)
        upgrade.replace(1, VARVED)
        upgrade.replace(2, VARVED)
        upgrade.check_description(2, {1, 2})
        upgrade.check_features_are_off(2)
        upgrade.replace(1, upgrade.old_varved)
        upgrade.replace(3, VARVED)
        # Each broker has run the new version by now, but never all three at once.
        upgrade.check_features_are_off(3)
        upgrade.replace(1, VARVED)
        upgrade.check_features_are_on()
        upgrade.check_description(1, {1, 2, 3})
        upgrade.check_the_way_back_is_closed(2)
        upgrade.check_clients()


main()
